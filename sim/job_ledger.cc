#include "job_ledger.h"

#include <algorithm>
#include <charconv>
#include <set>
#include <utility>

#include <fmt/format.h>

namespace seshat {

JobNumber JobLedger::Add(std::string queue, std::size_t bytes) {
  jobs_.push_back({.queue = std::move(queue), .bytes = bytes});
  return jobs_.size() - 1;
}

// The number stands at both ends, so that a job that is joined from two others is noticed.
std::string JobLedger::TextOf(JobNumber number) const {
  const std::string mark = fmt::format("{}#", number);
  std::string text(jobs_.at(number).bytes, static_cast<char>('a' + number % 26));
  text.replace(0, mark.size(), mark);
  text.replace(text.size() - mark.size(), mark.size(), mark);
  return text;
}

std::string JobLedger::Describe(JobNumber number) const {
  return fmt::format("job {} of {} bytes in {}", number, jobs_[number].bytes, jobs_[number].queue);
}

std::optional<std::string> JobLedger::OnRefused(JobNumber number) {
  Job& job = jobs_.at(number);
  job.push = Push::kRefused;
  if (!job.is_found) return std::nullopt;
  return "a push was refused, but has taken effect: " + Describe(number);
}

std::optional<std::string> JobLedger::OnFound(std::string_view text) {
  JobNumber number = jobs_.size();
  std::from_chars(text.data(), text.data() + text.size(), number);
  if (number >= jobs_.size() || text != TextOf(number)) {
    return fmt::format("a job came that nobody pushed: {:.24}, of {} bytes", text, text.size());
  }
  Job& job = jobs_[number];
  if (std::exchange(job.is_found, true)) return "a job came twice: " + Describe(number);
  return job.push == Push::kRefused ? OnRefused(number) : std::nullopt;
}

void JobLedger::Excuse(const std::vector<std::string>& queues, std::size_t count) {
  excuses_.insert(excuses_.end(), count, queues);
}

// Finds an augmenting path, because an excuse that names several queues may be needed by another.
bool JobLedger::Assign(JobNumber number, Assignment& assignment,
                       std::vector<bool>& is_tried) const {
  for (std::size_t i = 0; i < excuses_.size(); ++i) {
    if (is_tried[i] || std::ranges::count(excuses_[i], jobs_[number].queue) == 0) continue;
    is_tried[i] = true;
    const std::optional<JobNumber> holder = assignment[i];
    if (holder && !Assign(*holder, assignment, is_tried)) continue;
    assignment[i] = number;
    return true;
  }
  return false;
}

std::optional<std::string> JobLedger::FindLoss() const {
  Assignment assignment(excuses_.size());
  for (JobNumber number = 0; number < jobs_.size(); ++number) {
    if (!jobs_[number].IsMissing()) continue;
    std::vector<bool> is_tried(excuses_.size());
    if (!Assign(number, assignment, is_tried)) return "a job is lost: " + Describe(number);
  }
  return std::nullopt;
}

std::vector<std::string> JobLedger::Queues() const {
  std::set<std::string> queues;
  for (const Job& job : jobs_) queues.insert(job.queue);
  return {queues.begin(), queues.end()};
}

std::uint64_t JobLedger::CountAcknowledged() const {
  return static_cast<std::uint64_t>(std::ranges::count(jobs_, Push::kAcknowledged, &Job::push));
}

std::uint64_t JobLedger::CountMissing() const {
  return static_cast<std::uint64_t>(std::ranges::count_if(jobs_, &Job::IsMissing));
}

}  // namespace seshat
