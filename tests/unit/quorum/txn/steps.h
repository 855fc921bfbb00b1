/* tests/unit/quorum/txn/steps.h - the vocabulary of the commit protocol's tests. */
#pragma once

#include "quorum/record/key.h"
#include "tests/lib/harnesses/txn_cluster.h"

enum { A, B, C };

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

/* -- Filters. */

static inline bool is_about_decision(const struct envelope *envelope)
{
    return key_is_decision(envelope->message->key);
}

/* Return true for the replicated write that commits or aborts an intent. */
static inline bool is_resolution(const struct envelope *envelope)
{
    const struct message *message = envelope->message;

    return message->type == MESSAGE_WRITE && message->write.replaced_count > 0 &&
           (message->write.versions[0].flags & VERSION_TRANSACTIONAL) != 0;
}

static inline enum fate park_decisions(const struct txn_cluster *cluster,
                                       const struct envelope *envelope)
{
    (void)cluster;
    return is_about_decision(envelope) ? FATE_PARK : FATE_DELIVER;
}

static inline enum fate drop_resolutions(const struct txn_cluster *cluster,
                                         const struct envelope *envelope)
{
    (void)cluster;
    return is_resolution(envelope) ? FATE_DROP : FATE_DELIVER;
}

static inline enum fate drop_decisions_of_a(const struct txn_cluster *cluster,
                                            const struct envelope *envelope)
{
    (void)cluster;
    return is_about_decision(envelope) && envelope->from == A ? FATE_DROP : FATE_DELIVER;
}
