#include "seshat/rpc/rpc_server.h"
#include "seshat/base/host_port.h"

#include <absl/synchronization/mutex.h>
#include <fmt/format.h>
#include <grpc/support/log.h>
#include <grpcpp/ext/proto_server_reflection_plugin.h>
#include <grpcpp/grpcpp.h>
#include <grpcpp/health_check_service_interface.h>
#include <grpcpp/support/server_interceptor.h>

#include <atomic>
#include <chrono>
#include <future>
#include <optional>
#include <utility>
#include <vector>

#include "call_audit.h"
#include "key_value_service.h"
#include "operator_services.h"
#include "seshat/base/try.h"
#include "seshat/ports/periodic_task.h"
#include "seshat/v1/key_value.grpc.pb.h"
#include "tls_acceptor.h"

namespace seshat {
namespace {

constexpr Duration kHealthInterval = std::chrono::seconds(1);

constexpr Duration kDrainInterval = std::chrono::milliseconds(50);

void (*rpc_log)(std::string_view text) = nullptr;

// Counts the open calls of Seshat's own services. Those of health and reflection may never end.
class CallCounter final : public grpc::experimental::ServerInterceptorFactoryInterface {
 public:
  explicit CallCounter(std::atomic<int>& count) : count_(count) {}

  grpc::experimental::Interceptor* CreateServerInterceptor(
      grpc::experimental::ServerRpcInfo* call) override {
    const bool is_own =
        call->method() != nullptr && std::string_view(call->method()).starts_with("/seshat.");
    return is_own ? new OpenCall(count_) : nullptr;
  }

 private:
  // gRPC deletes it when the call has ended.
  class OpenCall final : public grpc::experimental::Interceptor {
   public:
    explicit OpenCall(std::atomic<int>& count) : count_(count) { ++count_; }
    ~OpenCall() override { --count_; }
    void Intercept(grpc::experimental::InterceptorBatchMethods* step) override { step->Proceed(); }

   private:
    std::atomic<int>& count_;
  };

  std::atomic<int>& count_;
};

}  // namespace

class RpcServer::Impl {
 public:
  Impl(RpcServerOptions options, const RpcServerPorts& ports)
      : options_(std::move(options)), ports_(ports) {}

  Status Listen();
  // Publishes the readiness, and releases what is kept for readers that have not come back.
  void Refresh();
  void Stop(Duration drain_max);
  std::uint16_t port() const { return port_; }

