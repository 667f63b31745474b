#include "key_value_service.h"

#include <absl/strings/escaping.h>
#include <absl/strings/strip.h>
#include <grpc/grpc.h>

#include <algorithm>
#include <cstddef>
#include <functional>
#include <iterator>
#include <memory>
#include <optional>
#include <ranges>
#include <span>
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
// A page of a walk ends early once it takes this much memory.
constexpr std::size_t kPageBytesTarget = 16 << 20;
constexpr std::uint64_t kPageEntriesMax = 10'000;  // as LIMIT of SESHAT.RANGE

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
  // Otherwise gRPC wakes another thread for OnDone, which never waits.
  bool InternalInlineable() override { return true; }

  const std::shared_ptr<CommandClient> client_;
};

// Reads one page of a range, and sends its entries as fast as the caller reads them.
class RangeCall final : public grpc::ServerWriteReactor<v1::RangeResponse> {
 public:
  RangeCall(std::shared_ptr<CommandClient> client, grpc::CallbackServerContext& context,
            const v1::RangeRequest& request, RangeListings& listings)
      : client_(std::move(client)), context_(context), request_(request), listings_(listings) {}

  // Pre: the client is logged in, and has selected the database.
  void Begin() {
    if (request_.page_token().empty()) {
      position_ = {PageToken::NewWalk(), request_.after()};
      return ReadRange();
    }
    std::optional<PageToken> token =
        PageToken::Decode(request_.page_token(), request_.database(), request_.prefix());
    if (!token) {
      return Fail(
          Reply::Error("ERR page_token is not a next_page_token of this prefix and database"));
    }
    if (request_.limit() == 0 || request_.limit() > kPageEntriesMax || !request_.after().empty()) {
      return Fail(Reply::Error("ERR page_token needs a limit from 1 to 10000, and no `after`"));
    }
    position_ = *std::move(token);
    const std::shared_ptr<const RangeListing> listing = listings_.Find(position_.walk);
    if (listing != nullptr && listing->Covers(position_.after)) return ReadValues(listing);
    listings_.Remove(position_.walk);
    listings_.BeginListing() ? ListNames() : ReadRange();
  }
  void Fail(const Reply& error) { Finish(ToStatus(error, context_)); }

  void OnWriteDone(bool is_sent) override {
    if (!is_sent) return Finish(grpc::Status::CANCELLED);
    client_->NoteProgress();
    WriteNext();
  }
  void OnDone() override { delete this; }

 private:
  void ReadRange() {
    Command command{"SESHAT.RANGE", request_.prefix(), "AFTER", position_.after};
    if (request_.limit() > 0) {
      command.insert(command.end(), {"LIMIT", std::to_string(request_.limit())});
    }
    client_->Ask({std::move(command)}, [this](std::vector<Reply> replies) {
      if (replies[0].IsError()) return Fail(replies[0]);
      entries_ = std::move(replies[0].items);
      if (!entries_.empty()) position_.after = entries_.back().items[0].text;
      EndPage(/*is_last=*/entries_.empty() || entries_.size() != request_.limit());
    });
  }

  void ListNames() {
    Command command{"SESHAT.RANGE",  request_.prefix(), "AFTER",
                    position_.after, "NAMES",           std::to_string(RangeListing::kNamesMax)};
    client_->Ask({std::move(command)}, [this](const std::vector<Reply>& replies) {
      const Reply& names = replies[0];
      const auto listing = names.IsError()
                               ? nullptr
                               : std::make_shared<const RangeListing>(position_.after, names.items);
      listings_.EndListing(position_.walk, listing);
      if (listing != nullptr) return ReadValues(listing);
      // The names may exceed a limit on memory, or the cluster may be below feature level 5.
      names.error_code() == "ERR" ? ReadRange() : Fail(names);
    });
  }

