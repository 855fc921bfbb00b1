/* quorum/record/response.h - what one replica has said about a key in the query phase.
 *
 * A short response only says that the replica holds exactly the requested dots. A complete response
 * also names all dots that the replica covers, and so reports on any version, even on one that is
 * written later. If a short response does not suffice, the replica is asked for a complete one.
 *
 * Pure. A response borrows all its arrays. */
#pragma once

#include "quorum/record/message.h"

/* One replica's read response, with the request that it belongs to. */
struct response {
    bool answered;
    uint16_t read_number; /* The number of the latest read request; older responses are ignored. */
    const struct dot *asked; /* The dots in the request, sorted. */
    uint32_t asked_count;
    struct bytes statuses;          /* One enum dot_status per requested dot; empty: all held. */
    const struct version *versions; /* The replica's versions that the request did not list. */
    uint32_t versions_count;
    const struct version *earlier; /* The versions from all earlier responses. */
    uint32_t earlier_count;
    const struct dotset *vector; /* The replica's dot set; NULL if it was not sent. */
    const struct dotset
        *covered; /* All dots that it covers; NULL unless the response is complete. */
    const struct record_digest *digest; /* NULL if it was not sent. */
    bool empty;         /* The replica has no key that the range tombstone would delete. */
    bool left_out;      /* Not counted toward R, but its denial can confirm another one. */
    bool may_lack;      /* The replica may have silently lost versions. */
    bool has_unapplied; /* See object_has_unapplied. */
};

/* Return the status of `dot` in a response. `reported` is set to false, and the result is
 * DOT_UNKNOWN, if the response does not mention the dot. */
enum dot_status response_status(const struct response *response, struct dot dot, bool *reported);
/* Return true if the replica holds exactly the versions of `own`. */
bool response_is_same(const struct object *own, const struct response *response);
/* Return true if every response must report on `version`. Counters and convergent collections are
 * exempt, because a replica that has ended one returns the version that ended it. */
bool response_must_report(const struct version *version);
