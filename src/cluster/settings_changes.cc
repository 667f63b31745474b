#include "seshat/cluster/settings_changes.h"

#include <cstddef>
#include <utility>

namespace seshat {

Reply ApplySettingsChange(const SettingsChange& change, ClusterState& state) {
  // Part of the log format. Valid settings stay far below it.
  constexpr std::size_t kEncodedBytesMax = 32 << 10;
  if (state.feature_level < kFeatureLevelResilient) {
    return Reply::Error("ERR cluster settings need feature level 4");
  }
  ClusterSettings settings = state.settings;
  ++settings.version;
  for (const auto& [name, value] : change) {
    if (value) {
      settings.entries[name] = {*value, settings.version};
    } else {
      settings.entries.erase(name);
    }
  }
  std::string encoded = EncodeClusterSettings(settings);
  if (encoded.size() > kEncodedBytesMax) return Reply::Error("ERR cluster settings exceed 32 KiB");
  state.settings = std::move(settings);
  return Reply::Bulk(std::move(encoded));
}

}  // namespace seshat
