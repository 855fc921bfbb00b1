#include "redis/command/data/pubsub.h"

#include "base/refbuf.h"
#include "base/time_units.h"
#include "redis/acl/acl.h"
#include "redis/discovery/sentinel.h"
#include "redis/pubsub/outbox.h"
#include "redis/resp/parser.h"
#include "redis/session/hold.h"
#include "redis/session/invocation.h"
#include "redis/session/limits.h"
#include "redis/session/multi_queue.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"
#include "redis/session/output.h"
#include "redis/session/pipeline.h"
#include "redis/types/connection.h"
#include "redis/types/program.h"

/* The channel names of one query to peers. The limit on their number keeps the response small. */
enum { NUMSUB_SIZE_MAX = 256 * 1024, NUMSUB_NAMES_MAX = 30000 };

enum { BARRIER_RETRY_MS = 10 };

/* The state of a command that changes more subscriptions than fit into a step. */
struct long_change {
    struct buf names;   /* In the format of command_args_pack. */
    struct reader rest; /* Those that remain. */
    /* If this is not NULL, the names are read from it instead, and `previous` precedes the next. */
    struct refbuf *request;
    struct bytes previous;
    uint32_t rest_count;
    bool subscribes, ends_all;
    struct pubsub *pubsub; /* It has reserved the room for `rest`, if the command subscribes. */
    enum channel_kind kind;
};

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
    const struct shared_resource patterns = {pubsub->counts[CHANNEL_PATTERN] +
                                                 pubsub->reserved_patterns,
                                             PUBSUB_PATTERNS_MAX, patterns_of};
    const struct shared_resource memory = {pubsub->bytes + pubsub->reserved_bytes,
                                           in->clients->options->pubsub_max_bytes,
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
static bool awaits_peers(const struct session *session)
{
    return session->listener_mode != LISTENER_SENTINEL &&
           clients_view(session->clients)->members_count > 1;
}

/* The first of several pipelined commands holds the replies of all, and awaits one barrier. */
static void begin_confirmations(struct invocation *in)
{
    if (awaits_peers(in->session) && in->session->multi == NULL && call_is_oldest(in->call)) {
        output_hold(in->session, &in->call->args);
    }
    in->reply = call_reply_always(in->call);
}

bool pubsub_collects_confirmations(const struct session *session)
{
    if (session->output.held == NULL) {
        return false;
    }
    const struct call *first = CONTAINER_OF(session->calls.list.next, struct call, link);
    return first->pending == 0 && first->state == NULL;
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

static void end_confirmations(struct call *call)
{
    struct session *session = call->session;

    if (session->output.held != &call->args) {
        if (session->output.held == NULL && (session->multi == NULL || !awaits_peers(session))) {
            pubsub_confirm(session);
        }
        call_finish(call);
    } else if (session->input.has_more) {
        call_sleep(call, call->clients->now.ns, pubsub_await_peers);
    } else {
        pubsub_await_peers(call);
    }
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

static void change_one(struct call *call, struct reply *reply, bool subscribes, struct bytes name)
{
    struct session *session = call->session;
    enum channel_kind kind = call->command->variant;

    if (subscribes) {
        pubsub_subscribe(session, kind, name);
        sentinel_on_subscribe(session, name);
    } else {
        pubsub_unsubscribe(session, kind, name);
    }
    reply_confirmation(reply, call->command->name, &name, count_of(session, kind));
    clients_charge(call->clients, PUBSUB_CHANGE_WORK, 2 * name.size);
}

/* End the session's oldest subscription. Return false if it has none. */
static bool end_oldest(struct call *call, struct reply *reply)
{
    const struct topic *topic = pubsub_first(call->session, call->command->variant);

    if (topic != NULL) {
        struct bytes name = {topic->name, topic->size};
        change_one(call, reply, false /* subscribes */,
                   arena_copy_bytes(&call->clients->arena, name));
    }
    return topic != NULL;
}

/* Give up the room that has been reserved for so many names, with so many bytes in packed form. */
static void unreserve(const struct long_change *change, uint32_t count, size_t packed_size)
{
    if (change->subscribes) {
        change->pubsub->reserved_bytes -= count * pubsub_cost(BYTES_LITERAL("")) + packed_size;
        change->pubsub->reserved_patterns -= change->kind == CHANNEL_PATTERN ? count : 0;
    }
}

static void release_change(struct call *call)
{
    struct long_change *change = call->state;

    unreserve(change, change->rest_count, reader_left(&change->rest));
    buf_release(&change->names);
    refbuf_release(change->request);
}

static struct bytes take_name(struct long_change *change)
{
    change->rest_count--;
    if (change->request != NULL) {
        change->previous = resp_argument_after(change->previous);
        return change->previous;
    }
    return reader_bytes(&change->rest, reader_be32(&change->rest));
}

/* Change the next subscription. Return false if none remains. */
static bool change_following(struct call *call, struct reply *reply)
{
    struct long_change *change = call->state;

    if (change->rest_count == 0) {
        return change->ends_all && end_oldest(call, reply);
    }
    struct bytes name = take_name(change);
    unreserve(change, 1, sizeof(uint32_t) + name.size);
    change_one(call, reply, change->subscribes, name);
    return true;
}

static void continue_change(struct call *call)
{
    if (call->session == NULL) {
        call_finish(call);
        return;
    }
    struct reply reply = call_reply_always(call);
    while (change_following(call, &reply)) {
        if (clients_event_is_long(call->clients)) {
            call_yield(call, continue_change);
            return;
        }
    }
    (void)call_set_state(call, NULL, NULL);
    end_confirmations(call);
}

static void begin_long_change(struct invocation *in, bool subscribes)
{
    struct long_change *change = mem_alloc(sizeof(*change));

    *change = (struct long_change){.rest_count = in->argc - 1,
                                   .subscribes = subscribes,
                                   .ends_all = in->argc == 1,
                                   .pubsub = pubsub_of(in->session),
                                   .kind = in->command->variant};
    buf_init(&change->names, CLIENTS_BUF_SIZE_MAX);
    /* pubsub-max-bytes does not limit the names of an UNSUBSCRIBE, so they are not copied. */
    if (!subscribes && !change->ends_all && in->session->multi == NULL) {
        change->request = refbuf_retain(pipeline_share_request(in->session, in->argv[0]));
        change->previous = in->argv[0];
    }
    if (change->request == NULL) {
        command_args_pack(&change->names, in->argv + 1, in->argc - 1);
    }
    change->rest = reader_of(buf_bytes(&change->names));
    if (subscribes) {
        change->pubsub->reserved_bytes +=
            change->rest_count * pubsub_cost(BYTES_LITERAL("")) + change->names.size;
        change->pubsub->reserved_patterns += change->kind == CHANNEL_PATTERN ? in->argc - 1 : 0;
    }
    (void)call_set_state(in->call, change, release_change);
    call_yield(in->call, continue_change);
}

bool pubsub_is_long_change(const struct session *session, const struct command *command,
                           uint32_t argc)
{
    enum { SHORT_COUNT_MAX = 8 * 1024, SHORT_SIZE_MAX = 8 * 1024 * 1024 };
    bool ends_all = command->run == run_unsubscribe && argc == 1;

    return (ends_all ? session->subscriptions.counts[command->variant] : argc) > SHORT_COUNT_MAX ||
           session->input.request_size > SHORT_SIZE_MAX;
}

bool pubsub_may_continue(const struct call *call, uint64_t *budget)
{
    if (call->command->run != run_subscribe || call->state == NULL) {
        return true;
    }
    const struct long_change *change = call->state;
    for (struct reader in = change->rest; reader_left(&in) > 0;) {
        struct bytes name = reader_bytes(&in, reader_be32(&in));
        if (!acl_may_subscribe(call->session->user, name, change->kind == CHANNEL_PATTERN,
                               budget)) {
            return false;
        }
    }
    return true;
}

static enum run change_subscriptions(struct invocation *in, bool subscribes)
{
    enum channel_kind kind = in->command->variant;

    begin_confirmations(in);
    if (pubsub_is_long_change(in->session, in->command, in->argc)) {
        begin_long_change(in, subscribes);
        return RUN_STARTED;
    }
    for (uint32_t i = 1; i < in->argc; i++) {
        change_one(in->call, &in->reply, subscribes, in->argv[i]);
    }
    if (in->argc == 1) {
        if (pubsub_first(in->session, kind) == NULL) {
            reply_confirmation(&in->reply, in->command->name, NULL, count_of(in->session, kind));
        }
        while (end_oldest(in->call, &in->reply)) {
        }
    }
    end_confirmations(in->call);
    return RUN_STARTED;
}

enum run run_subscribe(struct invocation *in)
{
    return check_subscription_limits(in) ? change_subscriptions(in, true /* subscribes */)
                                         : RUN_REPLIED;
}

enum run run_unsubscribe(struct invocation *in)
{
    return change_subscriptions(in, false /* subscribes */);
}

/* call->args has the reply. */
static void on_delivered(struct call *call, const void *answer)
{
    (void)answer;
    call_reply_encoded(call, buf_bytes(&call->args));
    call_finish(call);
}

static void await_delivery(struct call *call, const struct publisher *publisher)
{
    if (pubsub_must_wait(publisher)) {
        operation_await_barrier(call, pubsub_barrier(publisher), on_delivered);
    } else {
        on_delivered(call, NULL);
    }
}

static void on_published(struct call *call, struct bytes results, const struct publisher *publisher)
{
    struct reader in = reader_of(results);
    struct program_result result;

    (void)program_next_result(&in, &result);
    buf_put_bytes(&call->args, result.reply);
    await_delivery(call, publisher);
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
    if (!outbox_is_empty(in->clients)) {
        outbox_publish_effect(in->clients,
                              (struct outgoing){.call = in->call, .on_end = on_published},
                              &(struct side_effect){.kind = EFFECT_PUBLISH,
                                                    .tag = in->command->variant == CHANNEL_SHARD,
                                                    .number = 1,
                                                    .first = in->argv[1],
                                                    .second = in->argv[2]});
        return RUN_STARTED;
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
    uint64_t receivers = publisher.is_held
                             ? pubsub_count_receivers(in->clients, publication.kind,
                                                      publication.channel, true /* is_local */)
                             : publisher.last_receivers;
    receivers += pubsub_count_elsewhere(&publisher, &publication);
    refbuf_release(publication.share);
    reply_integer(&(struct reply){.buf = &in->call->args, .resp = in->call->resp},
                  (int64_t)receivers);
    await_delivery(in->call, &publisher);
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
