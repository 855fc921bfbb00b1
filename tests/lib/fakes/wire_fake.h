/* tests/lib/fakes/wire_fake.h - random valid messages, derived from their schemas. */
#pragma once

#include "base/prng.h"
#include "node/peer/control.h"
#include "quorum/record/key.h"
#include "quorum/record/message.h"

#include <string.h>

struct maker {
    struct prng prng;
    struct arena *arena;
};

static inline uint32_t some(struct maker *maker)
{
    return (uint32_t)prng_below(&maker->prng, 4);
}

static inline uint64_t number(struct maker *maker)
{
    /* The recorded frames depend on the order of the draws, so no expression makes two. */
    uint64_t bits = prng_next(&maker->prng);

    return bits >> prng_below(&maker->prng, 64);
}

static inline struct bytes some_bytes(struct maker *maker, size_t size)
{
    uint8_t *data = arena_alloc(maker->arena, size);

    for (size_t i = 0; i < size; i++) {
        data[i] = (uint8_t)prng_next(&maker->prng);
    }
    return (struct bytes){data, size};
}

static inline struct bytes some_key(struct maker *maker)
{
    uint8_t database = (uint8_t)(number(maker) % 16);

    return key_encode(maker->arena, database, some_bytes(maker, prng_below(&maker->prng, 40)));
}

static inline struct dot some_dot(struct maker *maker)
{
    return (struct dot){number(maker), 1 + number(maker) / 2};
}

static inline struct dot *some_dots(struct maker *maker, uint32_t *count)
{
    *count = some(maker);
    struct dot *dots = ARENA_ARRAY(maker->arena, struct dot, *count);
    for (uint32_t i = 0; i < *count; i++) {
        dots[i] = some_dot(maker);
    }
    return dots;
}

static inline uint8_t some_type(struct maker *maker)
{
    return (uint8_t)prng_below(&maker->prng, VALUE_TYPES_COUNT);
}

/* `absent`: some have no payload, only its size. */
static inline struct version *some_versions(struct maker *maker, uint32_t count, bool absent)
{
    struct version *versions = ARENA_ARRAY(maker->arena, struct version, count);

    for (uint32_t i = 0; i < count; i++) {
        versions[i] = (struct version){
            .dot = some_dot(maker),
            .timestamp = number(maker),
            .expiry_ms = (int64_t)number(maker) - 1000,
            .kind = (uint8_t)prng_below(&maker->prng, 2),
            .flags = (uint8_t)prng_below(&maker->prng, 4),
            .payload_absent = absent && prng_chance(&maker->prng, 2),
            .payload_size = prng_below(&maker->prng, 300),
        };
        if (!versions[i].payload_absent) {
            versions[i].payload = some_bytes(maker, (size_t)versions[i].payload_size);
        }
        if (versions[i].kind == VERSION_VALUE && (versions[i].flags & VERSION_CAUSAL) == 0) {
            versions[i].type = some_type(maker);
        }
        if (versions[i].flags & VERSION_HAS_ORIGIN) {
            versions[i].origin = some_dot(maker);
            versions[i].revision = prng_next(&maker->prng) | 1;
        }
        if (prng_chance(&maker->prng, 4)) {
            versions[i].flags |= VERSION_HAS_BASE;
            versions[i].base = (struct rank){.timestamp = 1 + some(maker), .revision = 1};
            versions[i].base.origin = some_dot(maker);
        }
    }
    return versions;
}

static inline struct dotset some_vector(struct maker *maker)
{
    struct dotset vector, copy;

    dotset_init(&vector);
    for (uint32_t i = some(maker) * 5; i > 0; i--) {
        uint64_t first = 1 + prng_below(&maker->prng, 100);
        dotset_add_interval(&vector, (struct dotset_interval){1 + some(maker), first,
                                                              first + prng_below(&maker->prng, 9)});
    }
    copy = vector;
    copy.intervals =
        arena_copy(maker->arena, vector.intervals, vector.count * sizeof(vector.intervals[0]));
    dotset_release(&vector);
    return copy;
}

static inline void fill_struct(struct maker *maker, const struct schema *schema, void *value);

