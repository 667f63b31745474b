// The least work that three synced copies need: the benchmark's upper limit for writes.
//
//   bare_log FILE PORT                               a follower
//   bare_log FILE PORT FOLLOWER_PORT FOLLOWER_PORT   the leader; start it last
//
// The leader sends all requests that have arrived to both followers, writes and syncs them, and
// replies +OK once one follower has synced them too. Each process has one thread, and prints a
// line when it listens. There are no elections, checksums, keys or reads.

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <deque>
#include <memory>
#include <unordered_map>
#include <vector>

#include "loopback.h"
#include "resp_length.h"

namespace seshat::bench {
namespace {

// A file that is overwritten in a circle. It is filled first, so a sync writes no metadata.
class LogFile {
 public:
  explicit LogFile(const char* path)
      : fd_(OrExit(open(path, O_WRONLY | O_CREAT | O_EXCL, 0600), path)) {
    // Page by page: large writes create large folios, which make small overwrites slow.
    const std::string page(4096, '\0');
    for (size_t filled = 0; filled < kFileBytes; filled += page.size()) Write(page);
    OrExit(fsync(fd_), "fsync");
    end_ = 0;
  }

  void AppendAndSync(std::string_view bytes) {
    Write(bytes);
    OrExit(fdatasync(fd_), "fdatasync");
  }

  // The number of bytes appended so far.
  uint64_t End() const { return end_; }

 private:
  static constexpr size_t kFileBytes = size_t{32} << 20;

  void Write(std::string_view bytes) {
    while (!bytes.empty()) {
      const size_t offset = end_ % kFileBytes;
      const size_t size = std::min(bytes.size(), kFileBytes - offset);
      const auto written = static_cast<size_t>(
          OrExit(pwrite(fd_, bytes.data(), size, static_cast<off_t>(offset)), "pwrite"));
      bytes.remove_prefix(written);
      end_ += written;
    }
  }

  int fd_;
  uint64_t end_ = 0;
};

// Acknowledges each sync with the end of its log, until the leader disconnects.
void Follow(LogFile& log, int listener) {
  const int leader = OrExit(accept(listener, nullptr, nullptr), "accept");
  for (std::string input; Receive(leader, input); input.clear()) {
    log.AppendAndSync(input);
    const uint64_t end = log.End();
    if (!Send(leader, {reinterpret_cast<const char*>(&end), sizeof end})) return;
  }
}

class Leader {
 public:
  Leader(LogFile& log, int listener, const std::vector<int>& followers)
      : log_(log), listener_(listener) {
    poller_.Add(listener);
    for (const int fd : followers) {
      poller_.Add(fd);
      follower_input_[fd] = {};
    }
  }

  // Returns when a follower disconnects.
  void Run() {
    while (true) {
      for (const epoll_event& event : poller_.Wait(-1)) {
        const int fd = event.data.fd;
        if (fd == listener_) {
          Accept();
        } else if (!follower_input_.contains(fd)) {
          ReadRequests(fd);
        } else if (!ReadAcknowledgments(fd)) {
          return;
        }
      }
      ReplyToCommitted();
      if (batch_.empty()) continue;
      for (const auto& [fd, input] : follower_input_) {
        if (!Send(fd, batch_)) return;
      }
      log_.AppendAndSync(batch_);
      batch_.clear();
    }
  }

 private:
  struct Client {
    int fd = -1;
    std::string input;
  };

  struct PendingReply {
    uint64_t log_end = 0;
    std::weak_ptr<Client> client;
    std::string bytes;
  };

  void Accept() {
    const int fd = OrExit(accept(listener_, nullptr, nullptr), "accept");
    clients_[fd] = std::make_shared<Client>(Client{.fd = fd, .input = {}});
    poller_.Add(fd);
  }

  void ReadRequests(int fd) {
    const std::shared_ptr<Client>& client = clients_.at(fd);
    if (!Receive(fd, client->input)) {
      close(fd);
      clients_.erase(fd);
      return;
    }
    size_t complete = 0;
    std::string replies;
    while (const size_t length = RespLength(std::string_view(client->input).substr(complete))) {
      complete += length;
      replies += "+OK\r\n";
    }
    if (complete == 0) return;
    batch_.append(client->input, 0, complete);
    client->input.erase(0, complete);
    pending_.push_back({log_.End() + batch_.size(), client, std::move(replies)});
  }

  bool ReadAcknowledgments(int fd) {
    std::string& input = follower_input_.at(fd);
    if (!Receive(fd, input)) return false;
    for (uint64_t end = 0; input.size() >= sizeof end; input.erase(0, sizeof end)) {
      std::memcpy(&end, input.data(), sizeof end);
      committed_ = std::max(committed_, end);
    }
    return true;
  }

  void ReplyToCommitted() {
    for (; !pending_.empty() && pending_.front().log_end <= committed_; pending_.pop_front()) {
      const PendingReply& reply = pending_.front();
      if (const auto client = reply.client.lock()) Send(client->fd, reply.bytes);
    }
  }

  LogFile& log_;
  int listener_;
  Poller poller_;
  std::unordered_map<int, std::string> follower_input_;
  std::unordered_map<int, std::shared_ptr<Client>> clients_;
  std::string batch_;
  std::deque<PendingReply> pending_;
  // The leader syncs a batch before it reads acknowledgments, so one of them makes a majority.
  uint64_t committed_ = 0;
};

}  // namespace
}  // namespace seshat::bench

int main(int argc, char** argv) {
  using namespace seshat::bench;
  if (argc != 3 && argc != 5) {
    std::fputs("usage: bare_log FILE PORT [FOLLOWER_PORT FOLLOWER_PORT]\n", stderr);
    return 2;
  }
  LogFile log(argv[1]);
  const int listener = Listen(std::atoi(argv[2]));
  std::puts("listening");
  std::fflush(stdout);
  if (argc == 3) {
    Follow(log, listener);
  } else {
    Leader(log, listener, {Connect(std::atoi(argv[3])), Connect(std::atoi(argv[4]))}).Run();
  }
  std::fputs("bare_log: another process of the log has disconnected\n", stderr);
  return 1;
}
