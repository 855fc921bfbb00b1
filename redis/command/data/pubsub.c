#include "redis/command/data/pubsub.h"

#include "base/refbuf.h"
#include "base/time_units.h"
#include "redis/discovery/sentinel.h"
#include "redis/pubsub/pubsub.h"
#include "redis/session/hold.h"
#include "redis/session/invocation.h"
#include "redis/session/limits.h"
#include "redis/session/multi_queue.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"
#include "redis/session/output.h"
#include "redis/session/pipeline.h"
#include "redis/types/connection.h"

/* The channel names of one query to peers. The limit on their number keeps the response small. */
enum { NUMSUB_SIZE_MAX = 256 * 1024, NUMSUB_NAMES_MAX = 30000 };

enum { BARRIER_RETRY_MS = 10 };

/* Write one subscribe or unsubscribe confirmation, which is a push in RESP3. `name` is NULL if the
 * session had no subscription. */
static void reply_confirmation(struct reply *reply, const char *word, const struct bytes *name,
                               uint32_t count)
{
    if (reply->resp >= 3) {
        reply_push(reply, 3);
    } else {
        reply_array(reply, 3);
    }
    reply_bulk_text(reply, word);
    if (name == NULL) {
        reply_null(reply);
    } else {
        reply_bulk(reply, *name);
    }
    reply_integer(reply, count);
}

/* Return the count for a confirmation. Channels and patterns share one; shard channels have their
 * own. */
static uint32_t count_of(const struct session *session, enum channel_kind kind)
{
    const uint32_t *counts = session->subscriptions.counts;

    return kind == CHANNEL_SHARD ? counts[kind] : counts[CHANNEL_NAME] + counts[CHANNEL_PATTERN];
}

static uint64_t patterns_of(const struct session *session)
{
    return session->subscriptions.counts[CHANNEL_PATTERN];
}

static uint64_t subscribed_bytes_of(const struct session *session)
{
    return session->subscriptions.bytes;
}

/* Check that all the subscriptions fit the size and memory limits. Return false after replying with
 * an error. */
static bool check_subscription_limits(struct invocation *in)
{
    const struct pubsub *pubsub = pubsub_of(in->session);
    const struct shared_resource patterns = {pubsub->counts[CHANNEL_PATTERN], PUBSUB_PATTERNS_MAX,
                                             patterns_of};
    const struct shared_resource memory = {pubsub->bytes, in->clients->options->pubsub_max_bytes,
                                           subscribed_bytes_of};
    uint64_t cost = 0;

    for (uint32_t i = 1; i < in->argc; i++) {
        cost += pubsub_cost(in->argv[i]);
        if (in->argv[i].size > KEY_USER_MAX) {
            reply_error_printf(&in->reply, "ERR the channel name is longer than %d bytes",
                               KEY_USER_MAX);
            return false;
        }
    }
    if (in->command->variant == CHANNEL_PATTERN &&
        !limits_may_take(in->session, patterns, in->argc - 1)) {
        reply_error_printf(&in->reply, "ERR a node takes at most %d subscribed patterns%s",
                           PUBSUB_PATTERNS_MAX, limits_share_note(in->session));
        return false;
    }
    if (!limits_may_take(in->session, memory, cost)) {
        reply_error_printf(&in->reply,
                           "ERR the subscriptions of this node would need more than "
                           "pubsub-max-bytes of memory%s",
                           limits_share_note(in->session));
        return false;
    }
    return true;
}

/* Return true if the confirmations of a command wait until the other nodes know of the change. */
static bool awaits_peers(const struct invocation *in)
{
    return in->session->listener_mode != LISTENER_SENTINEL &&
           clients_view(in->clients)->members_count > 1;
}

/* The first of several pipelined commands holds the replies of all, and awaits one barrier. */
static void begin_confirmations(struct invocation *in)
{
    if (awaits_peers(in) && in->session->multi == NULL && call_is_oldest(in->call)) {
        output_hold(in->session, &in->call->args);
    }
    in->reply = call_reply_always(in->call);
}

bool pubsub_collects_confirmations(const struct session *session)
{
    return session->output.held != NULL &&
           CONTAINER_OF(session->calls.list.next, struct call, link)->pending == 0;
}

