#include "key_value_service.h"

#include <absl/strings/escaping.h>
#include <absl/strings/strip.h>
#include <grpc/grpc.h>

#include <cstddef>
#include <functional>
#include <iterator>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "call_status.h"
#include "seshat/base/check.h"
#include "seshat/ports/executor.h"
#include "seshat/resp/command_client.h"
#include "seshat/resp/connection.h"
#include "seshat/resp/reply.h"
#include "seshat/v1/key_value.grpc.pb.h"

namespace seshat {
namespace {

using Command = CommandClient::Command;

// A response of a stream is sent once it has so many bytes.
constexpr std::size_t kChunkBytes = 256 << 10;

// AUTH and SELECT, where the caller asks for them.
std::vector<Command> Prelude(const grpc::CallbackServerContext& context, std::uint32_t database) {
  std::vector<Command> commands;
  const auto found = context.client_metadata().find("authorization");
  if (found != context.client_metadata().end()) {
    absl::string_view given(found->second.data(), found->second.size());
    std::string pair;
    const bool is_basic =
        absl::ConsumePrefix(&given, "Basic ") && absl::Base64Unescape(given, &pair);
    const std::size_t colon = is_basic ? pair.find(':') : std::string::npos;
    commands.push_back(colon == std::string::npos
                           ? Command{"AUTH", "", ""}
                           : Command{"AUTH", pair.substr(0, colon), pair.substr(colon + 1)});
  }
  if (database != 0) commands.push_back({"SELECT", std::to_string(database)});
  return commands;
}

void FillEntry(std::string key, Reply& value, Reply& revision, v1::KeyValueEntry& entry) {
  entry.set_key(std::move(key));
  entry.set_value(std::move(value.text));
  entry.set_revision(static_cast<std::uint64_t>(revision.integer));
}

void Fill(const std::string& key, Reply reply, v1::GetResponse& response) {
  if (reply.IsNull()) return;
  FillEntry(key, reply.items[0], reply.items[1], *response.mutable_entry());
}

// Keeps the client, and so the charge for its reply, until the response has left.
class UnaryCall final : public grpc::ServerUnaryReactor {
 public:
  explicit UnaryCall(std::shared_ptr<CommandClient> client) : client_(std::move(client)) {}
  void OnDone() override { delete this; }

 private:
  const std::shared_ptr<CommandClient> client_;
};

// Sends the entries of a range, as fast as the caller reads them.
class RangeWriter final : public grpc::ServerWriteReactor<v1::RangeResponse> {
 public:
  explicit RangeWriter(std::shared_ptr<CommandClient> client) : client_(std::move(client)) {}

  // `reply`: of SESHAT.RANGE.
  void Begin(Reply reply) {
    entries_ = std::move(reply.items);
    WriteNext();
  }
  void OnWriteDone(bool is_sent) override {
    if (!is_sent) return Finish(grpc::Status::CANCELLED);
    client_->NoteProgress();
    WriteNext();
  }
  void OnDone() override { delete this; }

 private:
  void WriteNext() {
    if (next_ == entries_.size()) return Finish(grpc::Status::OK);
    response_.Clear();
    for (std::size_t bytes = 0; next_ < entries_.size() && bytes < kChunkBytes; ++next_) {
      std::vector<Reply>& entry = entries_[next_].items;
      bytes += entry[0].text.size() + entry[1].text.size();
      FillEntry(std::move(entry[0].text), entry[1], entry[2], *response_.add_entries());
    }
    StartWrite(&response_);
  }

  const std::shared_ptr<CommandClient> client_;
  std::vector<Reply> entries_;
  std::size_t next_ = 0;
  v1::RangeResponse response_;
};

void AppendLifetime(std::uint64_t lifetime_ms, Command& command) {
  if (lifetime_ms > 0) command.insert(command.end(), {"PX", std::to_string(lifetime_ms)});
}

// The arguments of SESHAT.TRANSACT: all keys first, then what is done with them by number.
class TransactionWriter {
 public:
  explicit TransactionWriter(const v1::TransactRequest& request) {
    for (const v1::Comparison& comparison : request.comparisons()) Add(comparison);
    for (const v1::Operation& operation : request.success()) Add(operation);
    words_.emplace_back("ELSE");
    for (const v1::Operation& operation : request.failure()) Add(operation);
  }

