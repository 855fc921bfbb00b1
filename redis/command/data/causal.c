#include "redis/command/data/causal.h"

#include "quorum/record/rank.h"
#include "redis/resp/causal_token.h"
#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"
#include "redis/types/expire.h"
#include "redis/types/generic/type_table.h"

#include <string.h>

/* ---- Formatting versions ---- */

static void reply_dot(struct reply *reply, struct dot dot)
{
    struct buf text;

    buf_init(&text, 64);
    buf_printf(&text, "%016llx:%llu", (unsigned long long)dot.actor,
               (unsigned long long)dot.counter);
    reply_bulk(reply, buf_bytes(&text));
    buf_release(&text);
}

static int64_t ttl_ms(const struct version *version, int64_t wall_ms)
{
    return version->expiry_ms == 0 ? -1 : MAX(version->expiry_ms - wall_ms, (int64_t)0);
}

/* A transaction keeps the timestamp of a version that is less than RANK_HORIZON_MS old. */
static bool has_approximate_time(const struct version *version)
{
    return (version->flags & VERSION_TRANSACTIONAL) != 0;
}

static void reply_if_approximate(struct reply *reply, const struct version *version)
{
    if (has_approximate_time(version)) {
        reply_bulk_text(reply, "approximate");
        reply_bool(reply, true);
    }
}

static void reply_sibling(struct reply *reply, const struct version *version, int64_t wall_ms)
{
    reply_map(reply, 4U + has_approximate_time(version));
    reply_bulk_text(reply, "value");
    reply_bulk(reply, version->payload);
    reply_bulk_text(reply, "timestamp");
    reply_integer(reply, rank_written_ms(rank_of(version)));
    reply_bulk_text(reply, "dot");
    reply_dot(reply, version->dot);
    reply_bulk_text(reply, "ttl_ms");
    reply_integer(reply, ttl_ms(version, wall_ms));
    reply_if_approximate(reply, version);
}

/* ---- Contexts ---- */

/* Append the context for the key of a call that has kept it as its second argument. Return how many
 * leading dots the context covers. */
static uint32_t put_context(const struct call *call, const struct seen_dot *dots, uint32_t count,
                            struct rank floor, struct buf *token)
{
    struct clients *clients = call->clients;
    uint32_t argc;
    struct bytes name = command_args_unpack(&clients->arena, buf_bytes(&call->args), &argc)[1];
    struct bytes key = key_encode(&clients->arena, call->database, name);
    struct causal_token_binding binding = clients_token_binding(clients, key);

    return causal_token_encode_context(&binding, dots, count, floor, &clients->arena, token);
}

static bool has_dot(const struct seen_dot *dots, uint32_t count, struct dot dot)
{
    for (uint32_t i = 0; i < count; i++) {
        if (dot_equal(dots[i].dot, dot)) {
            return true;
        }
    }
    return false;
}

/* Return the dots that a read has seen, in the order in which a context that is too small for all
 * takes them. A plain value is first, because a write can replace it without naming it. The other
 * siblings follow from the newest to the oldest, and then the versions that clients do not see. */
static struct seen_dot *order_dots(const struct op_result *result, struct arena *arena,
                                   uint32_t *count)
{
    struct seen_dot *dots =
        ARENA_ARRAY(arena, struct seen_dot, result->siblings_count + result->context_count);

    *count = 0;
    for (int is_causal = 0; is_causal <= 1; is_causal++) {
        for (uint32_t i = 0; i < result->siblings_count; i++) {
            const struct version *sibling = &result->siblings[i];
            if (((sibling->flags & VERSION_CAUSAL) != 0) == is_causal) {
                dots[(*count)++] = (struct seen_dot){sibling->dot, sibling->timestamp};
            }
        }
    }
    for (uint32_t i = 0; i < result->context_count; i++) {
        if (!has_dot(dots, result->siblings_count, result->context[i].dot)) {
            dots[(*count)++] = result->context[i];
        }
    }
    return dots;
}

/* ---- RF.GET ---- */

