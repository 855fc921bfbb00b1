/* redis/types/zset/geo.h - the commands that store and read positions.
 *
 * A geospatial index is a sorted set whose scores are geohashes (geohash.h). Each command replies
 * with WRONGTYPE for a key of another type. Pure. */
#pragma once

#include "redis/types/data.h"
#include "redis/types/zset/geohash.h"

/* Parse the longitude in argument `at` and the latitude after it. If one is malformed or out of
 * range, reply with an error and return false. */
MUST_CHECK bool geo_parse_point(struct data_call *call, uint32_t at, struct geo_point *point);
/* Parse M, KM, FT or MI into metres per unit. Otherwise reply with an error and return false. */
MUST_CHECK bool geo_parse_unit(struct data_call *call, struct bytes text, double *unit_m);
/* Reply with an array of longitude and latitude, each with up to 17 decimals. */
void geo_reply_point(struct reply *reply, struct geo_point point);
/* Reply with a distance on the Earth, in any unit, as a bulk string with 4 decimals. */
void geo_reply_distance(struct reply *reply, double distance);

/* GEOADD key [NX|XX] [CH] longitude latitude member ...: add members as ZADD does. Errors: an
 * invalid option, and those of geo_parse_point. */
void apply_geoadd(struct data_call *call);
/* GEOPOS key member ...: reply with each position, or null. */
void apply_geopos(struct data_call *call);
/* GEOHASH key member ...: reply with each standard geohash, or null. */
void apply_geohash(struct data_call *call);
/* GEODIST key member member [unit]: reply with the distance, or with null if a member is missing.
 * An unknown unit is an error. */
void apply_geodist(struct data_call *call);
