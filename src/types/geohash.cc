#include "seshat/types/geohash.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <numbers>

#include "seshat/base/trigonometry.h"

namespace seshat {
namespace {

constexpr double kLongitudeMax = 180;
constexpr double kLatitudeMax = 85.05112878;
constexpr double kPoleLatitude = 90;
constexpr double kRadiansPerDegree = std::numbers::pi / 180;
constexpr double kEarthRadiusMeters = 6372797.560856;
// From the middle of a web map to its edge.
constexpr double kMapRadiusMeters = 20037726.37;

// Each coordinate has so many bits.
constexpr int kStepMax = 26;

// Bits in groups of `width`, with as much room behind each.
constexpr std::uint64_t GroupsOf(int width) {
  return ~std::uint64_t{0} / ((std::uint64_t{1} << width) + 1);
}

// Puts a zero before each of the lower 32 bits.
std::uint64_t Spread(std::uint64_t bits) {
  for (int width = 16; width > 0; width /= 2) bits = (bits | (bits << width)) & GroupsOf(width);
  return bits;
}

// The reverse: every second bit, from the lowest on.
std::uint32_t Gather(std::uint64_t bits) {
  bits &= GroupsOf(1);
  for (int width = 1; width < 32; width *= 2) {
    bits = (bits | (bits >> width)) & GroupsOf(2 * width);
  }
  return static_cast<std::uint32_t>(bits);
}

// A coordinate between -max and max as one of 2^step parts. The end itself begins one more.
std::uint32_t ToPart(double degrees, double max, int step) {
  const double fraction = (degrees + max) / (max + max);
  return static_cast<std::uint32_t>(fraction * static_cast<double>(std::uint64_t{1} << step));
}

// Where a part begins; where it ends is where the next one begins.
double EdgeOf(std::uint32_t part, double max, int step) {
  return -max + part / static_cast<double>(std::uint64_t{1} << step) * (max + max);
}

double MiddleOf(std::uint32_t part, double max) {
  const double middle = (EdgeOf(part, max, kStepMax) + EdgeOf(part + 1, max, kStepMax)) / 2;
  return std::clamp(middle, -max, max);
}

// Of the grid that has 2^step columns and as many rows.
struct Cell {
  std::uint32_t column = 0;
  std::uint32_t row = 0;
  int step = kStepMax;

  std::uint64_t Bits() const { return Spread(row) | (Spread(column) << 1); }
  double West() const { return EdgeOf(column, kLongitudeMax, step); }
  double East() const { return EdgeOf(column + 1, kLongitudeMax, step); }
  double South() const { return EdgeOf(row, kLatitudeMax, step); }
  double North() const { return EdgeOf(row + 1, kLatitudeMax, step); }

