#include "redis/command/quorum_database/write_keys.h"

#include "base/escape.h"
#include "base/hash.h"
#include "base/map.h"
#include "base/mutant.h"
#include "redis/command/data/fanout.h"
#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"

/* Merge parts with equal keys; the last value wins. DEL a a counts once, and MSET a 1 a 2 writes
 * 2. */
static void drop_duplicates(struct clients *clients, struct fanout *fanout)
{
    struct map seen;
    uint32_t kept = 0;

    map_init(&seen);
    map_reserve(&seen, fanout->parts_count);
    for (uint32_t i = 0; i < fanout->parts_count; i++) {
        struct fanout_part *part = fanout->parts + i;
        /* Hash collisions are resolved by linear probing. */
        uint64_t hash = hash_seeded(part->user, clients->seed);
        struct fanout_part *other = map_get(&seen, hash);
        while (other != NULL && !bytes_equal(other->user, part->user)) {
            other = map_get(&seen, ++hash);
        }
        if (other != NULL) {
            other->value = part->value;
            continue;
        }
        fanout->parts[kept] = *part;
        map_set(&seen, hash, fanout->parts + kept);
        kept++;
    }
    fanout->parts_count = kept;
    map_release(&seen);
}

enum { NAMES_SIZE_MAX = 512 };

/* Append `title` and up to NAMES_SIZE_MAX bytes of the keys whose writes are uncertain (`unknown`)
 * or were refused. Unprintable bytes become '?'. */
static void put_names(struct buf *message, const struct fanout *fanout, const char *title,
                      bool unknown)
{
    size_t start = message->size;
    bool first = true;

    for (uint32_t i = 0; i < fanout->parts_count; i++) {
        const struct fanout_part *part = fanout->parts + i;
        bool is_unknown = part->outcome == OUTCOME_UNCERTAIN;
        if (part->outcome == OUTCOME_DONE || is_unknown != unknown) {
            continue;
        }
        buf_printf(message, "%s ", first ? title : "");
        first = false;
        if (message->size - start + MIN(part->user.size, (size_t)64) > NAMES_SIZE_MAX) {
            buf_printf(message, "...");
            return;
        }
        escape_put(message, (struct bytes){part->user.data, MIN(part->user.size, (size_t)64)},
                   ESCAPE_MASK, " ");
    }
}

/* Reply with -UNCERTAIN and the keys that were not written, or may not have been. */
static void reply_partial(struct call *call, struct reply *reply, const char *name, uint32_t done,
                          uint32_t unknown)
{
    struct fanout *fanout = call->state;
    struct buf message;

    buf_init(&message, 4096);
    buf_printf(&message, "UNCERTAIN %s: done %u of %u", name, done, fanout->parts_count);
    if (unknown > 0) {
        put_names(&message, fanout, ", unknown:", true);
    }
    if (done + unknown < fanout->parts_count) {
        put_names(&message, fanout, ", not written:", false);
    }
    reply_error_bytes(reply, buf_bytes(&message));
    buf_release(&message);
}

/* Return true if every write succeeded. Otherwise reply with an error. */
static bool writes_done(struct call *call, struct reply *reply, const char *name)
{
    struct fanout *fanout = call->state;
    uint32_t done = 0;
    uint32_t unknown = 0;

    for (uint32_t i = 0; i < fanout->parts_count; i++) {
        done += fanout->parts[i].outcome == OUTCOME_DONE;
        unknown += fanout->parts[i].outcome == OUTCOME_UNCERTAIN;
    }
    if (done == fanout->parts_count || MUTANT(mset_partial_ok)) {
        return true;
    }
    if (done == 0 && unknown == 0) {
        outcome_check(reply, &fanout->first_failure, true);
    } else {
        reply_partial(call, reply, name, done, unknown);
    }
    return false;
}

static void on_del(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);

    ASSERT(part == 0);
    outcome_record_write(call, result);
    if (outcome_check(&reply, result, true)) {
        reply_integer(&reply, result->found ? 1 : 0);
    }
    call_finish(call);
}

static void on_end_del(struct call *call)
{
    struct fanout *fanout = call->state;
    struct reply reply = call_reply(call);

    if (writes_done(call, &reply, "DEL")) {
        int64_t count = 0;
        for (uint32_t i = 0; i < fanout->parts_count; i++) {
            count += fanout->parts[i].found;
        }
        reply_integer(&reply, count);
    }
    call_finish(call);
}

enum run run_del(struct invocation *in)
{
    if (in->argc == 2) {
        struct op op = operation_for_request(in, OP_DEL);
        return operation_run(in, &op, on_del);
    }
    struct fanout *fanout = fanout_of_keys(in, 1, OP_DEL);
    if (fanout == NULL) {
        return RUN_REPLIED;
    }
    drop_duplicates(in->clients, fanout);
    fanout->on_end = on_end_del;
    fanout_pump(in->call);
    return RUN_STARTED;
}

static void on_end_mset(struct call *call)
{
    struct reply reply = call_reply(call);

    if (writes_done(call, &reply, "MSET")) {
        reply_ok(&reply);
    }
    call_finish(call);
}

enum run run_mset(struct invocation *in)
{
    if (in->argc % 2 == 0) {
        reply_error(&in->reply, "ERR wrong number of arguments for 'mset' command");
        return RUN_REPLIED;
    }
    for (uint32_t i = 2; i < in->argc; i += 2) {
        if (!operation_check_value(in, in->argv[i].size)) {
            return RUN_REPLIED;
        }
    }
    struct fanout *fanout = fanout_of_keys(in, 2, OP_SET);
    if (fanout == NULL) {
        return RUN_REPLIED;
    }
    drop_duplicates(in->clients, fanout);
    fanout->on_end = on_end_mset;
    fanout_pump(in->call);
    return RUN_STARTED;
}
