#include "redis/types/effects.h"

#include "quorum/record/key.h"
#include "redis/acl/acl.h"

void effects_add(struct buf *effects, const struct side_effect *effect)
{
    if (effects == NULL) {
        return;
    }
    buf_put_u8(effects, (uint8_t)effect->kind);
    buf_put_u8(effects, effect->tag);
    buf_put_varint(effects, effect->number);
    buf_put_sized(effects, effect->first);
    buf_put_sized(effects, effect->second);
}

static bool is_packed_arguments(struct bytes packed)
{
    struct reader in = reader_of(packed);

    while (reader_left(&in) > 0) {
        (void)reader_bytes(&in, reader_be32(&in));
    }
    return reader_done(&in);
}

static bool is_valid(const struct side_effect *effect)
{
    enum { EVENT_NAME_MAX = 32 };
    struct key_parts parts;

    switch (effect->kind) {
    case EFFECT_EVENT:
        return effect->tag < QUORUM_DATABASES && effect->number <= UINT32_MAX &&
               effect->first.size <= EVENT_NAME_MAX && effect->second.size <= KEY_USER_MAX;
    case EFFECT_PUBLISH:
        return effect->tag <= 1;
    case EFFECT_HITS:
    case EFFECT_MISSES:
    case EFFECT_EXPIRED_FIELDS:
    case EFFECT_WRITTEN:
    case EFFECT_TIME:
    case EFFECT_BLOCK_CONDITION:
        return true;
    case EFFECT_FLUSH:
        return effect->tag < QUORUM_DATABASES;
    case EFFECT_CALL:
        return effect->tag <= EFFECT_CALL_REJECTED && effect->number < QUORUM_DATABASES &&
               is_packed_arguments(effect->second);
    case EFFECT_DENIED:
        return effect->tag >= ACL_DENIED_COMMAND && effect->tag <= ACL_DENIED_CHANNEL;
    case EFFECT_BLOCK:
    case EFFECT_UNDO:
        return is_packed_arguments(effect->first) && is_packed_arguments(effect->second);
    case EFFECT_TRACKED:
        return effect->number <= INT64_MAX && key_decode(effect->first, &parts) == OK &&
               parts.database < QUORUM_DATABASES;
    case EFFECT_KINDS_COUNT:
        break;
    }
    return false;
}

bool effects_next(struct reader *in, struct side_effect *effect)
{
    if (reader_left(in) == 0) {
        return false;
    }
    uint8_t kind = reader_u8(in);
    effect->kind = kind < EFFECT_KINDS_COUNT ? (enum side_effect_kind)kind : EFFECT_KINDS_COUNT;
    effect->tag = reader_u8(in);
    effect->number = reader_varint(in);
    effect->first = reader_sized(in);
    effect->second = reader_sized(in);
    in->failed = in->failed || !is_valid(effect);
    return !in->failed;
}
