#include "restore/key_publisher.h"

#include <fmt/format.h>

#include <utility>

#include "import_failure.h"
#include "staging_key.h"

namespace seshat {
namespace {

constexpr std::size_t kQueuedWordsMax = 8192;
constexpr std::size_t kQueuedBytesMax = std::size_t{1} << 20;

bool IsShortString(const KeyPart& part) {
  return part.commands.size() == 1 &&
         (part.commands[0][0] == "SET" || part.commands[0][0] == "MSET");
}

[[noreturn]] void FailAsUnstaged(const KeyPart& part) {
  FailImport(ErrorCode::kIo, "the temporary copy of {} was deleted; run the command again",
             DescribeKey(part.database, part.name));
}

}  // namespace

KeyPublisher::KeyPublisher(ServerClient& target, ImportReport& report, bool replaces)
    : target_(target), report_(report), replaces_(replaces) {}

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

void KeyPublisher::Publish(const KeyPart& last) {
  if (keeps_key_ || staged_parts_ > 0) {
    keeps_key_ ? Count(last.database, last.name, /*existed=*/true) : PublishStaged(last);
    return EndKey();
  }
  if (last.database != queued_database_) Flush();
  queued_database_ = last.database;
  if (IsShortString(last)) {
    CommandWords set = last.commands[0];
    set[0] = "SET";
    if (!replaces_) set.emplace_back("NX");
    queued_.Add(set);
  } else {
    AddTransaction(last, /*is_last=*/true, queued_);
  }
  queued_keys_.push_back({last.name, queued_.size() - 1});
  EndKey();
  if (queued_.word_count() >= kQueuedWordsMax || queued_.bytes().size() >= kQueuedBytesMax) Flush();
}

void KeyPublisher::PublishStaged(const KeyPart& last) {
  CommandList commands;
  AddTransaction(last, /*is_last=*/true, commands);
  const Reply reply = Send(last.database, commands).back();
  if (!reply.IsError()) return Count(last.database, last.name, ItemOf(reply, 0).integer > 0);
  if (target_.Call(last.database, {"DEL", StagingName(last, staged_parts_ - 1)}).integer > 0) {
    ++totals_.expired;
  } else if (was_resent_ && Exists(last.database, last.name)) {
    Count(last.database, last.name, /*existed=*/true);
  } else {
    FailAsUnstaged(last);
  }
}

void KeyPublisher::Discard(const KeyPart& last) {
  if (staged_parts_ > 0) target_.Call(last.database, {"DEL", StagingName(last, staged_parts_ - 1)});
  EndKey();
}

void KeyPublisher::Flush() {
  if (queued_.empty()) return;
  const std::vector<Reply> replies = Send(queued_database_, std::exchange(queued_, {}));
  for (const QueuedKey& key : std::exchange(queued_keys_, {})) {
    const Reply& reply = replies[key.reply];
    if (reply.IsError()) {
      ++totals_.expired;  // nothing else removes a key within its transaction
    } else {
      Count(queued_database_, key.name, reply.IsNull() || ItemOf(reply, 0).integer > 0);
    }
  }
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
  } else if (!is_last) {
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
  target_.Retry([&](ServerLink& link) {
    link.Call({"SELECT", std::to_string(database)});
    was_resent_ = ++attempts > 1;
    replies = link.Ask(commands);
    for (std::size_t i = 0; i < replies.size(); ++i) {
      if (!replies[i].text.contains("ERR no such key")) link.Check(replies[i], commands, i);
    }
  });
  if (was_resent_ && !replaces_) {
    report_.NoticeOnce("replies were lost, so some keys that are listed as kept may be restored");
  }
  return replies;
}

bool KeyPublisher::Exists(std::uint64_t database, const std::string& name) {
  return target_.Call(database, {"EXISTS", name}).integer > 0;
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
