// Places on the earth as numbers of 52 bits, and areas as ranges of such numbers.
//
// A place's number is its score in a sorted set. The bits of latitude and longitude take turns in
// it, the highest first. So all places in one cell of a grid, however fine, have scores that follow
// each other, and whoever looks around a place reads the cells there and not the whole set.
// The numbers, and the cells that a search reads, are those of Redis 7.0. The order of the cells
// decides what COUNT ANY stores.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "seshat/types/trigonometry.h"

namespace seshat {

// In degrees.
struct Position {
  double longitude = 0;
  double latitude = 0;

  // Web maps end at these latitudes, and so do the numbers.
  bool IsOnMap() const;
};

// Pre: position.IsOnMap().
double ToScore(const Position& position);
// The middle of what has this score. Takes scores that no place has, too.
Position ToPosition(double score);
// 11 letters, as other systems write geohashes. Pre: position.IsOnMap().
std::string ToGeohashText(const Position& position);
// Along the surface of a sphere, by the haversine formula.
double DistanceMeters(const Position& from, const Position& to, const Trigonometry& math);

// Scores from `begin` up to, but without, `end`.
struct ScoreRange {
  double begin = 0;
  double end = 0;

  bool operator==(const ScoreRange&) const = default;
};

// A circle, or a box whose sides run along meridians and parallels.
struct GeoArea {
  Position center = {};
  bool is_box = false;
  double half_width_m = 0;  // a circle's radius is here and in half_height_m
  double half_height_m = 0;
  const Trigonometry* math = &kFastTrigonometry;

  // From the center to `place`, in meters. None: it is outside.
  std::optional<double> DistanceTo(const Position& place) const;
  // At most nine, which do not overlap and have all that is inside, but for what Redis misses, too:
  // places exactly at longitude 180 or at the northern end of the map, from elsewhere, and parts of
  // areas that reach over a pole.
  std::vector<ScoreRange> Cells() const;
};

}  // namespace seshat
