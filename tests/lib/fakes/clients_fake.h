/* tests/lib/fakes/clients_fake.h - a fake node around `struct clients`, with a map in place of the
 * cluster.
 *
 * An operation is answered either at once, from inside clients_io.query, or later in an order that
 * the test chooses. The output of each client is collected in a buffer. Time is virtual. */
#pragma once

#include "base/hash.h"
#include "base/prng.h"
#include "base/refbuf.h"
#include "keyspace/snapshot/request.h"
#include "keyspace/undo/kept_flush.h"
#include "quorum/record/key.h"
#include "redis/acl/catalog.h"
#include "redis/command/clients.h"
#include "redis/host/event_log.h"
#include "redis/session/env.h"
#include "ring/placement/place.h"
#include "ring/slot.h"
#include "tests/lib/unit.h"
#include "txn/scheduler/view.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    FAKE_CLIENTS_MAX = 128,
    FAKE_KEYS_MAX = 4096,
    FAKE_PENDING_MAX = 4096,
    FAKE_MEMBERS = 3,
    FAKE_LARGE = 100 /* A pub/sub message of this many bytes counts as large. */
};

struct fake_client {
    struct buf out;
    bool closed, paused;
    unsigned sends, pauses;
};

struct fake_value {
    uint8_t *key, *value;
    size_t key_size, value_size;
    int64_t expiry_ms;
    uint64_t timestamp;
    uint8_t type;
};

/* A query that has not been answered, with copies of its arguments. */
struct fake_pending {
    enum cluster_query_kind kind;
    struct callback waiter;
    /* A transaction has its program in op.value and its token in op.key. A catalog, or the key of
     * a snapshot request, is in op.value. */
    struct op op;
    struct list_query query;
    uint64_t stream;         /* Of a transaction. */
    enum server_topic topic; /* Of a query to other servers. Its body is in op.value. */
};

struct fake {
    struct clients *clients;
    struct options options;
    struct bytes users_file; /* Its content, for fake_start. */
    struct budget budget;
    struct cluster_view view;
    struct view_member members[FAKE_MEMBERS];
    struct place place;
    struct configuration agreed;
    struct shell_stats shell;
    struct prng prng;
    struct now now;
    struct fake_client of[FAKE_CLIENTS_MAX];
    struct fake_value values[FAKE_KEYS_MAX];
    unsigned values_count;
    struct fake_pending pending[FAKE_PENDING_MAX];
    unsigned pending_count, pending_peak;
    bool lacks_space;        /* Transactions find too few replicas above disk-reserve. */
    bool later;              /* Operations stay pending until fake_answer. */
    bool delays_range_locks; /* The lock of a flush waits like any other query. */
    bool stopped;
    bool counted; /* Reads report that the value has been incremented. */
    /* If not 0: a read that may omit its value does so, and reports this size. */
    uint32_t omitted_size;
    unsigned started, logged;
    struct arena kept;
    unsigned pushed, published;
    size_t pushed_more;
    bool full;                   /* The links to other nodes cannot take messages. */
    bool large_leaves;           /* A large message is in flight to other nodes. */
    uint64_t large_number;       /* The number of the last large message. */
    uint32_t remote_subscribers; /* Of every channel. */
    struct buf other_nodes;      /* A log of the messages sent to other nodes. */
    struct buf audit;            /* The lines of the audit log. */
    struct op last;              /* The last operation. Its borrowed fields are invalid. */
    /* The outcome of operations on `outcome_key`, or of all operations if that is NULL. */
    enum outcome outcome;
    const char *outcome_key;
    unsigned transactions;          /* The number of transactions among `started`. */
    struct txn_request last_txn;    /* The last transaction. Its borrowed fields are invalid. */
    enum outcome txn_outcome;       /* If set: the outcome of every transaction. */
    uint64_t batch;                 /* txn_result.batch of the following results. */
    struct buf token, token_output; /* The last idempotency token, and its output. */
    unsigned subscriptions;
    bool is_provisional; /* Of the last transaction's output. */
    uint8_t needed, got;
    struct version siblings[8];
    uint32_t siblings_count;
    struct seen_dot context[300];
    uint32_t context_count;
    uint64_t clock;
    struct change_result change;  /* The result of any membership change. */
    struct change_request wished; /* The last requested change. */
    unsigned accepted;            /* The number of accepted RF.RECOVER requests. */
    struct verify_result verified;
    uint64_t (*clock_ns)(void);
    uint32_t spare_us;
    struct fake *second; /* If not NULL: the node that responds about the clients of n2. */
};

static inline struct bytes fake_copy(struct bytes bytes)
{
    uint8_t *copy = mem_alloc(bytes.size + 1);
    if (bytes.size > 0) {
        memcpy(copy, bytes.data, bytes.size);
    }
    return (struct bytes){copy, bytes.size};
}

