#include "follow/source_watch.h"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <map>
#include <memory>
#include <sstream>
#include <string>
#include <string_view>
#include <thread>
#include <utility>

#include "import_failure.h"
#include "seshat/base/integer_text.h"
#include "seshat/rdb/quoted_text.h"

namespace seshat {
namespace {

// Enough for a writer that runs once a second.
constexpr std::chrono::milliseconds kQuietTime(1100);
// For a client that is still connected, and whose last command may have written.
constexpr std::chrono::seconds kWriterIdleTime(6);

// `line`: of CLIENT LIST.
std::string ClientField(const std::string& line, std::string_view name) {
  const std::size_t found = line.find(fmt::format(" {}=", name));
  if (found == std::string::npos) return "";
  const std::size_t begin = found + name.size() + 2;
  return line.substr(begin, line.find(' ', begin) - begin);
}

bool CommandMayWrite(ServerClient& target, const std::string& name) {
  if (name == "exec" || name == "eval" || name == "evalsha" || name == "fcall") return true;
  const Reply info = target.Try(0, {"COMMAND", "INFO", name});
  return std::ranges::count(ItemOf(ItemOf(info, 0), 2).items, "write", &Reply::text) > 0;
}

// How long until the source's writers have been idle for kWriterIdleTime.
Duration TimeForWriters(ServerLink& source, ServerClient& target, ImportReport& report) {
  std::map<std::string, bool> may_write;
  std::multimap<std::chrono::seconds, std::string> writers;  // by idle time
  std::istringstream lines(source.Try({"CLIENT", "LIST", "TYPE", "normal"}).text);
  for (std::string line; std::getline(lines, line);) {
    const std::string command = ClientField(line, "cmd");
    if (!may_write.contains(command)) may_write[command] = CommandMayWrite(target, command);
    if (!may_write[command]) continue;
    writers.emplace(ParseInteger(ClientField(line, "idle")).value_or(0), ClientField(line, "addr"));
  }
  if (writers.empty()) return Duration(0);
  const auto& [idle, address] = *writers.begin();
  report.Notice(fmt::format("{} still has {} whose last command was a write, such as {}, {} s ago",
                            source.name(), Counted(writers.size(), "client"), EscapedText(address),
                            idle.count()));
  return kWriterIdleTime - std::min(idle, kWriterIdleTime);
}

void RequireSamePrimary(const std::string& name, const SourceState& before,
                        const SourceState& now) {
  if (now.is_replica || now.is_failing_over ||
      now.end.replication_id != before.end.replication_id) {
    FailImport(ErrorCode::kIo,
               "{} has restarted or is in a failover; cut over from the current primary", name);
  }
  for (const std::string& replica : before.replicas) {
    if (now.replicas.contains(replica)) continue;
    FailImport(ErrorCode::kIo,
               "{} has lost its replica {}, which a failover may have promoted; cut over from the "
               "current primary",
               name, EscapedText(replica));
  }
}

}  // namespace

SourceWatch::SourceWatch(const std::vector<SourcePrimary>& primaries)
    : endpoints_(EndpointsOf(primaries)) {
  for (const SourcePrimary& primary : primaries) {
    links_.push_back(std::make_unique<ServerLink>(primary.endpoint));
    states_.push_back(ReadSourceState(*links_.back()));
  }
}

// The source's `timeout` closes the connection during a long step. Connecting again hides no
// restart, because that gives a primary a new replication id.
SourceState SourceWatch::Read(std::size_t index) {
  try {
    return ReadSourceState(*links_[index]);
  } catch (const ImportFailure& failure) {
    if (!failure.IsTemporary()) throw;
  }
  links_[index] = std::make_unique<ServerLink>(endpoints_[index]);
  return ReadSourceState(*links_[index]);
}

bool SourceWatch::Look() {
  bool is_certain = true;
  for (std::size_t i = 0; i < links_.size(); ++i) {
    const SourceState before = std::exchange(states_[i], Read(i));
    const SourceState& now = states_[i];
    RequireSamePrimary(links_[i]->name(), before, now);
    if (!forbids_writes_) continue;
    if (now.last_save != before.last_save) {
      is_certain &= now.end == before.end;
    } else if (now.write_count != before.write_count) {
      FailImport(ErrorCode::kIo,
                 "{} still takes writes, which the target would miss; stop its clients, or use "
                 "--pause-source",
                 links_[i]->name());
    }
  }
  return is_certain;
}

void SourceWatch::Check() {
  if (Look()) return;
  FailImport(ErrorCode::kIo, "a save of the source may have hidden a write; run --cutover again");
}

void SourceWatch::ForbidWrites() {
  Check();
  forbids_writes_ = true;
}

void SourceWatch::AwaitQuiet(ServerClient& target, ImportReport& report) {
  ForbidWrites();
  auto since = std::chrono::steady_clock::now();
  Duration time = kQuietTime;
  for (const auto& link : links_) time = std::max(time, TimeForWriters(*link, target, report));
  for (int restarts_left = 2; std::chrono::steady_clock::now() - since < time;) {
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
    if (restarts_left == 0) {
      Check();
    } else if (!Look()) {
      since = std::chrono::steady_clock::now();
      --restarts_left;
    }
  }
}

}  // namespace seshat