/* Return a number within the limits of a field. `usual` is its maximum if it has none. */
static inline uint64_t some_within(struct maker *maker, const struct schema_field *field,
                                   uint64_t usual)
{
    uint64_t span = MIN(field->max != 0 ? field->max : UINT64_MAX, usual) - field->min;
    uint64_t drawn = number(maker);

    return field->min + (span == UINT64_MAX ? drawn : drawn % (span + 1));
}

/* The string is random, or has a form that the checks of some fields require. */
static inline struct bytes some_string(struct maker *maker, const struct schema_field *field)
{
    for (;;) {
        uint64_t form = prng_below(&maker->prng, 5);
        size_t size = field->shape == SCHEMA_LIST ? some(maker) : some_within(maker, field, 200);
        struct bytes bytes = BYTES_LITERAL("sixteen.letters.");
        if (form == 0) {
            bytes = some_key(maker);
        } else if (form == 1) {
            bytes = key_of_job(maker->arena, 1 /* slot */, 2 /* origin */, number(maker));
        } else if (form > 2) {
            bytes = some_bytes(maker, size);
        }
        bool fits = field->shape == SCHEMA_LIST ||
                    (bytes.size >= field->min && (field->max == 0 || bytes.size <= field->max));
        if (fits && (field->is_valid == NULL || field->is_valid(bytes))) {
            return bytes;
        }
    }
}

static inline void fill_value(struct maker *maker, const struct schema_field *field, void *item)
{
    if (field->kind == SCHEMA_NUMBER) {
        schema_set_number(field, item,
                          field->shape == SCHEMA_LIST ? number(maker) & field->type_max
                                                      : some_within(maker, field, field->type_max));
    } else if (field->kind == SCHEMA_BYTES) {
        *(struct bytes *)item = some_string(maker, field);
    } else if (field->kind == SCHEMA_STRUCT) {
        fill_struct(maker, field->schema(), item);
    } else {
        *(struct dotset *)item = some_vector(maker); /* The only custom type. */
    }
}

/* An optional field is left out of one struct in four. */
static inline void fill_field(struct maker *maker, const struct schema_field *field, char *value)
{
    bool is_absent = field->min == 0 && some(maker) == 0;

    if (field->shape == SCHEMA_VALUE) {
        memset(value + field->offset, 0, field->size);
        if (field->kind != SCHEMA_UNUSED && !is_absent) {
            fill_value(maker, field, value + field->offset);
        }
        return;
    }
    uint32_t count = is_absent                     ? 0
                     : field->shape == SCHEMA_LIST ? (uint32_t)some_within(maker, field, 3)
                                                   : 1;
    char *items = count > 0 ? arena_alloc_zero(maker->arena, count * field->size) : NULL;
    for (size_t i = 0; i < count; i++) {
        fill_value(maker, field, items + i * field->size);
    }
    memcpy(value + field->offset, &items, sizeof(items));
    if (field->shape == SCHEMA_LIST) {
        memcpy(value + field->count_offset, &count, sizeof(count));
    }
}

/* Fill the fields of `value` again and again, until the check of its schema accepts them. */
static inline void fill_struct(struct maker *maker, const struct schema *schema, void *value)
{
    if (strcmp(schema->name, "version") == 0) { /* Hardly any random version is valid. */
        *(struct version *)value = *some_versions(maker, 1, true /* absent */);
        return;
    }
    do {
        for (uint32_t i = 1; i < schema->fields_end; i++) {
            fill_field(maker, &schema->fields[i], value);
        }
    } while (!schema->accept(value));
}

static inline struct message some_message(struct maker *maker, enum message_type type)
{
    const struct message_row *row = message_row(type);
    struct message message;

    memset(&message, 0, sizeof(message));
    message.type = type;
    message.partition = (uint16_t)number(maker);
    message.request = number(maker);
    message.epoch = number(maker);
    message.read_number = (uint16_t)prng_below(&maker->prng, 65536);
    message.hlc = number(maker);
    if (row->has_key) {
        message.key = some_key(maker);
    }
    fill_struct(maker, row->schema(), (char *)&message + row->offset);
    return message;
}

static inline struct control some_control(struct maker *maker, enum wire_type type)
{
    struct control control;

    memset(&control, 0, sizeof(control));
    control.type = type;
    control.flags = (uint16_t)number(maker);
    control.request = number(maker);
    fill_struct(maker, control_schema(type), (char *)&control + CONTROL_BODY_OFFSET);
    return control;
}
