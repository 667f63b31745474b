#include "codec/entry_codec.h"

#include <memory>
#include <utility>

#include "codec/record.h"
#include "codec/state_codec.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

constexpr std::string_view kEntryRecord = "VersionedLogEntry";
constexpr std::string_view kBatchRecord = "ProposalBatch";

enum EntryField : std::uint32_t {
  kEntryVersion = 1,
  kEntryTerm = 2,
  kEntryIndex = 3,
  kEntryType = 4,
  kEntryFeatureLevel = 5,
  kEntryData = 6,
};

enum BatchField : std::uint32_t {
  kBatchVersion = 1,
  kBatchStamp = 2,
  kBatchCommands = 3,
  kBatchCommandBytesMax = 4,
};

}  // namespace

std::size_t EncodedEntrySize(const Entry& entry) {
  const std::size_t data_bytes = entry.data ? entry.data->size() : 0;
  return VarintFieldSize(kEntryVersion, kRecordVersion) +
         VarintFieldSize(kEntryTerm, entry.term.value()) +
         VarintFieldSize(kEntryIndex, entry.index.value()) +
         VarintFieldSize(kEntryType, static_cast<std::uint64_t>(entry.type)) +
         VarintFieldSize(kEntryFeatureLevel, entry.feature_level.value()) +
         (data_bytes == 0 ? 0 : BytesElementSize(kEntryData, data_bytes));
}

void AppendEntry(std::string& out, const Entry& entry) {
  AppendVarintField(out, kEntryVersion, kRecordVersion);
  AppendVarintField(out, kEntryTerm, entry.term.value());
  AppendVarintField(out, kEntryIndex, entry.index.value());
  AppendVarintField(out, kEntryType, static_cast<std::uint64_t>(entry.type));
  AppendVarintField(out, kEntryFeatureLevel, entry.feature_level.value());
  if (entry.data) AppendBytesField(out, kEntryData, *entry.data);
}

std::string EncodeEntry(const Entry& entry) {
  std::string out;
  out.reserve(EncodedEntrySize(entry));
  AppendEntry(out, entry);
  return out;
}

Result<EntryView> DecodeEntryView(std::string_view bytes) {
  EntryView view;
  const auto take_data = [&](const WireField& field) {
    view.data = field.bytes;
    return Status();
  };
  SESHAT_TRY_ASSIGN(const auto values,
                    ReadRecord<kEntryData, kEntryData>(kEntryRecord, bytes, take_data));
  const std::uint64_t type = values[kEntryType];
  const bool is_type = type >= static_cast<std::uint64_t>(EntryType::kNormal) &&
                       type <= static_cast<std::uint64_t>(EntryType::kNoop);
  if (!is_type || values[kEntryIndex] == 0 || values[kEntryFeatureLevel] > UINT32_MAX) {
    return MalformedRecord(kEntryRecord);
  }
  view.entry.term = Term(values[kEntryTerm]);
  view.entry.index = LogIndex(values[kEntryIndex]);
  view.entry.type = static_cast<EntryType>(type);
  view.entry.feature_level = FeatureLevel(static_cast<std::uint32_t>(values[kEntryFeatureLevel]));
  return view;
}

Result<Entry> DecodeEntry(std::string_view bytes) {
  SESHAT_TRY_ASSIGN(EntryView view, DecodeEntryView(bytes));
  Entry entry = std::move(view.entry);
  if (!view.data.empty()) entry.data = std::make_shared<const std::string>(view.data);
  if (entry.type == EntryType::kConfig) {
    Result<Configuration> configuration = DecodeConfiguration(view.data);
    if (!configuration) {
      return std::unexpected(std::move(configuration).error().WithContext(kEntryRecord));
    }
    entry.configuration = std::make_shared<const Configuration>(*std::move(configuration));
  }
  return entry;
}

Payload EncodeProposalBatch(UnixMillis stamp, std::span<const std::string_view> commands,
                            std::uint64_t command_bytes_max) {
  const auto stamp_bits = static_cast<std::uint64_t>(stamp.value);
  std::size_t size = VarintFieldSize(kBatchVersion, kRecordVersion) +
                     VarintFieldSize(kBatchStamp, stamp_bits) +
                     VarintFieldSize(kBatchCommandBytesMax, command_bytes_max);
  for (const std::string_view command : commands)
    size += BytesElementSize(kBatchCommands, command.size());

  auto out = std::make_shared<std::string>();
  out->reserve(size);
  AppendVarintField(*out, kBatchVersion, kRecordVersion);
  AppendVarintField(*out, kBatchStamp, stamp_bits);
  for (const std::string_view command : commands) AppendBytesElement(*out, kBatchCommands, command);
  AppendVarintField(*out, kBatchCommandBytesMax, command_bytes_max);
  return out;
}

Result<ProposalBatchView> DecodeProposalBatch(std::string_view bytes) {
  ProposalBatchView view;
  const auto add_command = [&](const WireField& field) {
    view.commands.push_back(field.bytes);
    return Status();
  };
  SESHAT_TRY_ASSIGN(const auto values, ReadRecord<kBatchCommandBytesMax, kBatchCommands>(
                                           kBatchRecord, bytes, add_command));
  view.stamp.value = static_cast<std::int64_t>(values[kBatchStamp]);
  view.command_bytes_max = values[kBatchCommandBytesMax];
  return view;
}

}  // namespace seshat
