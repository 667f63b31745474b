#include "seshat/operations/credential_report.h"

#include <memory>
#include <string>

namespace seshat {

v1::NodeCredentials ReportCredentials(const SecretMonitor& secrets,
                                      const CertificateMonitor* certificates) {
  v1::NodeCredentials report;
  const ClusterSecrets loaded = secrets.secrets().Get();
  report.set_secret(SecretFingerprint(loaded.current));
  report.set_next_secret(SecretFingerprint(loaded.next));
  report.set_secret_failure(secrets.failure());
  if (certificates == nullptr) return report;
  const std::shared_ptr<const TlsCredentials> tls = certificates->context()->credentials();
  for (const std::string& ca : tls->ca_fingerprints) report.add_trusted_cas(ca);
  for (const std::string& link : tls->chain_fingerprints) report.add_chain(link);
  report.set_tls_failure(certificates->failure());
  return report;
}

}  // namespace seshat
