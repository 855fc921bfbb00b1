/* tests/sim/check/due.c - checks that the due index leads to every value that will expire. */
#include "tests/sim/check/due.h"

#include <inttypes.h>
#include <stdio.h>

#include "keyspace/modules.h"
#include "quorum/env/hlc.h"
#include "quorum/record/key.h"
#include "quorum/record/object.h"
#include "quorum/record/page.h"
#include "tests/sim/sim.h"

enum { ENTRY_HEADER_SIZE = 10, FIELD_TTL_MAX_MS = 3000 };

struct table {
    struct storage_entry *entries;
    size_t count;
};

static struct table read_family(struct storage *storage, enum storage_family family,
                                struct arena *arena)
{
    const struct storage_range range = {
        .family = family, .entries_max = 1 << 20, .bytes_max = 256 << 20};
    struct table table = {0};
    bool more = false;
    enum err err = storage_scan(storage, &range, arena, &table.entries, &table.count, &more);

    ASSERT(err == OK && !more);
    return table;
}

static bool is_indexed(const struct keyspace *keyspace, struct table due, struct bytes key,
                       int64_t expiry_ms)
{
    bool is_overdue = expiry_ms <= wall_clock_ms(&keyspace->env);

    for (size_t i = 0; i < due.count; i++) {
        struct bytes entry = due.entries[i].key;
        uint16_t queue = be16_at(entry.data);
        int64_t time = (int64_t)be64_at(entry.data + 2);
        struct bytes named = {entry.data + ENTRY_HEADER_SIZE, entry.size - ENTRY_HEADER_SIZE};
        if (queue != DUE_LIVE && bytes_equal(named, key) &&
            time >= due_index_cursor(&keyspace->vnode.due, queue) &&
            (is_overdue || queue != DUE_EXPIRY || time > wall_clock_ms(&keyspace->env))) {
            return true;
        }
    }
    return false;
}

/* Return the earliest time by which a node removes data. Some nodes may still ignore a jump of the
 * clocks, which the others have followed. */
static int64_t slowest_clock_ms(const struct sim *sim)
{
    int64_t slowest_ms = INT64_MAX;

    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        if (!member_has_left(sim, i)) {
            slowest_ms = MIN(slowest_ms, wall_clock_ms(&node_keyspace(sim->nodes[i].core)->env));
        }
    }
    return slowest_ms;
}

/* Return what is wrong with the expiry of a hash's fields, or NULL. A field that expires soon is
 * awaited, so that its removal is seen. */
static const char *check_fields(struct sim *sim, const struct keyspace *keyspace, struct table due,
                                struct bytes key, const struct object *object)
{
    const struct version *top = object_top(object);
    int64_t first_ms = top != NULL ? page_head_ttls(top->type, top->payload).first_ms : 0;

    if (first_ms == 0) {
        return NULL;
    }
    if (first_ms <= slowest_clock_ms(sim) + FIELD_TTL_MAX_MS) {
        return "still stores";
    }
    return is_indexed(keyspace, due, key, first_ms) ? NULL : "will not visit";
}

static bool check_node(struct sim *sim, unsigned node, struct arena *arena, char *detail,
                       size_t detail_size)
{
    const struct keyspace *keyspace = node_keyspace(sim->nodes[node].core);
    struct table data = read_family(sim->nodes[node].storage, STORAGE_DATA, arena);
    struct table due = read_family(sim->nodes[node].storage, STORAGE_DUE, arena);

    for (size_t i = 0; i < data.count; i++) {
        struct bytes key = data.entries[i].key;
        struct object object;
        if (object_decode(data.entries[i].value, key, arena, &object) != OK) {
            continue;
        }
        const char *problem = check_fields(sim, keyspace, due, key, &object);
        if (problem != NULL && collections_are_guaranteed(sim)) {
            (void)snprintf(detail, detail_size, "n%u %s a hash field of slot %u that expires",
                           node + 1, problem, key_slot(key));
            return false;
        }
        for (uint32_t j = 0; j < object.versions_count; j++) {
            const struct version *version = &object.versions[j];
            if (version->kind == VERSION_VALUE && version->expiry_ms != 0 &&
                version->expiry_ms <= DUE_TIME_MAX &&
                !is_indexed(keyspace, due, key, version->expiry_ms)) {
                (void)snprintf(detail, detail_size,
                               "n%u will not visit a value of slot %u that expires at %" PRId64,
                               node + 1, key_slot(key), version->expiry_ms);
                return false;
            }
        }
    }
    return true;
}

bool expiries_are_indexed(struct sim *sim, char *detail, size_t detail_size)
{
    struct arena arena;
    bool indexed = true;

    arena_init(&arena, 65536);
    for (unsigned i = 0; i < sim->swarm.shape.nodes && indexed; i++) {
        indexed = member_has_left(sim, i) || check_node(sim, i, &arena, detail, detail_size);
    }
    arena_release(&arena);
    return indexed;
}

uint64_t due_unconfirmed_ms(const struct sim *sim)
{
    int64_t longest_ms = 0;

    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        const struct node *core = sim->nodes[i].core;
        const struct keyspace *keyspace = core == NULL ? NULL : node_keyspace(core);
        if (keyspace != NULL && wall_clock_ms(&keyspace->env) < keyspace->env.now.wall_ms) {
            longest_ms = MAX(longest_ms, wall_clock_unconfirmed_ms(&keyspace->env));
        }
    }
    return (uint64_t)longest_ms;
}
