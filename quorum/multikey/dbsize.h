/* quorum/multikey/dbsize.h - how many keys the whole cluster has (dbsize_start).
 *
 * Each partition is counted by one live owner that is no newcomer: by ourselves where we can, and
 * have read our store since the start. Who is asked refuses all that it was asked for when it has
 * left one of the partitions, or may lack keys of it; then, and when one of those who were asked
 * goes away, all begins again. So a count does not fail because partitions move or a node dies, and
 * leaves out none of them. */
#pragma once

#include "base/map.h"

struct env;
struct message;
struct summary;
struct vnode_layer;
struct vnodes;

/* The DBSIZE requests of this node. */
struct dbsize {
    struct env *env;
    struct vnodes *vnodes;
    struct summary *summary;

    struct map all; /* By id. */
};

/* Initialize the module. All arguments must outlive it. */
void dbsize_init(struct dbsize *dbsize, struct vnode_layer *layer);
void dbsize_release(struct dbsize *dbsize);
/* COUNT, a question of `from`, or COUNTED, its answer. */
void dbsize_on_message(struct dbsize *dbsize, uint16_t from, const struct message *message);
void dbsize_on_member(struct dbsize *dbsize, uint16_t member, bool live);
/* The deadline and the body of this module's task (env/timers.h). */
uint64_t dbsize_deadline_ns(const void *context);
void dbsize_on_timer(void *context);
/* None ends later than drain_ns. */
void dbsize_drain(struct dbsize *dbsize);
void dbsize_on_resume(struct dbsize *dbsize, uint64_t slept_ns);
void dbsize_start(struct dbsize *dbsize, uint32_t timeout_ms, uint64_t token);
