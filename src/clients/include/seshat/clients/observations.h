// What Service tells the console about rights, slow commands and the process.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "seshat/base/time.h"

namespace seshat {

// Ascending. kGrantedForAllKeys: by a rule that also lets the user read every other key.
enum class Permission { kCommandDenied, kKeyDenied, kGranted, kGrantedForAllKeys };

struct SlowCommand {
  std::uint64_t id = 0;
  UnixMillis at = {};
  Duration took = {};
  std::vector<std::string> arguments = {};  // long ones are cut
  std::string address = {};
  std::string client_name = {};
};

struct ResourceUsage {
  double cpu_seconds = 0;
  std::uint64_t resident_bytes = 0;
  std::uint64_t memory_total_bytes = 0;  // of the machine or the container
};

}  // namespace seshat