static inline void fake_io_send(void *context, uint64_t client, struct bytes bytes)
{
    struct fake *fake = context;
    ck_assert(client < FAKE_CLIENTS_MAX);
    ck_assert(!fake->of[client].closed);
    fake->of[client].sends++;
    buf_put_bytes(&fake->of[client].out, bytes);
}

static inline struct bytes fake_io_keep(void *context, struct bytes bytes)
{
    struct fake *fake = context;
    return arena_copy_bytes(&fake->kept, bytes);
}

static inline void fake_io_push(void *context, uint64_t client, struct bytes kept, size_t more)
{
    struct fake *fake = context;
    fake->pushed++;
    fake->pushed_more = more;
    fake_io_send(context, client, kept);
}

static inline void fake_io_pass(void *context, uint64_t client, struct refbuf *share,
                                struct bytes bytes)
{
    ck_assert(refbuf_contains(share, bytes));
    fake_io_send(context, client, bytes);
}

static inline struct published fake_io_publish(void *context, const struct publication *publication)
{
    struct fake *fake = context;
    fake->published++;
    buf_printf(&fake->other_nodes, "%d:%.*s=%.*s ", (int)publication->kind,
               (int)publication->channel.size, publication->channel.data,
               (int)publication->message.size, publication->message.data);
    return (struct published){
        .large_number = publication->message.size >= FAKE_LARGE ? ++fake->large_number : 0};
}

static inline void fake_io_set_subscribers(void *context, enum channel_kind kind, struct bytes name,
                                           uint32_t count)
{
    (void)context, (void)kind, (void)name, (void)count;
}

static inline uint64_t fake_io_count_subscribers(void *context, enum channel_kind kind,
                                                 struct bytes channel, struct member_set *where)
{
    (void)kind, (void)channel, (void)where;
    return ((const struct fake *)context)->remote_subscribers;
}

static inline bool fake_io_orders_messages(void *context)
{
    return ((const struct fake *)context)->remote_subscribers > 0;
}

static inline bool fake_io_may_publish(void *context, size_t size, uint64_t last)
{
    const struct fake *fake = context;
    bool waits = size >= FAKE_LARGE || last == fake->large_number;
    return !fake->full && !(fake->large_leaves && waits);
}

static inline void fake_io_close(void *context, uint64_t client)
{
    struct fake *fake = context;
    ck_assert(!fake->of[client].closed);
    fake->of[client].closed = true;
}

static inline void fake_io_pause(void *context, uint64_t client, bool on)
{
    struct fake *fake = context;
    ck_assert(fake->of[client].paused != on);
    fake->of[client].paused = on;
    fake->of[client].pauses++;
}

static inline struct fake_value *fake_find(struct fake *fake, struct bytes key)
{
    for (unsigned i = 0; i < fake->values_count; i++) {
        struct fake_value *value = fake->values + i;
        if (bytes_equal((struct bytes){value->key, value->key_size}, key)) {
            return value;
        }
    }
    return NULL;
}

static inline bool fake_live(const struct fake *fake, const struct fake_value *value)
{
    return value != NULL && value->value != NULL &&
           (value->expiry_ms == 0 || value->expiry_ms > fake->now.wall_ms);
}

static inline void fake_write(struct fake *fake, const struct op *op, struct fake_value *value)
{
    if (value == NULL) {
        ck_assert(fake->values_count < FAKE_KEYS_MAX);
        value = fake->values + fake->values_count++;
        memset(value, 0, sizeof(*value));
        struct bytes key = fake_copy(op->key);
        value->key = (uint8_t *)(uintptr_t)key.data;
        value->key_size = key.size;
    }
    mem_free(value->value);
    value->value = NULL;
    value->type = VALUE_STRING;
    if (op->kind == OP_SET || op->kind == OP_CAUSAL_SET || op->kind == OP_INCREMENT) {
        struct bytes copy = fake_copy(op->value);
        value->value = (uint8_t *)(uintptr_t)copy.data;
        value->value_size = copy.size;
        if (!op->keep_expiry) {
            value->expiry_ms = op->expiry_ms;
        }
    }
    value->timestamp = ++fake->clock << 16;
}

/* FLUSHDB, FLUSHALL in one partition. */
static inline void fake_clear(struct fake *fake, struct bytes key)
{
    uint32_t partitions = fake->place.partitions_count;
    for (unsigned i = 0; i < fake->values_count; i++) {
        struct fake_value *value = fake->values + i;
        struct bytes name = {value->key, value->key_size};
        bool same =
            slot_partition(key_slot(name), partitions) == slot_partition(key_slot(key), partitions);
        if (same &&
            (key_database(key) == KEY_DATABASE_ALL || key_database(key) == key_database(name))) {
            mem_free(value->value);
            value->value = NULL;
        }
    }
}

