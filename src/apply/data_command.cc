#include "seshat/apply/data_command.h"

#include <fmt/format.h>

#include <cstdint>

#include "seshat/base/check.h"
#include "seshat/base/try.h"
#include "seshat/base/wire_format.h"
#include "seshat/keyspace/key_layout.h"

namespace seshat {

namespace {

constexpr std::uint64_t kCommandVersion = 1;

// Fields of messages DataCommand, ClientCommand, Transaction, WatchedKey, ExpireKeys, ExpiringKey.
enum DataCommandField : std::uint32_t {
  kVersionField = 1,
  kClientField = 2,
  kExpireField = 3,
  kMarkField = 4,
  kTransactionField = 5,
  kSessionField = 6,
  kNumberField = 7,
  kAnsweredBelowField = 8,
  kNodeField = 9,
  kFinishedRunsField = 10,
  kRunsScriptsField = 11,
  kUserField = 12,
  kFollowsField = 13,
  kIsMonitoredField = 14,
  kIsOutOfMemoryField = 15,
  kHasWaitedField = 16,
  kAwaitsDeliveryField = 17,
  kListsReadsField = 18,
  kIsBoundedField = 19,
  kReplyRoomField = 20,
  kReplyBytesMaxField = 21
};
enum ClientCommandField : std::uint32_t { kArgumentsField = 1, kDatabaseField = 2 };
enum TransactionField : std::uint32_t { kWatchedField = 1, kCommandsField = 2 };
enum WatchedKeyField : std::uint32_t {
  kWatchedKeyField = 1,
  kWatchedRevisionField = 2,
  kWatchedDatabaseField = 3
};
enum FinishedRunsField : std::uint32_t {
  kExpectedField = 1,
  kRanAtField = 2,
  kRunsField = 3,
  kRoundReadsField = 4
};
enum FinishedRunField : std::uint32_t {
  kWritesField = 1,
  kReplyField = 2,
  kRunSessionField = 3,
  kRunNumberField = 4,
  kRunAnsweredBelowField = 5,
  kReadsKeysField = 6,
  kReadKeyField = 7,
  kRunFollowsField = 8
};
enum ExpireKeysField : std::uint32_t { kKeysField = 1 };
enum ExpiringKeyField : std::uint32_t {
  kKeyField = 1,
  kExpiresAtField = 2,
  kRevisionField = 3,
  kKeyPlaceField = 4
};

std::unexpected<Error> Malformed(std::string_view what) {
  return MakeError(ErrorCode::kCorruption, fmt::format("data command {}", what));
}

void BeginCommand(std::string& out, std::uint32_t kind_field, std::size_t body_bytes) {
  out.reserve(body_bytes + 48);
  AppendVarintField(out, kVersionField, kCommandVersion);
  AppendBytesHeader(out, kind_field, body_bytes);
}

std::string WrapCommand(std::uint32_t kind_field, std::string_view body) {
  std::string out;
  BeginCommand(out, kind_field, body.size());
  out.append(body);
  return out;
}

bool ReadDatabase(const WireField& field, int& database, std::uint64_t count = kDatabaseCount) {
  if (!field.is_varint() || field.varint >= count) return false;
  database = static_cast<int>(field.varint);
  return true;
}

void ReadOriginField(const WireField& field, CommandOrigin& origin) {
  switch (field.number) {
    case kSessionField:
      origin.session = field.varint;
      break;
    case kNumberField:
      origin.number = field.varint;
      break;
    case kAnsweredBelowField:
      origin.answered_below = field.varint;
      break;
    case kNodeField:
      origin.node = field.varint;
      break;
    case kUserField:
      origin.user = field.bytes;
      break;
    case kRunsScriptsField:
      origin.runs_scripts = field.varint != 0;
      break;
    case kFollowsField:
      origin.follows = static_cast<std::uint32_t>(field.varint);
      break;
    case kIsMonitoredField:
      origin.is_monitored = field.varint != 0;
      break;
    case kIsOutOfMemoryField:
      origin.is_out_of_memory = field.varint != 0;
      break;
    case kHasWaitedField:
      origin.has_waited = field.varint != 0;
      break;
    case kAwaitsDeliveryField:
      origin.awaits_delivery = field.varint != 0;
      break;
    case kListsReadsField:
      origin.lists_reads = field.varint != 0;
      break;
    case kIsBoundedField:
      origin.is_bounded = field.varint != 0;
      break;
    case kReplyRoomField:
      origin.reply_room = field.varint;
      break;
    case kReplyBytesMaxField:
      origin.reply_bytes_max = field.varint;
      break;
    default:
      break;
  }
}

Status DecodeClient(std::string_view body, DataCommand& command) {
  command.database = 0;
  WireReader reader(body);
  for (WireField field; reader.Next(field);) {
    if (field.number == kDatabaseField && !ReadDatabase(field, command.database)) {
      return Malformed("names a database that there is not");
    }
    if (field.number != kArgumentsField) continue;
    if (!field.is_bytes()) return Malformed("has a malformed argument");
    command.arguments.push_back(field.bytes);
  }
  if (!reader.ok()) return Malformed("has malformed arguments");
  if (command.arguments.empty()) return Malformed("has no arguments");
  return {};
}

Result<WatchedKey> DecodeWatchedKey(std::string_view body) {
  WatchedKey watched;
  WireReader reader(body);
  for (WireField field; reader.Next(field);) {
    if (field.number == kWatchedKeyField && field.is_bytes()) {
      watched.key = field.bytes;
    } else if (field.number == kWatchedRevisionField && field.is_varint()) {
      watched.revision = Revision(field.varint);
    } else if (field.number != kWatchedDatabaseField || !ReadDatabase(field, watched.database)) {
      return Malformed("has a malformed watched key");
    }
  }
  if (!reader.ok()) return Malformed("has a malformed watched key");
  return watched;
}

Status DecodeTransaction(std::string_view body, DataCommand& command) {
  WireReader reader(body);
  for (WireField field; reader.Next(field);) {
    if (!field.is_bytes()) return Malformed("has a malformed transaction");
    if (field.number == kCommandsField) {
      command.commands.push_back(field.bytes);
    } else if (field.number == kWatchedField) {
      SESHAT_TRY_ASSIGN(command.watched.emplace_back(), DecodeWatchedKey(field.bytes));
    }
  }
  if (!reader.ok()) return Malformed("has a malformed transaction");
  return {};
}

Result<FinishedRun> DecodeFinishedRun(std::string_view body) {
  FinishedRun run;
  WireReader reader(body);
  for (WireField field; reader.Next(field);) {
    if ((field.number <= kReplyField || field.number == kReadKeyField) != field.is_bytes()) {
      return Malformed("has a malformed run");
    }
    if (field.number == kWritesField) run.writes.push_back(field.bytes);
    if (field.number == kReplyField) run.reply = field.bytes;
    if (field.number == kRunSessionField) run.origin.session = field.varint;
    if (field.number == kRunNumberField) run.origin.number = field.varint;
    if (field.number == kRunAnsweredBelowField) run.origin.answered_below = field.varint;
    if (field.number == kRunFollowsField)
      run.origin.follows = static_cast<std::uint32_t>(field.varint);
    if (field.number == kReadsKeysField) run.reads_keys = field.varint != 0;
    if (field.number == kReadKeyField) run.read_keys.push_back(field.bytes);
  }
  if (!reader.ok()) return Malformed("has a malformed run");
  return run;
}

Status DecodeFinishedRuns(std::string_view body, DataCommand& command) {
  command.expected_revision = {};
  command.ran_at = {};
  command.round_reads = {};
  WireReader reader(body);
  for (WireField field; reader.Next(field);) {
    if ((field.number == kRunsField || field.number == kRoundReadsField) != field.is_bytes()) {
      return Malformed("has malformed runs");
    }
    if (field.number == kExpectedField) command.expected_revision = Revision(field.varint);
    if (field.number == kRanAtField) command.ran_at.value = static_cast<std::int64_t>(field.varint);
    if (field.number == kRoundReadsField) command.round_reads = field.bytes;
    if (field.number != kRunsField) continue;
    SESHAT_TRY_ASSIGN(command.runs.emplace_back(), DecodeFinishedRun(field.bytes));
  }
  if (!reader.ok()) return Malformed("has malformed runs");
  return {};
}

Result<ExpiringKey> DecodeExpiringKey(std::string_view body) {
  ExpiringKey key;
  WireReader reader(body);
  for (WireField field; reader.Next(field);) {
    if (field.number <= kKeyPlaceField && field.is_bytes() != (field.number == kKeyField)) {
      return Malformed("has a malformed expiring key");
    }
    if (field.number == kKeyField) key.key = field.bytes;
    if (field.number == kExpiresAtField) key.expires_at = {static_cast<std::int64_t>(field.varint)};
    if (field.number == kRevisionField) key.revision = Revision(field.varint);
    if (field.number == kKeyPlaceField && !ReadDatabase(field, key.place, kPlaceCount)) {
      return Malformed("has a malformed expiring key");
    }
  }
  if (!reader.ok()) return Malformed("has a malformed expiring key");
  return key;
}

Status DecodeExpire(std::string_view body, DataCommand& command) {
  WireReader reader(body);
  for (WireField field; reader.Next(field);) {
    if (field.number != kKeysField) continue;
    if (!field.is_bytes()) return Malformed("has a malformed expiring key");
    if (command.expiring_keys.size() == kExpiringKeysMax) return Malformed("expires too many keys");
    SESHAT_TRY_ASSIGN(command.expiring_keys.emplace_back(), DecodeExpiringKey(field.bytes));
  }
  if (!reader.ok()) return Malformed("has malformed expiring keys");
  return {};
}

}  // namespace

std::string EncodeClientCommand(int database, Arguments arguments) {
  std::size_t body_bytes = database == 0 ? 0 : 2;
  for (std::string_view argument : arguments)
    body_bytes += BytesElementSize(kArgumentsField, argument.size());
  std::string out;
  BeginCommand(out, kClientField, body_bytes);
  for (std::string_view argument : arguments) AppendBytesElement(out, kArgumentsField, argument);
  AppendVarintField(out, kDatabaseField, static_cast<std::uint64_t>(database));
  return out;
}

std::string EncodeTransaction(std::span<const WatchedKey> watched,
                              std::span<const std::string> commands) {
  std::string body;
  for (const WatchedKey& key : watched) {
    std::string element;
    AppendBytesField(element, kWatchedKeyField, key.key);
    AppendVarintField(element, kWatchedRevisionField, key.revision.value());
    AppendVarintField(element, kWatchedDatabaseField, static_cast<std::uint64_t>(key.database));
    AppendBytesElement(body, kWatchedField, element);
  }
  for (const std::string& command : commands) AppendBytesElement(body, kCommandsField, command);
  return WrapCommand(kTransactionField, body);
}

void AppendOrigin(std::string& command, const CommandOrigin& origin) {
  AppendVarintField(command, kSessionField, origin.session);
  AppendVarintField(command, kNumberField, origin.number);
  AppendVarintField(command, kAnsweredBelowField, origin.answered_below);
  AppendVarintField(command, kNodeField, origin.node);
  AppendBytesField(command, kUserField, origin.user);
  AppendVarintField(command, kFollowsField, origin.follows);
  AppendVarintField(command, kIsMonitoredField, origin.is_monitored ? 1 : 0);
  AppendVarintField(command, kIsOutOfMemoryField, origin.is_out_of_memory ? 1 : 0);
  AppendVarintField(command, kHasWaitedField, origin.has_waited ? 1 : 0);
  AppendVarintField(command, kAwaitsDeliveryField, origin.awaits_delivery ? 1 : 0);
  AppendVarintField(command, kListsReadsField, origin.lists_reads ? 1 : 0);
  AppendVarintField(command, kIsBoundedField, origin.is_bounded ? 1 : 0);
  AppendVarintField(command, kReplyRoomField, origin.reply_room);
  AppendVarintField(command, kReplyBytesMaxField, origin.reply_bytes_max);
  AppendVarintField(command, kRunsScriptsField, origin.runs_scripts ? 1 : 0);
}

bool MayRunScripts(std::string_view command) {
  constexpr char kLastField[] = {kRunsScriptsField << 3, 1};
  return command.ends_with(std::string_view(kLastField, sizeof kLastField));
}

std::string EncodeFinishedRun(const FinishedRun& run) {
  std::size_t bytes = 48 + run.reply.size();
  for (std::string_view write : run.writes) bytes += BytesElementSize(kWritesField, write.size());
  std::string out;
  out.reserve(bytes);
  for (std::string_view write : run.writes) AppendBytesElement(out, kWritesField, write);
  AppendBytesField(out, kReplyField, run.reply);
  AppendVarintField(out, kRunSessionField, run.origin.session);
  AppendVarintField(out, kRunNumberField, run.origin.number);
  AppendVarintField(out, kRunAnsweredBelowField, run.origin.answered_below);
  AppendVarintField(out, kReadsKeysField, run.reads_keys ? 1 : 0);
  for (std::string_view key : run.read_keys) AppendBytesElement(out, kReadKeyField, key);
  AppendVarintField(out, kRunFollowsField, run.origin.follows);
  return out;
}

std::string EncodeFinishedRuns(Revision expected, UnixMillis ran_at,
                               std::span<const std::string> runs, std::string_view round_reads) {
  std::string body;
  AppendVarintField(body, kExpectedField, expected.value());
  AppendVarintField(body, kRanAtField, static_cast<std::uint64_t>(ran_at.value));
  for (const std::string& run : runs) AppendBytesElement(body, kRunsField, run);
  AppendBytesField(body, kRoundReadsField, round_reads);
  return WrapCommand(kFinishedRunsField, body);
}

std::string EncodeExpireKeys(std::span<const ExpiringKey> keys) {
  SESHAT_CHECK(keys.size() <= kExpiringKeysMax);
  std::string body;
  std::string element;
  for (const ExpiringKey& key : keys) {
    element.clear();
    AppendBytesField(element, kKeyField, key.key);
    AppendVarintField(element, kExpiresAtField, static_cast<std::uint64_t>(key.expires_at.value));
    AppendVarintField(element, kRevisionField, key.revision.value());
    AppendVarintField(element, kKeyPlaceField, static_cast<std::uint64_t>(key.place));
    AppendBytesElement(body, kKeysField, element);
  }
  return WrapCommand(kExpireField, body);
}

std::string EncodeMarkState() {
  return WrapCommand(kMarkField, "");
}

Status DecodeDataCommand(std::string_view bytes, DataCommand& command) {
  command.arguments.clear();
  command.expiring_keys.clear();
  command.watched.clear();
  command.commands.clear();
  command.runs.clear();
  command.origin = {};
  std::uint64_t version = 0;
  WireField kind;
  WireReader reader(bytes);
  for (WireField field; reader.Next(field);) {
    switch (field.number) {
      case kVersionField:
        if (field.is_varint()) version = field.varint;
        break;
      case kClientField:
      case kExpireField:
      case kMarkField:
      case kTransactionField:
      case kFinishedRunsField:
        kind = field;
        break;
      default:
        ReadOriginField(field, command.origin);
    }
  }
  if (!reader.ok() || version == 0) return Malformed("does not decode");
  if (version > kCommandVersion) {
    return MakeError(ErrorCode::kFailedPrecondition,
                     fmt::format("data command has version {}, this node knows {}: it was written "
                                 "by a newer Seshat",
                                 version, kCommandVersion));
  }
  if (kind.number == 0 || !kind.is_bytes()) return Malformed("has no kind");
  if (kind.number == kClientField) {
    command.kind = DataCommand::Kind::kClient;
    return DecodeClient(kind.bytes, command);
  }
  if (kind.number == kMarkField) {
    command.kind = DataCommand::Kind::kMark;
    return {};
  }
  if (kind.number == kTransactionField) {
    command.kind = DataCommand::Kind::kTransaction;
    return DecodeTransaction(kind.bytes, command);
  }
  if (kind.number == kFinishedRunsField) {
    command.kind = DataCommand::Kind::kFinishedRuns;
    return DecodeFinishedRuns(kind.bytes, command);
  }
  command.kind = DataCommand::Kind::kExpire;
  return DecodeExpire(kind.bytes, command);
}

}  // namespace seshat
