#include "pruning.h"

#include <array>
#include <string_view>

#include "archive_format.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

constexpr int kStepDeletionsMax = 64;  // a base may be waiting for the worker

}  // namespace

Result<bool> Pruning::Step() {
  constexpr std::array kKinds = {kManifestFolder, kVolumeFolder, kSegmentFolder, kBaseFolder};
  const std::string_view kind = kKinds[kinds_done_];
  const std::string end =
      kind == kManifestFolder ? kept_.first_manifest : NumberedName(kind, kept_.first_volume);
  SESHAT_TRY_ASSIGN(const ObjectPage page, store_.List(folder_ + std::string(kind), after_));
  int deleted = 0;
  for (const ListedObject& object : page.objects) {
    after_ = object.name;
    const std::string name = object.name.substr(folder_.size());
    if (name >= end) break;
    if (!IsNumberedName(name)) continue;
    if (kept_.bases.contains(name.substr(0, name.rfind('-')))) continue;
    SESHAT_TRY(store_.Delete(object.name));
    if (++deleted == kStepDeletionsMax) return false;
  }
  if (page.has_more && after_ < folder_ + end) return false;
  after_.clear();
  return ++kinds_done_ == kKinds.size();
}

}  // namespace seshat
