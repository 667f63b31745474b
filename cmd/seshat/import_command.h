// The parts of `seshat import` that `seshat restore` shares.
#pragma once

#include <CLI/CLI.hpp>
#include <string>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/tls_settings.h"
#include "seshat/import/import.h"

namespace seshat {

// How to log in to one side.
struct LoginFlags {
  std::string side;      // "source" or "target"
  std::string variable;  // with the password
  std::string password_file = {};
  TlsSettings tls = {};
};

void AddLoginFlags(CLI::App& command, LoginFlags& login);
void AddSelectionFlags(CLI::App& command, KeySelection& selection);

// Sets `options.target`. Pre: the source and the selection are set. Errors: kInvalidArgument.
Status SetImportTarget(const std::vector<std::string>& urls, const LoginFlags& login,
                       ImportOptions& options);

// On a terminal, each line of progress overwrites the one before.
ImportOutput OutputToTerminal();
void EraseProgressLine();

}  // namespace seshat