static inline bool fake_fails(const struct fake *fake, const struct op *op)
{
    struct key_parts parts;
    ck_assert_int_eq(key_decode(op->key, &parts), OK);
    return fake->outcome != OUTCOME_DONE &&
           (fake->outcome_key == NULL || bytes_equal(parts.user, bytes_of(fake->outcome_key)));
}

static inline void fake_do(struct fake *fake, const struct op *op, struct callback waiter)
{
    struct fake_value *value = fake_find(fake, op->key);
    bool fails = fake_fails(fake, op);
    struct op_result result = {
        .outcome = fails ? fake->outcome : OUTCOME_DONE,
        .plain = !fake->counted,
        .slot = key_slot(op->key),
        .needed = fake->needed,
        .got = fake->got,
        .waited_ms = fails ? op->timeout_ms : 0,
        .siblings = fake->siblings,
        .siblings_count = fake->siblings_count,
        .context = fake->context,
        .context_count = fake->context_count,
    };
    struct bytes old = {NULL, 0};
    if (!fails && fake_live(fake, value)) {
        result.found = true;
        result.expiry_ms = value->expiry_ms;
        result.timestamp = value->timestamp;
        result.type = value->type;
        result.removed = 1;
        old = fake_copy((struct bytes){value->value, value->value_size});
        result.omitted_size = op->omitted_size_min > 0 ? fake->omitted_size : 0;
        if (result.omitted_size == 0) {
            result.value = old;
        }
    }
    if (key_is_range_tombstone(op->key) && !fails) {
        fake_clear(fake, op->key);
    } else if (!fails && op->kind != OP_GET && op->kind != OP_CAUSAL_GET &&
               op->kind != OP_EXPLAIN) {
        fake_write(fake, op, value);
        if (op->kind == OP_INCREMENT) {
            result.value = op->value; /* Every counter starts at 0. */
        }
        result.timestamp = fake->clock << 16;
    }
    callback_run(&waiter, &result);
    mem_free((void *)(uintptr_t)old.data);
}

static inline int fake_by_position(const void *a, const void *b)
{
    const struct fake_value *const *x = a;
    const struct fake_value *const *y = b;
    uint64_t p = key_position((struct bytes){(*x)->key, (*x)->key_size});
    uint64_t q = key_position((struct bytes){(*y)->key, (*y)->key_size});
    return p < q ? -1 : p > q;
}

static inline void fake_list(struct fake *fake, const struct list_query *query,
                             struct callback waiter)
{
    static const uint8_t STRINGS[FAKE_KEYS_MAX] = {VALUE_STRING};
    struct list_result result = {
        .outcome = fake->outcome, .types = STRINGS, .position_next = query->position_end};
    struct fake_value *sorted[FAKE_KEYS_MAX];
    struct bytes keys[FAKE_KEYS_MAX];
    unsigned count = 0;
    for (unsigned i = 0; i < fake->values_count; i++) {
        struct fake_value *value = fake->values + i;
        uint64_t position = key_position((struct bytes){value->key, value->key_size});
        bool in_range = position >= query->position && position < query->position_end;
        if (fake_live(fake, value) && in_range && value->key[2] == query->database) {
            sorted[count++] = value;
        }
    }
    qsort(sorted, count, sizeof(sorted[0]), fake_by_position);
    for (unsigned i = 0; i < count; i++) {
        struct key_parts parts;
        uint64_t position = key_position((struct bytes){sorted[i]->key, sorted[i]->key_size});
        if (i >= query->count_max && position != result.position_next) {
            result.position_next = position;
            break;
        }
        ck_assert_int_eq(key_decode((struct bytes){sorted[i]->key, sorted[i]->key_size}, &parts),
                         OK);
        keys[result.keys_count++] = parts.user;
        if (i + 1 == query->count_max) {
            result.position_next = position; /* More keys at this position may follow. */
        }
        if (i + 1 == count) {
            result.position_next = query->position_end;
        }
    }
    result.keys = keys;
    callback_run(&waiter, &result);
}

static inline void fake_count(struct fake *fake, struct callback waiter)
{
    struct count_result result = {.outcome = fake->outcome};
    for (unsigned i = 0; i < fake->values_count; i++) {
        if (fake_live(fake, fake->values + i)) {
            result.keys[fake->values[i].key[2]]++;
            result.expires[fake->values[i].key[2]] += fake->values[i].expiry_ms != 0;
        }
    }
    callback_run(&waiter, &result);
}

