// Random documents, paths and updates, compared with a model that edits a tree through pointers.
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "seshat/base/random.h"
#include "test_shard.h"

namespace seshat {
namespace {

class JsonModelTest : public testing::TestWithParam<std::uint64_t> {
 protected:
  using Node = nlohmann::ordered_json;
  using Pointer = Node::json_pointer;
  using Pointers = std::vector<Pointer>;
  using Words = std::vector<std::string>;

  int Below(int bound) { return static_cast<int>(random_.Below(bound)); }
  std::string Name() { return {static_cast<char>('a' + Below(4))}; }

  Node Scalar() {
    // Long strings move a document into pages, and change their number.
    if (GetParam() % 4 == 0 && Below(12) == 0) return std::string(Below(20'000), 'x');
    const Node choices = {nullptr,
                          Below(2) == 0,
                          Below(9) - 2,
                          INT32_MAX - 1,
                          Below(9) * 0.25,
                          "é\n\"\\\x01",
                          std::string(125 + Below(5), 's')};
    return choices[random_.Below(choices.size())];
  }

  Node Value(int depth) {
    if (Below(depth + 1) == 0) return Scalar();
    Node node = Below(2) == 0 ? Node::array() : Node::object();
    for (int count = Below(5); count > 0; --count) {
      const Node child = Value(depth - 1);
      (node.is_array() ? node[node.size()] : node[Name()]) = child;
    }
    return node;
  }

  Pointers Children(const Pointer& at) const {
    Pointers children;
    if (model_[at].is_primitive()) return children;
    for (const auto& item : model_[at].items()) children.push_back(at / item.key());
    return children;
  }

  void AddContainers(const Pointer& at, Pointers& out) const {
    if (model_[at].is_structured()) out.push_back(at);
    for (const Pointer& child : Children(at)) AddContainers(child, out);
  }

  // Extends the path, and adds what the new selector matches to the list of each parent.
  void AddSelector(std::vector<Pointers>& selected) {
    const int kind = Below(5);
    const std::string name = Name();
    const int number = Below(3);
    const std::string digit = std::to_string(number);
    path_ +=
        Words{"*", "'" + name + "'", digit, digit + ":-1", "?@>" + digit + "||@." + name}[kind];
    for (std::size_t i = 0; i < matches_.size(); ++i) {
      const Node& parent = model_[matches_[i]];
      const bool tests_itself = kind == 4 && parent.is_primitive();
      int index = 0;
      for (const Pointer& at : tests_itself ? Pointers{matches_[i]} : Children(matches_[i])) {
        const Node& node = model_[at];
        const bool fits[] = {true, parent.is_object() && at.back() == name,
                             parent.is_array() && index == number,
                             parent.is_array() && index >= number && index + 1 < std::ssize(parent),
                             (node.is_number() && node > number) || node.contains(name)};
        if (fits[kind]) selected[i].push_back(at);
        ++index;
      }
    }
  }

  void ChoosePath() {
    path_ = "$";
    matches_ = {Pointer()};
    for (int segments = 1 + Below(2); segments > 0; --segments) {
      if (Below(2) == 0) {
        path_ += "..";
        for (const Pointer& at : std::exchange(matches_, {})) AddContainers(at, matches_);
      }
      std::vector<Pointers> selected(matches_.size());
      path_ += '[';
      for (int selectors = 1 + Below(2); selectors > 0; --selectors) {
        AddSelector(selected);
        path_ += selectors > 1 ? ',' : ']';
      }
      matches_.clear();
      for (const Pointers& some : selected)
        matches_.insert(matches_.end(), some.begin(), some.end());
    }
  }

  // Runs the command, and `change` on the model's matches, the inner ones first.
  void Update(Words call, const std::function<void(Node&)>& change) {
    call.insert(call.begin() + 1, {"k", path_});
    EXPECT_FALSE(shard_.Run(call).IsError()) << call[0];
    std::ranges::sort(matches_, std::greater(), [](const Pointer& at) { return at.to_string(); });
    for (const Pointer& at : matches_) change(model_[at]);
  }

  static Node WithoutDeleted(const Node& node) {
    if (node.is_primitive()) return node;
    Node kept(node.type());
    for (const auto& item : node.items()) {
      if (item.value() == "deleted") continue;
      (node.is_array() ? kept[kept.size()] : kept[item.key()]) = WithoutDeleted(item.value());
    }
    return kept;
  }

  void UpdateAtRandom() {
    const Node value = Value(2);
    const std::string text = value.dump();
    switch (Below(matches_.empty() ? 9 : 11)) {
      case 0:
        return Update({"JSON.DEL"}, [](Node& node) { node = "deleted"; });
      case 1:
        return Update({"JSON.CLEAR"}, [](Node& node) {
          if (node.is_structured()) node.clear();
          if (node.is_number() && node != 0) node = 0;
        });
      case 2:
        return Update({"JSON.NUMINCRBY", "3"}, [](Node& node) {
          if (node.is_number_integer()) node = node.get<std::int64_t>() + 3;
          if (node.is_number_float()) node = node.get<double>() + 3;
        });
      case 3:
        return Update({"JSON.TOGGLE"}, [](Node& node) {
          if (node.is_boolean()) node = !node.get<bool>();
        });
      case 4:
        return Update({"JSON.STRAPPEND", R"("\u00e9")"}, [](Node& node) {
          if (node.is_string()) node = node.get<std::string>() + "é";
        });
      case 5:
        return Update({"JSON.ARRAPPEND", text}, [&](Node& node) {
          if (node.is_array()) node.push_back(value);
        });
      case 6:
        return Update({"JSON.ARRINSERT", "0", text, text}, [&](Node& node) {
          if (node.is_array()) node.insert(node.begin(), 2, value);
        });
      case 7:
        return Update({"JSON.ARRPOP", "1"}, [](Node& node) {
          if (node.is_array() && !node.empty()) node.erase(node.size() > 1 ? 1 : 0);
        });
      case 8:
        return Update({"JSON.ARRTRIM", "1", "2"}, [](Node& node) {
          while (node.is_array() && node.size() > 3) node.erase(3);
          if (node.is_array() && !node.empty()) node.erase(0);
        });
      case 9:
        return Update({"JSON.SET", text}, [&](Node& node) { node = value; });
      default:
        return Update({"JSON.MERGE", text}, [&](Node& node) { node.merge_patch(value); });
    }
  }

  Random random_{GetParam()};
  TestShard shard_;
  Node model_;
  std::string path_;
  Pointers matches_;
};

TEST_P(JsonModelTest, PathsAndUpdatesAgreeWithTheModel) {
  for (int step = 0; step < 200; ++step) {
    if (step % 8 == 0 || model_.empty() || model_.flatten().size() > 200) {
      model_ = {{"c", Value(4)}, {"a", Value(3)}, {"b", Value(2)}};
      ASSERT_EQ(shard_.Run({"JSON.SET", "k", "$", model_.dump(1)}), Reply::Ok());
    }
    ChoosePath();
    SCOPED_TRACE(testing::Message() << "step " << step << ", " << path_);
    Node selected = Node::array();
    for (const Pointer& at : matches_) selected.push_back(model_[at]);
    ASSERT_EQ(shard_.Run({"JSON.GET", "k", path_}).text, selected.dump());

    UpdateAtRandom();
    model_ = WithoutDeleted(model_);

    ASSERT_EQ(shard_.Run({"JSON.GET", "k", "INDENT", " ", "NEWLINE", "\n", "SPACE", " "}).text,
              model_.empty() ? "" : model_.dump(1));
    ASSERT_EQ(shard_.Inconsistency(), "");
  }
}

INSTANTIATE_TEST_SUITE_P(Seeds, JsonModelTest, testing::Range<std::uint64_t>(1, 13));

}  // namespace
}  // namespace seshat
