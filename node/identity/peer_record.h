/* node/identity/peer_record.h - detects a member that restarts from an old copy of its data.
 *
 * An old copy of a data directory passes the local durability check, because its store and its
 * commit marker match. Every member therefore records the highest store epoch, boot count and
 * durable commit that each peer has reported. Within one store epoch, a new process must have a
 * higher boot count than the previous one, and must have found every reported commit. A HELLO that
 * breaks this rule is answered with WIRE_ROLLBACK, and its sender begins a rebuild.
 *
 * A new process is stored at once; commit numbers are stored every two seconds and at shutdown. */
#pragma once

#include "node/identity/actor.h"

struct peer_record {
    bool known;
    bool dirty;      /* `commit` has changed since the record was stored. */
    bool has_lasted; /* The process ran before this node last stopped. */
    uint32_t epoch;
    uint64_t boot, run_id;
    uint64_t commit;
};

/* The caller sets the first six fields and zeroes the rest. */
struct peer_records {
    struct node_env *env;
    const struct member_table *members;
    struct links *links;
    struct identity *identity;
    struct durability *durability;
    struct actor *actor;

    uint64_t store_at_ns;     /* When dirty records are next stored. */
    uint64_t stored_sequence; /* The commit in which a record was last stored. */
    struct peer_record items[CONFIGURATION_MEMBERS_MAX];
};

/* Return whether the state in a HELLO is older than `record`. `claimed->commit` is the last commit
 * that the process found at startup. Pure. */
bool peer_record_is_rollback(const struct peer_record *record, const struct peer_record *claimed);

/* Load the stored record of a member. Return ERR_MALFORMED for a bad record or index. */
MUST_CHECK enum err peer_record_load(struct peer_records *records, uint16_t member,
                                     struct bytes value);
/* Check the state that an authenticated member claims. If the member has rolled back, send it
 * WIRE_ROLLBACK and return false; the caller then closes the connection. */
MUST_CHECK bool peer_record_check(struct peer_records *records, struct connection *connection,
                                  const struct peer_record *claimed);
/* Record an accepted HELLO, whose sender has made the commit `durable` durable. */
void peer_record_on_hello(struct peer_records *records, uint16_t member,
                          const struct peer_record *claimed, uint64_t durable);
/* Record the durable commit in a member's PING. */
void peer_record_on_commit(struct peer_records *records, uint16_t member, uint64_t commit);
/* Handle WIRE_ROLLBACK: begin a rebuild and close all connections. An outdated frame is ignored. */
void peer_record_on_rollback(struct peer_records *records, struct connection *connection,
                             const struct control *control);
/* Forget a member whose index passes to a new member. The stored record is ignored from now on. */
void peer_record_forget_member(struct peer_records *records, uint16_t member);
/* Store the dirty records if that is due, and the previous ones are durable. */
void peer_record_on_tick(struct peer_records *records);
/* Store the dirty records now. */
void peer_record_flush(struct peer_records *records);
