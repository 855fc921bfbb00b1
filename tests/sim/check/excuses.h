/* tests/sim/check/excuses.h - the anomalies that the manual allows, and when it allows them.
 *
 * A checker that finds an anomaly describes it to excuses_allow, and fails the run unless a row of
 * the table in excuses.c applies. A row applies if all of this holds:
 *
 *  1. The row covers that kind of anomaly, and the anomaly has the row's symptom.
 *  2. The row's cause, such as a lost record, concerns the same key, partition or node.
 *  3. The cause was in effect at the time of the anomaly.
 *
 * Each row quotes the sentence of the manual that allows the anomaly. A defect gets no row.
 * tests/sim/injections.h tests the rows. */
#pragma once

#include "base/bytes.h"
#include "tests/sim/faults/swarm.h"

struct command;
struct resp_value;
struct sim;

enum excuse {
    EXCUSE_CLUSTER_STARTS,
    EXCUSE_NODE_STARTS,
    EXCUSE_NODE_HAS_LEFT,
    EXCUSE_NODE_STOPS,
    EXCUSE_NODE_PAUSED,
    EXCUSE_NODE_CONSIDERED_DOWN,
    EXCUSE_REPLICA_RESTARTS,
    EXCUSE_FORWARDED_WRITE,
    EXCUSE_BULK_WRITE,
    EXCUSE_CLEANUP,
    EXCUSE_FAULT_UNNOTICED,
    EXCUSE_ACTOR_GC,
    EXCUSE_TRANSACTION_REPEATED,
    EXCUSE_TIME_LEAPS,
    EXCUSE_EXPIRY_DISPUTED,
    EXCUSE_CONTEXT_AHEAD,
    EXCUSE_SETTLING_SKEWED,
    EXCUSE_DELETION_SKEWED,
    EXCUSE_DELETION_DEFERRED,
    EXCUSE_COLLECTION_HIDDEN,
    EXCUSE_CLONE,
    EXCUSE_RECORD_LOST,
    EXCUSE_LOSS_UNJUDGED,
    EXCUSE_RECORD_OUTDATED,
    EXCUSE_LAST_WRITE_MISSED,
    EXCUSE_POWER_LOST_TOGETHER,
    EXCUSE_HINTS_LOST,
    EXCUSE_VECTOR_DISCARDED,
    EXCUSE_DISKS_LOST_TOGETHER,
    EXCUSE_CORRUPT_TOGETHER,
    EXCUSE_DOTS_WITHHELD,
    EXCUSE_SENDER_ABSENT,
    EXCUSES_COUNT,
};

/* A checker combines several kinds if any of them could explain what it has found. */
enum anomaly_kind {
    ANOMALY_ERROR = 1 << 0,             /* An error, although the request has its quorums. */
    ANOMALY_CONTEXT_REFUSED = 1 << 1,   /* A node refuses a valid context. */
    ANOMALY_UNAVAILABLE = 1 << 2,       /* An error in a region that has a quorum. */
    ANOMALY_SLOW = 1 << 3,              /* A request exceeds its WAN round trips. */
    ANOMALY_DISJOINT_QUORUMS = 1 << 4,  /* A request misses an acknowledged write. */
    ANOMALY_LOST_WRITE = 1 << 5,        /* A request acts on an earlier state of its key. */
    ANOMALY_LOST_SLOPPY_WRITE = 1 << 6, /* An acknowledged sloppy write is gone. */
    ANOMALY_UNSETTLED = 1 << 7,         /* An uncertain write undoes a much later one. */
    ANOMALY_UNLISTED = 1 << 8,          /* KEYS or DBSIZE disagrees with a read of the key. */
    ANOMALY_CHANGED_RECORD = 1 << 9,    /* One replica's record has changed without a write. */
    ANOMALY_SIBLING_READ = 1 << 10,     /* A read shows what an acknowledged write has replaced. */
    ANOMALY_SIBLING_ACCEPTED = 1 << 11, /* A replica would accept such a sibling. */
    ANOMALY_SIBLING_STAYS = 1 << 12,    /* Any write stays beside a sibling that it has replaced. */
    ANOMALY_EXPIRED_COPY = 1 << 13,     /* Only some replicas have deleted an expired value. */
    ANOMALY_POLLING = 1 << 14,          /* An idle cluster keeps reading a collection. */
    ANOMALY_LATE_MESSAGE = 1 << 15,     /* A message has been overtaken. */
    ANOMALY_LATE_INVALIDATION = 1 << 16,
    ANOMALY_BACKUP_DIFFERS = 1 << 17, /* An increment differs from a whole read. */
};