/* The client gets exactly the siblings that a write with the context replaces. */
static void reply_read(struct call *call, struct reply *reply, const struct op_result *result)
{
    struct clients *clients = call->clients;
    struct buf token = arena_buf(&clients->arena, CAUSAL_TOKEN_SIZE_MAX);
    uint32_t count;
    const struct seen_dot *dots = order_dots(result, &clients->arena, &count);
    uint32_t covered_count = put_context(call, dots, count, result->floor, &token);
    uint32_t more_count = result->siblings_count - MIN(covered_count, result->siblings_count);

    reply_map(reply, 2U + (more_count > 0));
    reply_bulk_text(reply, "context");
    reply_bulk(reply, buf_bytes(&token));
    reply_bulk_text(reply, "siblings");
    reply_array(reply, result->siblings_count - more_count);
    for (uint32_t i = 0; i < result->siblings_count; i++) {
        if (has_dot(dots, covered_count, result->siblings[i].dot)) {
            reply_sibling(reply, result->siblings + i, clients->now.wall_ms);
        }
    }
    if (more_count > 0) {
        reply_bulk_text(reply, "more");
        reply_integer(reply, more_count);
    }
}

void causal_finish_read(struct call *call, const struct op_result *result)
{
    struct reply reply = call_reply(call);

    if (outcome_check(&reply, result, false)) {
        reply_read(call, &reply, result);
        call->clients->stats.hits += result->siblings_count > 0;
        call->clients->stats.misses += result->siblings_count == 0;
    }
    call_finish(call);
}

/* ---- RF.SET, RF.DEL ---- */

/* Parse [CONTEXT token] [EX s | PX ms | EXAT s | PXAT ms], in any order, from argv[at] onward. A
 * write without a context replaces nothing and becomes a sibling. Only RF.SET has a TTL, and
 * RETURNCONTEXT, which sets `*returns_context`. Return false after replying with an error. */
static bool causal_options(struct invocation *in, uint32_t at, struct op *op, bool *returns_context)
{
    bool is_set = op->kind == OP_CAUSAL_SET;
    enum expiry_unit unit = EXPIRY_NONE;
    struct bytes token = {NULL, 0};
    struct bytes expiry = {NULL, 0};

    for (; at < in->argc; at++) {
        enum expiry_unit this_unit = is_set ? expiry_unit_of(in->argv[at]) : EXPIRY_NONE;
        if (is_set && bytes_match_option(in->argv[at], "RETURNCONTEXT")) {
            *returns_context = true;
        } else if (at + 1 < in->argc && bytes_match_option(in->argv[at], "CONTEXT")) {
            token = in->argv[++at];
        } else if (at + 1 < in->argc && this_unit != EXPIRY_NONE &&
                   (unit == EXPIRY_NONE || unit == this_unit)) {
            unit = this_unit;
            expiry = in->argv[++at];
        } else {
            invocation_syntax_error(in);
            return false;
        }
    }
    if (!expiry_parse(&in->reply, in->command, unit, expiry, in->clients->now.wall_ms,
                      &op->expiry_ms)) {
        return false;
    }
    if (token.data == NULL) {
        return true;
    }
    struct causal_token_binding binding = clients_token_binding(in->clients, in->key);
    struct causal_context context = {0};
    enum causal_token_result result =
        causal_token_decode_context(&binding, token, &in->clients->arena, &context);
    /* Only session tokens use actor 0, which no write has. The dots are sorted by actor. */
    if (result == CAUSAL_TOKEN_OK && context.count > 0 && context.dots[0].dot.actor == 0) {
        result = CAUSAL_TOKEN_MALFORMED;
    }
    if (result != CAUSAL_TOKEN_OK) {
        reply_error_printf(&in->reply, "ERR %s; nothing was written",
                           causal_token_error_text(result));
        return false;
    }
    op->context = context.dots;
    op->context_count = context.count;
    op->floor = context.floor;
    return true;
}

/* The context names only the new version. The client has not seen the siblings beside it. */
static void on_written_for_context(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);

    ASSERT(part == 0);
    outcome_record_write(call, result);
    if (outcome_check(&reply, result, true)) {
        struct buf token = arena_buf(&call->clients->arena, CAUSAL_TOKEN_SIZE_MAX);
        const struct seen_dot written = {result->dot, result->timestamp};
        (void)put_context(call, &written, written.dot.counter > 0, result->floor, &token);
        reply_bulk(&reply, buf_bytes(&token));
    }
    call_finish(call);
}

enum run run_rf_set(struct invocation *in)
{
    struct op op = operation_for_request(in, OP_CAUSAL_SET);
    bool returns_context = false;