static inline void fake_io_verify(void *context, uint32_t first, uint32_t last,
                                  struct verify_result *out)
{
    ck_assert_uint_le(first, last);
    *out = ((struct fake *)context)->verified;
}

static inline void fake_io_change(void *context, const struct change_request *wish,
                                  struct change_result *out)
{
    struct fake *fake = context;
    fake->wished = *wish;
    *out = fake->change;
}

static inline void fake_io_compact(void *context, bool starts)
{
    ((struct fake *)context)->shell.compaction.state =
        starts ? COMPACTION_RUNNING : COMPACTION_CANCELLED;
}

static inline uint32_t fake_io_scrub(void *context, uint16_t first, uint16_t last)
{
    MAYBE(context == NULL);
    return last - first + 1U;
}

static inline const char *fake_io_plan(void *context, const struct change_request *wish,
                                       struct buf *out)
{
    ((struct fake *)context)->wished = *wish;
    buf_printf(out, "copies:1\n");
    return wish->kind == CHANGE_REMOVE ? "no member has this name" : NULL;
}

static inline const char *fake_io_recover(void *context, bool accept, struct buf *out)
{
    struct fake *fake = context;
    buf_printf(out, "lost: n2 n3\n");
    fake->accepted += accept;
    return fake->change.problem;
}

static inline bool fake_io_repair(void *context, uint16_t partition)
{
    MAYBE(context == NULL);
    return partition % 2 == 0;
}

/* The state of one execution of a transaction. */
struct fake_txn {
    struct fake *fake;
    struct txn_view *view;
};

static inline void fake_load(void *context, uint32_t index, struct bytes key)
{
    struct fake_txn *txn = context;
    const struct fake_value *value = fake_find(txn->fake, key);
    struct txn_record record = {.key = key, .live = fake_live(txn->fake, value)};

    MAYBE(index == 0);
    if (record.live) {
        record.value = (struct bytes){value->value, value->value_size};
        record.type = value->type;
        record.expiry_ms = value->expiry_ms;
        record.stamp.timestamp = value->timestamp;
    }
    txn_view_supply(txn->view, &record);
}

/* The fake executes a transaction in one call, so it cannot wait for a nested call. */
static inline enum outcome fake_refuse_wait(void *context, enum txn_wait_event event)
{
    MAYBE(context == NULL);
    if (event == TXN_WAIT_FIXED_DEADLINE || event == TXN_WAIT_UNTIL_APPLIED) {
        return OUTCOME_DONE;
    }
    ck_assert_int_eq(event, TXN_WAIT_BEGIN);
    return OUTCOME_BUSY;
}

/* Return the outcome that fake->txn_outcome or fake->outcome gives to a transaction. */
static inline enum outcome fake_txn_outcome(const struct fake *fake, const struct txn_view *view)
{
    for (uint32_t i = 0; i < txn_view_count(view); i++) {
        if (fake_fails(fake, &(struct op){.key = txn_view_entry(view, i)->key})) {
            return fake->outcome;
        }
    }
    return fake->txn_outcome != OUTCOME_DONE ? fake->txn_outcome : txn_view_outcome(view);
}

static inline bool fake_has_space(void *context, struct bytes key, enum disk_space fullest)
{
    (void)key, (void)fullest;
    return !((const struct fake_txn *)context)->fake->lacks_space;
}

static inline enum outcome fake_execute(struct fake *fake, struct bytes program, struct buf *output)
{
    struct fake_txn txn = {.fake = fake};
    enum txn_execution end;
    struct prng prng;

    prng_init(&prng, program.size);
    txn.view = txn_view_new(&(struct txn_view_options){.now_ms = fake->now.wall_ms,
                                                       .prng = &prng,
                                                       .load = fake_load,
                                                       .wait = fake_refuse_wait,
                                                       .has_space = fake_has_space,
                                                       .context = &txn});
    do {
        end = clients_txn_execute(fake->clients, fake->now, program, txn.view, output);
    } while (end == TXN_EXECUTION_YIELD);
    enum outcome outcome = fake_txn_outcome(fake, txn.view);
    fake->is_provisional = txn_view_is_provisional(txn.view);
    for (uint32_t i = 0; i < txn_view_count(txn.view); i++) {
        const struct txn_view_entry *entry = txn_view_entry(txn.view, i);
        if (entry->written && outcome == OUTCOME_DONE && end == TXN_EXECUTION_DONE) {
            struct op op = {.kind = entry->live ? OP_SET : OP_DEL,
                            .key = entry->key,
                            .value = entry->value->bytes,
                            .expiry_ms = entry->value->expiry_ms};
            fake_write(fake, &op, fake_find(fake, op.key));
            fake_find(fake, op.key)->type = entry->value->type;
        }
    }
    txn_view_free(txn.view);
    return outcome;
}

