/* tests/lib/harnesses/json_trace.h - converts the --trace output of model/partition_model.py to C
 * values.
 *
 * In the model, nodes are letters, actors are (node, epoch) pairs, and keys are k0, k1 and k2. A
 * malformed line aborts. The code is header-only, so that other tests do not link libjansson. */
#pragma once

#include "quorum/record/object.h"

#include <jansson.h>

enum { NODES = 8, KEYS = 3, DOTS_MAX = 512 };

struct dots {
    struct dot dots[DOTS_MAX];
    uint32_t count;
};

static inline const json_t *member(const json_t *line, const char *name)
{
    const json_t *value = json_object_get(line, name);

    ASSERT(value != NULL);
    return value;
}

static inline unsigned node_of(const json_t *name)
{
    unsigned node = (unsigned)(json_string_value(name)[0] - 'a');

    ASSERT(node < NODES);
    return node;
}

static inline unsigned key_of(const json_t *name)
{
    unsigned key = (unsigned)(json_string_value(name)[1] - '0');

    ASSERT(key < KEYS);
    return key;
}

static inline struct bytes key_name(unsigned key)
{
    static const char names[KEYS][2] = {{'k', '0'}, {'k', '1'}, {'k', '2'}};

    return (struct bytes){(const uint8_t *)names[key], 2};
}

/* Return the actor id for (node, epoch), preserving the model's order. */
static inline uint64_t actor_of(unsigned node, uint64_t epoch)
{
    return (uint64_t)(node + 1) << 44 | epoch;
}

/* Convert [node, epoch, counter]. */
static inline struct dot dot_of(const json_t *dot)
{
    uint64_t epoch = (uint64_t)json_integer_value(json_array_get(dot, 1));

    return (struct dot){actor_of(node_of(json_array_get(dot, 0)), epoch),
                        (uint64_t)json_integer_value(json_array_get(dot, 2))};
}

static inline void dots_of(const json_t *list, struct dots *out)
{
    out->count = (uint32_t)json_array_size(list);
    ASSERT(out->count <= DOTS_MAX);
    for (uint32_t i = 0; i < out->count; i++) {
        out->dots[i] = dot_of(json_array_get(list, i));
    }
}

static inline void vector_of(const json_t *list, struct dotset *vector)
{
    dotset_init(vector);
    for (size_t i = 0; i < json_array_size(list); i++) {
        (void)dotset_add(vector, dot_of(json_array_get(list, i)));
    }
}

static inline struct version version_of(struct dot dot, const json_t *value, const json_t *hlc,
                                        const json_t *plain)
{
    struct version version = {
        .dot = dot,
        .timestamp = (uint64_t)json_integer_value(hlc),
        .kind = json_is_null(value) ? VERSION_TOMBSTONE : VERSION_VALUE,
        .flags = json_is_true(plain) ? 0 : VERSION_CAUSAL,
    };

    if (!json_is_null(value)) {
        version.payload = bytes_of(json_string_value(value));
        if (version.payload.data[0] == '#') { /* One actor's counter sum. */
            version.kind = VERSION_COUNTER;
            version.payload = bytes_of(json_string_value(value) + 1);
        }
        version.payload_size = version.payload.size;
    }
    return version;
}

/* Apply the origin [dot, revision] of a TTL update, if present. The value "&" stands for the
 * origin's value. */
static inline void version_set_origin(struct version *version, const json_t *origin)
{
    if (json_is_array(origin)) {
        version->flags |= VERSION_HAS_ORIGIN;
        version->origin = dot_of(json_array_get(origin, 0));
        version->revision = (uint64_t)json_integer_value(json_array_get(origin, 1));
    }
    if (bytes_equal(version->payload, bytes_of("&"))) {
        version->payload = (struct bytes){NULL, 0};
        version->payload_absent = true;
    }
}

/* Convert [[dot, value or null, hlc, plain, origin], ...] to an array in `arena`. */
static inline struct version *versions_of(struct arena *arena, const json_t *list, uint32_t *count)
{
    *count = (uint32_t)json_array_size(list);
    struct version *versions = ARENA_ARRAY(arena, struct version, *count);
    for (uint32_t i = 0; i < *count; i++) {
        const json_t *item = json_array_get(list, i);
        versions[i] = version_of(dot_of(json_array_get(item, 0)), json_array_get(item, 1),
                                 json_array_get(item, 2), json_array_get(item, 3));
        version_set_origin(&versions[i], json_array_get(item, 4));
    }
    return versions;
}
