/* node/peer/wire_parts.c - the msgpack encoding of dots, versions, operations and results. */
#include "node/peer/wire_parts.h"

#include "quorum/record/blob_ref.h"
#include "quorum/record/intent.h"
#include "quorum/record/replicas.h"

enum {
    OP_LARGE = 0x80, /* The OP flags share a field with enum touch. */
    OP_STRING_ONLY = 0x100,
    OP_RESTORES = 0x200,
    OP_WAITED = 0x40,       /* The wait for suspect replicas is used up. */
    RESULT_SETTLED = 0x100, /* The RESULT flags share a field with the 8-bit fallback count. */
    RESULT_LARGE = 0x200,
    RESULT_HELD = 0x400,
    RESULT_PLAIN = 0x800,
    RESULT_VALUELESS = 0x1000,
    RESULT_TYPE_SHIFT = 16,
    RESULT_BLOCKING_PARTITION_SHIFT = 32,
};

uint32_t wire_get_groups(struct unpack *in, uint32_t width)
{
    uint32_t items = unpack_array(in);

    ASSERT(width > 0);
    in->failed = in->failed || items % width != 0;
    return in->failed ? 0 : items / width;
}

void wire_put_dots(struct buf *out, const struct dot *dots, uint32_t count)
{
    ASSERT(dots != NULL || count == 0);
    pack_array(out, count * 2);
    for (uint32_t i = 0; i < count; i++) {
        pack_u64(out, dots[i].actor);
        pack_u64(out, dots[i].counter);
    }
}

struct dot wire_get_dot(struct unpack *in)
{
    struct dot dot = {unpack_u64(in), 0};

    dot.counter = unpack_u64(in);
    in->failed = in->failed || dot.counter == 0 || dot.counter > DOT_COUNTER_MAX;
    return dot;
}

const struct dot *wire_get_dots(struct unpack *in, struct arena *arena, uint32_t *count)
{
    *count = wire_get_groups(in, 2);
    struct dot *dots = ARENA_ARRAY(arena, struct dot, *count);
    for (uint32_t i = 0; i < *count; i++) {
        dots[i] = wire_get_dot(in);
    }
    return dots;
}

void wire_put_versions(struct buf *out, const struct version *versions, uint32_t count)
{
    ASSERT(versions != NULL || count == 0);
    pack_array(out, count);
    for (uint32_t i = 0; i < count; i++) {
        const struct version *version = &versions[i];
        bool ttl_update = (version->flags & VERSION_TTL_UPDATE) != 0;
        pack_array(out, ttl_update ? 12 : 9);
        pack_u64(out, version->dot.actor);
        pack_u64(out, version->dot.counter);
        pack_u64(out, version->timestamp);
        pack_i64(out, version->expiry_ms);
        pack_u64(out, version_kind_byte(version));
        pack_u64(out, version->flags);
        pack_bool(out, version->payload_absent);
        pack_u64(out, version->payload_size);
        pack_bin(out, version->payload);
        if (ttl_update) {
            pack_u64(out, version->origin.actor);
            pack_u64(out, version->origin.counter);
            pack_u64(out, version->touches);
        }
    }
}

const struct version *wire_get_versions(struct unpack *in, struct arena *arena, uint32_t *count)
{
    *count = unpack_array(in);
    struct version *versions = ARENA_ARRAY(arena, struct version, *count);
    for (uint32_t i = 0; i < *count && !in->failed; i++) {
        struct version *version = &versions[i];
        uint32_t items = unpack_array(in);
        *version = (struct version){0};
        version->dot = wire_get_dot(in);
        version->timestamp = unpack_u64(in);
        version->expiry_ms = unpack_i64(in);
        uint64_t kind = unpack_u64(in), flags = unpack_u64(in);
        version->flags = (uint8_t)flags;
        bool known = version_set_kind_byte(version, (uint8_t)kind) && kind <= UINT8_MAX;
        version->payload_absent = unpack_bool(in);
        version->payload_size = unpack_u64(in);
        version->payload = unpack_bin(in);
        bool fits = version->payload_absent ? version->payload.size == 0
                                            : version->payload.size == version->payload_size;
        bool ttl_update = (flags & VERSION_TTL_UPDATE) != 0;
        if (ttl_update) {
            version->origin = wire_get_dot(in);
            version->touches = unpack_u64(in);
            fits = fits && (version->touches > 0 || (flags & VERSION_TRANSACTIONAL) != 0);
        }
        known = known && (version->kind <= VERSION_PROMISE || kind == VERSION_RANGE_TOMBSTONE) &&
                (flags & ~(uint64_t)VERSION_FLAGS) == 0;
        bool large = (flags & VERSION_LARGE) != 0 && kind == VERSION_VALUE;
        fits = fits && (version->payload_absent || blob_ref_is_valid(large, version->payload));
        struct intent intent;
        if (kind == VERSION_INTENT && !version->payload_absent) {
            fits = fits && intent_decode(version, &intent);
        }
        in->failed = in->failed || items != (ttl_update ? 12 : 9) || !known || !fits;
    }
    return versions;
}