static inline void fake_transact(struct fake *fake, struct bytes program, struct bytes id,
                                 struct callback waiter)
{
    struct txn_result result = {.replayed =
                                    id.size > 0 && bytes_equal(id, buf_bytes(&fake->token))};
    struct buf output;

    buf_init(&output, (size_t)1 << 31);
    if (result.replayed) {
        buf_put_bytes(&output, buf_bytes(&fake->token_output));
    } else {
        result.outcome = fake_execute(fake, program, &output);
    }
    if (id.size > 0 && result.outcome == OUTCOME_DONE && !fake->is_provisional) {
        buf_clear(&fake->token);
        buf_clear(&fake->token_output);
        buf_put_bytes(&fake->token, id);
        buf_put_bytes(&fake->token_output, buf_bytes(&output));
    }
    result.output = buf_bytes(&output);
    result.batch = fake->batch;
    callback_run(&waiter, &result);
    buf_release(&output);
}

static inline bool fake_io_subscribe(void *context, struct bytes key)
{
    ck_assert(key.size > 0);
    ((struct fake *)context)->subscriptions++;
    return true;
}

static inline void fake_io_unsubscribe(void *context, struct bytes key)
{
    ck_assert(key.size > 0);
    ck_assert(((struct fake *)context)->subscriptions-- > 0);
}

static const struct event_log FAKE_EVENTS;

static inline const struct cluster_view *fake_io_view(void *context)
{
    return &((struct fake *)context)->view;
}

static inline uint32_t fake_io_incoming(void *context, uint16_t member)
{
    return fake_io_view(context)->members[member].incoming;
}

static inline void fake_io_stats(void *context, struct quorum_stats *out)
{
    (void)context;
    memset(out, 0, sizeof(*out));
}

static inline const struct shell_stats *fake_io_shell(void *context)
{
    return &((struct fake *)context)->shell;
}

static inline void fake_io_record_backup_damage(void *context, uint64_t count)
{
    (void)context;
    (void)count;
}

static inline bool fake_io_record_backup(void *context, uint64_t wall_ms)
{
    return wall_ms <= (uint64_t)((struct fake *)context)->now.wall_ms;
}

static inline void fake_io_random(void *context, uint8_t *out, size_t size)
{
    struct fake *fake = context;
    for (size_t i = 0; i < size; i++) {
        out[i] = (uint8_t)prng_below(&fake->prng, 256);
    }
}

static inline void fake_io_log(void *context, enum log_level level, const char *text)
{
    struct fake *fake = context;
    ck_assert(strlen(text) > 0);
    fake->logged++;
    if (level == LOG_AUDIT) {
        buf_printf(&fake->audit, "%s\n", text);
    }
}

static inline void fake_io_stop(void *context, bool is_now)
{
    (void)is_now;
    ((struct fake *)context)->stopped = true;
}

/* The other nodes send no activity reports, and have no clients unless there is fake->second. */
static inline void fake_servers(struct fake *fake, const struct fake_pending *pending)
{
    const struct bytes none = BYTES_LITERAL("\0\0");
    struct bytes bodies[FAKE_MEMBERS] = {none, none, none};
    bool is_about_clients = pending->topic != SERVER_TOPIC_ACTIVITY;
    struct buf response;

    buf_init(&response, 128 * 1024);
    if (is_about_clients && fake->second != NULL) {
        ck_assert(clients_respond(fake->second->clients, fake->now, pending->topic,
                                  pending->op.value, &response));
        bodies[1] = buf_bytes(&response);
    }
    callback_run(&pending->waiter,
                 &(struct member_responses){bodies, is_about_clients ? FAKE_MEMBERS : 0});
    buf_release(&response);
}

/* Return the next version of the users, or 0 if transactions are set to fail. */
static inline uint64_t fake_reserve_users(const struct fake *fake)
{
    return fake->txn_outcome == OUTCOME_DONE
               ? acl_catalog_version(acl_catalog_installed(fake->clients->acl)) + 1
               : 0;
}

