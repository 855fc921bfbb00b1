/* node/wiring.c - how the parts of a node reach the world: what the quorum and the clients ask for
 * becomes an effect of this step, or a call of another part. */
#include "node/env/state.h"
#include "node/peer/subscriber_count.h"

#include "base/hash.h"
#include "base/refbuf.h"
#include "quorum/maintenance.h"
#include "quorum/transaction.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

static struct node *node_of(void *context)
{
    return context;
}

/* -- Effects. */

struct effect *effect_add(struct node *node, enum effect_type type)
{
    if (node->effects_count == node->effects_capacity) {
        node->effects_capacity = MAX((size_t)64, node->effects_capacity * 2);
        node->effects =
            mem_resize(node->effects, node->effects_capacity * sizeof(node->effects[0]));
    }
    struct effect *effect = &node->effects[node->effects_count++];
    memset(effect, 0, sizeof(*effect));
    effect->type = type;
    return effect;
}

static const char *step_text(struct node *node, const char *format, va_list arguments)
{
    char text[512];

    (void)vsnprintf(text, sizeof(text), format, arguments);
    return arena_copy(&node->step, text, strlen(text) + 1);
}

void node_log(struct node *node, enum log_level level, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    struct effect *effect = effect_add(node, EFFECT_LOG);
    effect->log.level = level;
    effect->log.text = step_text(node, format, arguments);
    va_end(arguments);
}

void node_log_change(struct node *node, enum log_level level, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    struct effect *effect = effect_add(node, EFFECT_LOG);
    effect->log.level = level;
    effect->log.is_state_change = true;
    effect->log.text = step_text(node, format, arguments);
    va_end(arguments);
}

void node_fatal(struct node *node, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    effect_add(node, EFFECT_FATAL)->fatal.text = step_text(node, format, arguments);
    va_end(arguments);
    node->state = NODE_STOPPED;
}

void node_random(struct node *node, void *out, size_t size)
{
    uint8_t *bytes = out;

    for (size_t i = 0; i < size; i++) {
        bytes[i] = (uint8_t)(prng_next(&node->prng) >> 32);
    }
}

/* -- What the quorum asks of us. */

void node_put(void *context, int family, struct bytes key, const struct bytes *value)
{
    struct node *node = node_of(context);
    struct bytes key_copy = arena_copy_bytes(&node->step, key);
    struct bytes value_copy = {NULL, 0};

    if (value != NULL) {
        value_copy = arena_copy_bytes(&node->step, *value);
    }
    if (value != NULL) {
        effect_add(node, EFFECT_DISK_PUT)->disk_put =
            (struct effect_disk_put){(enum storage_family)family, key_copy, value_copy};
    } else {
        effect_add(node, EFFECT_DISK_DELETE)->disk_delete =
            (struct effect_disk_delete){(enum storage_family)family, key_copy};
    }
    memory_on_put(node, family, key_copy, value != NULL ? &value_copy : NULL);
}

static void io_put_piece(void *context, struct bytes key, struct bytes checksum, struct bytes piece)
{
    struct node *node = node_of(context);
    uint8_t *stored = arena_alloc(&node->step, checksum.size + piece.size);
    struct effect *effect = effect_add(node, EFFECT_DISK_PUT);

    memcpy(stored, checksum.data, checksum.size);
    memcpy(stored + checksum.size, piece.data, piece.size);
    effect->disk_put.family = STORAGE_BLOB;
    effect->disk_put.key = arena_copy_bytes(&node->step, key);
    effect->disk_put.value = (struct bytes){stored, checksum.size + piece.size};
}

static void io_read(void *context, uint64_t id, int family, struct bytes key)
{
    struct node *node = node_of(context);
    struct bytes copy = arena_copy_bytes(&node->step, key);
    struct effect *effect = effect_add(node, EFFECT_DISK_READ);

    effect->disk_read.id = id;
    effect->disk_read.family = (enum storage_family)family;
    effect->disk_read.key = copy;
}

void node_scan(struct node *node, uint64_t id, const struct storage_range *range)
{
    struct bytes from = arena_copy_bytes(&node->step, range->from);
    struct bytes to = arena_copy_bytes(&node->step, range->to);
    struct effect *effect = effect_add(node, EFFECT_DISK_SCAN);

    effect->disk_scan.id = id;
    effect->disk_scan.range =
        (struct storage_range){range->family, from, to, range->entries_max, range->bytes_max};
}

static void io_scan(void *context, uint64_t id, struct bytes from, struct bytes to,
                    uint32_t entries_max, uint32_t bytes_max)
{
    node_scan(node_of(context), id,
              &(struct storage_range){STORAGE_DATA, from, to, entries_max, bytes_max});
}