static void put_context(struct buf *out, const struct seen_dot *context, uint32_t count)
{
    pack_array(out, count * 3);
    for (uint32_t i = 0; i < count; i++) {
        pack_u64(out, context[i].dot.actor);
        pack_u64(out, context[i].dot.counter);
        pack_u64(out, context[i].timestamp);
    }
}

static const struct seen_dot *get_context(struct unpack *in, struct arena *arena, uint32_t *count)
{
    *count = wire_get_groups(in, 3);
    struct seen_dot *context = ARENA_ARRAY(arena, struct seen_dot, *count);
    for (uint32_t i = 0; i < *count; i++) {
        context[i].dot = wire_get_dot(in);
        context[i].timestamp = unpack_u64(in);
    }
    return context;
}

void wire_put_op(struct buf *out, const struct op *op)
{
    ASSERT(op->kind != OP_RESOLVE_ORPHANS);
    ASSERT((op->touch & (OP_LARGE | OP_WAITED)) == 0);
    pack_array(out, 13);
    pack_u64(out, op->kind);
    pack_bool(out, op->one_round);
    pack_bool(out, op->keep_expiry);
    pack_bool(out, op->want_old);
    pack_u64(out, op->r);
    pack_u64(out, op->w);
    pack_u64(out, op->timeout_ms);
    pack_i64(out, op->expiry_ms);
    pack_bin(out, op->value);
    put_context(out, op->context, op->context_count);
    pack_bool(out, op->sloppy);
    bool waited = op->waited_ms >= op->timeout_ms;
    pack_u64(out, op->touch | (op->large ? OP_LARGE : 0U) | (waited ? OP_WAITED : 0U) |
                      (op->string_only ? OP_STRING_ONLY : 0U) | (op->restores ? OP_RESTORES : 0U));
    pack_bool(out, op->is_float);
}

void wire_get_op(struct unpack *in, struct arena *arena, struct op *op)
{
    in->failed = unpack_array(in) != 13 || in->failed;
    uint64_t kind = unpack_u64(in);
    op->kind = (enum op_kind)kind;
    op->one_round = unpack_bool(in);
    op->keep_expiry = unpack_bool(in);
    op->want_old = unpack_bool(in);
    uint64_t r = unpack_u64(in), w = unpack_u64(in), timeout_ms = unpack_u64(in);
    op->r = (uint8_t)r;
    op->w = (uint8_t)w;
    op->timeout_ms = (uint32_t)timeout_ms;
    op->expiry_ms = unpack_i64(in);
    op->value = unpack_bin(in);
    op->context = get_context(in, arena, &op->context_count);
    op->sloppy = unpack_bool(in);
    uint64_t touch = unpack_u64(in);
    op->touch = (uint8_t)(touch & ~(uint64_t)(OP_LARGE | OP_WAITED));
    op->large = (touch & OP_LARGE) != 0;
    op->string_only = (touch & OP_STRING_ONLY) != 0;
    op->restores = (touch & OP_RESTORES) != 0;
    op->waited_ms = (touch & OP_WAITED) != 0 ? op->timeout_ms : 0;
    op->is_float = unpack_bool(in);
    in->failed = in->failed || !blob_ref_is_valid(op->large, op->value);
    in->failed = in->failed || kind > OP_EXPLAIN || r > REPLICA_SET_MAX || w > REPLICA_SET_MAX ||
                 touch > (UINT8_MAX | OP_STRING_ONLY | OP_RESTORES) || timeout_ms > 3600 * 1000;
}

