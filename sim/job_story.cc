#include "job_story.h"

#include <algorithm>
#include <bit>
#include <iterator>
#include <utility>

#include <fmt/format.h>

#include "key_model.h"
#include "story.h"

namespace seshat {
namespace {

constexpr std::size_t kJobsPerQueue = 12;

constexpr const char* kPopEach =
    "local jobs = {} "
    "for _, queue in ipairs(KEYS) do jobs[#jobs + 1] = redis.call('LPOP', queue) or nil end "
    "return jobs";

// Half of the jobs have up to 300 bytes. The others thin out with each doubling, except that the
// largest size is not rare.
std::size_t DrawJobBytes(Random& random, std::size_t bytes_max) {
  constexpr std::size_t kSmallMin = 100;
  constexpr std::size_t kSmallMax = 300;
  if (random.Chance(1, 2)) return kSmallMin + random.Below(kSmallMax - kSmallMin);
  if (random.Chance(1, 200)) return bytes_max;
  const auto doublings = static_cast<std::uint64_t>(std::bit_width(bytes_max / kSmallMax));
  const std::uint64_t one = random.Below(doublings);
  const std::size_t low = kSmallMax << std::min(one, random.Below(doublings));
  return std::min(bytes_max, low + random.Below(low));
}

// The places of one or more queues, in any rotation.
std::vector<std::size_t> DrawPlaces(Random& random) {
  std::vector<std::size_t> places = {random.Below(JobQueues::kCount)};
  while (places.size() < JobQueues::kCount && random.Chance(1, 2))
    places.push_back((places.back() + 1) % JobQueues::kCount);
  return places;
}

// Appends the strings and errors of a reply, without the names of queues.
void CollectTexts(const Reply& reply, std::vector<const Reply*>& texts) {
  if (!reply.text.empty() && !reply.text.starts_with(kJobQueuePrefix)) texts.push_back(&reply);
  for (const Reply& item : reply.items) CollectTexts(item, texts);
}

}  // namespace

JobQueues::JobQueues(bool spreads_keys) : spreads_keys_(spreads_keys) {
  for (Queue& queue : queues_) queue = NewQueue();
}

JobQueues::Queue JobQueues::NewQueue() {
  return {fmt::format("{}{}{}", kJobQueuePrefix, ++opened_, spreads_keys_ ? "" : "{j}"),
          kJobsPerQueue};
}

void JobQueues::OnDrained(const std::string& name) {
  for (Queue& queue : queues_) {
    if (queue.name == name && queue.room == 0) queue = NewQueue();
  }
}

void JobQueues::MakeRoom(std::size_t jobs) {
  for (Queue& queue : queues_) queue.room = std::max(queue.room, jobs);
}

std::vector<CommandText> JobStory::NextCommands(Random& random, const JobLoad& load) {
  std::vector<Request> requests;
  if (retry_) {
    requests.push_back(*std::exchange(retry_, std::nullopt));
  } else if (idempotency_id_ == 0 && !load.only_pipelines && random.Chance(1, 2)) {
    requests.push_back(
        {.kind = Request::Kind::kBeginNumbering, .commands = {{"CLIENT", "IDEMPOTENCY", "BEGIN"}}});
  } else {
    requests = is_producer_ ? ChoosePushes(random, load) : ChooseTakes(random, load);
  }
  std::vector<CommandText> commands;
  for (Request& request : requests) {
    request.replies = 0;
    std::ranges::copy(request.commands, std::back_inserter(commands));
    under_way_.push_back(std::move(request));
  }
  return commands;
}

std::vector<JobStory::Request> JobStory::ChoosePushes(Random& random, const JobLoad& load) {
  const bool is_pipeline = load.only_pipelines || random.Chance(1, 5);
  std::vector<Request> requests;
  for (std::size_t i = is_pipeline ? 1 + random.Below(load.pipeline_max) : 1; i > 0; --i) {
    const std::size_t place = random.Below(JobQueues::kCount);
    if (queues_.IsFull(place)) continue;
    queues_.OnPush(place);
    const std::string& queue = queues_.name(place);
    const JobNumber job = ledger_.Add(queue, DrawJobBytes(random, load.job_bytes_max));
    Request push{.kind = Request::Kind::kPush,
                 .commands = {{"RPUSH", queue, ledger_.TextOf(job)}},
                 .queues = {queue},
                 .job = job};
    if (!is_pipeline && random.Chance(1, 6)) push = Numbered(std::move(push));
    requests.push_back(std::move(push));
  }
  return requests;
}

std::vector<JobStory::Request> JobStory::ChooseTakes(Random& random, const JobLoad& load) {
  switch (load.only_pipelines ? 0 : random.Below(8)) {
    case 0: {
      std::vector<Request> requests;
      for (std::size_t i = 1 + random.Below(load.pipeline_max); i > 0; --i) {
        if (random.Chance(1, 8)) requests.push_back(Peek(random));
        requests.push_back(random.Chance(1, 16) ? PopsInScript(random) : Pop(random));
      }
      return requests;
    }
    case 1:
      return {Pop(random)};
    case 2:
      return {PopsInTransaction(random)};
    case 3:
      return {PopsInScript(random)};
    case 4: {
      const std::uint64_t way = random.Below(4);
      if (way == 0) return {Numbered(PopsInTransaction(random))};
      return {Numbered(way == 1 ? PopsInScript(random) : Pop(random))};
    }
    default:
      return {BlockingPop(random)};
  }
}

JobStory::Request JobStory::Take(const std::vector<std::size_t>& places, std::size_t count) const {
  Request take{.count = count};
  for (const std::size_t place : places) {
    take.queues.push_back(queues_.name(place));
    if (queues_.IsFull(place)) take.full_queues.push_back(queues_.name(place));
  }
  return take;
}

JobStory::Request JobStory::Pop(Random& random) const {
  const std::size_t count = random.Chance(1, 4) ? 2 + random.Below(7) : 1;
  Request take = Take({random.Below(JobQueues::kCount)}, count);
  take.commands = {{"LPOP", take.queues.front()}};
  if (count > 1) take.commands.front().push_back(fmt::to_string(count));
  return take;
}

// A read with a long reply among the writes of a pipeline.
JobStory::Request JobStory::Peek(Random& random) const {
  const std::string& queue = queues_.name(random.Below(JobQueues::kCount));
  return {.kind = Request::Kind::kPeek, .commands = {{"LINDEX", queue, "0"}}, .queues = {queue}};
}

JobStory::Request JobStory::BlockingPop(Random& random) const {
  const std::size_t count = random.Chance(1, 4) ? 2 + random.Below(3) : 1;
  const std::string seconds = fmt::format("0.{:02}", 5 + random.Below(45));
  Request take = Take(DrawPlaces(random), count);
  CommandText command = {random.Chance(1, 2) ? "BLPOP" : "BRPOP"};
  if (count > 1) command = {"BLMPOP", seconds, fmt::to_string(take.queues.size())};
  command.insert(command.end(), take.queues.begin(), take.queues.end());
  if (count > 1) {
    command.insert(command.end(), {"LEFT", "COUNT", fmt::to_string(count)});
  } else {
    command.push_back(seconds);
  }
  take.commands = {std::move(command)};
  return take;
}

JobStory::Request JobStory::PopsInTransaction(Random& random) const {
  const std::vector<std::size_t> places = DrawPlaces(random);
  Request take = Take(places, places.size());
  take.commands = {{"MULTI"}};
  for (const std::string& queue : take.queues) take.commands.push_back({"LPOP", queue});
  take.commands.push_back({"EXEC"});
  return take;
}

JobStory::Request JobStory::PopsInScript(Random& random) const {
  const std::vector<std::size_t> places = DrawPlaces(random);
  Request take = Take(places, places.size());
  CommandText command = {"EVAL", kPopEach, fmt::to_string(places.size())};
  command.insert(command.end(), take.queues.begin(), take.queues.end());
  take.commands = {std::move(command)};
  return take;
}

JobStory::Request JobStory::Numbered(Request request) {
  if (idempotency_id_ == 0) return request;
  request.is_numbered = true;
  request.commands.insert(
      request.commands.begin(),
      {"CLIENT", "IDEMPOTENCY", fmt::to_string(idempotency_id_), fmt::to_string(++last_number_)});
  return request;
}

std::vector<std::string> JobStory::QueuesInUse() const {
  std::vector<std::string> names;
  for (const Request& request : under_way_) {
    for (const std::string& name : request.queues) {
      if (std::ranges::count(names, name) == 0) names.push_back(name);
    }
  }
  return names;
}

std::optional<std::string> JobStory::OnReply(const Reply& reply, JobExcuse excuse) {
  if (++under_way_.front().replies < under_way_.front().commands.size()) return std::nullopt;
  Request request = std::move(under_way_.front());
  under_way_.pop_front();
  return Judge(std::move(request), reply, excuse);
}

std::optional<std::string> JobStory::Judge(Request request, const Reply& reply, JobExcuse excuse) {
  const bool is_unknown = SaysUnknown(reply);
  const bool is_too_large = reply.text.ends_with("client_output_hard_bytes_max); not applied");
  const bool is_refused = SaysNotApplied(reply) || is_too_large;
  // A shard keeps no refusal under a client's own number, so it cannot rule out that the copy sent
  // to a lost leader still runs. The client repeats the write, and its jobs are counted as usual.
  const bool was_refused_again = request.is_numbered && reply.text.ends_with("not be repeated");
  const bool is_excused = excuse != JobExcuse::kNone || was_refused_again;
  if (reply.IsError() && (is_unknown ? !is_excused : !is_refused)) {
    return fmt::format("{} of a job answers {}", request.commands.back().front(), reply.text);
  }
  // A refusal says nothing about the earlier attempts of a numbered write.
  if (is_unknown || (reply.IsError() && request.is_numbered)) {
    // Repeating these would bring the same error.
    if ((is_unknown && excuse == JobExcuse::kOldLevel) || is_too_large || NeedsOperator(reply))
      request.is_numbered = false;
    OnUnanswered(std::move(request));
    return std::nullopt;
  }
  switch (request.kind) {
    case Request::Kind::kPush:
      if (reply.IsError()) return ledger_.OnRefused(request.job);
      ledger_.OnAcknowledged(request.job);
      break;
    case Request::Kind::kTake:
      return reply.IsError() ? std::nullopt : OnTaken(request, reply);
    case Request::Kind::kBeginNumbering:
      idempotency_id_ = reply.IsError() ? 0 : reply.integer;
      break;
    case Request::Kind::kPeek:
      break;
  }
  return std::nullopt;
}

std::optional<std::string> JobStory::OnTaken(const Request& request, const Reply& reply) {
  std::vector<const Reply*> jobs;
  CollectTexts(reply, jobs);
  if (jobs.size() > request.count || std::ranges::any_of(jobs, &Reply::IsError)) {
    return fmt::format("{} of a job answers {:.200}", request.commands.back().front(),
                       ToString(reply));
  }
  for (const Reply* job : jobs) {
    if (auto wrong = ledger_.OnFound(job->text)) return wrong;
  }
  if (!jobs.empty()) return std::nullopt;
  for (const std::string& name : request.full_queues) queues_.OnDrained(name);
  return std::nullopt;
}

void JobStory::OnUnanswered(Request request) {
  if (request.is_numbered) {
    retry_ = std::move(request);
  } else {
    ledger_.Excuse(request.queues, request.count);
  }
}

void JobStory::GiveUp() {
  for (Request& request : std::exchange(under_way_, {})) OnUnanswered(std::move(request));
}

}  // namespace seshat
