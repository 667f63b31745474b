#include "seshat/types/set.h"

namespace seshat {

void Set::Store(Transaction& txn, std::string_view key, const std::vector<std::string>& members) {
  if (!members.empty()) txn.CheckKeySize(key);
  txn.Delete(key);
  Set set(txn, key);
  for (const std::string& member : members) set.Add(member);
}

void Set::VisitWhile(const std::function<bool(std::string_view)>& visit) const {
  if (Count() == 0) return;
  Tree members = tree();
  Place place = members.At(0);
  while (place.found() && visit(place.key())) members.Next(place);
}

}  // namespace seshat
