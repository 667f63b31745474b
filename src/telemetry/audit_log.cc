#include "seshat/telemetry/audit_log.h"

#include <fmt/format.h>

#include <array>
#include <string_view>
#include <utility>

#include "seshat/base/byte_text.h"
#include "seshat/telemetry/log.h"

namespace seshat {
namespace {

constexpr std::size_t kAuditTextBytesMax = 1024;
constexpr std::array kAuditTexts{&AuditEvent::user,   &AuditEvent::address, &AuditEvent::via,
                                 &AuditEvent::action, &AuditEvent::object,  &AuditEvent::reason};

std::string_view OutcomeName(AuditOutcome outcome) {
  constexpr std::string_view kNames[] = {"ok", "denied", "failed", "unknown", "started"};
  return kNames[static_cast<std::size_t>(outcome)];
}

bool IsAuditedFailure(const AuditEvent& event) {
  // A lost leader leaves one of these for every script in flight.
  if (event.outcome == AuditOutcome::kUnknown) return event.via == "script";
  return event.outcome == AuditOutcome::kDenied || event.outcome == AuditOutcome::kFailed;
}

// The text format does not quote fields, so "=" could forge one.
std::string EscapeAuditText(std::string_view text) {
  const std::string escaped = EscapeToAscii(text.substr(0, kAuditTextBytesMax + 1), "=\\");
  return escaped.size() <= kAuditTextBytesMax ? escaped
                                              : escaped.substr(0, kAuditTextBytesMax) + "...";
}

void AddToSummary(const AuditEvent& event, AuditEvent& summary) {
  summary.count += event.count;
  for (const auto text : kAuditTexts) {
    if (summary.*text != event.*text) summary.*text = "(more than one)";
  }
}

std::string TimelineText(const AuditEvent& event) {
  std::string text = fmt::format("{} {}", event.action, OutcomeName(event.outcome));
  if (event.count > 1) text += fmt::format(" {} times", event.count);
  if (!event.user.empty()) text += fmt::format(", user {} from {}", event.user, event.address);
  if (!event.object.empty()) text += fmt::format(": {}", event.object);
  return text;
}

}  // namespace

void AuditLog::Record(AuditEvent event) {
  for (const auto text : kAuditTexts) event.*text = EscapeAuditText(event.*text);
  if (!IsAuditedFailure(event) || Admit(event)) Write(event);
}

bool AuditLog::Admit(const AuditEvent& failure) {
  AuditEvent event = failure;
  event.address = failure.address.substr(0, failure.address.rfind(':'));
  const std::string_view outcome = OutcomeName(event.outcome);
  std::string key = fmt::format("{}={}={}={}", outcome, event.action, event.user, event.address);

  const MutexLock lock(mutex_);
  // Further sources share a limit by action, so that a flood of logins hides no refused flush.
  if (sources_.size() >= kSourcesMax && !sources_.contains(key)) {
    key = fmt::format("{}={}", outcome, event.action);
  }
  if (sources_.size() >= 2 * kSourcesMax && !sources_.contains(key)) key = outcome;
  FailureSource& source = sources_[key];
  if (source.written < kFailuresOfSourceMax) {
    ++source.written;
    return true;
  }
  if (source.suppressed) {
    AddToSummary(event, *source.suppressed);
  } else {
    source.suppressed = std::move(event);
  }
  return false;
}

void AuditLog::Flush() {
  std::map<std::string, FailureSource> sources;
  {
    const MutexLock lock(mutex_);
    sources.swap(sources_);
  }
  for (const auto& [key, source] : sources) {
    if (source.suppressed) Write(*source.suppressed);
  }
}

void AuditLog::Write(const AuditEvent& event) {
  LogAlways("audit", event.action,
            {{"user", event.user},
             {"address", event.address},
             {"via", event.via},
             {"object", event.object},
             {"outcome", OutcomeName(event.outcome)},
             {"reason", event.reason},
             {"count", event.count}});
  if (event.outcome == AuditOutcome::kStarted) return;
  timeline_.Add(TimelineKind::kAudit, TimelineText(event), IsAuditedFailure(event));
}

}  // namespace seshat