    op.value = in->argv[2];
    op.restores = in->session->mode.bulk_load;
    if (!operation_check_value(in, op.value.size) ||
        !causal_options(in, 3, &op, &returns_context)) {
        return RUN_REPLIED;
    }
    if (!returns_context) {
        return operation_run(in, &op, outcome_on_written);
    }
    buf_clear(&in->call->args);
    command_args_pack(&in->call->args, in->argv, 2); /* The key, without the value. */
    return operation_run(in, &op, on_written_for_context);
}

enum run run_rf_del(struct invocation *in)
{
    struct op op = operation_for_request(in, OP_CAUSAL_DEL);

    if (!causal_options(in, 2, &op, NULL)) {
        return RUN_REPLIED;
    }
    return operation_run(in, &op, outcome_on_removed);
}

/* ---- RF.EXPLAIN ---- */

static void reply_version(struct reply *reply, const struct version *version, int64_t wall_ms)
{
    bool expired = version->kind != VERSION_TOMBSTONE && version_is_gone(version, wall_ms);

    reply_map(reply, 6U + has_approximate_time(version));
    reply_bulk_text(reply, "dot");
    reply_dot(reply, version->dot);
    reply_bulk_text(reply, "timestamp");
    reply_integer(reply, rank_written_ms(rank_of(version)));
    reply_bulk_text(reply, "kind");
    reply_bulk_text(reply, expired                                ? "expired"
                           : version->kind == VERSION_TOMBSTONE   ? "tombstone"
                           : version->kind == VERSION_COUNTER     ? "counter"
                           : version->kind == VERSION_COUNTER_TTL ? "span"
                           : version->kind == VERSION_TTL_MARK    ? "ttl"
                           : version->kind == VERSION_CONVERGENT
                               ? "convergent"
                               : data_type_of(version->type)->name);
    reply_bulk_text(reply, "causal");
    reply_bool(reply, (version->flags & VERSION_CAUSAL) != 0);
    reply_bulk_text(reply, "bytes");
    reply_integer(reply, (int64_t)version_payload_size(version));
    reply_bulk_text(reply, "ttl_ms");
    reply_integer(reply, ttl_ms(version, wall_ms));
    reply_if_approximate(reply, version);
}

static void reply_replica(struct reply *reply, const struct cluster_view *view,
                          const struct replica_view *replica, int64_t wall_ms)
{
    bool known = replica->member < view->members_count;

    reply_map(reply, 4);
    reply_bulk_text(reply, "member");
    reply_bulk_text(reply, known ? view->members[replica->member].name : "?");
    reply_bulk_text(reply, "live");
    reply_bool(reply, replica->live);
    reply_bulk_text(reply, "response");
    reply_bulk_text(reply, !replica->answered    ? "none"
                           : replica->unreadable ? "unreadable"
                                                 : "read");
    reply_bulk_text(reply, "versions");
    reply_array(reply, replica->versions_count);
    for (uint32_t i = 0; i < replica->versions_count; i++) {
        reply_version(reply, replica->versions + i, wall_ms);
    }
}

static void on_rf_explain(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);

    ASSERT(part == 0);
    if (outcome_check(&reply, result, false)) {
        const struct cluster_view *view = clients_view(call->clients);
        reply_map(&reply, 8);
        reply_bulk_text(&reply, "slot");
        reply_integer(&reply, result->slot);
        reply_bulk_text(&reply, "partition");
        reply_integer(&reply, result->partition);
        reply_bulk_text(&reply, "epoch");
        reply_integer(&reply, (int64_t)result->epoch);
        reply_bulk_text(&reply, "n");
        reply_integer(&reply, view->n);
        reply_bulk_text(&reply, "r");
        reply_integer(&reply,
                      consistency_quorum_size(view, &call->consistency, call->consistency.r));
        reply_bulk_text(&reply, "w");
        reply_integer(&reply,
                      consistency_quorum_size(view, &call->consistency, call->consistency.w));
        reply_bulk_text(&reply, "consistency");
        reply_bulk_text(&reply, call->consistency.one_round ? "quorum" : "linearizable");
        reply_bulk_text(&reply, "replicas");
        reply_array(&reply, result->replicas_count);
        for (uint32_t i = 0; i < result->replicas_count; i++) {
            reply_replica(&reply, view, result->replicas + i, call->clients->now.wall_ms);
        }
    }
    call_finish(call);
}

enum run run_rf_explain(struct invocation *in)
{
    struct op op = operation_for_request(in, OP_EXPLAIN);

    return operation_run(in, &op, on_rf_explain);
}
