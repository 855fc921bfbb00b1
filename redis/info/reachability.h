/* redis/info/reachability.h - concludes why members cannot reach each other.
 *
 * The evidence is in the view: how this node's dials have failed, which datagrams arrive, and the
 * members that each live member reports as unreachable. Silence alone cannot tell a dead host from
 * a network partition, so a silent member may be running. Only a member whose process is known to
 * have ended gets advice that gives up its data. Pure. */
#pragma once

#include "base/arena.h"
#include "redis/host/cluster_view.h"

/* What is known of the process of a member that is not live. */
enum process_state { PROCESS_MAY_RUN, PROCESS_RUNS, PROCESS_STOPPED };

enum link_fault {
    LINK_FAULT_ONE_WAY, /* Nothing passes from `from` to `to`, but the other direction works. */
    LINK_FAULT_BOTH,    /* Nothing passes in either direction. */
    LINK_FAULT_SILENT,  /* Nothing passes from `from` to `to`. The other direction is unknown. */
    LINK_FAULT_NO_TCP,  /* Some packets pass, but no connection comes about. */
    LINK_FAULT_NO_UDP,  /* The connection works, but `to` does not answer the probes of `from`. */
};

struct broken_link {
    uint16_t from, to;
    enum link_fault fault;
};

enum { BROKEN_LINKS_MAX = 64 };

struct reachability {
    const struct cluster_view *view;
    struct arena *arena;
    /* For a member that is not live: a live member that reports reaching it, or NULL. */
    const struct view_member **witnesses;
    /* The first broken links. Those between live members come first, and those of stopped members
     * are left out. */
    struct broken_link links[BROKEN_LINKS_MAX];
    unsigned links_count;
};

/* Examine `view`, which the result borrows. The result and all texts live in `arena`. The cost
 * follows the numbers of partitions and of reported partners. */
const struct reachability *reachability_examine(const struct cluster_view *view,
                                                struct arena *arena);
/* Return what is known of the process of a member. A live member runs. */
enum process_state reachability_process(const struct reachability *all, uint16_t member);
/* Return whether some member that stores data is not live, but runs or may be running. */
bool reachability_may_be_partitioned(const struct reachability *all);
/* Return what is known of a member that is neither live nor stopped, and what to check. The text
 * calls the member "it". */
const char *reachability_explain(const struct reachability *all, uint16_t member);
/* Return a sentence that names a link and the direction in which it is down. */
const char *reachability_describe_link(const struct reachability *all, struct broken_link link);
/* Return the name of a fault in JSON. */
const char *reachability_fault_name(enum link_fault fault);
