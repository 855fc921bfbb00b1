/* quorum/coordinator/put.h - SET and DEL: creates a version and applies it to the local replica.
 *
 * Other kinds of write reuse these steps. Everything returned lives in the request's arena. */
#pragma once

#include "quorum/coordinator/operation.h"

/* The `decide` step of SET, which always writes. */
enum decision put_decide_set(struct coordinator *coordinator, struct request *request,
                             const struct query_result *found);
/* The `decide` step of DEL. Nothing is written if W replicas agree that the key has no value. */
enum decision put_decide_delete(struct coordinator *coordinator, struct request *request,
                                const struct query_result *found);
/* The `build` step of SET and DEL: a value or a tombstone that replaces every version found. */
struct new_version put_build(struct coordinator *coordinator, struct request *request,
                             const struct query_result *found);
/* Build the operation's version, add it to the local record and to the open batch, and prepare
 * `request->write.message`. The request can no longer be refused afterwards. */
void put_apply(struct coordinator *coordinator, struct request *request,
               const struct operation *operation, const struct query_result *found);

/* Describe the previous value in `request->result`, if the operation reports it. */
void put_report_previous(struct coordinator *coordinator, struct request *request,
                         const struct query_result *found);
/* Return the operation's value, or a tombstone, with a new dot. The timestamp is above `after`,
 * unless the operation has its own. */
struct version put_new_version(struct coordinator *coordinator, const struct request *request,
                               uint64_t after);
/* Return the dots of all versions found that the write may replace, and set `count`. */
struct dot *put_replaced_dots(struct request *request, const struct query_result *found,
                              uint32_t *count);
/* Return false for a version that a write must not list as replaced: a tombstone implied by a range
 * tombstone, or a version that is newer than the operation's own timestamp. */
bool put_may_replace(const struct request *request, const struct object *local, struct dot dot);
