/* tests/unit/txn/commit/steps.h - the vocabulary of the commit protocol's tests. */
#pragma once

#include "quorum/record/key.h"
#include "tests/lib/harnesses/txn_cluster.h"

enum { A, B, C, D, E, F, G };

enum { TOMBSTONE_MS = 2 * RANK_HORIZON_MS }; /* The age at which a tombstone can be collected. */

/* SET, or DEL if `value` is NULL. */
static inline const struct outcome_of *set(struct txn_cluster *cluster, uint16_t node,
                                           const char *name, const char *value)
{
    return txn_cluster_start(cluster, node,
                             (struct op){.kind = value != NULL ? OP_SET : OP_DEL,
                                         .key = txn_cluster_key(cluster, name),
                                         .value = bytes_of(value != NULL ? value : "")});
}

static inline const struct outcome_of *get(struct txn_cluster *cluster, uint16_t node,
                                           const char *name)
{
    return txn_cluster_start(cluster, node,
                             (struct op){.kind = OP_GET, .key = txn_cluster_key(cluster, name)});
}

/* Return one replica's copy. */
static inline const struct outcome_of *peek(struct txn_cluster *cluster, uint16_t node,
                                            const char *name)
{
    return txn_cluster_read(cluster, node, txn_cluster_key(cluster, name));
}

/* Return true if a read has ended with `value`. NULL means absent. */
static inline bool shows(const struct outcome_of *read, const char *value)
{
    return read->ok && read->record.live == (value != NULL) &&
           (value == NULL || bytes_equal(read->record.value, bytes_of(value)));
}

static inline struct txn_access reads(struct txn_cluster *cluster, uint16_t node, const char *name)
{
    const struct outcome_of *read = peek(cluster, node, name);

    ASSERT(read->ok);
    return (struct txn_access){.read = read->record};
}

/* Read a key, and write `value`. NULL deletes it. */
static inline struct txn_access writes(struct txn_cluster *cluster, uint16_t node, const char *name,
                                       const char *value)
{
    struct txn_access access = reads(cluster, node, name);

    access.writes = true;
    access.write.live = value != NULL;
    access.write.value = arena_copy_bytes(&cluster->arena, bytes_of(value != NULL ? value : ""));
    return access;
}

/* A transaction on one key. */
static inline const struct outcome_of *update(struct txn_cluster *cluster, uint16_t node,
                                              const char *name, const char *value)
{
    const struct txn_access access = writes(cluster, node, name, value);

    return txn_cluster_commit(cluster, node, &access, 1);
}

static inline const struct outcome_of *commit_two(struct txn_cluster *cluster, uint16_t node,
                                                  struct txn_access first, struct txn_access second)
{
    return txn_cluster_commit(cluster, node, (const struct txn_access[]){first, second}, 2);
}

/* Give an operation the few ms that a second round or a hedged read waits, and return it. */
static inline const struct outcome_of *await(struct txn_cluster *cluster,
                                             const struct outcome_of *outcome)
{
    for (unsigned ms = 0; ms < 50 && !outcome->done; ms++) {
        txn_cluster_run(cluster, 1);
    }
    return outcome;
}

/* -- Filters. */

/* Return true if the key of a message, or that of an item of a PREPARE, passes `matches`. */
static inline bool mentions(const struct envelope *envelope, bool (*matches)(struct bytes key))
{
    const struct message *message = envelope->message;
    struct attempt_item item;

    if (message->type != MESSAGE_TXN_PREPARE) {
        return message->key.size > 0 && matches(message->key);
    }
    struct reader in = reader_of(message->txn_prepare.items);
    for (uint64_t left = reader_varint(&in); left > 0 && attempt_item_decode(&in, &item); left--) {
        if (matches(item.key)) {
            return true;
        }
    }
    return false;
}

/* The voters keep their locks, because they neither hear an outcome nor can find it. */
static inline enum fate park_outcomes(const struct txn_cluster *cluster,
                                      const struct envelope *envelope)
{
    enum message_type type = envelope->message->type;

    (void)cluster;
    return type == MESSAGE_TXN_LEARN || type == MESSAGE_TXN_INQUIRE ? FATE_PARK : FATE_DELIVER;
}
