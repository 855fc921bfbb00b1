/* redis/types/key_uses.c - which keys a command uses. */
#include "redis/types/key_uses.h"

#include "quorum/record/key.h"
#include "ring/slot.h"

enum {
    /* A command that looks a key up twice does so with few others in between, as LMOVE does. */
    RECENT_COUNT = 4,
    /* A script can repeat its lookups without end. This covers the default txn-max-keys. */
    USES_MAX = 1 << 20,
    KIND_BITS = 3,
    RESTORED_SIZE = sizeof(uint32_t) + sizeof(uint8_t),
};

enum key_use_kind key_uses_kind_of(const struct command *command)
{
    return command->traits.reporting.touches                                        ? KEY_USE_TOUCH
           : command->traits.access.writes || command->traits.reporting.resets_idle ? KEY_USE_ACCESS
                                                                                    : KEY_USE_NONE;
}

struct key_use key_uses_make(struct bytes key, enum key_use_kind kind)
{
    return (struct key_use){
        .position = key_position(key), .database = key_database(key), .kind = (uint8_t)kind};
}

struct key_use key_uses_of_restore(const struct options *options, struct bytes key,
                                   const struct bytes *argv, uint32_t argc)
{
    struct key_use use = key_uses_make(key, KEY_USE_RESTORE);
    bool is_lfu = policy_is_lfu(options_policy(options, use.database));
    int64_t number;

    use.frequency = KEY_FREQUENCY_NEW;
    for (uint32_t i = 4; i + 1 < argc; i++) {
        if (!bytes_to_i64(argv[i + 1], &number) || number < 0) {
            continue;
        }
        if (is_lfu && bytes_match_option(argv[i], "FREQ")) {
            use.frequency = (uint8_t)MIN(number, (int64_t)UINT8_MAX);
        } else if (!is_lfu && bytes_match_option(argv[i], "IDLETIME")) {
            use.idle_s = (uint32_t)MIN(number, (int64_t)UINT32_MAX);
        }
    }
    return use;
}

static bool is_same_key(const struct key_use *a, const struct key_use *b)
{
    return a->position == b->position && a->database == b->database;
}

/* A command counts once for a key. If it deletes or restores the key, only that matters. */
void key_uses_add(struct data_context *context, struct key_use use)
{
    if (context->uses == NULL || use.kind == KEY_USE_NONE) {
        return;
    }
    struct key_use *uses = (void *)context->uses->data;
    size_t count = context->uses->size / sizeof(use);
    size_t first = MAX(context->uses_start / sizeof(use), count - MIN(count, (size_t)RECENT_COUNT));

    for (size_t i = count; i-- > first;) {
        if (!is_same_key(&uses[i], &use)) {
            continue;
        }
        if (use.kind == KEY_USE_FORGET || use.kind == KEY_USE_RESTORE ||
            uses[i].kind == KEY_USE_FORGET) {
            uses[i] = use;
        }
        return;
    }
    if (count < USES_MAX) {
        buf_put(context->uses, &use, sizeof(use));
    }
}

struct key_access key_uses_foresee(struct data_call *call, struct bytes key,
                                   struct key_access access)
{
    const struct data_context *context = call->context;
    const struct key_use wanted = key_uses_make(key, KEY_USE_NONE);
    size_t count = context->uses == NULL ? 0 : context->uses->size / sizeof(wanted);

    for (size_t i = 0; i < count; i++) {
        const struct key_use *use = (const struct key_use *)(const void *)context->uses->data + i;
        if (is_same_key(use, &wanted)) {
            access.used_ms = context->now_ms - (int64_t)use->idle_s * 1000;
            if (use->kind == KEY_USE_RESTORE) {
                access.frequency = use->frequency;
            } else if (use->kind == KEY_USE_FORGET) {
                access.frequency = KEY_FREQUENCY_NEW;
            }
        }
    }
    data_charge_bytes(call, count * sizeof(wanted));
    return access;
}

struct bytes key_uses_encode(struct data_context *context)
{
    const struct key_use *uses = (const void *)context->uses->data;
    size_t count = context->uses->size / sizeof(*uses);
    struct buf out = arena_buf(context->scratch, count * (sizeof(uint64_t) + RESTORED_SIZE) + 1);

    for (size_t i = 0; i < count; i++) {
        buf_put_be64(&out, (uses[i].position * QUORUM_DATABASES + uses[i].database) << KIND_BITS |
                               uses[i].kind);
        if (uses[i].kind == KEY_USE_RESTORE) {
            buf_put_be32(&out, uses[i].idle_s);
            buf_put_u8(&out, uses[i].frequency);
        }
    }
    return buf_bytes(&out);
}

bool key_uses_next(struct reader *in, struct key_use *use)
{
    if (reader_left(in) == 0) {
        return false;
    }
    uint64_t word = reader_be64(in);
    *use = (struct key_use){.position = (word >> KIND_BITS) / QUORUM_DATABASES,
                            .database = (word >> KIND_BITS) % QUORUM_DATABASES,
                            .kind = word % (1U << KIND_BITS)};
    if (use->kind == KEY_USE_RESTORE) {
        use->idle_s = reader_be32(in);
        use->frequency = reader_u8(in);
    }
    return !in->failed && use->kind <= KEY_USE_RESTORE && use->position >> 32 < SLOTS_COUNT;
}
