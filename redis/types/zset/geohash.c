#include "redis/types/zset/geohash.h"

#include <math.h>

enum { LEVEL_MAX = 26 };

#define LONGITUDE_MAX 180.0
#define LATITUDE_MAX 85.05112878
#define EARTH_RADIUS_M 6372797.560856
#define HALF_EQUATOR_M 20037726.37
#define RADIANS_PER_DEGREE (M_PI / 180.0)

/* A cell of the grid with 2^level columns and rows. Column 0 is in the west, row 0 in the south. */
struct cell {
    uint32_t column, row;
    unsigned level;
};

struct rectangle {
    double west, east, south, north;
};

/* ---- Cells and hashes ---- */

/* Move bit i of `value` to bit 2i. */
static uint64_t spread_bits(uint32_t value)
{
    uint64_t spread = 0;

    for (unsigned i = 0; i < 32; i++) {
        spread |= (uint64_t)(value >> i & 1) << 2 * i;
    }
    return spread;
}

/* Move bit 2i of `hash` to bit i. */
static uint32_t gather_bits(uint64_t hash)
{
    uint32_t value = 0;

    for (unsigned i = 0; i < 32; i++) {
        value |= (uint32_t)(hash >> 2 * i & 1) << i;
    }
    return value;
}

static uint64_t hash_of(struct cell cell)
{
    return spread_bits(cell.column) << 1 | spread_bits(cell.row);
}

/* Return the number of the interval that holds `angle`, if -max to max is cut into 2^level. The
 * angle `max` itself gets the number 2^level. */
static uint32_t interval_of(double angle, double max, unsigned level)
{
    return (uint32_t)((angle + max) / (2 * max) * (double)(1U << level));
}

/* Return the angle at which an interval starts. */
static double interval_start(uint32_t interval, double max, unsigned level)
{
    return -max + (double)interval / (double)(1U << level) * (2 * max);
}

static struct cell cell_of(struct geo_point point, unsigned level)
{
    ASSERT(geohash_is_valid(point));
    return (struct cell){interval_of(point.longitude, LONGITUDE_MAX, level),
                         interval_of(point.latitude, LATITUDE_MAX, level), level};
}

static struct rectangle rectangle_of(struct cell cell)
{
    return (struct rectangle){
        .west = interval_start(cell.column, LONGITUDE_MAX, cell.level),
        .east = interval_start(cell.column + 1, LONGITUDE_MAX, cell.level),
        .south = interval_start(cell.row, LATITUDE_MAX, cell.level),
        .north = interval_start(cell.row + 1, LATITUDE_MAX, cell.level),
    };
}

bool geohash_is_valid(struct geo_point point)
{
    return fabs(point.longitude) <= LONGITUDE_MAX && fabs(point.latitude) <= LATITUDE_MAX;
}

double geohash_encode(struct geo_point point)
{
    return (double)hash_of(cell_of(point, LEVEL_MAX));
}

/* ZADD can store any score. Convert it as x86-64 does, but without undefined behaviour. */
static uint64_t hash_of_score(double score)
{
    if (score < 0) {
        return (uint64_t)(int64_t)fmax(score, -0x1p63);
    }
    return score < 0x1p64 ? (uint64_t)score : 0;
}

struct geo_point geohash_decode(double score)
{
    uint64_t hash = hash_of_score(score);
    struct rectangle cell =
        rectangle_of((struct cell){gather_bits(hash >> 1), gather_bits(hash), LEVEL_MAX});

    return (struct geo_point){
        .longitude = fmin((cell.west + cell.east) / 2, LONGITUDE_MAX),
        .latitude = fmin((cell.south + cell.north) / 2, LATITUDE_MAX),
    };
}

void geohash_format(struct geo_point point, char text[GEOHASH_TEXT_SIZE])
{
    static const char DIGITS[] = "0123456789bcdefghjkmnpqrstuvwxyz";
    struct cell cell = cell_of(point, LEVEL_MAX);

    cell.row = interval_of(point.latitude, 90, LEVEL_MAX); /* The standard includes the poles. */
    uint64_t hash = hash_of(cell);
    for (unsigned i = 0; i < GEOHASH_TEXT_SIZE - 1; i++) {
        text[i] = DIGITS[hash >> (2 * LEVEL_MAX - 5 * (i + 1)) & 31];
    }
    text[GEOHASH_TEXT_SIZE - 1] = '0';
}

/* ---- Distances ---- */

static double radians(double degrees)
{
    return degrees * RADIANS_PER_DEGREE;
}

static double meridian_distance(struct geo_point a, struct geo_point b)
{
    return EARTH_RADIUS_M * fabs(radians(b.latitude) - radians(a.latitude));
}

