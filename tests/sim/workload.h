/* tests/sim/workload.h - generates client commands and records their replies in histories.
 *
 * A run uses a few hot keys of each class, and creates write-once keys as it goes. Every value is
 * unique and contains its key and a value id, so a reply identifies the write that it returns. */
#pragma once

#include "chaos/checkers/history.h"
#include "tests/sim/check/causal.h"
#include "tests/sim/check/mixed.h"
#include "tests/sim/world/client.h"

enum {
    WORKLOAD_ONCE_MAX = 300,
    WORKLOAD_KEYS_MAX = 2 * SIM_KEYS_MAX + WORKLOAD_ONCE_MAX,
};

struct sim_key {
    char name[24];
    enum key_class class;
    unsigned database;
    bool once;               /* The key is written at most once. */
    bool deleted;            /* A write-once sloppy key was deleted. */
    bool on_fallbacks;       /* The last write counted fallback nodes. */
    unsigned data_losses;    /* The run's count of data losses at the last write. */
    struct history history;  /* Unused for causal keys. */
    struct history expiries; /* TTL history of some plain keys; see tests/sim/check/ttl.h. */
    struct causal causal;
    bool audited[SIM_NODES_MAX]; /* The audit has read the key through node i. */
    /* The value id that the audit read through node i, or the sibling count of a causal key. */
    uint64_t audit_value[SIM_NODES_MAX];
};

struct sim_workload {
    struct sim_key keys[WORKLOAD_KEYS_MAX];
    unsigned keys_count, once_count;
    uint32_t *value_keys; /* Value id -> key index. */
    uint64_t values_count, values_capacity;
    unsigned started; /* Commands sent so far. */
    uint64_t done, refused, unknown;
    /* The number of databases for which the audit has run KEYS, and DBSIZE, on node i. */
    unsigned listed[SIM_NODES_MAX], counted[SIM_NODES_MAX];
    struct sim_mixed mixed;
    struct buf value; /* Text of the last generated value. */
};

/* Create the keys that the run's configuration asks for. */
void workload_init(struct sim *sim);

/* Free the keys and their histories. */
void workload_release(struct sim *sim);
/* Record that the disk of `node` silently lost the record with storage key `stored`. */
void workload_on_silent_loss(struct sim *sim, unsigned node, struct bytes stored);

/* Return whether an anomaly of one of `kinds` is excused for `key`, at any time of the run. */
bool workload_excuses(struct sim *sim, const struct sim_key *key, unsigned kinds);
/* Send the next command of a connected client, if its limits allow one. */
void workload_on_wake(struct sim *sim, struct sim_client *client);

/* Check the reply to `command`, record it, and schedule the client's next command. */
void workload_on_reply(struct sim *sim, struct sim_client *client, const struct command *command,
                       const struct resp_value *reply);

/* -- Used by the checkers in tests/sim/check. */
/* Send a read of key index `key` through an audit client. */
void workload_audit_key(struct sim *sim, struct sim_client *client, unsigned key);
/* Return the id of the value `text`. If the value was never written to `key`, fail the run and
 * return 0. */
uint64_t workload_value(struct sim *sim, unsigned key, struct bytes text);
/* Return the id in the value `text`, or 0 if the workload did not generate that id. */
uint64_t workload_value_id(const struct sim *sim, struct bytes text);
/* Generate a value for `key` in sim->workload.value and return its id. */
uint64_t workload_new_value(struct sim *sim, unsigned key);
