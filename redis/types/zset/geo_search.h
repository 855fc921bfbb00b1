/* redis/types/zset/geo_search.h - the commands that find the members within an area.
 *
 * A search reads the score ranges of at most nine cells (geohash_cover), and tests each member in
 * them. Without ASC, DESC or COUNT, matches are returned in the order in which they are found.
 * Pure. */
#pragma once

#include "redis/types/data.h"

/* The variant of a command. GEORADIUS and GEORADIUSBYMEMBER accept STORE if they are writes. */
enum geo_form { GEO_RADIUS, GEO_RADIUS_BY_MEMBER, GEO_SEARCH, GEO_SEARCH_STORE };

/* GEORADIUS[_RO], GEORADIUSBYMEMBER[_RO], GEOSEARCH and GEOSEARCHSTORE: reply with the matches, or
 * replace the destination by them and reply with their number. No match deletes the destination.
 * Errors: WRONGTYPE, an invalid position, size, polygon, unit or count, a center that is no member,
 * and options that are unknown, missing or incompatible. */
void apply_geosearch(struct data_call *call);
