// JobLedger: counts jobs as an application does.
//
// A job whose push was acknowledged must be found exactly once: delivered to a worker, or still in
// its queue at the end. A job may be missing only if a take of its own queue went unanswered, and
// each such take accounts for at most as many jobs as it asked for.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace seshat {

// The names of all queues of jobs begin with this.
inline constexpr std::string_view kJobQueuePrefix = "jobs:";

using JobNumber = std::size_t;

// Threads: owned by the simulation's thread.
class JobLedger {
 public:
  // Records a job that is about to be pushed. Pre: `bytes` is at least 100.
  JobNumber Add(std::string queue, std::size_t bytes);
  std::string TextOf(JobNumber number) const;

  void OnAcknowledged(JobNumber number) { jobs_.at(number).push = Push::kAcknowledged; }
  // The push was not applied. This function and the next two return what is wrong, if anything is.
  std::optional<std::string> OnRefused(JobNumber number);
  // A job was delivered, or was in its queue at the end.
  std::optional<std::string> OnFound(std::string_view text);
  // Pre: OnFound has been called for the jobs that are still queued.
  std::optional<std::string> FindLoss() const;

  // A take of up to `count` jobs from any of `queues` will never be answered.
  void Excuse(const std::vector<std::string>& queues, std::size_t count);

  // Every queue that a job was sent to, in ascending order.
  std::vector<std::string> Queues() const;
  std::uint64_t CountAcknowledged() const;
  // The acknowledged jobs that have not been found.
  std::uint64_t CountMissing() const;

 private:
  enum class Push { kUnknown, kAcknowledged, kRefused };
  struct Job {
    bool IsMissing() const { return push == Push::kAcknowledged && !is_found; }

    std::string queue;
    std::size_t bytes = 0;
    Push push = Push::kUnknown;
    bool is_found = false;
  };
  // For each excuse, the job that it accounts for.
  using Assignment = std::vector<std::optional<JobNumber>>;

  bool Assign(JobNumber number, Assignment& assignment, std::vector<bool>& is_tried) const;
  std::string Describe(JobNumber number) const;

  std::vector<Job> jobs_;
  std::vector<std::vector<std::string>> excuses_;  // each is for one job from one of these queues
};

}  // namespace seshat
