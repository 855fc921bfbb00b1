/* redis/session/consistency.h - chooses R, W, the mode, the scope and the timeout of a request.
 *
 * Each option comes from the first of these that sets it: the request (RF.WITH), the session
 * (RF.CONSISTENCY SET), the database, the node. A linearizable database relies on overlapping
 * quorums for all its clients, so a request may raise R and W but not lower them and stay
 * linearizable. A lower R or W selects the one-round `quorum` mode. With the scope
 * `region`, R and W count the replicas of this node's region, and the node's own do not apply.
 * Pure. */
#pragma once

#include "config/options.h"
#include "redis/resp/reply.h"
#include "redis/session/call_trace.h"

struct cluster_view;
struct invocation;
struct session;

enum requested_mode { REQUESTED_DEFAULT, REQUESTED_LINEARIZABLE, REQUESTED_QUORUM };

/* The words `quorum` and `all` as an R or W. They follow N, and the scope of each request. */
enum { REQUESTED_MAJORITY = UINT8_MAX - 1, REQUESTED_ALL = UINT8_MAX };

/* The options that a request or a session asks for. Zero leaves an option unset. */
struct consistency_request {
    uint8_t r, w; /* A number, REQUESTED_MAJORITY or REQUESTED_ALL. */
    enum requested_mode mode;
    enum sloppy_option sloppy;
    enum database_scope scope;
    uint32_t timeout_ms;
    struct bytes token; /* RF.WITH TOKEN, borrowed from the request; empty without it. */
    struct trace_options trace;
};

/* The options in effect for the operations of a call. */
struct consistency_options {
    uint8_t r, w; /* If regional, 0 stands for the majority of the region's replicas. */
    /* The R and W that the request, session or database has set, or 0. Operations carry these and
     * not the cluster's defaults, which can change while an operation is in flight. */
    uint8_t chosen_r, chosen_w;
    bool needs_majority; /* As in struct op. */
    bool regional;
    bool one_round;         /* The `quorum` mode; otherwise linearizable. */
    bool sloppy;            /* Fallback nodes may count towards W. */
    bool reports_fallbacks; /* The request asked for SLOPPY yes, so its reply counts fallbacks. */
    uint32_t timeout_ms;
    uint32_t waited_ms; /* The time between the arrival and the start of the request. */
};

/* Compute the options for `request` in the session's database. Return false, with an error in
 * `reply`, if R or W exceeds N, if a linearizable request has too low an R or W, or if the request
 * asks for a sloppy quorum outside the `quorum` mode. The scope `region` is refused
 * outside that mode too, and with a sloppy quorum. */
bool consistency_resolve(const struct session *session, const struct consistency_request *request,
                         struct consistency_options *options, struct reply *reply);
/* Return true if `request` uses regional quorums in the session's database, unless it is invalid.
 */
bool consistency_is_regional(const struct session *session,
                             const struct consistency_request *request);
/* Parse one, quorum, all or a number from 1 to `n` into the R or W of a struct consistency_request.
 * Return false for any other text, with an error about `name` in `reply`. */
bool consistency_parse_size(struct reply *reply, const char *name, struct bytes text, unsigned n,
                            uint8_t *out);
/* Return how many of `n` replicas `size`, the R or W of a struct consistency_request, stands for.
 */
unsigned consistency_requested_size(unsigned size, unsigned n);
/* Return how many replicas `size`, the R or W of `options`, stands for outside a handoff. */
unsigned consistency_quorum_size(const struct cluster_view *view,
                                 const struct consistency_options *options, unsigned size);
/* Return true if RF.CONSISTENCY SET has changed nothing for the session. */
bool consistency_is_default(const struct session *session);
/* Parse [R n] [W n] [CONSISTENCY mode] [SLOPPY yes|no] [SCOPE region|global] [TIMEOUT ms] [TOKEN
 * id] [TRACE [JSON]] [TRACEPARENT value] into `request`, from argument `*at` up to the first other
 * argument, and advance `*at`. With `for_session`, TIMEOUT and the options after it are not
 * options, a mode needs no keyword, and the mode "sloppy" means quorum with SLOPPY yes. Return
 * false, with an error in in->reply, if a value is missing or invalid. R and W take a number, one,
 * quorum or all. */
bool consistency_parse(struct invocation *in, uint32_t *at, bool for_session,
                       struct consistency_request *request);
