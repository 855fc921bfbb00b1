#include "redis/command/data/channel_list.h"

#include "base/hash.h"
#include "redis/resp/glob.h"
#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "redis/types/effects.h"

enum { PAGE_SIZE = 64 * 1024, NAME_OVERHEAD = 48 };

struct filter {
    enum channel_kind kind;
    bool has_pattern;
    struct bytes pattern;
};

/* The state of a command. */
struct listing {
    struct filter filter; /* The pattern is in call->args. */
    struct map seen;      /* The hashes of the names. */
    struct buf names;     /* Bulk strings. */
    uint16_t member;      /* The one that is being asked. */
    uint64_t skipped;     /* Where that member continues. */
};

/* Append the names of this node's matching topics after the first `*skipped`, up to about
 * `size_max` bytes. Set `*skipped` for the next page, or to 0. Return false if the pattern costs
 * too much. */
static bool list_topics(const struct clients *clients, const struct filter *filter, size_t size_max,
                        uint64_t *skipped, struct buf *out)
{
    uint64_t budget = GLOB_STEPS, index = 0;

    LIST_FOR (item, &clients->pubsub->kinds[filter->kind]) {
        const struct topic *topic = CONTAINER_OF(item, struct topic, link);
        struct bytes name = {topic->name, topic->size};
        if (out->size >= size_max) {
            *skipped = index;
            return true;
        }
        enum glob_result match = index++ < *skipped    ? GLOB_MISMATCH
                                 : filter->has_pattern ? glob_match(filter->pattern, name, &budget)
                                                       : GLOB_MATCH;
        if (match == GLOB_OVER_BUDGET) {
            return false;
        }
        if (match == GLOB_MATCH) {
            effects_put_string(out, name);
        }
    }
    *skipped = 0;
    return true;
}

bool channel_list_respond(struct clients *clients, struct bytes request, struct buf *out)
{
    struct reader in = reader_of(request);
    uint8_t kind = reader_u8(&in);
    struct filter filter = {.kind = kind, .has_pattern = reader_u8(&in) != 0};
    uint64_t skipped = reader_varint(&in);
    struct buf names;

    filter.pattern = reader_bytes(&in, reader_left(&in));
    if (in.failed || kind >= CHANNEL_KINDS_COUNT) {
        return false;
    }
    buf_init(&names, CLIENTS_BUF_SIZE_MAX);
    buf_put_u8(out, !list_topics(clients, &filter, PAGE_SIZE, &skipped, &names));
    buf_put_varint(out, skipped);
    buf_put_bytes(out, buf_bytes(&names));
    buf_release(&names);
    return true;
}

/* ---- The command ---- */

static void release_listing(struct call *call)
{
    struct listing *listing = call->state;

    map_release(&listing->seen);
    buf_release(&listing->names);
}

/* Add the new names of a page. Return false if there is no memory for them. */
static bool add_names(struct call *call, struct reader *in)
{
    struct listing *listing = call->state;

    while (!in->failed && reader_left(in) > 0) {
        struct bytes name = effects_read_string(in);
        uint64_t hash = hash_seeded(name, call->clients->seed) | 1;
        if (in->failed || map_get(&listing->seen, hash) != NULL) {
            continue;
        }
        if (!call_keep_bytes(call, name.size + NAME_OVERHEAD)) {
            return false;
        }
        (void)map_set(&listing->seen, hash, listing);
        reply_bulk(&(struct reply){.buf = &listing->names, .resp = call->resp}, name);
    }
    return true;
}

static void finish(struct call *call)
{
    const struct listing *listing = call->state;
    struct reply reply = call_reply(call);
    bool is_refused = call_reply_if_refused(call, &reply);

    if (!is_refused && listing->filter.kind == CHANNEL_PATTERN) {
        reply_integer(&reply, (int64_t)listing->seen.count);
    } else if (!is_refused) {
        reply_array(&reply, listing->seen.count);
        buf_put_bytes(reply.buf, buf_bytes(&listing->names));
    }
    call_finish(call);
}

static void ask_next(struct call *call);

/* `answer` is NULL if the request could not be started. */
static void on_response(struct call *call, const void *answer)
{
    const struct member_responses *responses = answer;
    struct listing *listing = call->state;
    bool has_response = responses != NULL && listing->member < responses->count;
    struct reader in =
        reader_of(has_response ? responses->bodies[listing->member] : (struct bytes){NULL, 0});

    if (responses == NULL || reader_u8(&in) != 0) {
        struct reply reply = call_reply(call);
        reply_error(&reply,
                    responses == NULL ? "BUSY too many operations in flight" : ERROR_PATTERN_COST);
        call_finish(call);
        return;
    }
    uint64_t skipped = reader_varint(&in);
    listing->skipped = !in.failed && skipped > listing->skipped ? skipped : 0;
    if (listing->skipped == 0) {
        listing->member++;
    }
    if (call->session != NULL && add_names(call, &in)) {
        ask_next(call);
    } else {
        finish(call);
    }
}

/* Ask for the next page or ask the next member, or else finish. */
static void ask_next(struct call *call)
{
    const struct cluster_view *view = clients_view(call->clients);
    struct listing *listing = call->state;
    struct buf body;

    while (listing->member < view->members_count &&
           (listing->member == view->self || !view->members[listing->member].live)) {
        listing->member++;
        listing->skipped = 0;
    }
    if (listing->member >= view->members_count) {
        finish(call);
        return;
    }
    buf_init(&body, CLIENTS_BUF_SIZE_MAX);
    buf_put_u8(&body, (uint8_t)listing->filter.kind);
    buf_put_u8(&body, listing->filter.has_pattern);
    buf_put_varint(&body, listing->skipped);
    buf_put_bytes(&body, listing->filter.pattern);
    const struct server_request request = {
        .topic = SERVER_TOPIC_CHANNELS,
        .body = buf_bytes(&body),
        .only_member = &listing->member,
        .timeout_ms = call->clients->options->request_timeout_ms,
    };
    operation_query(call, (struct cluster_query){CLUSTER_QUERY_SERVERS, .server = &request},
                    on_response, NULL);
    buf_release(&body);
}

enum run run_pubsub_channels(struct invocation *in)
{
    struct call *call = in->call;
    struct buf own;

    if (in->argc > 3) {
        return invocation_subcommand_error(in);
    }
    struct listing *listing =
        call_set_state(call, mem_alloc_zero(1, sizeof(*listing)), release_listing);
    map_init(&listing->seen);
    buf_init(&listing->names, CLIENTS_BUF_SIZE_MAX);
    buf_put_bytes(&call->args, invocation_arg(in, 2));
    listing->filter = (struct filter){in->command->variant, in->argc == 3, buf_bytes(&call->args)};
    buf_init(&own, CLIENTS_BUF_SIZE_MAX);
    if (call->args.size > KEY_USER_MAX ||
        !list_topics(in->clients, &listing->filter, SIZE_MAX, &listing->skipped, &own)) {
        buf_release(&own);
        reply_error(&in->reply, ERROR_PATTERN_COST);
        return RUN_REPLIED;
    }
    struct reader names = reader_of(buf_bytes(&own));
    bool asks_others = add_names(call, &names) && in->session->listener_mode != LISTENER_CLUSTER;
    buf_release(&own);
    (asks_others ? ask_next : finish)(call);
    return RUN_STARTED;
}
