#include "clients/inbox.h"

namespace seshat {

void Inbox::Put(std::shared_ptr<const Reply> message) {
  lane_->Push([self = shared_from_this(), message = std::move(message)] {
    if (self->deliver_) self->deliver_(*message);
  });
}

void Inbox::Put(ClientOrder order) {
  lane_->Push([self = shared_from_this(), order] {
    if (self->deliver_) self->obey_(order);
  });
}

}  // namespace seshat
