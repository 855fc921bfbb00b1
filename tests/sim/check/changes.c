/* tests/sim/check/changes.c - a consumer of the change stream that keeps a copy of some keys. */
#include "tests/sim/check/changes.h"

#include <stdio.h>

#include "ring/slot.h"

void sim_consumer_init(struct sim_consumer *consumer, unsigned database)
{
    *consumer = (struct sim_consumer){.database = database};
    buf_init(&consumer->token, SIZE_MAX);
    buf_init(&consumer->old_token, SIZE_MAX);
}

void sim_consumer_release(struct sim_consumer *consumer)
{
    buf_release(&consumer->token);
    buf_release(&consumer->old_token);
}

const char *sim_consumer_command(struct sim_consumer *consumer, struct prng *prng,
                                 struct arena *arena)
{
    if (consumer->step == CONSUMER_CREATES) {
        return "RF.CHANGES CREATE c";
    }
    if (consumer->step == CONSUMER_READS || prng_chance(prng, 8)) {
        consumer->step = CONSUMER_READS;
        return prng_chance(prng, 4) ? "RF.CHANGES READ c COUNT 5" : "RF.CHANGES READ c BLOCK 1";
    }
    if (prng_chance(prng, 8)) { /* The tokens change places, so this one may be sent later. */
        struct buf token = consumer->token;
        consumer->token = consumer->old_token;
        consumer->old_token = token;
    }
    return arena_printf(arena, "RF.CHANGES ACK c \"%.*s\"", (int)consumer->token.size,
                        consumer->token.size > 0 ? (const char *)consumer->token.data : "");
}

static bool is(const struct resp_value *value, const char *text)
{
    return bytes_equal(value->text, bytes_of(text));
}

static void reset(struct sim_consumer *consumer, const struct resp_value *fields)
{
    consumer->has_flush = consumer->has_flush || is(&fields[4], "flush");
    /* Excuse: A simulated consumer may get a partition whole at any time, even without a fault.
     * Only its resulting copy is checked. */
    consumer->has_fallen_behind = consumer->has_fallen_behind || is(&fields[4], "behind");
    for (unsigned key = 0; key < COPIED_KEYS_COUNT; key++) {
        char name[16];
        (void)snprintf(name, sizeof(name), "s%u", key);
        uint16_t slot = slot_of(bytes_of(name));
        if (slot >= fields[2].integer && slot <= fields[3].integer) {
            consumer->copy[key] = COPIED_ABSENT;
        }
    }
}

/* Return false if the entry is invalid. */
static bool apply(struct sim_consumer *consumer, const struct resp_value *entry)
{
    const struct resp_value *fields = entry->items;
    int64_t key;

    if (entry->items_count < 3 || is(&fields[0], "complete") ||
        (fields[1].integer != -1 && fields[1].integer != consumer->database)) {
        return entry->items_count > 0;
    }
    if (is(&fields[0], "reset") && entry->items_count == 5) {
        reset(consumer, fields);
        return true;
    }
    struct bytes name = fields[2].text;
    if (name.size < 2 || !bytes_to_i64((struct bytes){name.data + 1, name.size - 1}, &key) ||
        key < 0 || key >= COPIED_KEYS_COUNT) {
        return false;
    }
    if (is(&fields[0], "del") || entry->items_count != 6) {
        consumer->copy[key] = COPIED_ABSENT;
        return is(&fields[0], "del");
    }
    consumer->copy[key] = COPIED_HASH;
    return is(&fields[3], "hash") || bytes_to_i64(fields[5].text, &consumer->copy[key]);
}

static bool has_prefix(const struct resp_value *reply, const char *prefix)
{
    return reply->text.size >= strlen(prefix) &&
           memcmp(reply->text.data, prefix, strlen(prefix)) == 0;
}

enum consumer_result sim_consumer_on_reply(struct sim_consumer *consumer,
                                           const struct resp_value *reply)
{
    if (reply->type == RESP_ERROR && !has_prefix(reply, "BUSYCONSUMER")) {
        return has_prefix(reply, "ERR") || has_prefix(reply, "NOCONSUMER") ? CONSUMER_INVALID_REPLY
                                                                           : CONSUMER_CONTINUES;
    }
    if (consumer->step != CONSUMER_READS) {
        consumer->step = CONSUMER_READS;
        return CONSUMER_CONTINUES;
    }
    if (reply->items_count != 3) {
        return CONSUMER_INVALID_REPLY;
    }
    for (uint32_t i = 0; i < reply->items[2].items_count; i++) {
        if (!apply(consumer, &reply->items[2].items[i])) {
            return CONSUMER_INVALID_REPLY;
        }
    }
    if (reply->items[0].text.size > 0) {
        buf_clear(&consumer->token);
        buf_put_bytes(&consumer->token, reply->items[0].text);
        consumer->step = CONSUMER_ACKNOWLEDGES;
    }
    return reply->items[1].integer == 0 ? CONSUMER_CAUGHT_UP : CONSUMER_CONTINUES;
}