 private:
  const RpcServerOptions options_;
  const RpcServerPorts ports_;
  RangeListings listings_;
  const std::unique_ptr<grpc::Service> key_values_ =
      MakeKeyValueService(ports_.node, ports_.executor, listings_);
  std::atomic<std::uint16_t> port_{0};
  const OperatorPorts for_operators_{ports_.health,
                                     ports_.control,
                                     ports_.clock,
                                     options_.cluster_secret,
                                     ports_.snapshots,
                                     options_.snapshots_dir,
                                     ports_.backups,
                                     ports_.exports,
                                     ports_.inquiries,
                                     ports_.is_open_to_all,
                                     SplitHostPort(options_.address).host,
                                     port_};
  const std::unique_ptr<grpc::Service> cluster_ = MakeClusterService(for_operators_);
  SnapshotsService snapshots_{for_operators_};
  std::atomic<int> open_calls_{0};
  std::unique_ptr<grpc::Server> server_;
  std::optional<TlsAcceptor> tls_;
};

Status RpcServer::Impl::Listen() {
  // Debian builds Abseil with its debugging aid, which updates a global graph for each lock.
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
  grpc::EnableDefaultHealthCheckService(true);
  grpc::reflection::InitProtoReflectionServerBuilderPlugin();
  grpc::ServerBuilder builder;
  // Else a second node could listen here, too, and each would get some of the calls.
  builder.AddChannelArgument(GRPC_ARG_ALLOW_REUSEPORT, 0);
  // Callers that have gone without a word free what they held within half a minute.
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIME_MS, 20'000);
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, 10'000);
  builder.AddChannelArgument(GRPC_ARG_HTTP2_MIN_RECV_PING_INTERVAL_WITHOUT_DATA_MS, 5'000);
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 1);
  builder.AddChannelArgument(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
  builder.SetMaxReceiveMessageSize(static_cast<int>(options_.request_bytes_max));
  int port = 0;
  if (options_.tls) {
    tls_.emplace(builder);
  } else {
    builder.AddListeningPort(options_.address, grpc::InsecureServerCredentials(), &port);
  }
  std::vector<std::unique_ptr<grpc::experimental::ServerInterceptorFactoryInterface>> interceptors;
  interceptors.push_back(std::make_unique<CallCounter>(open_calls_));
  if (ports_.auditor != nullptr) interceptors.push_back(MakeCallAudit(ports_, for_operators_));
  builder.experimental().SetInterceptorCreators(std::move(interceptors));
  builder.RegisterService(key_values_.get());
  builder.RegisterService(cluster_.get());
  builder.RegisterService(&snapshots_);
  server_ = builder.BuildAndStart();
  if (server_ == nullptr || (!tls_ && port == 0)) {
    return MakeError(
        ErrorCode::kIo,
        fmt::format("cannot listen for gRPC on {}: the port is in use, or the address is "
                    "not one of this machine",
                    options_.address));
  }
  port_ = static_cast<std::uint16_t>(port);
  // gRPC takes a new server for a serving one. Health checks may name the service they care for.
  grpc::HealthCheckServiceInterface& health = *server_->GetHealthCheckService();
  health.SetServingStatus(false);
  health.SetServingStatus(v1::KeyValue::service_full_name(), false);
  if (tls_) {
    SESHAT_TRY_ASSIGN(port_, tls_->Listen(options_.address, options_.tls));
  }
  return {};
}

void RpcServer::Impl::Refresh() {
  server_->GetHealthCheckService()->SetServingStatus(ports_.health.GetReadiness().IsGood());
  snapshots_.ForgetReaders();
  listings_.Tick();
}

void RpcServer::Impl::Stop(Duration drain_max) {
  if (server_ == nullptr) return;
  if (tls_) tls_->StopListening();
  server_->GetHealthCheckService()->Shutdown();
  const std::future<void> stopped = std::async(std::launch::async, [this, drain_max] {
    server_->Shutdown(std::chrono::system_clock::now() + drain_max);
  });
  while (stopped.wait_for(kDrainInterval) != std::future_status::ready) {
    if (open_calls_ == 0) grpc_server_cancel_all_calls(server_->c_server());
  }
}

RpcServer::RpcServer(std::shared_ptr<Impl> impl) : impl_(std::move(impl)) {}

RpcServer::~RpcServer() {
  Stop(Duration::zero());
}

Result<std::unique_ptr<RpcServer>> RpcServer::Start(const RpcServerOptions& options,
                                                    const RpcServerPorts& ports) {
  auto impl = std::make_shared<Impl>(options, ports);
  SESHAT_TRY(impl->Listen());
  ports.executor.Post([impl] { impl->Refresh(); });
  RunPeriodically(ports.executor, ports.clock, kHealthInterval, std::weak_ptr(impl),
                  &Impl::Refresh);
  return std::unique_ptr<RpcServer>(new RpcServer(std::move(impl)));
}

std::uint16_t RpcServer::port() const {
  return impl_->port();
}

void RpcServer::Stop(Duration drain_max) {
  impl_->Stop(drain_max);
}

void SetRpcLog(void (*log)(std::string_view text)) {
  rpc_log = log;
  gpr_set_log_verbosity(GPR_LOG_SEVERITY_ERROR);
  gpr_set_log_function([](gpr_log_func_args* args) { rpc_log(args->message); });
}

}  // namespace seshat
