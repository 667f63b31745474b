// The result of a route of the admin port.
#pragma once

#include <string>

namespace seshat {

struct AdminResponse {
  int status = 0;  // the HTTP status code
  std::string body;
};

}  // namespace seshat
