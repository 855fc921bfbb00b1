/* tests/unit/quorum/vnode/test_settling.c - which late read repairs a replica refuses. */
#include "quorum/vnode/settling.h"

#include "quorum/env/env.h"
#include "quorum/record/key.h"
#include "quorum/record/message.h"
#include "quorum/vnode/locks.h"
#include "tests/lib/unit.h"

/* Return whether a replica that holds an old value and a newer tombstone refuses to acknowledge a
 * read repair of the value alone, a minute later. Both versions have `flags`. */
static bool refuses_value_below_tombstone(uint8_t flags)
{
    static struct env env = {.hlc = 70000ULL << 16};
    struct version held[] = {
        {.dot = {1, 1}, .timestamp = 5000ULL << 16, .kind = VERSION_VALUE, .flags = flags},
        {.dot = {2, 1}, .timestamp = 6000ULL << 16, .kind = VERSION_TOMBSTONE, .flags = flags},
    };
    struct arena arena;

    arena_init(&arena, 256);
    const struct message repair = {.type = MESSAGE_REPAIR,
                                   .key = key_encode(&arena, 0, BYTES_LITERAL("k")),
                                   .repair = {.versions = held, .versions_count = 1}};
    bool refuses = settling_refuses(&(struct locks){.env = &env}, &repair,
                                    &(struct object){.versions = held, .versions_count = 2});
    arena_release(&arena);
    return refuses;
}

TEST(a_late_value_below_a_tombstone_is_refused)
{
    ck_assert(refuses_value_below_tombstone(0));
}

/* The other replicas may have collected the tombstone. A refusal would repeat the read until this
 * replica collects it too. */
TEST(a_sibling_beside_a_newer_tombstone_is_acknowledged)
{
    ck_assert(!refuses_value_below_tombstone(VERSION_CAUSAL));
}

UNIT_MAIN(a_late_value_below_a_tombstone_is_refused,
          a_sibling_beside_a_newer_tombstone_is_acknowledged)
