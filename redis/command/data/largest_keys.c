#include "redis/command/data/largest_keys.h"

#include "keyspace/maintenance.h"
#include "quorum/record/object.h"
#include "redis/command/data/fanout.h"
#include "redis/session/invocation.h"
#include "redis/session/survey.h"
#include "redis/types/generic/type_table.h"

enum {
    KEYS_MAX = 50,     /* The keys that are read. */
    CHECKED_MAX = 4096 /* The items that are matched against the user's patterns. */
};

/* The `value` of a part whose key exists. */
struct measured {
    uint64_t size;
    int64_t expiry_ms;
};

bool largest_keys_respond(struct clients *clients, struct bytes request, struct buf *out)
{
    struct survey_response response = survey_begin_response(request, out);
    uint8_t database = reader_u8(&response.request);
    const struct keyspace *keyspace = clients_keyspace(clients);
    struct large_key keys[LARGEST_KEYS_MAX];
    struct key_parts parts;

    if (response.request.failed || database >= QUORUM_DATABASES) {
        return false;
    }
    unsigned count = keyspace == NULL ? 0 : keyspace_largest_keys(keyspace, database, keys);
    for (unsigned i = 0; i < count; i++) {
        if (key_decode(keys[i].key, &parts) == OK) {
            survey_put(&response, keys[i].size, parts.user);
        }
    }
    return true;
}

static void on_found(struct call *call, struct fanout_part *part, const struct op_result *result)
{
    struct fanout *fanout = call->state;
    struct measured *measured = ARENA_ARRAY(&fanout->arena, struct measured, 1);

    measured->size =
        value_logical_size(key_encode(&call->clients->arena, call->database, part->user),
                           result->type, result->value) +
        result->omitted_size;
    measured->expiry_ms = result->expiry_ms;
    part->value = (struct bytes){(const uint8_t *)measured, sizeof(*measured)};
}

static const struct measured *measured_of(const struct fanout_part *part)
{
    return (const void *)part->value.data;
}

static bool is_visible(const struct call *call, struct bytes name)
{
    return call->session != NULL && session_may_list(call->session, name, false /* is_channel */);
}

static void reply_keys(struct call *call, struct reply *reply)
{
    const struct fanout *fanout = call->state;
    const struct fanout_part *sorted[KEYS_MAX];
    unsigned count = 0;

    for (const struct fanout_part *part = fanout->parts; part < fanout->parts + fanout->parts_count;
         part++) {
        if (part->found && is_visible(call, part->user)) {
            unsigned at = count++;
            for (; at > 0 && measured_of(sorted[at - 1])->size < measured_of(part)->size; at--) {
                sorted[at] = sorted[at - 1];
            }
            sorted[at] = part;
        }
    }
    reply_array(reply, count);
    for (unsigned i = 0; i < count; i++) {
        const struct measured *measured = measured_of(sorted[i]);
        int64_t now_ms = call->clients->now.wall_ms;
        reply_array(reply, 4);
        reply_bulk(reply, sorted[i]->user);
        reply_bulk_text(reply, data_type_of(sorted[i]->type)->name);
        reply_integer(reply, (int64_t)measured->size);
        reply_integer(reply,
                      measured->expiry_ms == 0 ? -1 : MAX(measured->expiry_ms, now_ms) - now_ms);
    }
}

static void on_end(struct call *call)
{
    struct reply reply = call_reply(call);

    if (!fanout_read_failed(call, &reply)) {
        reply_keys(call, &reply);
    }
    call_finish(call);
}

static void on_candidates(struct call *call, const struct survey_item *items, size_t items_count)
{
    struct bytes names[KEYS_MAX];
    uint32_t count = 0;

    for (size_t i = 0; i < MIN(items_count, (size_t)CHECKED_MAX) && count < KEYS_MAX; i++) {
        struct bytes name = items[i].bytes;
        uint32_t same = 0;
        while (same < count && !bytes_equal(names[same], name)) {
            same++;
        }
        if (same == count && name.size <= KEY_USER_MAX && is_visible(call, name)) {
            names[count++] = name;
        }
    }
    struct fanout *fanout = fanout_new(call, count);
    fanout->kind = OP_GET;
    fanout->omitted_size_min = 1;
    fanout->on_found = on_found;
    fanout->on_end = on_end;
    for (uint32_t i = 0; i < count; i++) {
        fanout_set_key(call, &fanout->parts[i], names[i]);
    }
    fanout_pump(call);
}

enum run run_rf_largest(struct invocation *in)
{
    survey_start(in->call, &(struct survey){SERVER_TOPIC_LARGEST,
                                            {&in->call->database, 1},
                                            largest_keys_respond,
                                            on_candidates});
    return RUN_STARTED;
}
