// Files for the tests and the fuzzers, and a visitor that writes down what it sees.
#pragma once

#include <fmt/format.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "seshat/rdb/byte_input.h"
#include "seshat/rdb/crc64.h"
#include "seshat/rdb/rdb_visitor.h"

namespace seshat {

// Threads: owned by its user.
class RdbTranscript final : public RdbVisitor {
 public:
  std::string text;

  void OnLibrary(std::string_view code) override { text += fmt::format("library {}\n", code); }
  void OnKey(const RdbKey& key) override {
    text += fmt::format("{}/{}@{}:", key.database, key.name,
                        key.expires_at.value_or(UnixMillis()).value);
  }
  void OnKeyEnd() override { text += "\n"; }
  void OnStringPiece(std::string_view piece) override { text += piece; }
  void OnElement(std::string_view element) override { text += fmt::format(" {}", element); }
  void OnMember(std::string_view member, double score) override {
    text += fmt::format(" {}={}", member, score);
  }
  void OnField(std::string_view field, std::string_view value, UnixMillis time) override {
    text += fmt::format(" {}={}@{}", field, value, time.value);
  }
  void OnEntry(RdbStreamId id, std::span<const std::string> fields) override {
    text += fmt::format(" {}-{}={}", id.ms, id.sequence, fmt::join(fields, ","));
  }
  void OnStream(const RdbStream& stream) override {
    for (const RdbGroup& group : stream.groups) {
      text += fmt::format(" group {} read {}", group.name, group.entries_read);
      for (const RdbPending& pending : group.pending) {
        text += fmt::format(" {}>'{}'", pending.id.ms, group.consumers.at(pending.consumer).name);
      }
    }
  }
  void OnUnsupported(std::string_view what) override { text += fmt::format(" [{}]", what); }
  void OnIgnored(std::string_view what) override { text += fmt::format("({})\n", what); }
};

// Gives `bytes` in reads of at most `step`. Lifetime: `bytes` outlive the result.
inline ByteInput::Read InSteps(std::string_view bytes, std::size_t step) {
  return [bytes, step](std::span<char> buffer) mutable {
    const std::size_t count = bytes.copy(buffer.data(), std::min(step, buffer.size()));
    bytes.remove_prefix(count);
    return count;
  };
}

inline std::string WithChecksum(std::string bytes) {
  const std::uint64_t checksum = Crc64(0, bytes);
  for (int shift = 0; shift < 64; shift += 8) bytes.push_back(static_cast<char>(checksum >> shift));
  return bytes;
}

// Escapes are octal, which end after three digits.
inline std::string SampleOfRedis() {
  using namespace std::string_literals;
  const std::string zeros(8, '\0');
  const std::string time = "\144\0\0\0\0\0\0\0"s;  // 100
  const std::string id = "\0\0\0\0\0\0\0\5"s + zeros;
  const std::string json = "\201\105\342\122\070\337\221\054";  // an id without its version
  const std::string module = json + "\002\002\007\005\001x\004"s + zeros + '\0';
  const std::string entries =
      "\001\020"s + id + "\034......\001\001\0\001\001\001\201f\002\0\001\002\001\0\001\0\001"s +
      "\201v\002\004\001\001\005\0"s;
  return WithChecksum("REDIS0014\372\001a\300\007\365\004code\367"s + module +
                      "\364\001\002\003\376\003\373\001\0"s +
                      "\375\002\0\0\0\370\011\0\007seconds\301\060\370"s +              //
                      "\374"s + time + "\371\005\0\003lzf\303\005\014\0a\340\002\0"s +  //
                      "\001\004list\002\001a\300\377"s +                                //
                      "\012\007ziplist\020..........\0\001a\003\362\377"s +             //
                      "\013\006intset\014\002\0\0\0....\376\377\001\0"s +               //
                      "\003\004zset\002\001a\0031.5\001b\377"s +                        //
                      "\011\006zipmap\016\001\001f\002\001vw.\001g\001\0x\377"s +       //
                      "\026\005early\001\011\001f\001v"s +                              //
                      "\030\004ttls"s + time + "\002\006\001f\001v\0\001g\001w"s +      //
                      "\031\006packed"s + time + "\017......\201f\002\201v\002\011\001\377"s +
                      "\017\003old"s + entries + "\001\001g\005\0\0\0"s +  //
                      "\033\003new"s + entries + "\005\0\0\0\001\001\001g\005\0\001\001"s + id +
                      time + "\001\0\001"s + id + "\001\001\001\001p\001\001i\005\0\001\0"s +  //
                      "\034\005array\001\0\0\003\001x"s + "\007\004json"s + module +
                      "\007\004text"s + json + "\003\005\003[1]\0"s + "\007\004cbor"s + json +
                      "\004\005\014\241\141a\202\371\076\0\330\110\102\001\377\0\377"s);
}

inline std::string SampleOfValkey() {
  using namespace std::string_literals;
  return WithChecksum("VALKEY080\026\001h\002\001f\001v\144\0\0\0\0\0\0\0\001g\001w"s +
                      std::string(8, '\377') + "\377");
}

}  // namespace seshat
