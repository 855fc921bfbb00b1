/* redis/types/generic/value_digest.c - the SHA-1 digests of DEBUG DIGEST. */
#include "redis/types/generic/value_digest.h"

#include "base/hash.h"
#include "redis/rdb/object.h"
#include "redis/rdb/payload.h"

#include <inttypes.h>
#include <stdio.h>

struct value_digest {
    uint8_t *digest;
    enum value_type type;
};

void digest_add(uint8_t digest[DIGEST_SIZE], struct bytes bytes)
{
    uint8_t hash[DIGEST_SIZE];

    hash_sha1(bytes, hash);
    for (size_t i = 0; i < DIGEST_SIZE; i++) {
        digest[i] ^= hash[i];
    }
}

void digest_chain(uint8_t digest[DIGEST_SIZE], struct bytes bytes)
{
    uint8_t both[DIGEST_SIZE];

    memcpy(both, digest, DIGEST_SIZE);
    digest_add(both, bytes);
    hash_sha1((struct bytes){both, DIGEST_SIZE}, digest);
}

/* Redis numbers its types like enum value_type, but has module values before streams. */
static void chain_type(uint8_t digest[DIGEST_SIZE], enum value_type type)
{
    const uint8_t number[4] = {0, 0, 0, (uint8_t)(type + (type == VALUE_STREAM))};

    digest_chain(digest, (struct bytes){number, sizeof(number)});
}

void digest_chain_string(uint8_t digest[DIGEST_SIZE], struct bytes value)
{
    chain_type(digest, VALUE_STRING);
    digest_chain(digest, value);
}

static bool on_element(void *context, const struct rdb_element *element)
{
    struct value_digest *value = context;
    uint8_t pair[DIGEST_SIZE] = {0};
    char score[32];

    if (value->type == VALUE_STRING || value->type == VALUE_LIST) {
        digest_chain(value->digest, element->name);
    } else if (value->type == VALUE_SET) {
        digest_add(value->digest, element->name);
    } else {
        (void)snprintf(score, sizeof(score), "%.17g",
                       element->score + 0.0); /* -0 is stored as 0. */
        digest_chain(pair, element->name);
        digest_chain(pair, value->type == VALUE_HASH ? element->value : bytes_of(score));
        digest_add(value->digest, (struct bytes){pair, sizeof(pair)});
    }
    return true;
}

static void on_entry(void *context, const struct rdb_stream_entry *entry)
{
    struct value_digest *value = context;
    char id[2 * RDB_INTEGER_TEXT_SIZE];

    (void)snprintf(id, sizeof(id), "%" PRIu64 ".%" PRIu64, entry->id.ms, entry->id.sequence);
    digest_chain(value->digest, bytes_of(id));
    for (size_t i = 0; i < 2 * entry->fields_count; i++) {
        digest_chain(value->digest, entry->strings[i]);
    }
}

void digest_chain_elements(uint8_t digest[DIGEST_SIZE], enum value_type type, struct bytes elements)
{
    struct value_digest value = {digest, type};
    struct reader in = elements_reader(elements);

    chain_type(digest, type);
    for (struct elements_item item; elements_next(&in, &item);) {
        (void)on_element(&value, &(struct rdb_element){item.name, item.value,
                                                       .score = elements_score(item.value)});
    }
}

bool digest_chain_payload(uint8_t digest[DIGEST_SIZE], struct bytes payload, struct arena *arena)
{
    static const struct rdb_sink SINK = {.element = on_element, .stream.entry = on_entry};
    struct rdb_input input = {.arena = arena, .size_max = SIZE_MAX};
    struct value_digest value = {.digest = digest};

    if (!rdb_payload_open(payload, &input.reader)) {
        return false;
    }
    uint8_t type_byte = reader_u8(&input.reader);
    if (!rdb_object_type(type_byte, &value.type)) {
        return false;
    }
    chain_type(digest, value.type);
    return rdb_object_read(&input, type_byte, &SINK, &value) == RDB_OK;
}