/* Answer a query, and free its copies. */
static inline void fake_run(struct fake *fake, const struct fake_pending *pending)
{
    switch (pending->kind) {
    case CLUSTER_QUERY_OPERATION:
        fake_do(fake, &pending->op, pending->waiter);
        break;
    case CLUSTER_QUERY_TRANSACTION:
        fake_transact(fake, pending->op.value, pending->op.key, pending->waiter);
        break;
    case CLUSTER_QUERY_LIST:
        fake_list(fake, &pending->query, pending->waiter);
        break;
    case CLUSTER_QUERY_COUNT:
        fake_count(fake, pending->waiter);
        break;
    case CLUSTER_QUERY_RANGE_LOCK:
        callback_run(&pending->waiter, &(struct range_result){.outcome = OUTCOME_DONE});
        break;
    case CLUSTER_QUERY_CHANGES:
        callback_run(&pending->waiter, &(struct changes_result){.refusal = CHANGES_NAME_UNKNOWN});
        break;
    case CLUSTER_QUERY_LOG:
        callback_run(&pending->waiter, &(struct log_page){.is_last = true});
        break;
    case CLUSTER_QUERY_FLUSHED:
        callback_run(&pending->waiter, &(struct encoded_reply){0});
        break;
    case CLUSTER_QUERY_SNAPSHOT:
        callback_run(&pending->waiter, &(struct encoded_reply){.body = pending->op.value});
        break;
    case CLUSTER_QUERY_MEMBER_SNAPSHOT:
        ck_abort_msg("the members of the fake hold no snapshots");
    case CLUSTER_QUERY_SHARE_USERS:
        ck_assert(clients_on_users(fake->clients, fake->now, pending->op.value));
        callback_run(&pending->waiter, &(struct users_shared){.has_majority = true});
        break;
    case CLUSTER_QUERY_RESERVE_USERS:
        callback_run(&pending->waiter, &(uint64_t){fake_reserve_users(fake)});
        break;
    case CLUSTER_QUERY_DURABLE:
        callback_run(&pending->waiter, &(bool){true});
        break;
    case CLUSTER_QUERY_SERVERS:
        fake_servers(fake, pending);
        break;
    case CLUSTER_QUERY_BARRIER:
        callback_run(&pending->waiter,
                     &(struct client_counts){.subscribed = fake->remote_subscribers});
        break;
    }
    mem_free((void *)(uintptr_t)pending->op.key.data);
    mem_free((void *)(uintptr_t)pending->op.value.data);
}

static inline void fake_io_query(void *context, const struct cluster_query *query)
{
    struct fake *fake = context;
    struct fake_pending pending = {.kind = query->kind, .waiter = query->waiter};

    switch (query->kind) {
    case CLUSTER_QUERY_OPERATION:
        fake->started++;
        fake->last = pending.op = *query->op;
        break;
    case CLUSTER_QUERY_TRANSACTION:
        fake->started++;
        fake->transactions++;
        fake->last_txn = *query->transaction;
        pending.stream = fake->last_txn.stream;
        pending.op = (struct op){.key = fake->last_txn.token.id, .value = fake->last_txn.program};
        if (query->transaction->reports_batch) {
            callback_run(&query->waiter, NULL);
        }
        break;
    case CLUSTER_QUERY_LIST:
        pending.query = *query->list;
        break;
    case CLUSTER_QUERY_COUNT:
        ck_assert(query->count.timeout_ms > 0);
        break;
    case CLUSTER_QUERY_RANGE_LOCK:
        if (!fake->delays_range_locks) {
            fake_run(fake, &pending);
            return;
        }
        break;
    case CLUSTER_QUERY_CHANGES:
    case CLUSTER_QUERY_LOG:
    case CLUSTER_QUERY_FLUSHED:
    case CLUSTER_QUERY_DURABLE:
    case CLUSTER_QUERY_RESERVE_USERS:
        break;
    case CLUSTER_QUERY_SNAPSHOT:
        pending.op.value = query->snapshot.request->key;
        break;
    case CLUSTER_QUERY_MEMBER_SNAPSHOT:
        callback_run(&query->waiter, &(struct snapshot_member_reply){query->snapshot.member,
                                                                     {.error = "ERR no store"}});
        return;
    case CLUSTER_QUERY_SHARE_USERS:
        pending.op.value = query->catalog;
        break;
    case CLUSTER_QUERY_SERVERS:
        pending.topic = query->server->topic;
        pending.op.value = query->server->body;
        break;
    case CLUSTER_QUERY_BARRIER:
        if (fake->remote_subscribers == 0) { /* No node is awaited. */
            fake_run(fake, &pending);
            return;
        }
        break;
    }
    pending.op.key = fake_copy(pending.op.key);
    pending.op.value = fake_copy(pending.op.value);
    if (!fake->later) {
        fake_run(fake, &pending);
        return;
    }
    ck_assert(fake->pending_count < FAKE_PENDING_MAX);
    fake->pending[fake->pending_count++] = pending;
    fake->pending_peak = MAX(fake->pending_peak, fake->pending_count);
}

/* Answer the index-th pending operation, or the oldest transaction of its stream. */
static inline void fake_answer(struct fake *fake, unsigned index)
{
    ck_assert(index < fake->pending_count);
    for (unsigned i = 0; i < index; i++) {
        uint64_t stream = fake->pending[index].stream;
        if (stream != 0 && fake->pending[i].stream == stream) {
            index = i;
        }
    }
    struct fake_pending pending = fake->pending[index];
    memmove(fake->pending + index, fake->pending + index + 1,
            sizeof(pending) * (fake->pending_count - index - 1));
    fake->pending_count--;
    fake_run(fake, &pending);
}