/* `answer` is NULL if too many operations were in flight to start the barrier. */
static void on_confirmed(struct call *call, const void *answer)
{
    if (answer == NULL && call->session != NULL && !hold_is_draining(call->clients)) {
        call_sleep(call, call->clients->now.ns + BARRIER_RETRY_MS * NS_PER_MS, pubsub_await_peers);
        return;
    }
    if (call->session != NULL) {
        pubsub_confirm(call->session);
        output_release(call->session);
    }
    call_finish(call);
}

void pubsub_await_peers(struct call *call)
{
    const struct barrier_request request = {.outlasts_leases = true};

    operation_query(call, (struct cluster_query){CLUSTER_QUERY_BARRIER, .barrier = &request},
                    on_confirmed, NULL /* busy */);
}

static enum run end_confirmations(struct invocation *in)
{
    if (in->reply.buf != &in->call->args) {
        if (in->session->output.held == NULL && (in->session->multi == NULL || !awaits_peers(in))) {
            pubsub_confirm(in->session);
        }
        return RUN_REPLIED;
    }
    if (in->session->input.has_more) {
        call_sleep(in->call, in->clients->now.ns, pubsub_await_peers);
    } else {
        pubsub_await_peers(in->call);
    }
    return RUN_STARTED;
}

/* The unconfirmed subscriptions are the newest of their kinds. */
static bool has_unconfirmed(const struct session *session)
{
    for (size_t i = 0; i < CHANNEL_KINDS_COUNT; i++) {
        const struct list *all = &session->subscriptions.lists[i];
        if (!list_empty(all) &&
            CONTAINER_OF(all->prev, struct subscription, session_link)->confirmed_ns ==
                UINT64_MAX) {
            return true;
        }
    }
    return false;
}

bool pubsub_hold_exec(struct call *call)
{
    if (!has_unconfirmed(call->session)) {
        return false;
    }
    call_set_exclusive(call);
    if (!call->trace.wraps_reply) { /* Such a reply stays in its call until the trace has ended. */
        output_hold(call->session, &call->args);
    }
    return true;
}

enum run run_subscribe(struct invocation *in)
{
    enum channel_kind kind = in->command->variant;

    if (!check_subscription_limits(in)) {
        return RUN_REPLIED;
    }
    begin_confirmations(in);
    for (uint32_t i = 1; i < in->argc; i++) {
        pubsub_subscribe(in->session, kind, in->argv[i]);
        sentinel_on_subscribe(in->session, in->argv[i]);
        reply_confirmation(&in->reply, in->command->name, &in->argv[i],
                           count_of(in->session, kind));
    }
    return end_confirmations(in);
}

enum run run_unsubscribe(struct invocation *in)
{
    enum channel_kind kind = in->command->variant;
    const struct topic *topic;

    begin_confirmations(in);
    for (uint32_t i = 1; i < in->argc; i++) {
        pubsub_unsubscribe(in->session, kind, in->argv[i]);
        reply_confirmation(&in->reply, in->command->name, &in->argv[i],
                           count_of(in->session, kind));
    }
    if (in->argc > 1) {
        return end_confirmations(in);
    }
    if (pubsub_first(in->session, kind) == NULL) {
        reply_confirmation(&in->reply, in->command->name, NULL, count_of(in->session, kind));
    }
    while ((topic = pubsub_first(in->session, kind)) != NULL) {
        struct bytes name =
            arena_copy_bytes(&in->clients->arena, (struct bytes){topic->name, topic->size});
        pubsub_unsubscribe(in->session, kind, name);
        reply_confirmation(&in->reply, in->command->name, &name, count_of(in->session, kind));
    }
    return end_confirmations(in);
}

static void on_delivered(struct call *call, const void *answer)
{
    struct reply reply = call_reply(call);

    (void)answer;
    reply_integer(&reply, (int64_t)be64_at(call->args.data));
    call_finish(call);
}