double geohash_distance(struct geo_point a, struct geo_point b)
{
    double across = sin((radians(b.longitude) - radians(a.longitude)) / 2);

    if (across == 0) {
        return meridian_distance(a, b);
    }
    double along = sin((radians(b.latitude) - radians(a.latitude)) / 2);
    double haversine =
        along * along + cos(radians(a.latitude)) * cos(radians(b.latitude)) * across * across;
    return 2 * EARTH_RADIUS_M * asin(fmin(sqrt(haversine), 1));
}

/* ---- Areas ---- */

struct geo_area geohash_polygon(const struct geo_point *vertices, size_t count)
{
    double x = 0, y = 0, z = 0;

    for (size_t i = 0; i < count; i++) {
        double longitude = radians(vertices[i].longitude), latitude = radians(vertices[i].latitude);
        x += cos(latitude) * cos(longitude);
        y += cos(latitude) * sin(longitude);
        z += sin(latitude);
    }
    return (struct geo_area){
        .shape = GEO_POLYGON,
        .center = {atan2(y, x) / RADIANS_PER_DEGREE,
                   atan2(z, sqrt(x * x + y * y)) / RADIANS_PER_DEGREE},
        .unit_m = 1,
        .vertices = vertices,
        .vertices_count = count,
    };
}

/* Return true if a ray from `point` to the east crosses an odd number of sides (Shimrat, 1962). */
static bool polygon_contains(const struct geo_area *area, struct geo_point point)
{
    struct geo_point from = area->vertices[area->vertices_count - 1];
    size_t crossings = 0;

    for (size_t i = 0; i < area->vertices_count; from = area->vertices[i++]) {
        struct geo_point to = area->vertices[i];
        if ((from.latitude > point.latitude) != (to.latitude > point.latitude)) {
            double share = (point.latitude - to.latitude) / (from.latitude - to.latitude);
            crossings += point.longitude < to.longitude + share * (from.longitude - to.longitude);
        }
    }
    return crossings % 2 == 1;
}

static bool box_contains(const struct geo_area *area, struct geo_point point)
{
    struct geo_point abreast = {area->center.longitude, point.latitude};

    return meridian_distance(point, area->center) <= area->height * area->unit_m / 2 &&
           geohash_distance(point, abreast) <= area->width * area->unit_m / 2;
}

bool geohash_contains(const struct geo_area *area, struct geo_point point, double *distance)
{
    if ((area->shape == GEO_BOX && !box_contains(area, point)) ||
        (area->shape == GEO_POLYGON && !polygon_contains(area, point))) {
        return false;
    }
    *distance = geohash_distance(area->center, point);
    return area->shape != GEO_CIRCLE || *distance <= area->radius * area->unit_m;
}

/* ---- Covering an area ---- */

/* Return the cell that is `east` columns and `north` rows away. The grid wraps around. */
static struct cell neighbour(struct cell cell, int east, int north)
{
    uint32_t mask = (1U << cell.level) - 1;

    if (east != 0) {
        cell.column = (cell.column + (uint32_t)east) & mask;
    }
    if (north != 0) {
        cell.row = (cell.row + (uint32_t)north) & mask;
    }
    return cell;
}

static struct rectangle polygon_bounds(const struct geo_area *area)
{
    struct rectangle bounds = {INFINITY, -INFINITY, INFINITY, -INFINITY};

    for (size_t i = 0; i < area->vertices_count; i++) {
        bounds.west = fmin(bounds.west, area->vertices[i].longitude);
        bounds.east = fmax(bounds.east, area->vertices[i].longitude);
        bounds.south = fmin(bounds.south, area->vertices[i].latitude);
        bounds.north = fmax(bounds.north, area->vertices[i].latitude);
    }
    return bounds;
}

/* Return the bounding box of an area. A circle or a box is widest at the edge nearer to a pole. */
static struct rectangle bounds_of(const struct geo_area *area)
{
    if (area->shape == GEO_POLYGON) {
        return polygon_bounds(area);
    }
    struct geo_point center = area->center;
    bool is_box = area->shape == GEO_BOX;
    double half_width_m = area->unit_m * (is_box ? area->width / 2 : area->radius);
    double half_height_m = area->unit_m * (is_box ? area->height / 2 : area->radius);
    double rise = half_height_m / EARTH_RADIUS_M / RADIANS_PER_DEGREE;
    double edge = center.latitude < 0 ? center.latitude - rise : center.latitude + rise;
    double span = half_width_m / EARTH_RADIUS_M / cos(radians(edge)) / RADIANS_PER_DEGREE;