  Command Take() {
    Command command{"SESHAT.TRANSACT", std::to_string(keys_.size())};
    std::move(keys_.begin(), keys_.end(), std::back_inserter(command));
    std::move(words_.begin(), words_.end(), std::back_inserter(command));
    return command;
  }

 private:
  std::string Number(const std::string& key) {
    keys_.push_back(key);
    return std::to_string(keys_.size());
  }

  void Add(const v1::Comparison& comparison) {
    constexpr const char* kRelations[] = {"=", "!=", "<", ">"};
    const auto relation = static_cast<std::size_t>(comparison.relation());
    const bool is_about_value = comparison.has_value();
    words_.insert(words_.end(),
                  {"IF", Number(comparison.key()),
                   relation < std::size(kRelations) ? kRelations[relation] : "?",
                   is_about_value ? "VALUE" : "REVISION",
                   is_about_value ? comparison.value() : std::to_string(comparison.revision())});
  }

  void Add(const v1::Operation& operation) {
    if (operation.has_get()) {
      words_.insert(words_.end(), {"GET", Number(operation.get().key())});
    } else if (operation.has_put()) {
      const v1::PutRequest& put = operation.put();
      words_.insert(words_.end(), {"PUT", Number(put.key()), put.value()});
      AppendLifetime(put.lifetime_ms(), words_);
    } else {
      for (const std::string& key : operation.delete_().keys()) {
        words_.insert(words_.end(), {"DELETE", Number(key)});
      }
    }
  }

  std::vector<std::string> keys_;
  std::vector<std::string> words_;
};

void Fill(const v1::TransactRequest& request, Reply reply, v1::TransactResponse& response) {
  response.set_succeeded(reply.items[0].integer == 1);
  auto result = reply.items[1].items.begin();
  for (const v1::Operation& operation :
       response.succeeded() ? request.success() : request.failure()) {
    v1::OperationResult& filled = *response.add_results();
    if (operation.has_get()) {
      Fill(operation.get().key(), std::move(*result++), *filled.mutable_get());
    } else if (operation.has_put()) {
      filled.mutable_put()->set_revision(static_cast<std::uint64_t>((result++)->integer));
    } else {
      std::uint64_t deleted = 0;
      for (int i = 0; i < operation.delete_().keys_size(); ++i) {
        deleted += static_cast<std::uint64_t>((result++)->integer);
      }
      filled.mutable_delete_()->set_deleted(deleted);
    }
  }
}

class KeyValueService final : public v1::KeyValue::CallbackService {
 public:
  KeyValueService(RequestHandlerFactory& node, Executor& executor)
      : node_(node), executor_(executor) {}

  grpc::ServerUnaryReactor* Get(grpc::CallbackServerContext* context, const v1::GetRequest* request,
                                v1::GetResponse* response) override {
    return Answer(context, request->database(), {"SESHAT.GETV", request->key()},
                  [=](Reply reply) { Fill(request->key(), std::move(reply), *response); });
  }

  grpc::ServerUnaryReactor* Put(grpc::CallbackServerContext* context, const v1::PutRequest* request,
                                v1::PutResponse* response) override {
    // SET does not tell the revision.
    Command command{"SESHAT.TRANSACT", "1", request->key(), "PUT", "1", request->value()};
    AppendLifetime(request->lifetime_ms(), command);
    return Answer(context, request->database(), std::move(command), [=](const Reply& reply) {
      response->set_revision(static_cast<std::uint64_t>(reply.items[1].items[0].integer));
    });
  }

  grpc::ServerUnaryReactor* Delete(grpc::CallbackServerContext* context,
                                   const v1::DeleteRequest* request,
                                   v1::DeleteResponse* response) override {
    Command command{"DEL"};
    command.insert(command.end(), request->keys().begin(), request->keys().end());
    return Answer(context, request->database(), std::move(command), [=](const Reply& reply) {
      response->set_deleted(static_cast<std::uint64_t>(reply.integer));
    });
  }