  // The grid has no edges: behind the last column comes the first one.
  Cell Neighbor(int columns, int rows) const {
    const std::uint32_t last = (std::uint32_t{1} << step) - 1;
    const auto move = [&](std::uint32_t part, int by) {
      return by == 0 ? part : (part + static_cast<std::uint32_t>(by)) & last;
    };
    return {move(column, columns), move(row, rows), step};
  }
  ScoreRange Scores() const {
    const int room = 2 * (kStepMax - step);
    return {static_cast<double>(Bits() << room), static_cast<double>((Bits() + 1) << room)};
  }
};

Cell CellAt(const Position& position, int step) {
  return {ToPart(position.longitude, kLongitudeMax, step),
          ToPart(position.latitude, kLatitudeMax, step), step};
}

// Of a grid in which nine cells usually cover a circle around the middle one.
int StepFor(double radius_m, double latitude) {
  if (radius_m == 0) return kStepMax;
  int step = -1;
  for (; radius_m < kMapRadiusMeters; radius_m *= 2) ++step;
  // Columns are narrow near the poles.
  if (std::abs(latitude) > 66) --step;
  if (std::abs(latitude) > 80) --step;
  return std::clamp(step, 1, kStepMax);
}

double LatitudeDistance(double from, double to) {
  return kEarthRadiusMeters * std::abs(to * kRadiansPerDegree - from * kRadiansPerDegree);
}

}  // namespace

bool Position::IsOnMap() const {
  return std::abs(longitude) <= kLongitudeMax && std::abs(latitude) <= kLatitudeMax;
}

double ToScore(const Position& position) {
  return CellAt(position, kStepMax).Scores().begin;
}

Position ToPosition(double score) {
  // As x86 processors convert what is too large, too small or negative.
  const std::uint64_t bits = score >= 0x1p64   ? 0
                             : score >= 0x1p63 ? static_cast<std::uint64_t>(score)
                             : score < -0x1p63
                                 ? std::uint64_t{1} << 63
                                 : static_cast<std::uint64_t>(static_cast<std::int64_t>(score));
  return {MiddleOf(Gather(bits >> 1), kLongitudeMax), MiddleOf(Gather(bits), kLatitudeMax)};
}

std::string ToGeohashText(const Position& position) {
  // Elsewhere the latitudes go up to the poles.
  const Cell cell{ToPart(position.longitude, kLongitudeMax, kStepMax),
                  ToPart(position.latitude, kPoleLatitude, kStepMax)};
  std::string text;
  for (int room = 2 * kStepMax - 5; room > 0; room -= 5) {
    text.push_back("0123456789bcdefghjkmnpqrstuvwxyz"[(cell.Bits() >> room) & 31]);
  }
  return text + '0';  // the 11th letter would need 55 bits
}

double DistanceMeters(const Position& from, const Position& to) {
  const double longitudes =
      Sine((to.longitude * kRadiansPerDegree - from.longitude * kRadiansPerDegree) / 2);
  if (longitudes == 0) return LatitudeDistance(from.latitude, to.latitude);
  const double from_latitude = from.latitude * kRadiansPerDegree;
  const double to_latitude = to.latitude * kRadiansPerDegree;
  const double latitudes = Sine((to_latitude - from_latitude) / 2);
  const double haversine =
      latitudes * latitudes + Cosine(from_latitude) * Cosine(to_latitude) * longitudes * longitudes;
  // Rounding may put opposite sides of the earth a little too far apart.
  return 2 * kEarthRadiusMeters * ArcSine(std::min(std::sqrt(haversine), 1.0));
}

std::optional<double> GeoArea::DistanceTo(const Position& place) const {
  if (is_box) {
    const Position beside_place{center.longitude, place.latitude};
    if (LatitudeDistance(place.latitude, center.latitude) > half_height_m) return std::nullopt;
    if (DistanceMeters(place, beside_place) > half_width_m) return std::nullopt;
    return DistanceMeters(center, place);
  }
  const double distance = DistanceMeters(center, place);
  return distance > half_width_m ? std::nullopt : std::optional(distance);
}

std::vector<ScoreRange> GeoArea::Cells() const {
  const double height = half_height_m / kEarthRadiusMeters / kRadiansPerDegree;
  const double south = center.latitude - height;
  const double north = center.latitude + height;
  const double farthest = std::abs(center.latitude < 0 ? south : north) * kRadiansPerDegree;
  // An area that reaches beyond kAngleMax gets all cells of the coarsest grid, whatever its width.
  const double narrowest = Cosine(std::min(farthest, kAngleMax));
  const double width = half_width_m / kEarthRadiusMeters / narrowest / kRadiansPerDegree;
  const double west = center.longitude - width;
  const double east = center.longitude + width;

  const double radius = is_box
                            ? std::sqrt(half_width_m * half_width_m + half_height_m * half_height_m)
                            : half_width_m;
  Cell middle = CellAt(center, StepFor(radius, center.latitude));
  const bool is_too_fine =
      middle.Neighbor(0, 1).North() < north || middle.Neighbor(0, -1).South() > south ||
      middle.Neighbor(1, 0).East() < east || middle.Neighbor(-1, 0).West() > west;
  if (is_too_fine && middle.step > 1) middle = CellAt(center, middle.step - 1);

  // Where the middle cell goes beyond the area, its neighbors have nothing.
  const bool is_coarse = middle.step == 1;
  const bool needs_south = is_coarse || !(middle.South() < south);
  const bool needs_north = is_coarse || !(middle.North() > north);
  const bool needs_west = is_coarse || !(middle.West() < west);
  const bool needs_east = is_coarse || !(middle.East() > east);
  std::vector<ScoreRange> cells;
  const auto add = [&](bool is_needed, int columns, int rows) {
    const ScoreRange scores = middle.Neighbor(columns, rows).Scores();
    // In a grid of four cells some neighbors are the same.
    if (is_needed && std::ranges::find(cells, scores) == cells.end()) cells.push_back(scores);
  };
  add(true, 0, 0);
  add(needs_north, 0, 1);
  add(needs_south, 0, -1);
  add(needs_east, 1, 0);
  add(needs_west, -1, 0);
  add(needs_north && needs_east, 1, 1);
  add(needs_north && needs_west, -1, 1);
  add(needs_south && needs_east, 1, -1);
  add(needs_south && needs_west, -1, -1);
  return cells;
}

}  // namespace seshat
