/* redis/types/cache_effects.c - the side effects that report the keys of a tracking client. */
#include "redis/types/cache_effects.h"

#include "quorum/record/key.h"
#include "quorum/record/page.h"

int64_t cache_effects_expiry_ms(const struct txn_value *value, int64_t now_ms)
{
    int64_t key_ms = MAX(value->expiry_ms, (int64_t)0);
    int64_t field_ms = page_head_ttls(value->type, value->bytes).first_ms;

    return field_ms > MAX(now_ms, (int64_t)0) && (key_ms == 0 || field_ms < key_ms) ? field_ms
                                                                                    : key_ms;
}

/* The state is nothing for an absent key, the rank of a value, and otherwise one byte. */
static void report(struct data_context *context, const struct txn_view_entry *entry,
                   enum cache_use use)
{
    const struct txn_record *base = entry->base;
    const struct txn_stamp *stamp = &base->stamp;
    const struct txn_value value = {
        .type = base->type, .bytes = base->value, .expiry_ms = base->expiry_ms};
    uint8_t rank[RANK_SIZE];

    rank_encode((struct rank){stamp->timestamp, stamp->origin, stamp->revision}, rank);
    effects_add(
        context->effects,
        &(struct side_effect){
            .kind = EFFECT_TRACKED,
            .tag = (uint8_t)use,
            .number = base->live ? (uint64_t)cache_effects_expiry_ms(&value, context->now_ms) : 0,
            .first = entry->key,
            .second = {rank, !base->live          ? 0
                             : stamp->others == 0 ? RANK_SIZE
                                                  : 1},
        });
}

struct key_state cache_effects_state(const struct side_effect *effect)
{
    struct key_state state = {.kind = KEY_STATE_ABSENT};

    if (effect->second.size > 0) {
        state.kind = rank_decode(effect->second, &state.rank) ? KEY_STATE_VALUE : KEY_STATE_UNKNOWN;
    }
    return state;
}

bool cache_effects_is_read(const struct command *command)
{
    return !command->traits.transaction.script &&
           command_has_word(command->flags, BYTES_LITERAL("readonly"));
}

/* The reply does not depend on a key that the command has not looked at. */
void cache_effects_report_reads(const struct data_call *call)
{
    struct data_context *context = call->context;

    if (!cache_effects_is_read(call->command)) {
        return;
    }
    struct command_keys keys = command_keys(call->command, call->argv, call->argc);
    for (uint32_t i = 0; i < keys.count; i++) {
        struct bytes name = call->argv[command_key_index(&keys, i)];
        const struct txn_view_entry *entry =
            txn_view_find(context->view, key_encode(context->scratch, context->database, name));
        if (entry != NULL && (entry->read || entry->written)) {
            report(context, entry, entry->written ? CACHE_USE_READ_WRITE : CACHE_USE_READ);
        }
    }
}

void cache_effects_report_writes(struct data_context *context)
{
    uint32_t count;
    const uint32_t *used = txn_view_used(context->view, &count);

    /* NOLOOP recognizes the reports of a transaction's writes only if they precede its result. */
    txn_view_await_applied(context->view);
    for (uint32_t i = 0; i < count; i++) {
        const struct txn_view_entry *entry = txn_view_entry(context->view, used[i]);
        if (entry->written && !key_is_internal(entry->key)) {
            report(context, entry, entry->read ? CACHE_USE_CHANGED : CACHE_USE_OVERWRITTEN);
        }
    }
}
