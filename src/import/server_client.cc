#include "server_client.h"

#include <algorithm>
#include <chrono>
#include <ranges>
#include <set>
#include <thread>
#include <unordered_set>
#include <utility>

#include "import_failure.h"
#include "seshat/base/integer_text.h"

namespace seshat {
namespace {

void SelectDatabase(ServerLink& link, std::uint64_t database) {
  // A proxy may lack SELECT, and then has only database 0.
  const Reply reply = link.Try({"SELECT", std::to_string(database)});
  if (reply.IsError() && database != 0) link.Call({"SELECT", std::to_string(database)});
}

// When Redis shrinks its table, SCAN repeats the keys of the last few buckets.
// Threads: owned by its user.
class RecentNames {
 public:
  // False: it was added recently.
  bool Add(const std::string& name) {
    if (older_.contains(name) || !newer_.insert(name).second) return false;
    bytes_ += name.size() + 64;
    if (bytes_ > std::size_t{1} << 20) {
      older_ = std::exchange(newer_, {});
      bytes_ = 0;
    }
    return true;
  }

 private:
  std::unordered_set<std::string> older_;
  std::unordered_set<std::string> newer_;
  std::size_t bytes_ = 0;
};

}  // namespace

ServerClient::ServerClient(std::vector<RedisEndpoint> nodes, ImportReport& report)
    : nodes_(std::move(nodes)), report_(report) {
  Connect();
}

void ServerClient::Connect() {
  for (std::size_t left = nodes_.size(); !link_; --left) {
    try {
      link_.emplace(nodes_[next_node_++ % nodes_.size()]);
    } catch (const ImportFailure& failure) {
      if (left == 1 || !failure.IsTemporary()) throw;
    }
  }
  link_->Try({"CLIENT", "REDIRECT", "OFF"});  // only Seshat knows it
}

void ServerClient::FailOver(Duration patience) {
  patience_ = patience;
  const std::string members = InfoField(Try(0, {"INFO", "server"}), "seshat_members");
  for (const auto address : std::views::split(members, ',')) {
    RedisEndpoint node = nodes_[0];
    node.address = SplitHostPort(std::string_view(address));
    if (!address.empty() && std::ranges::count(nodes_, node.Name(), &RedisEndpoint::Name) == 0) {
      nodes_.push_back(std::move(node));
    }
  }
}

void ServerClient::Retry(const std::function<void(ServerLink&)>& attempt) {
  std::optional<std::chrono::steady_clock::time_point> failed_at;
  for (std::chrono::milliseconds pause(20);; pause = std::min(2 * pause, decltype(pause)(1000))) {
    try {
      if (!link_) Connect();
      return attempt(*link_);
    } catch (const ImportFailure& failure) {
      link_.reset();
      const auto now = std::chrono::steady_clock::now();
      if (!failure.IsTemporary() || now - failed_at.value_or(now) >= patience_) throw;
      if (!failed_at) report_.Notice(failure.error.message() + "; retrying");
      failed_at = failed_at.value_or(now);
    }
    std::this_thread::sleep_for(pause);
  }
}

std::vector<Reply> ServerClient::Ask(std::uint64_t database, const CommandList& commands) {
  std::vector<Reply> replies;
  Retry([&](ServerLink& link) {
    SelectDatabase(link, database);
    replies = link.Ask(commands);
  });
  return replies;
}

std::vector<Reply> ServerClient::Call(std::uint64_t database, const CommandList& commands) {
  std::vector<Reply> replies = Ask(database, commands);
  for (std::size_t i = 0; i < replies.size(); ++i) link_->Check(replies[i], commands, i);
  return replies;
}

Reply ServerClient::Try(std::uint64_t database, std::initializer_list<std::string_view> words) {
  CommandList commands;
  commands.Add(words);
  return std::move(Ask(database, commands)[0]);
}

Reply ServerClient::Call(std::uint64_t database, std::initializer_list<std::string_view> words) {
  CommandList commands;
  commands.Add(words);
  return std::move(Call(database, commands)[0]);
}

std::vector<Reply> ServerClient::CallForEach(std::uint64_t database, std::string_view command,
                                             const CommandWords& names) {
  CommandList commands;
  for (const std::string& name : names) commands.Add({command, name});
  return Call(database, commands);
}

// Seshat's INFO may lag, so the usual databases are asked in any case.
std::map<std::uint64_t, std::uint64_t> ServerClient::KeyCounts() {
  std::set<std::uint64_t> databases;
  for (std::uint64_t database = 0; database < 16; ++database) databases.insert(database);
  const std::string info = Try(0, {"INFO", "keyspace"}).text;
  for (std::size_t at = info.find("\ndb"); at != std::string::npos; at = info.find("\ndb", at)) {
    at += 3;
    const auto number = ParseInteger(info.substr(at, info.find(':', at) - at)).value_or(0);
    databases.insert(static_cast<std::uint64_t>(number));
  }
  std::map<std::uint64_t, std::uint64_t> counts;
  for (const std::uint64_t database : databases) {
    if (database != 0 && !info.contains(fmt::format("\ndb{}:", database)) &&
        Try(0, {"SELECT", std::to_string(database)}).IsError()) {
      continue;
    }
    const std::int64_t count = Call(database, {"DBSIZE"}).integer;
    if (count > 0) counts[database] = static_cast<std::uint64_t>(count);
  }
  return counts;
}

void ServerClient::ScanKeys(
    const std::function<void(std::uint64_t, const std::vector<std::string>&)>& on_page) {
  for (const auto& [database, count] : KeyCounts()) {
    RecentNames recent;
    std::string cursor = "0";
    do {
      const Reply page = Call(database, {"SCAN", cursor, "COUNT", "1000"});
      cursor = ItemOf(page, 0).text;
      std::vector<std::string> names;
      for (const Reply& name : ItemOf(page, 1).items) {
        if (recent.Add(name.text)) names.push_back(name.text);
      }
      if (!names.empty()) on_page(database, names);
    } while (cursor != "0");
  }
}

std::map<std::string, std::string> ServerClient::Libraries() {
  CommandList commands;
  commands.Add({"FUNCTION", "LIST", "WITHCODE"});
  const Reply list = Ask(0, commands)[0];
  if (list.text.starts_with("ERR unknown command")) return {};  // before Redis 7.0
  link_->Check(list, commands, 0);
  std::map<std::string, std::string> libraries;
  for (const Reply& library : list.items) {
    libraries[FieldOf(library, "library_name").text] = FieldOf(library, "library_code").text;
  }
  return libraries;
}

}  // namespace seshat
