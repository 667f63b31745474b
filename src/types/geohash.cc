#include "seshat/types/geohash.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <numbers>
#include <utility>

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

// The scores of a cell of the grid that has 2^step columns and as many rows.
ScoreRange ScoresOfCell(std::uint32_t column, std::uint32_t row, int step) {
  const std::uint64_t bits = Spread(row) | (Spread(column) << 1);
  const int room = 2 * (kStepMax - step);
  return {static_cast<double>(bits << room), static_cast<double>((bits + 1) << room)};
}

// The score on a map whose latitudes end at `latitude_max`.
double ScoreOnMap(const Position& position, double latitude_max) {
  return ScoresOfCell(ToPart(position.longitude, kLongitudeMax, kStepMax),
                      ToPart(position.latitude, latitude_max, kStepMax), kStepMax)
      .begin;
}

// The extent of an area in longitude or in latitude. A search reads up to three parts along each.
struct GeoAxis {
  double center = 0;
  double reach = 0;  // from the center to either end
  double max = 0;

  // The part that is `offset` away from the center's. Behind the last part comes the first.
  std::uint32_t Part(int offset, int step) const {
    const std::uint32_t own = ToPart(center, max, step);
    return offset == 0 ? own : (own + static_cast<std::uint32_t>(offset)) % (1U << step);
  }
  // How far that part reaches beyond the area's end on `side`, which is -1 or 1.
  double Margin(int offset, int side, int step) const {
    const double edge = EdgeOf(Part(offset, step) + (side > 0 ? 1 : 0), max, step);
    return side * (edge - (center + side * reach));
  }
  bool ExceedsThreeParts(int step) const {
    return Margin(-1, -1, step) < 0 || Margin(1, 1, step) < 0;
  }
  bool Needs(int offset, int step) const {
    return offset == 0 || step == 1 || !(Margin(0, offset, step) > 0);
  }
};

// Of a grid in which nine cells usually cover a circle around the middle one.
int StepFor(double radius_m, double latitude) {
  // Columns are narrow near the poles.
  const int spare_steps = std::abs(latitude) > 80 ? 2 : std::abs(latitude) > 66 ? 1 : 0;
  int step = kStepMax;
  while (step > 1 && std::ldexp(radius_m, step + spare_steps) >= kMapRadiusMeters) --step;
  return step;
}

double LatitudeDistance(double from, double to) {
  return kEarthRadiusMeters * std::abs(to * kRadiansPerDegree - from * kRadiansPerDegree);
}

}  // namespace

bool Position::IsOnMap() const {
  return std::abs(longitude) <= kLongitudeMax && std::abs(latitude) <= kLatitudeMax;
}

double ToScore(const Position& position) {
  return ScoreOnMap(position, kLatitudeMax);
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
  const auto bits = static_cast<std::uint64_t>(ScoreOnMap(position, kPoleLatitude));
  std::string text;
  for (int room = 2 * kStepMax - 5; room > 0; room -= 5) {
    text.push_back("0123456789bcdefghjkmnpqrstuvwxyz"[(bits >> room) & 31]);
  }
  return text + '0';  // the 11th letter would need 55 bits
}

double DistanceMeters(const Position& from, const Position& to, const Trigonometry& math) {
  const auto sine_of_half = [&](double begin, double end) {
    return math.sine((end * kRadiansPerDegree - begin * kRadiansPerDegree) / 2);
  };
  const double across = sine_of_half(from.longitude, to.longitude);
  if (across == 0) return LatitudeDistance(from.latitude, to.latitude);
  const double along = sine_of_half(from.latitude, to.latitude);
  const double narrowing =
      math.cosine(from.latitude * kRadiansPerDegree) * math.cosine(to.latitude * kRadiansPerDegree);
  const double haversine = along * along + narrowing * across * across;
  // Rounding may put opposite sides of the earth a little too far apart.
  return 2 * kEarthRadiusMeters * math.arcsine(std::min(std::sqrt(haversine), 1.0));
}

std::optional<double> GeoArea::DistanceTo(const Position& place) const {
  if (is_box && LatitudeDistance(place.latitude, center.latitude) > half_height_m) {
    return std::nullopt;
  }
  // A box bounds the distance to its meridian.
  const Position origin{center.longitude, is_box ? place.latitude : center.latitude};
  double distance = DistanceMeters(origin, place, kFastTrigonometry);
  // All implementations agree to within 0.3 m, even between opposite sides of the earth.
  if (math != &kFastTrigonometry && distance <= half_width_m + 10) {
    distance = DistanceMeters(origin, place, *math);
  }
  if (distance > half_width_m) return std::nullopt;
  return is_box ? DistanceMeters(center, place, *math) : distance;
}

std::vector<ScoreRange> GeoArea::Cells() const {
  const GeoAxis rows{center.latitude, half_height_m / kEarthRadiusMeters / kRadiansPerDegree,
                     kLatitudeMax};
  // An area that reaches beyond 6 radians gets all cells of the coarsest grid, whatever its width.
  const double farthest = std::min((std::abs(rows.center) + rows.reach) * kRadiansPerDegree, 6.0);
  const GeoAxis columns{
      center.longitude,
      half_width_m / kEarthRadiusMeters / math->cosine(farthest) / kRadiansPerDegree,
      kLongitudeMax};

  const double diagonal = std::sqrt(half_width_m * half_width_m + half_height_m * half_height_m);
  int step = StepFor(is_box ? diagonal : half_width_m, center.latitude);
  if (step > 1 && (rows.ExceedsThreeParts(step) || columns.ExceedsThreeParts(step))) --step;

  constexpr std::pair<int, int> kOffsets[] = {{0, 0}, {0, 1},  {0, -1}, {1, 0},  {-1, 0},
                                              {1, 1}, {-1, 1}, {1, -1}, {-1, -1}};
  std::vector<ScoreRange> cells;
  for (const auto& [east, north] : kOffsets) {
    if (!columns.Needs(east, step) || !rows.Needs(north, step)) continue;
    const ScoreRange cell = ScoresOfCell(columns.Part(east, step), rows.Part(north, step), step);
    // In a grid of four cells some neighbors are the same.
    if (std::ranges::find(cells, cell) == cells.end()) cells.push_back(cell);
  }
  return cells;
}

}  // namespace seshat
