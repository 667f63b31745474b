#include "restore/key_publisher.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>
#include <set>
#include <span>
#include <utility>

#include "import_failure.h"
#include "staging_key.h"

namespace seshat {
namespace {

constexpr std::size_t kQueuedWordsMax = 4096;
constexpr std::size_t kQueuedBytesMax = std::size_t{1} << 20;

// One transaction. Unless it `replaces` keys, it fails if one of them exists.
CommandList WholeKeys(std::span<const KeyPart> all, const std::set<std::string>& left_out,
                      bool replaces) {
  auto keys =
      all | std::views::filter([&](const KeyPart& key) { return !left_out.contains(key.name); });
  CommandList out;
  out.Add({"MULTI"});
  replaces ? out.Add({"SESHAT.ATOMIC"}) : out.Add({"SESHAT.ATOMIC", "NX"});
  CommandWords names = {replaces ? "DEL" : "EXISTS"};
  for (const KeyPart& key : keys) names.push_back(key.name);
  out.Add(names);
  CommandWords strings = {"MSET"};
  for (const KeyPart& key : keys) {
    if (key.commands.size() == 1 && key.commands[0][0] == "MSET") {
      strings.append_range(key.commands[0] | std::views::drop(1));
    } else {
      for (const CommandWords& words : key.commands) out.Add(words);
    }
  }
  if (strings.size() > 1) out.Add(strings);
  out.Add({"EXEC"});
  return out;
}

[[noreturn]] void FailAsUnstaged(const KeyPart& part) {
  FailImport(ErrorCode::kIo, "the temporary copy of {} was deleted; run the command again",
             DescribeKey(part.database, part.name));
}

}  // namespace

KeyPublisher::KeyPublisher(ImportTarget& target, ImportReport& report, bool replaces)
    : target_(target), client_(target.client()), report_(report), replaces_(replaces) {}

void KeyPublisher::Stage(const KeyPart& part) {
  if (staged_parts_ == 0 && !keeps_key_) {
    Flush();
    keeps_key_ = !replaces_ && Exists(part.database, part.name);
  }
  if (keeps_key_) return;
  CommandList commands;
  AddTransaction(part, /*is_last=*/false, commands);
  if (Send(part.database, commands).back().IsError() &&
      !Exists(part.database, StagingName(part, staged_parts_))) {
    FailAsUnstaged(part);
  }
  ++staged_parts_;
}

void KeyPublisher::Publish(KeyPart last) {
  if (keeps_key_ || staged_parts_ > 0) {
    keeps_key_ ? Count(last.database, last.name, /*existed=*/true) : PublishStaged(last);
    return EndKey();
  }
  if (!queued_.empty() && last.database != queued_.front().database) Flush();
  for (const CommandWords& words : last.commands) {
    queued_words_ += words.size();
    for (const std::string& word : words) queued_bytes_ += word.size();
  }
  queued_.push_back(std::move(last));
  EndKey();
  if (queued_words_ >= kQueuedWordsMax || queued_bytes_ >= kQueuedBytesMax) Flush();
}

void KeyPublisher::PublishStaged(const KeyPart& last) {
  CommandList commands;
  AddTransaction(last, /*is_last=*/true, commands);
  const Reply reply = Send(last.database, commands).back();
  if (!reply.IsError()) return Count(last.database, last.name, ItemOf(reply, 0).integer > 0);
  if (client_.Call(last.database, {"DEL", StagingName(last, staged_parts_ - 1)}).integer > 0) {
    ++totals_.expired;
  } else if (was_resent_ && Exists(last.database, last.name)) {
    Count(last.database, last.name, /*existed=*/true);
  } else {
    FailAsUnstaged(last);
  }
}

void KeyPublisher::Discard(const KeyPart& last) {
  if (staged_parts_ > 0) client_.Call(last.database, {"DEL", StagingName(last, staged_parts_ - 1)});
  EndKey();
}

void KeyPublisher::Flush() {
  for (std::span rest(queued_); !rest.empty();) {
    const std::span keys = rest.first(std::min(rest.size(), group_keys_max_));
    try {
      PublishTogether(keys);
      rest = rest.subspan(keys.size());
    } catch (const ImportFailure& failure) {
      // The transaction may be too large for the target's limits.
      if (keys.size() == 1 || failure.IsTemporary()) throw;
      group_keys_max_ = keys.size() / 2;
    }
  }
  queued_.clear();
  queued_words_ = queued_bytes_ = 0;
}

void KeyPublisher::PublishTogether(std::span<const KeyPart> keys) {
  const std::uint64_t database = keys.front().database;
  std::set<std::string> existing;
  while (existing.size() < keys.size() &&
         Send(database, WholeKeys(keys, existing, replaces_)).back().IsError()) {
    const CommandWords names(std::from_range, keys | std::views::transform(&KeyPart::name));
    existing = {std::from_range, target_.Existing(database, names)};
  }
  for (const KeyPart& key : keys) Count(database, key.name, existing.contains(key.name));
}

std::string KeyPublisher::StagingName(const KeyPart& part, std::uint64_t step) const {
  return fmt::format("{}:{:x}:{}", StagingKey("seshat:restore", part.name), key_id_, step);
}

// Each part first renames the temporary key, so that it fails if it was applied before.
void KeyPublisher::AddTransaction(const KeyPart& part, bool is_last, CommandList& out) const {
  const std::string staging = StagingName(part, staged_parts_);
  out.Add({"MULTI"});
  out.Add({"EXISTS", part.name});  // the commands after the next one only reply OK
  out.Add({"SESHAT.ATOMIC"});
  if (staged_parts_ > 0) {
    out.Add({"RENAME", StagingName(part, staged_parts_ - 1), staging});
    out.Add({"PERSIST", staging});
  } else {
    out.Add({"DEL", staging});
  }
  for (CommandWords words : part.commands) {
    words[words[0] == "XGROUP" ? 2 : 1] = staging;
    out.Add(words);
  }
  if (is_last) {
    out.Add({replaces_ ? "RENAME" : "RENAMENX", staging, part.name});
    out.Add({"DEL", staging});
  } else {
    out.Add({"EXPIRE", staging, kStagingTtlSeconds});
  }
  out.Add({"EXEC"});
}

std::vector<Reply> KeyPublisher::Send(std::uint64_t database, const CommandList& commands) {
  std::vector<Reply> replies;
  int attempts = 0;
  client_.Retry([&](ServerLink& link) {
    link.Call({"SELECT", std::to_string(database)});
    was_resent_ = ++attempts > 1;
    replies = link.Ask(commands);
    for (std::size_t i = 0; i < replies.size(); ++i) {
      const std::string& text = replies[i].text;
      if (text.contains("ERR no such key") || text.contains("failed: BUSYKEY")) continue;
      link.Check(replies[i], commands, i);
    }
  });
  if (was_resent_ && !replaces_) {
    report_.NoticeOnce("replies were lost, so some keys that are listed as kept may be restored");
  }
  return replies;
}

bool KeyPublisher::Exists(std::uint64_t database, const std::string& name) {
  return client_.Call(database, {"EXISTS", name}).integer > 0;
}

void KeyPublisher::Count(std::uint64_t database, const std::string& name, bool existed) {
  const bool is_kept = existed && !replaces_;
  ++(is_kept ? totals_.kept : totals_.written);
  if (is_kept) report_.Finding("kept: " + DescribeKey(database, name));
}

void KeyPublisher::EndKey() {
  ++key_id_;
  staged_parts_ = 0;
  keeps_key_ = false;
}

}  // namespace seshat
