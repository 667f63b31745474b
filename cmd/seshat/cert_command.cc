// `seshat cert create`: a CA, and certificates for nodes and clients.
#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "certificate_directory.h"
#include "commands.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

struct CertFlags {
  std::string directory = "./seshat-certs";
  std::vector<std::string> nodes;  // each a list of hosts
  std::vector<std::string> clients;
  std::int64_t days = CertificateDirectory::kDefaultDays;
};

struct WantedCertificate {
  std::string name;
  std::vector<std::string> hosts;
};

std::expected<WantedCertificate, CommandFailure> ParseNodeHosts(const std::string& list) {
  WantedCertificate wanted;
  for (std::string host : CLI::detail::split(list, ',')) {
    CLI::detail::trim(host);
    if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
    if (!IsCertificateHost(host)) {
      return Fail(kExitUsage, fmt::format("--node {}: allowed: host names and IP addresses without "
                                          "a port, separated by commas",
                                          list));
    }
    wanted.hosts.push_back(host);
  }
  wanted.name = wanted.hosts.front();
  std::ranges::replace_if(wanted.name, [](char c) { return c == '*' || c == ':'; }, '_');
  // For commands on the node's own machine, and for tunnels to it.
  for (const char* const local : {"localhost", "127.0.0.1", "::1"}) {
    if (std::ranges::count(wanted.hosts, local) == 0) wanted.hosts.emplace_back(local);
  }
  return wanted;
}

// Checks everything before any file is written.
std::expected<std::vector<WantedCertificate>, CommandFailure> Plan(const CertFlags& flags) {
  std::vector<WantedCertificate> plan;
  for (const std::string& list : flags.nodes) {
    SESHAT_TRY_ASSIGN(plan.emplace_back(), ParseNodeHosts(list));
  }
  for (const std::string& name : flags.clients) {
    if (!IsCertificateHost(name) || name.find_first_of("*:") != std::string::npos) {
      return Fail(kExitUsage,
                  fmt::format("--client {}: allowed: letters, digits, '-', '_' and '.'", name));
    }
    plan.push_back({.name = name, .hosts = {}});
  }
  if (plan.empty()) {
    return Fail(kExitUsage, "give at least one --node HOST or --client NAME");
  }
  std::set<std::string> names = {"ca"};
  for (const WantedCertificate& wanted : plan) {
    if (names.insert(wanted.name).second) continue;
    return Fail(kExitUsage,
                fmt::format("two certificates would have the file name {}.crt", wanted.name));
  }
  return plan;
}

CommandResult RunCertCreate(const CertFlags& flags) {
  SESHAT_TRY_ASSIGN(const std::vector<WantedCertificate> plan, Plan(flags));
  SESHAT_TRY_ASSIGN(const CertificateDirectory directory,
                    CertificateDirectory::Open(flags.directory));
  if (directory.is_ca_new()) {
    fmt::print("created the CA {}; keep {} away from the nodes\n",
               directory.ca_cert_file().string(), directory.ca_key_file().string());
  }
  for (const WantedCertificate& wanted : plan) {
    SESHAT_TRY_ASSIGN(const IssuedCertificate issued,
                      directory.Issue(wanted.name, wanted.hosts, flags.days));
    fmt::print("{} {} and {}, valid until {:%F}, for {}\n",
               issued.was_replaced ? "replaced" : "created", issued.cert_file.string(),
               issued.key_file.filename().string(), fmt::gmtime(issued.expiry.value / 1000),
               wanted.hosts.empty() ? "a client" : CLI::detail::join(wanted.hosts, ", "));
  }
  return 0;
}

}  // namespace

void AddCertCommand(CLI::App& app) {
  CLI::App& cert = *app.add_subcommand("cert", "Create and check TLS certificates");
  cert.require_subcommand(1);
  CLI::App& create = *cert.add_subcommand(
      "create", "Create or renew certificates; the first run also creates the CA");
  const auto flags = std::make_shared<CertFlags>();
  AddOption(create, "--dir", flags->directory, "DIR",
            "the directory of the CA and the certificates; default: ./seshat-certs");
  AddOption(create, "--node", flags->nodes, "HOST,...",
            "a node's host names and IP addresses; the first names the files; may be repeated")
      ->check(Allow("HOST,...", [](const std::string& text) { return !text.empty(); }));
  AddOption(create, "--client", flags->clients, "NAME",
            "the name of a client or an operator; may be repeated");
  AddOption(create, "--days", flags->days, "N", "how long the certificates are valid; default: 825")
      ->check(CLI::Range(1, 3650));
  SetAction(create, [flags] { return RunCertCreate(*flags); });
  AddCertCheckCommand(cert);
}

}  // namespace seshat