/* What an anomaly or a cause concerns. A zero field stands for any. */
struct subject {
    uint64_t key;        /* A hash of the key's name. */
    uint32_t partitions; /* A bit mask. */
    uint32_t nodes;      /* A bit mask. That of an anomaly has the client's node. */
};

struct anomaly {
    unsigned kinds;
    struct subject subject;
    uint64_t from_ns, until_ns; /* Virtual times. If `until_ns` is 0, the anomaly ends now. */
    /* The command and its reply, for the first four kinds. `reply` is NULL if there was none. */
    const struct command *command;
    const struct resp_value *reply;
    int64_t expiry_ms; /* ANOMALY_EXPIRED_COPY: in Unix ms. */
};

struct period {
    uint64_t from_ns, until_ns; /* Inclusive. */
};

enum excuse_scope { SCOPE_KEY, SCOPE_PARTITION, SCOPE_NODE, SCOPE_CLUSTER };

struct excuse_row {
    const char *name;
    unsigned kinds;          /* The anomalies that the row covers. */
    enum excuse_scope scope; /* The part of the subject that the cause and the anomaly share. */
    bool at_end;             /* The cause must be in effect when the anomaly ends. */
    bool (*has_symptom)(const struct sim *sim, const struct anomaly *anomaly); /* Optional. */
    const char *page, *sentence; /* A path below docs/, and what that page says. */
};

/* Create the state of a run, without causes. */
void excuses_init(struct sim *sim);
/* Free that state. */
void excuses_release(struct sim *sim);
/* Return a row of the table. */
const struct excuse_row *excuses_row(enum excuse excuse);

/* Return the subject for the key with this name. */
struct subject subject_of_name(const struct sim *sim, const char *name);
/* Return the subject for a storage key. */
struct subject subject_of_record(const struct sim *sim, struct bytes stored);
/* Return the subject for a command at `node`. It has all partitions unless they are known. */
struct subject subject_of_command(const struct sim *sim, const struct command *command,
                                  unsigned node);

/* Return whether a row allows `anomaly`, and count that row. */
bool excuses_allow(struct sim *sim, const struct anomaly *anomaly);
/* Call excuses_allow for an anomaly that may have occurred at any time of the run so far. */
bool excuses_allow_ever(struct sim *sim, unsigned kinds, struct subject subject);
/* If the run has failed and a row allows `anomaly`, withdraw the failure and return true. This is
 * for a checker that fails the run itself. The run must not have failed before that checker. */
bool excuses_withdraw_failure(struct sim *sim, const struct anomaly *anomaly);
/* Return the virtual times that span the first cause of each row that allows `anomaly`. There must
 * be such a row. */
struct period excuses_period(const struct sim *sim, const struct anomaly *anomaly);

/* Record that the cause of a row is in effect between two virtual times, inclusive. */
void excuses_note(struct sim *sim, enum excuse excuse, struct subject subject, uint64_t from_ns,
                  uint64_t until_ns);
/* Record a cause that is in effect from now on. */
void excuses_note_lasting(struct sim *sim, enum excuse excuse, struct subject subject);
/* Record that all causes of a row end now. */
void excuses_end(struct sim *sim, enum excuse excuse);
/* Record the causes that the state of a node shows. Call this after each of its steps. */
void excuses_observe(struct sim *sim, unsigned node);
/* Record that the disk of `node` has made the record with storage key `stored` unreadable. */
void excuses_on_corruption(struct sim *sim, unsigned node, struct bytes stored);
/* Record that `nodes`, a bit mask, have had faults during a request that ends now. */
void excuses_on_failed_nodes(struct sim *sim, uint32_t nodes);
/* Record that a node has lost synced data, or has failed permanently. */
void excuses_on_data_loss(struct sim *sim);
/* Return the partitions for which the cause of a row is in effect now, as a bit mask. */
uint32_t excuses_partitions(const struct sim *sim, enum excuse excuse);