/* Answer all pending operations, including new ones, in random order. */
static inline void fake_answer_all(struct fake *fake)
{
    while (fake->pending_count > 0) {
        fake_answer(fake, (unsigned)prng_below(&fake->prng, fake->pending_count));
    }
}

static inline void fake_members(struct fake *fake)
{
    struct ring_member members[FAKE_MEMBERS];
    memset(members, 0, sizeof(members));
    for (unsigned i = 0; i < FAKE_MEMBERS; i++) {
        struct view_member *member = fake->members + i;
        snprintf(member->name, sizeof(member->name), "n%u", i + 1);
        snprintf(member->id, sizeof(member->id), "%040u", i + 1);
        snprintf(member->client_host, sizeof(member->client_host), "127.0.0.1");
        snprintf(member->cluster_host, sizeof(member->cluster_host), "127.0.0.1");
        snprintf(member->cluster_ip, sizeof(member->cluster_ip), "127.0.0.1");
        snprintf(member->peer_host, sizeof(member->peer_host), "127.0.0.1");
        member->client_port = (uint16_t)(7001 + i);
        member->cluster_port = (uint16_t)(7101 + i);
        member->peer_port = (uint16_t)(8001 + i);
        member->replica_port = (uint16_t)(7201 + i);
        strcpy(member->replica_host, "127.0.0.1");
        member->weight = 1;
        member->status = MEMBER_ACTIVE;
        member->self = i == 0;
        member->live = member->connected = true;
        snprintf(members[i].name, sizeof(members[i].name), "n%u", i + 1);
        members[i].weight = 1;
    }
    place_init(&fake->place, members, FAKE_MEMBERS, 64 /* partitions */, 3 /* n */, NULL);
    configuration_init(&fake->agreed, FAKE_MEMBERS, 64);
    fake->agreed.number = 1;
    fake->agreed.n = 3;
    fake->agreed.feature_level = fake->agreed.required_level = feature_level_supported();
    for (unsigned i = 0; i < FAKE_MEMBERS; i++) {
        fake->agreed.members[i].ring = members[i];
        fake->agreed.members[i].status = MEMBER_ACTIVE;
        fake->members[i].feature_level = feature_level_supported();
    }
    for (uint32_t p = 0; p < 64; p++) {
        struct configured_set *replicas = &fake->agreed.partitions[p].new;
        replicas->count = 3;
        memcpy(replicas->members, place_replicas(&fake->place, p),
               3 * sizeof(replicas->members[0]));
    }
    fake->view = (struct cluster_view){
        .agreed = &fake->agreed,
        .members = fake->members,
        .members_count = FAKE_MEMBERS,
        .present_count = FAKE_MEMBERS,
        .place = &fake->place,
        .configuration = 1,
        .serving = true,
        .ready = true,
        .cluster_id = {1, 2, 3},
        .context_key = {9, 8, 7},
        .cluster_name = "test",
        .n = 3,
        .r = 2,
        .w = 2,
        .partitions_count = 64,
        .partitions_reachable = 64,
        .map = "................................................................",
    };
}

static inline struct fake *fake_new(uint64_t seed)
{
    struct fake *fake = mem_alloc_zero(1, sizeof(*fake));
    options_init(&fake->options);
    fake->options.requests_max = 4096;
    fake->options.allow_open = ALLOW_OPEN_YES; /* The fake members have no secret. */
    prng_init(&fake->prng, seed);
    arena_init(&fake->kept, 4096);
    buf_init(&fake->other_nodes, 1 << 20);
    buf_init(&fake->audit, SIZE_MAX);
    buf_init(&fake->token, 1 << 20);
    buf_init(&fake->token_output, 1 << 20);
    fake->now = (struct now){.ns = 1000000000, .wall_ms = 1700000000123};
    fake->needed = 2;
    fake->got = 1;
    fake_members(fake);
    for (unsigned i = 0; i < FAKE_CLIENTS_MAX; i++) {
        buf_init(&fake->of[i].out, (size_t)1 << 30);
    }
    return fake;
}

