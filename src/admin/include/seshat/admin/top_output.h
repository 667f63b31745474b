// The busiest and the largest keys, prepared for `seshat top` and the console.
#pragma once

#include <cstddef>

namespace seshat {

namespace v1 {
class InquiryResponse;
class KeyScan;
class TrafficReport;
}  // namespace v1

// Adds up the answers to an inquiry with the topic `traffic`. Names are raw bytes.
v1::TrafficReport MergeTraffic(const v1::InquiryResponse& response);

// Keeps the first `rows_max` rows of each list, and escapes backslashes, quotes, unprintable
// characters and invalid UTF-8 in names. A key that was cut ends with "...". For tables and ToJson.
v1::TrafficReport ForDisplay(v1::TrafficReport report, std::size_t rows_max);
v1::KeyScan ForDisplay(v1::KeyScan scan, std::size_t rows_max);

}  // namespace seshat
