// What a node tells `seshat secret check` and `seshat cert check`.
#pragma once

#include "seshat/runtime/certificate_monitor.h"
#include "seshat/runtime/secret_monitor.h"
#include "seshat/v1/inquiry.pb.h"

namespace seshat {

// `certificates` is null without TLS.
v1::NodeCredentials ReportCredentials(const SecretMonitor& secrets,
                                      const CertificateMonitor* certificates);

}  // namespace seshat
