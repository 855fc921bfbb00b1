/* redis/types/generic/value_digest.c - the SHA-1 digests of DEBUG DIGEST. */
#include "redis/types/generic/value_digest.h"

#include "redis/rdb/payload.h"
#include "redis/types/generic/type_table.h"

/* Chain the number of a type, and return the sink for its contents. */
static const struct rdb_sink *chain_type(uint8_t digest[DIGEST_SIZE], enum value_type type)
{
    const uint8_t number[4] = {0, 0, 0, data_type_of(type)->digest_number};

    digest_chain(digest, (struct bytes){number, sizeof(number)});
    return data_type_of(type)->digest;
}

void digest_chain_string(uint8_t digest[DIGEST_SIZE], struct bytes value)
{
    (void)chain_type(digest, VALUE_STRING)->element(digest, &(struct rdb_element){.name = value});
}

void digest_chain_elements(uint8_t digest[DIGEST_SIZE], enum value_type type, struct bytes elements)
{
    const struct rdb_sink *sink = chain_type(digest, type);
    struct reader in = elements_reader(elements);

    for (struct elements_item item; elements_next(&in, &item);) {
        (void)sink->element(digest, &(struct rdb_element){item.name, item.value,
                                                          .score = elements_score(item.value)});
    }
}

bool digest_chain_payload(uint8_t digest[DIGEST_SIZE], struct bytes payload, struct arena *arena)
{
    struct rdb_input input = {.arena = arena, .size_max = SIZE_MAX};
    enum value_type type;

    if (!rdb_payload_open(payload, &input.reader)) {
        return false;
    }
    uint8_t type_byte = reader_u8(&input.reader);
    return rdb_object_type(type_byte, &type) &&
           rdb_object_read(&input, type_byte, chain_type(digest, type), digest) == RDB_OK;
}
