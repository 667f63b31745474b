// KeyValueService: the calls of key_value.proto, each as commands of a client of this node.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "command_client.h"
#include "seshat/ports/executor.h"
#include "seshat/resp/connection.h"
#include "seshat/v1/key_value.grpc.pb.h"

namespace seshat {

// Threads: thread-safe. Lifetime: both arguments outlive it.
class KeyValueService final : public v1::KeyValue::CallbackService {
 public:
  KeyValueService(RequestHandlerFactory& node, Executor& executor)
      : node_(node), executor_(executor) {}

  grpc::ServerUnaryReactor* Get(grpc::CallbackServerContext* context, const v1::GetRequest* request,
                                v1::GetResponse* response) override;
  grpc::ServerUnaryReactor* Put(grpc::CallbackServerContext* context, const v1::PutRequest* request,
                                v1::PutResponse* response) override;
  grpc::ServerUnaryReactor* Delete(grpc::CallbackServerContext* context,
                                   const v1::DeleteRequest* request,
                                   v1::DeleteResponse* response) override;
  grpc::ServerWriteReactor<v1::RangeResponse>* Range(grpc::CallbackServerContext* context,
                                                     const v1::RangeRequest* request) override;
  grpc::ServerUnaryReactor* CompareAndSet(grpc::CallbackServerContext* context,
                                          const v1::CompareAndSetRequest* request,
                                          v1::CompareAndSetResponse* response) override;
  grpc::ServerUnaryReactor* Transact(grpc::CallbackServerContext* context,
                                     const v1::TransactRequest* request,
                                     v1::TransactResponse* response) override;

 private:
  std::shared_ptr<CommandClient> Connect(grpc::CallbackServerContext& context);
  // Runs `command` as the caller's user in the caller's database. `done` gets its reply, or the
  // first error.
  static void Run(CommandClient& client, grpc::CallbackServerContext& context,
                  std::uint32_t database, Command command, std::function<void(Reply)> done);
  // The same for calls with one response, which `fill` makes of the reply.
  grpc::ServerUnaryReactor* Answer(grpc::CallbackServerContext* context, std::uint32_t database,
                                   Command command, std::function<void(Reply)> fill);

  RequestHandlerFactory& node_;
  Executor& executor_;
};

}  // namespace seshat
