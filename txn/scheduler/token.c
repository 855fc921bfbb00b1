/* txn/scheduler/token.c - names, reads and writes the records of a token. */
#include "txn/scheduler/token.h"

#include "quorum/record/key.h"

/* The keys of a token. A key is empty if the token does not use that record. */
struct records {
    struct bytes first, label, further;
};

static struct bytes further_key(const struct txn_token *token, struct arena *arena)
{
    const struct bytes parts[] = {token->id, BYTES_LITERAL("{"), token->id, BYTES_LITERAL("}"),
                                  token->owner};
    uint8_t name[2 * TXN_TOKEN_SIZE_MAX + 2 + TXN_TOKEN_OWNER_SIZE];
    size_t size = 0;

    for (size_t i = 0; i < ARRAY_COUNT(parts); i++) {
        ASSERT(parts[i].size <= sizeof(name) - size);
        memcpy(name + size, parts[i].data, parts[i].size);
        size += parts[i].size;
    }
    return key_encode(arena, KEY_DATABASE_FURTHER_TOKENS, (struct bytes){name, size});
}

static struct records records_of(const struct txn_token *token, struct arena *arena)
{
    ASSERT(token->id.size > 0);
    struct records records = {.first = key_encode(arena, KEY_DATABASE_TOKENS, token->id)};

    if (token->owner.size > 0) {
        records.further = further_key(token, arena);
        records.label = key_encode(arena, KEY_DATABASE_TOKEN_LABELS, token->id);
    }
    return records;
}

uint32_t txn_token_keys(const struct txn_token *token, struct arena *arena,
                        struct bytes keys[TXN_TOKEN_KEYS_MAX])
{
    struct records records = records_of(token, arena);
    const struct bytes all[TXN_TOKEN_KEYS_MAX] = {records.first, records.label, records.further};
    uint32_t count = 0;

    for (size_t i = 0; i < ARRAY_COUNT(all); i++) {
        if (all[i].size > 0) {
            keys[count++] = all[i];
        }
    }
    return count;
}

static enum txn_get get(struct txn_view *view, struct bytes key, struct bytes *bytes)
{
    struct txn_value value;
    enum txn_get found = key.size > 0 ? txn_view_get(view, key, &value) : TXN_GET_ABSENT;

    if (found == TXN_GET_FOUND) {
        *bytes = value.bytes;
    }
    return found;
}

enum txn_get txn_token_find(const struct txn_token *token, struct txn_view *view,
                            struct bytes *output)
{
    struct records records = records_of(token, txn_view_arena(view));
    struct bytes owner = token->owner;

    /* A further record can outlive the first one, so it is read in any case. */
    enum txn_get found = get(view, records.further, output);
    if (found != TXN_GET_ABSENT) {
        return found;
    }
    found = get(view, records.label, &owner);
    if (found == TXN_GET_NOT_LOADED || found == TXN_GET_FAILED) {
        return found;
    }
    return bytes_equal(owner, token->owner) ? get(view, records.first, output) : TXN_GET_ABSENT;
}

void txn_token_store(const struct txn_token *token, struct txn_view *view, struct bytes output,
                     int64_t expiry_ms)
{
    struct records records = records_of(token, txn_view_arena(view));
    struct bytes owner = token->owner;

    (void)get(view, records.label, &owner);
    bool is_first = bytes_equal(owner, token->owner);
    (void)txn_view_put(view, is_first ? records.first : records.further,
                       &(struct txn_value){.bytes = output, .expiry_ms = expiry_ms});
    if (is_first && records.label.size > 0) {
        (void)txn_view_put(view, records.label,
                           &(struct txn_value){.bytes = owner, .expiry_ms = expiry_ms});
    }
}
