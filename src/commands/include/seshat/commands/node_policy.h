// NodePolicy: the part of a command's row that only the service reads.
#pragma once

namespace seshat {

struct NodePolicy {};

}  // namespace seshat