    return (struct rectangle){center.longitude - span, center.longitude + span,
                              center.latitude - rise, center.latitude + rise};
}

/* Return the distance from the area's center to its farthest corner. */
static double reach_of(const struct geo_area *area, struct rectangle bounds)
{
    double half_width = area->width / 2, half_height = area->height / 2, reach_m = 0;

    if (area->shape == GEO_CIRCLE) {
        return area->unit_m * area->radius;
    }
    if (area->shape == GEO_BOX) {
        return area->unit_m * sqrt(half_width * half_width + half_height * half_height);
    }
    for (unsigned i = 0; i < 4; i++) {
        struct geo_point corner = {i < 2 ? bounds.west : bounds.east,
                                   i % 2 == 0 ? bounds.south : bounds.north};
        reach_m = fmax(reach_m, geohash_distance(area->center, corner));
    }
    return reach_m;
}

/* Return a level whose cells are wider than the distance from the area's center to its corners. */
static unsigned estimate_level(const struct geo_area *area, struct rectangle bounds)
{
    double reach_m = reach_of(area, bounds);
    double latitude = fabs(area->center.latitude);
    int level = -1 - (latitude > 66) - (latitude > 80); /* Cells narrow towards the poles. */

    for (; reach_m < HALF_EQUATOR_M && level < LEVEL_MAX; level++) {
        reach_m *= 2;
    }
    return (unsigned)MAX(level, 1);
}

/* Return true if `cell` and its neighbours cover `bounds` without wrapping around. */
static bool covers(struct cell cell, struct rectangle bounds)
{
    struct rectangle inner = rectangle_of(cell);
    double width = inner.east - inner.west, height = inner.north - inner.south;

    return inner.west - width <= bounds.west && inner.east + width >= bounds.east &&
           inner.south - height <= bounds.south && inner.north + height >= bounds.north;
}

/* Return the cell around the area's center that, with its neighbours, covers `bounds`. */
static struct cell center_cell(const struct geo_area *area, struct rectangle bounds)
{
    /* The center of a polygon can be nearer to a pole than its vertices. */
    struct geo_point center = {fmin(fmax(area->center.longitude, -LONGITUDE_MAX), LONGITUDE_MAX),
                               fmin(fmax(area->center.latitude, -LATITUDE_MAX), LATITUDE_MAX)};
    struct cell cell = cell_of(center, estimate_level(area, bounds));
    struct rectangle north_east = rectangle_of(neighbour(cell, 1, 1));
    struct rectangle south_west = rectangle_of(neighbour(cell, -1, -1));
    bool is_too_small = north_east.north < bounds.north || north_east.east < bounds.east ||
                        south_west.south > bounds.south || south_west.west > bounds.west;

    if (is_too_small && cell.level > 1) {
        cell = cell_of(center, cell.level - 1);
    }
    /* A polygon can span far more longitude than its size in metres suggests. */
    while (area->shape == GEO_POLYGON && cell.level > 1 && !covers(cell, bounds)) {
        cell = cell_of(center, cell.level - 1);
    }
    return cell;
}

unsigned geohash_cover(const struct geo_area *area, struct geohash_range ranges[GEOHASH_COVER_MAX])
{
    static const struct {
        int east, north;
    } STEPS[GEOHASH_COVER_MAX] = {{0, 0}, {0, 1},  {0, -1}, {1, 0},  {-1, 0},
                                  {1, 1}, {-1, 1}, {1, -1}, {-1, -1}};
    struct rectangle bounds = bounds_of(area);
    struct cell center = center_cell(area, bounds);
    struct rectangle inner = rectangle_of(center);
    unsigned shift = 2 * (LEVEL_MAX - center.level);
    unsigned count = 0;

    for (unsigned i = 0; i < GEOHASH_COVER_MAX; i++) {
        int east = STEPS[i].east, north = STEPS[i].north;
        uint64_t hash = hash_of(neighbour(center, east, north));
        struct geohash_range range = {(double)(hash << shift), (double)((hash + 1) << shift)};
        bool is_needless = center.level > 1 && ((east > 0 && inner.east > bounds.east) ||
                                                (east < 0 && inner.west < bounds.west) ||
                                                (north > 0 && inner.north > bounds.north) ||
                                                (north < 0 && inner.south < bounds.south));
        /* In the coarsest grid, opposite neighbours are the same cell. */
        for (unsigned j = 0; j < count; j++) {
            is_needless = is_needless || ranges[j].min == range.min;
        }
        if (!is_needless) {
            ranges[count++] = range;
        }
    }
    return count;
}
