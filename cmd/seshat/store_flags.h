// The flags of the commands that read or write an archive, or a backup in S3.
#pragma once

#include <CLI/CLI.hpp>
#include <string>
#include <utility>
#include <vector>

#include "seshat/base/archive_settings.h"
#include "seshat/base/error.h"

namespace seshat {

// Adds a flag for each field but `url`.
void AddStoreFlags(CLI::App& command, ObjectStoreSettings& settings);

// Accepts a directory or an S3 URL.
CLI::Validator StoreUrl();

// Fills the empty fields as `seshat serve` would: from the SESHAT_ARCHIVE variables, then from
// `config_file` or SESHAT_CONFIG. Errors: those of LoadNodeConfig.
Result<ObjectStoreSettings> WithStoreDefaults(const ObjectStoreSettings& given,
                                              const std::string& config_file = "");

// The fields that are set, as flags of `seshat serve` with their values.
std::vector<std::pair<std::string, std::string>> AsServeFlags(const ObjectStoreSettings& settings);

}  // namespace seshat