enum run run_publish(struct invocation *in)
{
    if (!connection_check_channel(&in->reply, in->clients->options, in->argv[1])) {
        return RUN_REPLIED;
    }
    /* The message could announce an earlier write that the cut-off has stopped. */
    if (cutoff_has_passed(&in->call->cutoff, in->clients->now.ns)) {
        outcome_reply_txn_error(&in->reply, in->clients,
                                &(struct txn_result){.outcome = OUTCOME_CLIENT_LEFT});
        return RUN_REPLIED;
    }
    struct publication publication = {
        .kind = in->command->variant, .channel = in->argv[1], .message = in->argv[2]};
    if (publication.channel.size + publication.message.size > PUBLICATION_LARGE_SIZE) {
        publication.share = pipeline_share_argument(in->session, &publication.message);
    }
    struct publisher publisher =
        pubsub_begin(in->clients, in->session, (struct publication_order){0});
    pubsub_add(&publisher, &publication);
    pubsub_end(&publisher);
    uint64_t receivers =
        publisher.last_receivers + pubsub_count_elsewhere(&publisher, &publication);
    refbuf_release(publication.share);
    if (!pubsub_must_wait(&publisher)) {
        in->reply =
            call_reply(in->call); /* A subscribed publisher has received its own message first. */
        reply_integer(&in->reply, (int64_t)receivers);
        return RUN_REPLIED;
    }
    buf_put_be64(&in->call->args, receivers);
    operation_await_barrier(in->call, pubsub_barrier(&publisher), on_delivered);
    return RUN_STARTED;
}

/* ---- PUBSUB ---- */

bool pubsub_numsub_respond(struct clients *clients, struct bytes request, struct buf *out)
{
    struct reader in = reader_of(request);
    uint8_t kind = reader_u8(&in);

    if (kind != CHANNEL_NAME && kind != CHANNEL_SHARD) {
        return false;
    }
    for (uint32_t i = 0; i < NUMSUB_NAMES_MAX && !in.failed && reader_left(&in) > 0; i++) {
        struct bytes name = reader_bytes(&in, reader_be32(&in));
        buf_put_be32(out, in.failed ? 0 : (uint32_t)pubsub_count(clients->pubsub, kind, name));
    }
    return reader_done(&in);
}

/* `answer` is NULL if the request could not be started. A response of the wrong size counts as
 * missing. */
static void on_counts(struct call *call, const void *answer)
{
    const struct member_responses *responses = answer;
    struct clients *clients = call->clients;
    struct reply reply = call_reply(call);
    uint32_t count;
    const struct bytes *names =
        command_args_unpack(&clients->arena, buf_bytes(&call->args), &count);

    if (responses == NULL) {
        reply_error(&reply, "BUSY too many operations in flight");
        call_finish(call);
        return;
    }
    reply_array(&reply, 2 * (size_t)count);
    for (uint32_t i = 0; i < count; i++) {
        uint64_t sum = pubsub_count(clients->pubsub, call->command->variant, names[i]);
        for (unsigned member = 0; member < responses->count; member++) {
            struct bytes body = responses->bodies[member];
            if (body.size == count * sizeof(uint32_t)) {
                sum += be32_at(body.data + i * sizeof(uint32_t));
            }
        }
        reply_bulk(&reply, names[i]);
        bool is_visible = sum > 0 && call->session != NULL &&
                          session_may_list(call->session, names[i], true /* is_channel */);
        reply_integer(&reply, is_visible ? (int64_t)sum : 0);
    }
    call_finish(call);
}

enum run run_pubsub_numsub(struct invocation *in)
{
    struct call *call = in->call;
    struct buf body;

    command_args_pack(&call->args, in->argv + 2, in->argc - 2);
    if (call->args.size > NUMSUB_SIZE_MAX || in->argc - 2 > NUMSUB_NAMES_MAX) {
        reply_error(&in->reply,
                    "ERR the channel names are too long in total; send fewer at a time");
        return RUN_REPLIED;
    }
    if (in->argc == 2 || in->session->listener_mode == LISTENER_CLUSTER ||
        clients_view(in->clients)->members_count < 2) {
        on_counts(call, &(struct member_responses){NULL, 0});
        return RUN_STARTED;
    }
    buf_init(&body, CLIENTS_BUF_SIZE_MAX);
    buf_put_u8(&body, (uint8_t)in->command->variant);
    buf_put_bytes(&body, buf_bytes(&call->args));
    const struct server_request request = {
        .topic = SERVER_TOPIC_SUBSCRIBERS,
        .body = buf_bytes(&body),
        .timeout_ms = in->clients->options->request_timeout_ms,
    };
    operation_query(call, (struct cluster_query){CLUSTER_QUERY_SERVERS, .server = &request},
                    on_counts, NULL);
    buf_release(&body);
    return RUN_STARTED;
}
