/* tests/sim/faults/outdated.c - makes one disk return earlier states of its records. */
#include "tests/sim/faults/outdated.h"

#include "keyspace/keyspace.h"
#include "keyspace/membership.h"
#include "quorum/record/key.h"
#include "tests/lib/fakes/memory.h"
#include "tests/sim/sim.h"

static void remember(void *context, struct bytes key, struct bytes record)
{
    struct sim *sim = context;
    struct sim_outdated *outdated = &sim->outdated;
    unsigned at = 0;

    while (at < outdated->count && !bytes_equal(outdated->earlier[at].key, key)) {
        at++;
    }
    if (key_is_internal(key) || key_is_range_tombstone(key) || at == OUTDATED_RECORDS_MAX ||
        (at < outdated->count && !prng_chance(&sim->prng, 3))) {
        return;
    }
    outdated->earlier[at].key = arena_copy_bytes(&sim->invariants.arena, key);
    outdated->earlier[at].record = arena_copy_bytes(&sim->invariants.arena, record);
    outdated->count = MAX(outdated->count, at + 1);
}

/* Return the dot set of a partition on a node that serves it, or NULL. */
static const struct dotset *vector_of(const struct sim *sim, unsigned node, uint16_t partition)
{
    const struct keyspace *keyspace =
        node_is_up(sim, node) ? node_keyspace(sim->nodes[node].core) : NULL;

    return keyspace != NULL && keyspace_transfer_reason(keyspace, partition) == TRANSFER_NONE
               ? keyspace_dotset(keyspace, partition)
               : NULL;
}

static bool others_have_all(const struct sim *sim, unsigned victim, struct bytes key)
{
    uint16_t partition = (uint16_t)invariants_partition(sim, key);
    const struct dotset *own = vector_of(sim, victim, partition);
    bool have = own != NULL;

    for (unsigned i = 0; i < sim->swarm.shape.nodes && have; i++) {
        const struct dotset *theirs = vector_of(sim, i, partition);
        have = theirs != NULL && dotset_covers(theirs, own);
    }
    return have;
}

static void put_record(struct sim *sim, struct storage *storage, struct bytes key,
                       struct bytes record)
{
    struct bytes payload = object_split(&record);
    struct bytes payload_key = key_of_payload(&sim->invariants.scratch, key);

    storage_put(storage, STORAGE_DATA, key, record);
    if (object_is_metadata(record)) {
        storage_put(storage, STORAGE_DATA, payload_key, payload);
    } else {
        storage_delete(storage, STORAGE_DATA, payload_key);
    }
}

void outdated_inject(struct sim *sim)
{
    const struct sim_outdated *outdated = &sim->outdated;
    unsigned victim = (unsigned)(sim->swarm.seed % sim->swarm.shape.nodes);
    struct sim_node *node = &sim->nodes[victim];
    uint32_t chosen = 0;

    for (unsigned i = 0; i < outdated->count; i++) {
        bool is_safe = others_have_all(sim, victim, outdated->earlier[i].key);
        chosen |= (uint32_t)(is_safe && prng_chance(&sim->prng, 2)) << i;
    }
    if (chosen == 0 || prng_chance(&sim->prng, 2)) {
        memory_for_each_record(node->storage, &sim->invariants.scratch, remember, sim);
        return;
    }
    node_crash(sim, victim, false /* power */); /* The cache would hide the records. */
    memory_reopen(node->storage);
    for (unsigned i = 0; i < outdated->count; i++) {
        if ((chosen >> i & 1) != 0) {
            put_record(sim, node->storage, outdated->earlier[i].key, outdated->earlier[i].record);
            damage_on_loss(sim, victim, outdated->earlier[i].key);
            excuses_note_lasting(sim, EXCUSE_RECORD_OUTDATED,
                                 subject_of_record(sim, outdated->earlier[i].key));
        }
    }
    bool is_stored = storage_commit(node->storage) == OK && storage_sync(node->storage) == OK;
    ASSERT(is_stored);
    (void)memory_crash(node->storage, MEMORY_CRASH_PROCESS, 0);
    trace_line(&sim->trace, sim->now_ns, "n%u: %d records are outdated", victim + 1,
               __builtin_popcount(chosen));
    node->reads_failed = true;
    node_start_after(sim, victim, around(&sim->prng, sim->swarm.outage_ns));
}
