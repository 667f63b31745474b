#include "seshat/clients/client_registry.h"

#include <fmt/format.h>

#include <chrono>
#include <ranges>
#include <utility>

#include "seshat/clients/users.h"

namespace seshat {
namespace {

std::string FlagsOf(const ClientRecord& record) {
  std::string flags;
  if (record.IsSubscribed()) flags += 'P';
  if (record.commands_queued.load(std::memory_order_relaxed) >= 0) flags += 'x';
  if (record.IsBlocked()) flags += 'b';
  if (record.read_only.load(std::memory_order_relaxed)) flags += 'r';
  if (record.no_evict.load(std::memory_order_relaxed)) flags += 'e';
  if (record.no_touch.load(std::memory_order_relaxed)) flags += 'T';
  return flags.empty() ? "N" : flags;
}

}  // namespace

ClientRecord::Names ClientRecord::GetNames() const {
  MutexLock lock(mutex_);
  return names_;
}

void ClientRecord::SetName(std::string_view name, std::string Names::* which) {
  MutexLock lock(mutex_);
  names_.*which = name;
}

void ClientRecord::SetUser(std::shared_ptr<const User> user) {
  MutexLock lock(mutex_);
  user_ = std::move(user);
}

std::shared_ptr<const User> ClientRecord::GetUser() const {
  MutexLock lock(mutex_);
  return user_;
}

void ClientRecord::SetBlockedCommand(std::shared_ptr<const QueuedCommand> command) {
  MutexLock lock(mutex_);
  blocked_command_ = std::move(command);
}

std::shared_ptr<const QueuedCommand> ClientRecord::GetBlockedCommand() const {
  MutexLock lock(mutex_);
  return blocked_command_;
}

void ClientRecord::SetInbox(const std::shared_ptr<Inbox>& inbox) {
  MutexLock lock(mutex_);
  inbox_ = inbox;
}

std::shared_ptr<Inbox> ClientRecord::GetInbox() const {
  MutexLock lock(mutex_);
  return inbox_.lock();
}

void ClientRecord::Give(ClientOrder order) const {
  if (const std::shared_ptr<Inbox> inbox = GetInbox()) inbox->Put(order);
}

// Ids stay below 2^53, which JavaScript and Lua represent exactly, for 10^11 connections.
ClientRegistry::ClientRegistry(std::size_t clients_max, std::shared_ptr<MemoryAccount> memory,
                               NodeId node, std::uint64_t seed)
    : first_id_((1 + (seed >> 8) % (1 << 30)) * kIdStep + node.value() % kIdStep),
      clients_max_(clients_max),
      memory_(std::move(memory)) {}

std::shared_ptr<ClientRecord> ClientRegistry::Add(const PeerAddress& peer, MonotonicTime now) {
  MutexLock lock(mutex_);
  if (records_.size() >= clients_max_) {
    ++refused_;
    return nullptr;
  }
  auto record =
      std::make_shared<ClientRecord>(first_id_ + kIdStep * accepted_++, peer, now, memory_);
  records_.emplace(record->id, record);
  return record;
}

void ClientRegistry::Remove(const ClientRecord& record) {
  MutexLock lock(mutex_);
  records_.erase(record.id);
}

std::size_t ClientRegistry::size() const {
  MutexLock lock(mutex_);
  return records_.size();
}

std::uint64_t ClientRegistry::accepted() const {
  MutexLock lock(mutex_);
  return accepted_;
}

std::uint64_t ClientRegistry::refused() const {
  MutexLock lock(mutex_);
  return refused_;
}

std::shared_ptr<const ClientRecord> ClientRegistry::Find(std::uint64_t id) const {
  MutexLock lock(mutex_);
  const auto found = records_.find(id);
  return found == records_.end() ? nullptr : found->second;
}

std::vector<std::shared_ptr<const ClientRecord>> ClientRegistry::All() const {
  MutexLock lock(mutex_);
  return {std::from_range, records_ | std::views::values};
}

std::string ClientInfoLine(const ClientRecord& record, std::size_t request_bytes,
                           MonotonicTime now) {
  const auto seconds_since = [&](MonotonicTime then) {
    return std::chrono::duration_cast<std::chrono::seconds>(now - then).count();
  };
  const MonotonicTime active{Duration(record.last_active_ns.load(std::memory_order_relaxed))};
  const CommandSpec* command = record.last_command.load(std::memory_order_relaxed);
  const MemoryUsage memory = record.memory.usage();
  const std::size_t queued = memory[MemoryUse::kRequests] / kRequestCopies + request_bytes;
  const int commands_queued = record.commands_queued.load(std::memory_order_relaxed);
  const ClientRecord::Names names = record.GetNames();
  const std::shared_ptr<const User> user = record.GetUser();
  return fmt::format(
      "id={} addr={} laddr={} fd=-1 name={} age={} idle={} flags={} db={} sub={} psub={} ssub={} "
      "multi={} watch={} qbuf={} qbuf-free=0 argv-mem={} multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 "
      "omem={} tot-mem={} events=r cmd={} user={} redir=-1 resp={} lib-name={} lib-ver={}",
      record.id, record.address.remote, record.address.local, names.name,
      seconds_since(record.connected_at), seconds_since(active), FlagsOf(record),
      record.database.load(std::memory_order_relaxed), record.subscriptions[0].load(),
      record.subscriptions[1].load(), record.subscriptions[2].load(), commands_queued,
      record.watched_keys.load(), queued, queued, memory[MemoryUse::kOutput],
      memory.total() + request_bytes, command == nullptr ? "NULL" : command->full_name,
      user == nullptr ? kDefaultUser : user->name,
      record.resp_version.load(std::memory_order_relaxed), names.library_name,
      names.library_version);
}

}  // namespace seshat
