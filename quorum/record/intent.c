/* quorum/record/intent.c - the stored forms of write intents and of transaction decisions. */
#include "quorum/record/intent.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/record/key.h"
#include "quorum/record/rank.h"
#include "ring/slot.h"

enum { INTENT_SOLE = 1, INTENT_LIVE = 2, INTENT_TYPE_SHIFT = 4, DOT_SIZE = 16 };

/* Append the 16 bytes of a name. */
static void decision_name_encode(const struct decision_name *name, struct buf *out)
{
    ASSERT(name->sequence >= 1);
    buf_put_be16(out, name->slot);
    buf_put_be16(out, name->member);
    buf_put_be32(out, name->sequence);
    buf_put_be64(out, name->id);
}

struct bytes intent_encode(const struct intent *intent, struct arena *arena)
{
    size_t capacity = 40 + intent->replaced.size + intent->value.size;
    /* The capacity suffices, so the buffer never reallocates the arena's memory. */
    struct buf out = {arena_alloc(arena, capacity), 0, capacity, capacity};

    ASSERT(intent->replaced.size % DOT_SIZE == 0);
    ASSERT(intent->live || intent->value.size == 0);
    ASSERT(intent->live || intent->type == VALUE_STRING);
    decision_name_encode(&intent->decision, &out);
    buf_put_u8(&out, (uint8_t)((intent->sole ? INTENT_SOLE : 0) | (intent->live ? INTENT_LIVE : 0) |
                               intent->type << INTENT_TYPE_SHIFT));
    buf_put_be64(&out, (uint64_t)intent->expiry_ms);
    buf_put_varint(&out, intent->replaced.size / DOT_SIZE);
    buf_put_bytes(&out, intent->replaced);
    buf_put_bytes(&out, intent->value);
    return buf_bytes(&out);
}

static bool dots_are_valid(struct bytes dots)
{
    for (size_t at = 0; at < dots.size; at += DOT_SIZE) {
        uint64_t counter = be64_at(dots.data + at + 8);
        if (counter == 0 || counter > DOT_COUNTER_MAX) {
            return false;
        }
    }
    return true;
}

/* Read a name. `in->failed` is set if a field is out of range. */
static struct decision_name decision_name_decode(struct reader *in)
{
    struct decision_name name;

    name.slot = reader_be16(in);
    name.member = reader_be16(in);
    name.sequence = reader_be32(in);
    name.id = reader_be64(in);
    in->failed = in->failed || name.slot >= SLOTS_COUNT || name.sequence == 0 ||
                 name.sequence > DECISION_SEQUENCE_MAX;
    return name;
}

bool intent_decode(const struct version *version, struct intent *out)
{
    struct reader in = reader_of(version->payload);
    struct intent intent = {.decision = decision_name_decode(&in)};
    uint8_t flags = reader_u8(&in);

    intent.type = flags >> INTENT_TYPE_SHIFT;
    flags &= (1U << INTENT_TYPE_SHIFT) - 1;
    intent.sole = (flags & INTENT_SOLE) != 0;
    intent.live = (flags & INTENT_LIVE) != 0;
    intent.expiry_ms = (int64_t)reader_be64(&in);
    uint64_t count = reader_varint(&in);
    if (in.failed || version->kind != VERSION_INTENT || version->expiry_ms != 0 ||
        flags > (INTENT_SOLE | INTENT_LIVE) || count > reader_left(&in) / DOT_SIZE) {
        return false;
    }
    intent.replaced = reader_bytes(&in, (size_t)count * DOT_SIZE);
    intent.value = reader_bytes(&in, reader_left(&in));
    bool has_contents = intent.value.size > 0 || intent.type != VALUE_STRING;
    if (!dots_are_valid(intent.replaced) || (!intent.live && has_contents) ||
        intent.type >= VALUE_TYPES_COUNT) {
        return false;
    }
    *out = intent;
    return true;
}

bool intent_fill_payload(const struct object *object, const struct dot *replaced, uint32_t count,
                         struct version *version)
{
    struct intent intent;

    ASSERT(version->payload_absent);
    for (uint32_t i = 0; i < count; i++) {
        /* Rivals that read the same version have the same rank, so only the dot tells them apart.
         */
        const struct version *held = MUTANT(txn_value_of_rival)
                                         ? intent_find_other(object, (struct dot){0})
                                         : object_find(object, replaced[i]);
        if (held != NULL && intent_decode(held, &intent) && intent.live &&
            version->kind == VERSION_VALUE && intent.value.size == version->payload_size &&
            rank_compare(rank_of(held), rank_of(version)) == 0) {
            version->payload = intent.value;
            version->payload_absent = false;
            return true;
        }
    }
    return false;
}

const struct version *intent_find_other(const struct object *object, struct dot except)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind == VERSION_INTENT && !dot_equal(version->dot, except)) {
            return version;
        }
    }
    return NULL;
}

bool intent_is_present(const struct object *object)
{
    return intent_find_other(object, (struct dot){0}) != NULL;
}

bool intent_has_become_version(const struct object *before, const struct object *after)
{
    const struct version *intent = intent_find_other(before, (struct dot){0});

    return intent != NULL && intent_find_other(before, intent->dot) == NULL &&
           after->versions_count == 1 && after->versions[0].kind != VERSION_INTENT &&
           rank_compare(rank_of(after->versions), rank_of(intent)) == 0;
}

bool decision_name_equal(const struct decision_name *a, const struct decision_name *b)
{
    return a->slot == b->slot && a->member == b->member && a->sequence == b->sequence &&
           a->id == b->id;
}

uint64_t decision_name_hash(const struct decision_name *name)
{
    const uint64_t parts[2] = {name->id, (uint64_t)name->member << 32 | name->sequence};

    return hash_xxh3((struct bytes){(const uint8_t *)parts, sizeof(parts)});
}

struct bytes decision_key(const struct decision_name *name, struct arena *arena)
{
    uint8_t *key = arena_alloc_zero(arena, KEY_DECISION_SIZE);

    ASSERT(name->slot < SLOTS_COUNT);
    be16_set(key, name->slot);
    key[2] = KEY_DATABASE_DECISIONS;
    key[KEY_PREFIX_SIZE + 1] = KEY_TAG_DECISION;
    be16_set(key + KEY_PREFIX_SIZE + 2, name->member);
    be64_set(key + KEY_PREFIX_SIZE + 4, name->id);
    return (struct bytes){key, KEY_DECISION_SIZE};
}

bool decision_is_open(struct bytes key, const struct object *object, struct decision_name *out)
{
    uint64_t sequence = 0;

    for (uint32_t i = 0; i < object->versions_count && key_is_decision(key); i++) {
        if (object->versions[i].kind != VERSION_TOMBSTONE) {
            sequence = MAX(sequence, object->versions[i].timestamp >> DECISION_ROUND_BITS);
        }
    }
    if (sequence == 0 || sequence > DECISION_SEQUENCE_MAX) {
        return false;
    }
    *out = (struct decision_name){.slot = key_slot(key),
                                  .member = be16_at(key.data + KEY_PREFIX_SIZE + 2),
                                  .sequence = (uint32_t)sequence,
                                  .id = be64_at(key.data + KEY_PREFIX_SIZE + 4)};
    return true;
}

uint64_t decision_ballot(const struct decision_name *name, uint32_t round)
{
    ASSERT(round <= DECISION_ROUND_DELETED);
    return (uint64_t)name->sequence << DECISION_ROUND_BITS | round;
}