static void io_scan_hints(void *context, uint64_t id, struct bytes from, struct bytes to,
                          uint32_t entries_max, uint32_t bytes_max)
{
    node_scan(node_of(context), id,
              &(struct storage_range){STORAGE_HINT, from, to, entries_max, bytes_max});
}

static void io_log(void *context, int level, const char *text)
{
    node_log(node_of(context), (enum log_level)level, "%s", text);
}

static void io_rotten(void *context)
{
    struct effect *effect = effect_add(node_of(context), EFFECT_DISK_CORRUPT);

    effect->disk_corrupt.what = "a table file";
    effect->disk_corrupt.stop_first = true;
}

static void io_done(void *context, uint64_t token, const struct op_result *result)
{
    struct node *node = node_of(context);
    clients_on_op(node->clients, node->now, token, result);
}

static void io_piece(void *context, uint64_t token, enum err err, struct bytes piece)
{
    struct node *node = node_of(context);
    clients_on_chunk(node->clients, node->now, token, err, piece);
}

static void io_txn_done(void *context, uint64_t token, const struct txn_result *result)
{
    struct node *node = node_of(context);
    clients_on_txn(node->clients, node->now, token, result);
}

static enum txn_execution io_txn_execute(void *context, struct bytes program, struct txn_view *view,
                                         struct buf *output)
{
    struct node *node = node_of(context);
    return clients_txn_execute(node->clients, node->now, program, view, output);
}

static void io_listed(void *context, uint64_t token, const struct list_result *result)
{
    struct node *node = node_of(context);
    clients_on_listed(node->clients, node->now, token, result);
}

static void io_counted(void *context, uint64_t token, const struct count_result *result)
{
    struct node *node = node_of(context);
    clients_on_counted(node->clients, node->now, token, result);
}

static void io_stamped(void *context, uint64_t token, const struct stamp_result *result)
{
    struct node *node = node_of(context);
    clients_on_stamped(node->clients, node->now, token, result);
}

static void io_expired(void *context, struct bytes key)
{
    struct node *node = node_of(context);
    clients_on_expired(node->clients, node->now, key);
}

struct quorum_io io_of_quorum(struct node *node)
{
    return (struct quorum_io){
        .context = node,
        .send = peers_send,
        .read = io_read,
        .chunk = io_piece,
        .scan = io_scan,
        .scan_hints = io_scan_hints,
        .put = node_put,
        .put_chunk = io_put_piece,
        .log = io_log,
        .discard_store = io_rotten,
        .done = io_done,
        .txn_done = io_txn_done,
        .txn_execute = io_txn_execute,
        .behind = topology_behind,
        .listed = io_listed,
        .counted = io_counted,
        .stamped = io_stamped,
        .expired = io_expired,
    };
}

/* -- What the clients ask of us. */

static void client_send(void *context, uint64_t client, struct bytes bytes)
{
    struct node *node = node_of(context);
    struct bytes copy = arena_copy_bytes(&node->step, bytes);
    struct effect *effect = effect_add(node, EFFECT_CLIENT_SEND);

    effect->client_send.id = client;
    effect->client_send.bytes = copy;
}

static struct bytes client_keep(void *context, struct bytes bytes)
{
    return arena_copy_bytes(&node_of(context)->step, bytes);
}

static void client_push(void *context, uint64_t client, struct bytes kept, size_t more)
{
    struct effect *effect = effect_add(node_of(context), EFFECT_CLIENT_SEND);

    effect->client_send.id = client;
    effect->client_send.bytes = kept;
    effect->client_send.message_size = kept.size + more;
}

/* The effects of this step use it. */
static void keep_share(struct node *node, struct refbuf *share)
{
    if (list_empty(&share->link)) {
        list_push_back(&node->shares, &refbuf_retain(share)->link);
    }
}

void node_drop_shares(struct node *node)
{
    while (!list_empty(&node->shares)) {
        struct list *first = node->shares.next;
        list_remove(first);
        refbuf_release(CONTAINER_OF(first, struct refbuf, link));
    }
}

static void client_pass(void *context, uint64_t client, struct refbuf *share, struct bytes bytes)
{
    struct effect *effect = effect_add(node_of(context), EFFECT_CLIENT_SEND);

    effect->client_send.id = client;
    effect->client_send.bytes = bytes;
    effect->client_send.share = share;
    keep_share(node_of(context), share);
}

static uint64_t client_publish(void *context, const struct publication *publication)
{
    return publish_send(node_of(context), publication);
}

