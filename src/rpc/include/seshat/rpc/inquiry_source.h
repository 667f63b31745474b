// InquirySource: how the RPC server asks all members (proto/seshat/v1/inquiry.proto).
#pragma once

namespace seshat {

namespace v1 {
class InquiryRequest;
class InquiryResponse;
}  // namespace v1

// Threads: thread-safe; blocks for at most a second.
class InquirySource {
 public:
  virtual ~InquirySource() = default;

  virtual v1::InquiryResponse Ask(const v1::InquiryRequest& request) = 0;
};

}  // namespace seshat