  grpc::ServerWriteReactor<v1::RangeResponse>* Range(grpc::CallbackServerContext* context,
                                                     const v1::RangeRequest* request) override {
    Command command{"SESHAT.RANGE", request->prefix()};
    if (!request->after().empty()) command.insert(command.end(), {"AFTER", request->after()});
    if (request->limit() > 0) {
      command.insert(command.end(), {"LIMIT", std::to_string(request->limit())});
    }
    const std::shared_ptr<CommandClient> client = Connect(*context);
    auto* const writer = new RangeWriter(client);
    Run(*client, *context, request->database(), std::move(command), [context, writer](Reply reply) {
      if (reply.IsError()) return writer->Finish(ToStatus(reply, *context));
      writer->Begin(std::move(reply));
    });
    return writer;
  }

  grpc::ServerUnaryReactor* CompareAndSet(grpc::CallbackServerContext* context,
                                          const v1::CompareAndSetRequest* request,
                                          v1::CompareAndSetResponse* response) override {
    Command command{"SESHAT.CAS", request->key(), std::to_string(request->revision()),
                    request->value()};
    AppendLifetime(request->lifetime_ms(), command);
    return Answer(context, request->database(), std::move(command), [=](const Reply& reply) {
      response->set_succeeded(!reply.IsNull());
      response->set_revision(static_cast<std::uint64_t>(reply.integer));
    });
  }

  grpc::ServerUnaryReactor* Transact(grpc::CallbackServerContext* context,
                                     const v1::TransactRequest* request,
                                     v1::TransactResponse* response) override {
    return Answer(context, request->database(), TransactionWriter(*request).Take(),
                  [=](Reply reply) { Fill(*request, std::move(reply), *response); });
  }

 private:
  std::shared_ptr<CommandClient> Connect(grpc::CallbackServerContext& context) {
    auto client = CommandClient::Make(node_, executor_, PeerOf(context));
    // A reference of its own: the context may be gone by the time of an eviction.
    grpc_call_ref(context.c_call());
    client->OnEviction([call = std::shared_ptr<grpc_call>(context.c_call(), grpc_call_unref)] {
      grpc_call_cancel_with_status(call.get(), GRPC_STATUS_CANCELLED, "evicted to free memory",
                                   nullptr);
    });
    return client;
  }

  // Runs `command` as the caller's user in the caller's database. `done` gets its reply, or the
  // first error.
  static void Run(CommandClient& client, grpc::CallbackServerContext& context,
                  std::uint32_t database, Command command, std::function<void(Reply)> done) {
    // Not pipelined: after a failed AUTH or SELECT it would run as `default`, or in database 0.
    auto run = [&client, command = std::move(command),
                done = std::move(done)](std::vector<Reply> prelude_replies) mutable {
      for (Reply& reply : prelude_replies) {
        if (reply.IsError()) return done(std::move(reply));
      }
      std::vector<Command> commands;
      commands.push_back(std::move(command));
      client.Ask(std::move(commands), [done = std::move(done)](std::vector<Reply> replies) {
        done(std::move(replies.front()));
      });
    };
    std::vector<Command> prelude = Prelude(context, database);
    if (prelude.empty()) return run({});
    client.Ask(std::move(prelude), std::move(run));
  }

  // The same for calls with one response, which `fill` makes of the reply.
  grpc::ServerUnaryReactor* Answer(grpc::CallbackServerContext* context, std::uint32_t database,
                                   Command command, std::function<void(Reply)> fill) {
    const std::shared_ptr<CommandClient> client = Connect(*context);
    auto* const reactor = new UnaryCall(client);
    Run(*client, *context, database, std::move(command),
        [context, reactor, fill = std::move(fill)](Reply reply) {
          if (reply.IsError()) return reactor->Finish(ToStatus(reply, *context));
          fill(std::move(reply));
          reactor->Finish(grpc::Status::OK);
        });
    return reactor;
  }

  RequestHandlerFactory& node_;
  Executor& executor_;
};

}  // namespace

std::unique_ptr<grpc::Service> MakeKeyValueService(RequestHandlerFactory& node,
                                                   Executor& executor) {
  return std::make_unique<KeyValueService>(node, executor);
}

}  // namespace seshat