static bool client_may_publish(void *context, size_t size, uint64_t last)
{
    return publish_has_room(node_of(context), size, last);
}

static void client_listeners(void *context, const struct subscribers_query *query, uint64_t token)
{
    listeners_ask(node_of(context), query, token);
}

static void client_close(void *context, uint64_t client)
{
    effect_add(node_of(context), EFFECT_CLIENT_CLOSE)->client_close.id = client;
}

static void client_pause(void *context, uint64_t client, bool on)
{
    struct effect *effect = effect_add(node_of(context), EFFECT_CLIENT_PAUSE);

    effect->client_pause.id = client;
    effect->client_pause.paused = on;
}

static void client_start(void *context, const struct op *op, uint64_t token)
{
    struct node *node = node_of(context);
    quorum_start(node->quorum, node->now, op, token);
}

static void client_txn_start(void *context, const struct txn_request *request, uint64_t token)
{
    struct node *node = node_of(context);
    quorum_txn_start(node->quorum, node->now, request, token);
}

static struct quorum *client_quorum(void *context)
{
    return node_of(context)->quorum;
}

static void client_list(void *context, const struct list_query *query, uint64_t token)
{
    struct node *node = node_of(context);
    quorum_scan_keys(node->quorum, node->now, query, token);
}

static void client_count(void *context, uint32_t timeout_ms, uint64_t token)
{
    struct node *node = node_of(context);
    quorum_count_keys(node->quorum, node->now, timeout_ms, token);
}

static void client_stamp(void *context, const struct stamp_query *query, uint64_t token)
{
    struct node *node = node_of(context);
    quorum_get_timestamp(node->quorum, node->now, query, token);
}

static void client_verify(void *context, uint32_t first, uint32_t last, struct verify_result *out)
{
    struct node *node = node_of(context);
    quorum_verify(node->quorum, node->now, first, last, out);
}

static bool client_repair(void *context, uint16_t partition)
{
    struct node *node = node_of(context);
    return quorum_rebuild(node->quorum, node->now, partition);
}

static void client_change(void *context, const struct change_request *wish,
                          struct change_result *out)
{
    operator_change(node_of(context), wish, out);
}

static uint32_t client_scrub(void *context, uint16_t first, uint16_t last)
{
    struct node *node = node_of(context);
    return quorum_scrub(node->quorum, node->now, first, last);
}

static const char *client_plan(void *context, const struct change_request *wish, struct buf *out)
{
    struct node *node = node_of(context);
    const char *problem = change_request_error(&node->topology.known, wish);

    if (problem == NULL) {
        plan_put(node, wish, out);
    }
    return problem;
}

static const struct view *client_view(void *context)
{
    return view_of(node_of(context));
}

static void client_quorum_stats(void *context, struct quorum_stats *out)
{
    quorum_stats(node_of(context)->quorum, out);
}

static const struct shell_stats *client_shell_stats(void *context)
{
    return &node_of(context)->shell;
}

/* A keyed hash of a counter: as hard to guess as the seed, which nobody is shown. */
static void client_random(void *context, uint8_t *out, size_t size)
{
    struct node *node = context;
    uint8_t block[32];

    for (size_t at = 0; at < size; at += sizeof(block)) {
        char counter[40];
        snprintf(counter, sizeof(counter), "client random %llu",
                 (unsigned long long)node->random_count++);
        hash_hmac_sha256((struct bytes){node->seed, sizeof(node->seed)}, bytes_of(counter), block);
        memcpy(out + at, block, MIN(sizeof(block), size - at));
    }
}

static void client_log(void *context, enum log_level level, const char *text)
{
    node_log(node_of(context), level, "%s", text);
}

static void client_stop(void *context)
{
    stop_begin(node_of(context));
}

struct clients_io io_of_clients(struct node *node)
{
    return (struct clients_io){
        .context = node,
        .send = client_send,
        .keep = client_keep,
        .push = client_push,
        .pass = client_pass,
        .publish = client_publish,
        .may_publish = client_may_publish,
        .count_subscribers = client_listeners,
        .close = client_close,
        .pause = client_pause,
        .start = client_start,
        .txn_start = client_txn_start,
        .quorum = client_quorum,
        .list = client_list,
        .count = client_count,
        .stamp = client_stamp,
        .change = client_change,
        .plan = client_plan,
        .recover = recover_members,
        .view = client_view,
        .verify = client_verify,
        .scrub = client_scrub,
        .repair = client_repair,
        .quorum_stats = client_quorum_stats,
        .shell_stats = client_shell_stats,
        .random = client_random,
        .log = client_log,
        .stop = client_stop,
        .clock_ns = node->clock_ns,
    };
}