  void ReadValues(const std::shared_ptr<const RangeListing>& listing) {
    const std::span<const std::string_view> names =
        listing->Page(position_.after, request_.limit());
    if (names.empty()) return EndPage(/*is_last=*/true);
    std::vector<Command> reads;
    for (const std::string_view name : names) reads.push_back({"SESHAT.GETV", std::string(name)});
    client_->StopAfter(kPageBytesTarget);
    client_->Ask(std::move(reads), [this, listing, names](std::vector<Reply> values) {
      // A walk needs no other right than its first page.
      if (values[0].error_code() == "NOPERM") return ReadRange();
      for (auto [name, value] : std::views::zip(names, values)) {
        if (value.IsNull() || value.error_code() == "WRONGTYPE") continue;
        if (value.IsError()) return Fail(value);
        value.items.insert(value.items.begin(), Reply::Bulk(std::string(name)));
        entries_.push_back(std::move(value));
      }
      position_.after = names[values.size() - 1];
      EndPage(listing->EndsWith(position_.after));
    });
  }

  void EndPage(bool is_last) {
    if (is_last) {
      listings_.Remove(position_.walk);
    } else {
      next_page_token_ = position_.Encode(request_.database(), request_.prefix());
    }
    WriteNext();
  }

  void WriteNext() {
    if (next_ == entries_.size() && next_page_token_.empty()) return Finish(grpc::Status::OK);
    response_.Clear();
    for (std::size_t bytes = 0; next_ < entries_.size() && bytes < kChunkBytes; ++next_) {
      std::vector<Reply>& entry = entries_[next_].items;
      bytes += entry[0].text.size() + entry[1].text.size();
      FillEntry(std::move(entry[0].text), entry[1], entry[2], *response_.add_entries());
    }
    if (next_ == entries_.size())
      response_.set_next_page_token(std::exchange(next_page_token_, {}));
    StartWrite(&response_);
  }

  const std::shared_ptr<CommandClient> client_;
  grpc::CallbackServerContext& context_;
  const v1::RangeRequest& request_;
  RangeListings& listings_;
  PageToken position_;
  std::vector<Reply> entries_;  // as SESHAT.RANGE gives them
  std::size_t next_ = 0;
  std::string next_page_token_;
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
  KeyValueService(RequestHandlerFactory& node, Executor& executor, RangeListings& listings)
      : node_(node), executor_(executor), listings_(listings) {}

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
    const std::shared_ptr<CommandClient> client = Connect(*context);
    auto* const call = new RangeCall(client, *context, *request, listings_);
    Enter(*client, *context, request->database(),
          [call](const Reply* error) { error != nullptr ? call->Fail(*error) : call->Begin(); });
    return call;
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

  // Logs in as the caller's user, and selects the caller's database. `done` gets the first error,
  // or null. No command may be sent before: it would run as `default`, or in database 0.
  static void Enter(CommandClient& client, grpc::CallbackServerContext& context,
                    std::uint32_t database, std::function<void(const Reply*)> done) {
    std::vector<Command> prelude = Prelude(context, database);
    if (prelude.empty()) return done(nullptr);
    client.Ask(std::move(prelude), [done = std::move(done)](const std::vector<Reply>& replies) {
      const auto error = std::ranges::find_if(replies, &Reply::IsError);
      done(error == replies.end() ? nullptr : &*error);
    });
  }

  // Runs `command` for a call with one response, which `fill` makes of the reply.
  grpc::ServerUnaryReactor* Answer(grpc::CallbackServerContext* context, std::uint32_t database,
                                   Command command, std::function<void(Reply)> fill) {
    const std::shared_ptr<CommandClient> client = Connect(*context);
    auto* const reactor = new UnaryCall(client);
    auto finish = [context, reactor, fill = std::move(fill)](std::vector<Reply> replies) {
      if (replies[0].IsError()) return reactor->Finish(ToStatus(replies[0], *context));
      fill(std::move(replies[0]));
      reactor->Finish(grpc::Status::OK);
    };
    std::vector<Command> commands;
    commands.push_back(std::move(command));
    Enter(*client, *context, database,
          [&client = *client, commands = std::move(commands),
           finish = std::move(finish)](const Reply* error) mutable {
            error != nullptr ? finish({*error})
                             : client.Ask(std::move(commands), std::move(finish));
          });
    return reactor;
  }

  RequestHandlerFactory& node_;
  Executor& executor_;
  RangeListings& listings_;
};

}  // namespace

std::unique_ptr<grpc::Service> MakeKeyValueService(RequestHandlerFactory& node, Executor& executor,
                                                   RangeListings& listings) {
  return std::make_unique<KeyValueService>(node, executor, listings);
}

}  // namespace seshat