/* Create the client side. A test changes fake->options before this call. */
static inline void fake_start(struct fake *fake)
{
    struct clients_io io = {
        .context = fake,
        .now = &fake->now,
        .send = fake_io_send,
        .keep = fake_io_keep,
        .push = fake_io_push,
        .pass = fake_io_pass,
        .budget = &fake->budget,
        .publish = fake_io_publish,
        .set_subscribers = fake_io_set_subscribers,
        .count_subscribers = fake_io_count_subscribers,
        .orders_messages = fake_io_orders_messages,
        .may_publish = fake_io_may_publish,
        .close = fake_io_close,
        .pause = fake_io_pause,
        .query = fake_io_query,
        .subscribe = fake_io_subscribe,
        .unsubscribe = fake_io_unsubscribe,
        .events = &FAKE_EVENTS,
        .view = fake_io_view,
        .incoming = fake_io_incoming,
        .verify = fake_io_verify,
        .compact = fake_io_compact,
        .scrub = fake_io_scrub,
        .repair = fake_io_repair,
        .record_backup_damage = fake_io_record_backup_damage,
        .record_backup = fake_io_record_backup,
        .change = fake_io_change,
        .plan = fake_io_plan,
        .recover = fake_io_recover,
        .quorum_stats = fake_io_stats,
        .shell_stats = fake_io_shell,
        .random = fake_io_random,
        .log = fake_io_log,
        .stop = fake_io_stop,
        .clock_ns = fake->clock_ns,
        .spare_us = &fake->spare_us,
        .delivered_ns = &fake->now.ns,
    };
    fake->budget.limit = &fake->options.clients_max_bytes;
    fake->clients = clients_new(&fake->options, fake->users_file, &io, fake->now, 42);
}

static inline void fake_free(struct fake *fake)
{
    clients_free(fake->clients);
    for (unsigned i = 0; i < fake->pending_count; i++) {
        mem_free((void *)(uintptr_t)fake->pending[i].op.key.data);
        mem_free((void *)(uintptr_t)fake->pending[i].op.value.data);
    }
    for (unsigned i = 0; i < fake->values_count; i++) {
        mem_free(fake->values[i].key);
        mem_free(fake->values[i].value);
    }
    for (unsigned i = 0; i < FAKE_CLIENTS_MAX; i++) {
        buf_release(&fake->of[i].out);
    }
    place_release(&fake->place);
    configuration_release(&fake->agreed);
    arena_release(&fake->kept);
    buf_release(&fake->other_nodes);
    buf_release(&fake->audit);
    buf_release(&fake->token);
    buf_release(&fake->token_output);
    mem_free(fake);
}

static inline void fake_open(struct fake *fake, uint64_t client, enum listener_mode listener_mode)
{
    clients_on_open(fake->clients, fake->now, client, listener_mode, "127.0.0.1:50000");
}

static inline void fake_send_bytes(struct fake *fake, uint64_t client, struct bytes bytes)
{
    clients_on_bytes(fake->clients, fake->now, client, bytes);
}

static inline void fake_send(struct fake *fake, uint64_t client, const char *text)
{
    fake_send_bytes(fake, client, bytes_of(text));
}

/* Return the client's output since the last call, in a static buffer. */
static inline const char *fake_read(struct fake *fake, uint64_t client)
{
    static char text[1 << 20];
    struct buf *out = &fake->of[client].out;
    size_t size = MIN(out->size, sizeof(text) - 1);
    if (size > 0) {
        memcpy(text, out->data, size);
    }
    text[size] = '\0';
    buf_clear(out);
    return text;
}

/* Send one inline command and return the output that it produces at once. */
static inline const char *fake_ask(struct fake *fake, uint64_t client, const char *line)
{
    fake_read(fake, client);
    fake_send(fake, client, line);
    fake_send(fake, client, "\r\n");
    return fake_read(fake, client);
}

/* Return a started fake with client 1 connected in this mode. */
static inline struct fake *fake_ready(enum listener_mode listener_mode)
{
    struct fake *fake = fake_new(1);
    fake_start(fake);
    fake_open(fake, 1, listener_mode);
    return fake;
}

/* Return a fake like fake_ready, whose databases have consistency = quorum. */
static inline struct fake *fake_ready_quorum(enum listener_mode listener_mode)
{
    struct fake *fake = fake_ready(listener_mode);
    fake->options.consistency = CONSISTENCY_QUORUM;
    return fake;
}

/* Assert the exact reply to one command. */
static inline void expect_of(struct fake *fake, uint64_t client, const char *line,
                             const char *reply)
{
    const char *got = fake_ask(fake, client, line);
    ck_assert_msg(strcmp(got, reply) == 0, "%s: %s", line, got);
}

static inline void expect(struct fake *fake, const char *line, const char *reply)
{
    expect_of(fake, 1, line, reply);
}

/* Assert the beginning of client 1's reply to one command. */
static inline void expect_prefix(struct fake *fake, const char *line, const char *prefix)
{
    const char *got = fake_ask(fake, 1, line);
    ck_assert_msg(strncmp(got, prefix, strlen(prefix)) == 0, "%s: %s", line, got);
}
