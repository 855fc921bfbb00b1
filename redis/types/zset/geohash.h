/* redis/types/zset/geohash.h - positions on the Earth as scores, and the cells that cover an area.
 *
 * A geohash (Niemeyer, 2008) halves the ranges of longitude and latitude `level` times each and
 * interleaves the two cell numbers, which gives a Z-order curve (Morton, 1966). A score is the hash
 * at level 26, so all positions in a cell of a lower level have one range of scores.
 *
 * The limits of latitude, the Earth's radius and the rounding are those of Redis, so that scores
 * and distances are the same. Angles are in degrees, and distances in metres. Pure. */
#pragma once

#include "base/base.h"

enum { GEOHASH_TEXT_SIZE = 11, GEOHASH_COVER_MAX = 9 };

struct geo_point {
    double longitude, latitude;
};

enum geo_shape {
    GEO_SHAPE_NONE, /* No function accepts this shape. */
    GEO_CIRCLE,
    GEO_BOX,     /* The sides follow meridians and parallels. */
    GEO_POLYGON, /* The sides are straight in the plane of longitude and latitude. */
};

struct geo_area {
    enum geo_shape shape;
    struct geo_point center;
    double radius;                    /* Of a circle, in units. */
    double width, height;             /* Of a box, in units. */
    double unit_m;                    /* Metres per unit. */
    const struct geo_point *vertices; /* Of a polygon; borrowed. */
    size_t vertices_count;
};

/* The scores from `min` to below `end`. */
struct geohash_range {
    double min, end;
};

/* Return true if the longitude is within 180 degrees and the latitude within 85.05112878 degrees of
 * 0, the limits of the Web Mercator projection. */
bool geohash_is_valid(struct geo_point point);
/* Return the score of a valid point. */
double geohash_encode(struct geo_point point);
/* Return the center of the cell that `score` names. Every score gives a valid point. */
struct geo_point geohash_decode(double score);
/* Write the standard base-32 geohash of a valid point, without a NUL. The last character is always
 * '0', because a score has only 52 bits. */
void geohash_format(struct geo_point point, char text[GEOHASH_TEXT_SIZE]);

/* Return the great-circle distance, by the haversine formula on a sphere. */
double geohash_distance(struct geo_point a, struct geo_point b);
/* Return the polygon with the valid points `vertices`, which it borrows. Its unit is the metre, and
 * its center is the mean of the vertices on the sphere. */
struct geo_area geohash_polygon(const struct geo_point *vertices, size_t count);
/* Return true if `point` is in `area`, and then set `*distance` to its distance from the center. */
bool geohash_contains(const struct geo_area *area, struct geo_point point, double *distance);
/* Set `ranges` to disjoint cells that cover `area`, and return their number. The first cell holds
 * the center, and the others are its neighbours, in the order in which Redis reports matches. */
unsigned geohash_cover(const struct geo_area *area, struct geohash_range ranges[GEOHASH_COVER_MAX]);
