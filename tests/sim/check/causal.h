/* tests/sim/check/causal.h - checks the siblings of causal keys against the client history.
 *
 * A causal write replaces exactly the versions that its context names: the siblings that an earlier
 * read returned, or the newest of them if not all fit. Every read must therefore satisfy:
 *
 *   acked(x) and not returned(x)  =>  some y replaced x, and y is a delete, returned or replaced
 *   acked(y) and x in context(y)  =>  not returned(x)
 *
 * A read must not return any value that was never written.
 *
 * A replaced sibling returns only if a stale copy reaches a replica at the wrong moment, which few
 * runs achieve. So the replicas are checked too: one that has applied y must refuse x. */
#pragma once

#include "chaos/checkers/history.h"
#include "tests/lib/harnesses/resp_client.h"

struct sim;
struct sim_client;
struct sim_key;
struct command;

struct causal_set { /* A set of value ids. */
    uint64_t *values;
    uint32_t count;
};

struct causal_write {
    enum history_status status;
    uint64_t value; /* Value id. A delete has one too, which no read returns. */
    bool is_delete;
    uint64_t invoke, ret;
    struct causal_set replaced;
};

struct causal_read {
    unsigned node;
    bool audit;           /* An audit read after convergence. All such reads must agree. */
    uint64_t invoke, ret; /* Logical times. `ret` is LIN_NEVER without a reply. */
    uint64_t ret_ns;
    struct causal_set shown;
    struct causal_set named; /* The returned values that the context names. */
    struct bytes context;
};

struct causal {
    struct arena arena;
    struct causal_write *writes;
    size_t writes_count, writes_capacity;
    struct causal_read *reads;
    size_t reads_count, reads_capacity;
};

/* Initialise an empty causal history. */
void causal_init(struct causal *causal);

/* Free a causal history. */
void causal_release(struct causal *causal);
/* Send a random RF.GET, RF.SET or RF.DEL for key index `key`. */
void causal_send(struct sim *sim, struct sim_client *client, unsigned key);
/* Send RF.GET. `audit` marks a read by an audit client. */
void causal_send_get(struct sim *sim, struct sim_client *client, unsigned key, bool audit);
/* Record a successful reply to a causal command. Fail the run if the reply is malformed. */
void causal_on_reply(struct sim *sim, struct sim_client *client, const struct command *command,
                     const struct resp_value *reply);
/* Record an error reply. `refused` means that nothing was applied; otherwise the outcome is
 * unknown. */
void causal_on_error(struct sim *sim, const struct command *command, bool refused);
/* Check every read of `key`, and fail the run at the first violation. */
void causal_check(struct sim *sim, unsigned key);
/* Check that the committed state of `node` covers every sibling of `key` that an acknowledged write
 * in its version vector has replaced. */
void causal_check_replica(struct sim *sim, unsigned node, unsigned key);