void wire_put_result(struct buf *out, const struct op_result *result)
{
    pack_array(out, 16);
    pack_u64(out, result->outcome);
    pack_bool(out, result->found);
    pack_u64(out, result->needed);
    pack_u64(out, result->got);
    pack_u64(out, result->waited_ms);
    pack_u64(out, result->removed);
    pack_i64(out, result->expiry_ms);
    pack_u64(out, result->timestamp);
    pack_u64(out, result->dot.actor);
    pack_u64(out, result->dot.counter);
    pack_bin(out, result->value);
    wire_put_versions(out, result->siblings, result->siblings_count);
    put_context(out, result->context, result->context_count);
    pack_array(out, result->owners_count);
    for (uint32_t i = 0; i < result->owners_count; i++) {
        const struct replica_view *replica = &result->owners[i];
        pack_array(out, 5);
        pack_u64(out, replica->member);
        pack_bool(out, replica->live);
        pack_bool(out, replica->answered);
        pack_bool(out, replica->unreadable);
        wire_put_versions(out, replica->versions, replica->versions_count);
    }
    pack_u64(out, result->fallbacks | (result->settled ? RESULT_SETTLED : 0U) |
                      (result->large ? RESULT_LARGE : 0U) | (result->held ? RESULT_HELD : 0U) |
                      (result->plain ? RESULT_PLAIN : 0U) |
                      (result->valueless ? RESULT_VALUELESS : 0U) |
                      (unsigned)result->type << RESULT_TYPE_SHIFT |
                      (uint64_t)result->blocking_partition << RESULT_BLOCKING_PARTITION_SHIFT);
    pack_array(out, WAIT_CAUSES_COUNT);
    for (enum wait_cause cause = 0; cause < WAIT_CAUSES_COUNT; cause++) {
        pack_u64(out, result->waits.us[cause]);
    }
}

static void get_replica_views(struct unpack *in, struct arena *arena, struct op_result *result)
{
    uint32_t count = unpack_array(in);
    struct replica_view *replicas = ARENA_ARRAY(arena, struct replica_view, count);

    for (uint32_t i = 0; i < count && !in->failed; i++) {
        in->failed = unpack_array(in) != 5 || in->failed;
        uint64_t member = unpack_u64(in);
        replicas[i].member = (uint16_t)member;
        replicas[i].live = unpack_bool(in);
        replicas[i].answered = unpack_bool(in);
        replicas[i].unreadable = unpack_bool(in);
        replicas[i].versions = wire_get_versions(in, arena, &replicas[i].versions_count);
        in->failed = in->failed || member > UINT16_MAX;
    }
    result->owners = replicas;
    result->owners_count = count;
}

void wire_get_result(struct unpack *in, struct arena *arena, struct op_result *result)
{
    in->failed = unpack_array(in) != 16 || in->failed;
    uint64_t outcome = unpack_u64(in);
    result->outcome = (enum outcome)outcome;
    result->found = unpack_bool(in);
    result->needed = (uint8_t)unpack_u64(in);
    result->got = (uint8_t)unpack_u64(in);
    result->waited_ms = (uint32_t)unpack_u64(in);
    result->removed = (uint32_t)unpack_u64(in);
    result->expiry_ms = unpack_i64(in);
    result->timestamp = unpack_u64(in);
    result->dot.actor = unpack_u64(in);
    result->dot.counter = unpack_u64(in);
    result->value = unpack_bin(in);
    result->siblings = wire_get_versions(in, arena, &result->siblings_count);
    result->context = get_context(in, arena, &result->context_count);
    get_replica_views(in, arena, result);
    uint64_t fallbacks = unpack_u64(in);
    result->fallbacks = (uint8_t)fallbacks;
    result->settled = (fallbacks & RESULT_SETTLED) != 0;
    result->large = (fallbacks & RESULT_LARGE) != 0;
    result->held = (fallbacks & RESULT_HELD) != 0;
    result->plain = (fallbacks & RESULT_PLAIN) != 0;
    result->valueless = (fallbacks & RESULT_VALUELESS) != 0;
    result->type = (uint8_t)(fallbacks >> RESULT_TYPE_SHIFT);
    result->blocking_partition = (uint16_t)(fallbacks >> RESULT_BLOCKING_PARTITION_SHIFT);
    in->failed = unpack_array(in) != WAIT_CAUSES_COUNT || in->failed;
    for (enum wait_cause cause = 0; cause < WAIT_CAUSES_COUNT; cause++) {
        result->waits.us[cause] = (uint32_t)unpack_u64(in);
    }
    in->failed = in->failed || !blob_value_is_valid(result->type, result->large, result->value) ||
                 outcome >= OUTCOME_END;
}
