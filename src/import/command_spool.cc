#include "command_spool.h"

#include <cstdio>
#include <span>
#include <string>

#include "import_failure.h"
#include "seshat/rdb/aof_reader.h"

namespace seshat {
namespace {

void DrainInput(ByteInput& input, const std::function<void(const CommandWords&)>& take) {
  const std::string where = "a temporary file";
  for (CommandWords words; ValueOrFail(ReadAofCommand(input, words), where);) take(words);
}

}  // namespace

void CommandSpool::Add(const CommandWords& words) {
  recent_.Add(words);
  if (recent_.bytes().size() > std::size_t{4} << 20) Spill();
}

void CommandSpool::Spill() {
  if (!file_) file_ = CreateTemporaryFile();
  const std::string& bytes = recent_.bytes();
  if (std::fwrite(bytes.data(), 1, bytes.size(), file_.get()) != bytes.size())
    FailOnTemporaryFile();
  recent_ = {};
}

void CommandSpool::Drain(const std::function<void(const CommandWords&)>& take) {
  if (file_) {
    if (std::fseek(file_.get(), 0, SEEK_SET) != 0) FailOnTemporaryFile();
    ByteInput spilled([&](std::span<char> buffer) {
      const std::size_t count = std::fread(buffer.data(), 1, buffer.size(), file_.get());
      if (std::ferror(file_.get()) != 0) FailOnTemporaryFile();
      return count;
    });
    DrainInput(spilled, take);
    file_.reset();
  }
  ByteInput recent{std::string_view(recent_.bytes())};
  DrainInput(recent, take);
  recent_ = {};
}

}  // namespace seshat
