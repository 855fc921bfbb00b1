/* tests/unit/quorum/vnode/fixture.h - the vnode layer of one of two replicas. The test plays the
 * disk and the peer. */
#pragma once

#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/key.h"
#include "quorum/record/message.h"
#include "quorum/vnode/layer.h"
#include "ring/placement/place.h"

#include "tests/lib/unit.h"

enum { PEER = 1, PARTITIONS = 16, REQUESTS_MAX = 16 };

static const uint64_t PEER_ACTOR = 2ULL << 44;

struct fixture {
    struct place place;
    struct arena arena;
    struct env env;
    struct vnode_layer layer;
    struct bytes key; /* The key that the tests use. */
    uint16_t partition;

    unsigned reads_count, puts_count, meta_puts_count, sent_count, errors_count;
    uint64_t read_id;           /* Of the last disk read. */
    struct bytes record;        /* The last record put into the data family; empty: a delete. */
    const struct message *sent; /* The last message to the peer. */
};

static inline void fixture_on_send(void *context, uint16_t member, const struct message *message)
{
    struct fixture *fixture = context;

    ck_assert_uint_eq(member, PEER);
    fixture->sent_count++;
    fixture->sent = message_copy(message, &fixture->arena);
}

static inline void fixture_on_read(void *context, uint64_t id, int family, struct bytes key)
{
    struct fixture *fixture = context;

    (void)key;
    ck_assert_int_eq(family, QUORUM_FAMILY_DATA);
    fixture->reads_count++;
    fixture->read_id = id;
}

static inline void fixture_on_put(void *context, int family, struct bytes key,
                                  const struct bytes *value)
{
    struct fixture *fixture = context;

    (void)key;
    fixture->meta_puts_count += family == QUORUM_FAMILY_META;
    if (family == QUORUM_FAMILY_DATA) {
        fixture->puts_count++;
        fixture->record =
            value != NULL ? arena_copy_bytes(&fixture->arena, *value) : (struct bytes){NULL, 0};
    }
}

static inline void fixture_on_log(void *context, enum log_level level, const char *text)
{
    struct fixture *fixture = context;

    (void)text;
    fixture->errors_count += level == LOG_ERROR;
}

static inline void fixture_init(struct fixture *fixture, struct dispatcher dispatcher)
{
    static const struct ring_member members[] = {{.name = "n1", .weight = 1},
                                                 {.name = "n2", .weight = 1}};

    *fixture = (struct fixture){0};
    arena_init(&fixture->arena, 4096);
    place_init(&fixture->place, members, 2, PARTITIONS, 2, NULL);
    static const struct options config = {
        .n = 2,
        .r = 2,
        .w = 2,
        .cache_bytes = 2 * 1024 * 1024,
        .requests_max = REQUESTS_MAX,
    };
    const struct quorum_options options = {
        .members_count = 2,
        .partitions_count = PARTITIONS,
        .actor = 1ULL << 44,
        .place = &fixture->place,
        .io = {.context = fixture,
               .send = fixture_on_send,
               .read = fixture_on_read,
               .put = fixture_on_put,
               .log = fixture_on_log},
    };
    env_init(&fixture->env, &config, &options, dispatcher);
    vnode_layer_init(&fixture->layer, &fixture->env);
    member_set_reach(&fixture->env, PEER, REACH_LIVE, true /* fresh */);
    env_set_now(&fixture->env, (struct now){1000000000, 1750000000000});
    fixture->key = key_encode(&fixture->arena, 0, bytes_of("key"));
    fixture->partition = partition_of_key(&fixture->env, fixture->key);
}

static inline void fixture_release(struct fixture *fixture)
{
    vnode_layer_release(&fixture->layer);
    env_release(&fixture->env);
    place_release(&fixture->place);
    arena_release(&fixture->arena);
}

/* Finish the last disk read with an error, or with ERR_NOT_FOUND. */
static inline void fixture_fail_read(struct fixture *fixture, enum err err)
{
    store_on_read(&fixture->layer.store, fixture->read_id, err, (struct bytes){NULL, 0});
}

/* Commit the open batch and report it as durable. */
static inline void fixture_sync(struct fixture *fixture)
{
    group_commit_on_durable(&fixture->layer.commit, group_commit_close(&fixture->layer.commit));
}

/* Return the peer's write number `counter`. Later writes have higher timestamps. */
static inline struct version peer_write(uint64_t counter, const char *value)
{
    return (struct version){.dot = {PEER_ACTOR, counter},
                            .timestamp = 1000 * counter,
                            .kind = VERSION_VALUE,
                            .payload = bytes_of(value),
                            .payload_size = bytes_of(value).size};
}
