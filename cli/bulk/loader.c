/* cli/bulk/loader.c - writes many commands to a cluster, pipelined over all its nodes. */
#include "cli/bulk/loader.h"

#include "base/escape.h"
#include "base/list.h"
#include "cli/bulk/capacity.h"
#include "cli/bulk/key_sample.h"
#include "cli/bulk/pace.h"
#include "client/clock.h"
#include "client/nodes.h"
#include "client/retry.h"
#include "config/options.h"
#include "quorum/record/bulk.h"
#include "quorum/record/key.h"
#include "redis/rdb/file.h"
#include "redis/resp/spec.h"
#include "ring/slot.h"

#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/socket.h>

enum {
    WINDOW_PER_NODE = 1024, /* The default of client-pipeline-max. */
    WINDOW_SIZE_MAX = 16 << 20,
    BULK_BATCH_SIZE = 128 << 10,
    BULK_WINDOW_PER_NODE = 1 << 20, /* In bytes. */
    BULK_ATTEMPTS_MAX = 3,          /* Then the keys take ordinary commands. */
    TICK_MS = 50,
    PACE_TICK_MS = 2,
    PAUSE_MS = 100, /* Before a retry, for each attempt so far. */
    PAUSE_MAX_MS = 1000,
    SILENCE_MS = 20 * 1000,  /* A node replies to a transaction within 15 s by default. */
    GIVE_UP_MS = 120 * 1000, /* This must be well below txn-token-ttl-s. */
    KEY_SHOWN_MAX = 1024,
    LOST_KEYS_SHOWN_MAX = 20,
    EVICTIONS_PERIOD_MS = 1000,
    SETTLE_MS = 100, /* The nodes report their sizes and evictions to each other more often. */
    SETTLE_ROUNDS_MAX = 20,     /* A node measures its disk within so many rounds. */
    CLOCK_SLACK_MS = 60 * 1000, /* Clocks that differ by more are wrong. */
    /* A node runs a connection's plain SETs concurrently and commits its transactions together, but
     * each switch between the two kinds waits. Each kind therefore has its own connection, and so
     * have the reads of loader_ask. */
    KINDS_COUNT = 3,
    LINKS_COUNT = NODES_COUNT_MAX * OPTIONS_DATABASES_COUNT * KINDS_COUNT,
};

/* One or more commands that are sent and repeated together. */
struct request {
    struct list item; /* In a link's `requests`, or in the loader's `waiting`. */
    unsigned database;
    unsigned node;       /* The preferred node, modulo their number. */
    bool is_set;         /* The command is SET or RF.BULKWRITE. */
    bool keeps_reply;    /* The last reply goes to the caller. */
    bool has_token;      /* The cluster applies it at most once. */
    bool must_repeat;    /* A reply of this attempt was a temporary error. */
    bool is_divisible;   /* The caller can do the same work with smaller requests. */
    bool is_probe;       /* The command is the EXISTS of loader_probe. */
    bool only_reads;     /* It is no write. */
    bool was_uncertain;  /* An earlier attempt may have been applied, or may still be. */
    struct buf *refused; /* Of loader_try, or the declined entries of a batch. */
    const struct loader_answer *answer; /* Of loader_ask. */
    size_t batch_size; /* Of RF.BULKWRITE, whose batch ends the command; otherwise 0. */
    uint32_t batch_keys;
    uint32_t commands_count, replies_left, attempts;
    uint64_t failed_ms; /* The monotonic time of the first failure. */
    uint64_t sent_ms;   /* The monotonic time of the last retry. */
    uint64_t due_ms;    /* The monotonic time of the next attempt. */
    size_t size, key_size;
    uint8_t text[]; /* The encoded commands, and then the key or the note of loader_try. */
};

/* A connection for one node, database and kind of command. */
struct link {
    struct redis_client *client; /* NULL if it is closed. */
    struct list item;            /* In the loader's `open_links`. */
    struct list requests;        /* The requests that await replies, in order. */
    unsigned node;
    uint64_t active_ms; /* The monotonic time of the last traffic. */
};

struct loader {
    struct loader_options options;
    struct nodes nodes;
    struct link links[LINKS_COUNT];
    struct list open_links;
    struct list waiting;                  /* The requests that will be repeated. */
    size_t requests_count, requests_size; /* All requests that exist. */
    struct buf scratch;
    struct {
        struct buf entries; /* The batch that is being filled. */
        uint32_t count;
        size_t partition;
        unsigned node; /* The node of the last batch. */
        struct buf declined;
    } bulk;
    struct pace pace;
    struct loader_answer on_backlog;
    redisReply *reply;  /* The result of the current call. */
    unsigned call_node; /* The node that has answered the last call. */
    uint64_t token_prefix[2], tokens_count;
    void (*on_uncertain)(void *context, unsigned database, struct bytes key);
    void *uncertain_context;
    struct capacity capacity; /* The last reading. */
    uint64_t capacity_ms;     /* Its monotonic time. */
    struct capacity_use use;
    uint64_t evicted_count;    /* The evictions that may have hit expected keys. */
    uint64_t reported_evicted; /* Those of them that were printed. */
    bool may_miss_evictions;   /* The counts are hidden from the user, or have begun again. */
    struct key_sample sample;
    bool has_unsampled_keys;               /* Some expected keys were not offered to the sample. */
    uint16_t occupied_databases;           /* Those that had keys at the start, as bits. */
    int64_t began_ms;                      /* By the cluster's clock. */
    int64_t clock_lead_ms, source_lead_ms; /* Over the clock of this machine. */
    uint64_t failures_count, kept_count, tick_ms;
    bool requires_order, is_stopped;
    struct progress progress;
    char size_error[128];
};

/* ---- Messages ---- */

/* An error of a node can repeat bytes of the input, which must not control the terminal. */
static void print(struct loader *loader, const char *format, va_list arguments)
{
    char text[4096];

    vsnprintf(text, sizeof(text), format, arguments);
    escape_message(text, "\n");
    progress_clear(&loader->progress);
    fprintf(stderr, "ringfort %s: %s\n", loader->options.subcommand, text);
}

void loader_warn(struct loader *loader, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    print(loader, format, arguments);
    va_end(arguments);
}

void loader_report(struct loader *loader, const char *format, ...)
{
    va_list arguments;

    loader->failures_count++;
    va_start(arguments, format);
    print(loader, format, arguments);
    va_end(arguments);
}

void loader_stop(struct loader *loader, const char *format, ...)
{
    va_list arguments;

    if (!loader->is_stopped) {
        loader->is_stopped = true;
        va_start(arguments, format);
        print(loader, format, arguments);
        va_end(arguments);
    }
}

/* The key is quoted as redis-cli accepts it. */
void loader_warn_key(struct loader *loader, uint64_t database, struct bytes key, const char *text)
{
    struct buf name;

    buf_init(&name, SIZE_MAX);
    escape_put(&name, (struct bytes){key.data, MIN(key.size, (size_t)KEY_SHOWN_MAX)}, ESCAPE_BINARY,
               "\"\\");
    buf_put_u8(&name, '\0');
    progress_clear(&loader->progress);
    fprintf(stderr, "ringfort %s: database %" PRIu64 ", key \"%s\"%s: %s\n",
            loader->options.subcommand, database, (const char *)name.data,
            key.size > KEY_SHOWN_MAX ? "..." : "", text);
    buf_release(&name);
}

void loader_report_key(struct loader *loader, uint64_t database, struct bytes key,
                       const char *reason)
{
    loader->failures_count++;
    loader_warn_key(loader, database, key, reason);
}

bool loader_is_quorum_database(const struct loader *loader, uint64_t database)
{
    return database < OPTIONS_DATABASES_COUNT &&
           (loader->nodes.quorum_databases >> database & 1) != 0;
}

size_t loader_collection_size_max(const struct loader *loader)
{
    return loader->nodes.collection_size_max;
}

unsigned loader_feature_level(const struct loader *loader)
{
    return loader->nodes.feature_level;
}

bool loader_is_redis(const struct loader *loader)
{
    return loader->nodes.is_redis;
}

bool loader_require_ringfort(struct loader *loader)
{
    if (!nodes_require_ringfort(&loader->nodes)) {
        loader_stop(loader, "cannot use the node at %s", loader->nodes.error);
    }
    return !loader->nodes.is_redis;
}

const char *loader_data_id(const struct loader *loader)
{
    return loader->nodes.data_id;
}

enum existing_keys loader_existing(const struct loader *loader)
{
    return loader->options.existing;
}

bool loader_hides_parts(const struct loader *loader)
{
    return !loader->requires_order || loader->options.existing != EXISTING_UNUSED;
}

void loader_keep_key(struct loader *loader, unsigned database, struct bytes key)
{
    loader->kept_count++;
    if (loader->options.on_kept != NULL) {
        loader->options.on_kept(loader->options.context, database, key);
    }
}

uint64_t loader_kept_count(const struct loader *loader)
{
    return loader->kept_count;
}

uint64_t loader_failures_count(const struct loader *loader)
{
    return loader->failures_count;
}

size_t loader_value_size_max(const struct loader *loader)
{
    return loader->nodes.value_size_max;
}

const char *loader_check_arguments(struct loader *loader, const struct bytes *argv, size_t argc)
{
    for (size_t i = 0; i < argc; i++) {
        if (argv[i].size > loader->nodes.argument_size_max) {
            snprintf(loader->size_error, sizeof(loader->size_error),
                     "a value of %zu bytes is larger than the cluster's max-value-bytes (%zu)",
                     argv[i].size, loader->nodes.value_size_max);
            return loader->size_error;
        }
    }
    return NULL;
}

struct progress *loader_progress(struct loader *loader)
{
    return &loader->progress;
}

/* ---- Requests ---- */

/* Return a request for the commands in `loader->scratch`. */
static struct request *request_new(struct loader *loader, unsigned database, struct bytes key,
                                   uint32_t commands_count)
{
    size_t size = loader->scratch.size;

    ASSERT(database < OPTIONS_DATABASES_COUNT);
    buf_put_bytes(&loader->scratch, key);
    struct request *request = mem_alloc(sizeof(*request) + loader->scratch.size);
    *request = (struct request){
        .database = database, .commands_count = commands_count, .size = size, .key_size = key.size};
    list_init(&request->item);
    memcpy(request->text, loader->scratch.data, loader->scratch.size);
    buf_clear_shrink(&loader->scratch, WINDOW_SIZE_MAX);
    loader->requests_count++;
    loader->requests_size += size + key.size;
    return request;
}

static void request_free(struct loader *loader, struct request *request)
{
    list_remove(&request->item);
    loader->requests_count--;
    loader->requests_size -= request->size + request->key_size;
    mem_free(request);
}

static struct bytes request_key(const struct request *request)
{
    return (struct bytes){request->text + request->size, request->key_size};
}

/* Return true for the commands that run the top-level code of a library. */
static bool runs_library(const struct request *request)
{
    static const char *const STARTS[] = {"\r\n$8\r\nFUNCTION\r\n$4\r\nLOAD\r\n",
                                         "\r\n$8\r\nFUNCTION\r\n$7\r\nRESTORE\r\n"};
    const uint8_t *at = memchr(request->text, '\r', request->size);
    size_t left = request->size - (size_t)(at - request->text);

    for (size_t i = 0; i < ARRAY_COUNT(STARTS); i++) {
        if (bytes_equal_nocase((struct bytes){at, MIN(left, strlen(STARTS[i]))}, STARTS[i])) {
            return true;
        }
    }
    return false;
}

void loader_watch_uncertain(struct loader *loader,
                            void (*on_uncertain)(void *context, unsigned database,
                                                 struct bytes key),
                            void *context)
{
    loader->on_uncertain = on_uncertain;
    loader->uncertain_context = context;
}

static void report_uncertain(struct loader *loader, struct request *request)
{
    if (request->only_reads) {
        return;
    }
    if (runs_library(request)) {
        loader_stop(loader,
                    "a node failed while it loaded a function library (%s); the library may "
                    "be the cause, so it was not sent to another node",
                    loader->nodes.error);
    }
    if (request->has_token && loader->nodes.is_redis) {
        loader_stop(loader, "the outcome of a write is unknown (%s)", loader->nodes.error);
    }
    request->was_uncertain = true;
    if (loader->on_uncertain != NULL && !request->keeps_reply && request->refused == NULL &&
        !loader->is_stopped) {
        loader->on_uncertain(loader->uncertain_context, request->database, request_key(request));
    }
}

/* Schedule another attempt, through the next node. The cause is in `loader->nodes.error`. */
static void repeat_later(struct loader *loader, struct request *request)
{
    uint64_t now_ms = clock_now_ms();

    if (request->attempts++ == 0) {
        request->failed_ms = now_ms;
    } else if (now_ms - request->failed_ms > GIVE_UP_MS) {
        loader_stop(loader, "the cluster has not accepted a write for %d s: %s", GIVE_UP_MS / 1000,
                    loader->nodes.error);
    }
    request->node++;
    request->due_ms = now_ms + MIN(request->attempts * PAUSE_MS, (uint32_t)PAUSE_MAX_MS);
    list_remove(&request->item);
    list_push_back(&loader->waiting, &request->item);
}

/* Return the open link for a request, or NULL if no node can be reached now. */
static struct link *find_link(struct loader *loader, const struct request *request)
{
    int node = nodes_choose(&loader->nodes, request->node, clock_now_ms());
    bool is_denied;

    if (node < 0) {
        return NULL;
    }
    unsigned pair = (unsigned)node * OPTIONS_DATABASES_COUNT + request->database;
    unsigned kind = request->answer != NULL ? 2 : request->is_set;
    struct link *link = &loader->links[pair * KINDS_COUNT + kind];
    if (link->client != NULL) {
        return link;
    }
    link->client = nodes_connect(&loader->nodes, (unsigned)node, request->database, &is_denied);
    if (is_denied) {
        loader_stop(loader, "cannot use database %u: %s", request->database, loader->nodes.error);
    }
    if (link->client == NULL) {
        return NULL;
    }
    link->node = (unsigned)node;
    list_init(&link->requests);
    list_push_back(&loader->open_links, &link->item);
    return link;
}

static void dispatch(struct loader *loader, struct request *request)
{
    struct link *link = loader->is_stopped ? NULL : find_link(loader, request);

    if (link == NULL) {
        repeat_later(loader, request);
        return;
    }
    if (list_empty(&link->requests)) {
        link->active_ms = clock_now_ms();
    }
    request->node = link->node;
    request->sent_ms = request->attempts > 0 ? clock_now_ms() : 0;
    request->replies_left = request->commands_count;
    request->must_repeat = false;
    list_remove(&request->item);
    list_push_back(&link->requests, &request->item);
    redis_client_append_raw(link->client, (struct bytes){request->text, request->size});
}

static void close_link(struct loader *loader, struct link *link)
{
    LIST_FOR_SAFE (item, after, &link->requests) {
        report_uncertain(loader, CONTAINER_OF(item, struct request, item));
        repeat_later(loader, CONTAINER_OF(item, struct request, item));
    }
    list_remove(&link->item);
    redis_client_free(link->client);
    link->client = NULL;
}

/* Make the close of a silent link discard its unsent requests, which are repeated elsewhere. This
 * machine would otherwise still deliver them when the node's machine or network returns. */
static void discard_unsent(const struct link *link)
{
    const struct linger at_once = {.l_onoff = 1};

    (void)setsockopt(redis_client_pollfd(link->client).fd, SOL_SOCKET, SO_LINGER, &at_once,
                     sizeof(at_once));
}

/* ---- Replies ---- */

/* Return whether a request seems too large to commit in time, and certainly has had no effect. A
 * node that lacks a quorum refuses much sooner. */
static bool is_too_slow(const struct loader *loader, const struct request *request,
                        const char *error)
{
    enum { USUAL_TIME_MAX_MS = 10000 }; /* For a user who may not read txn-max-time-ms. */
    uint64_t known_ms = loader->nodes.txn_time_max_ms;

    return request->is_divisible && request->attempts > 0 && !request->was_uncertain &&
           redis_error_has_code(error, "TRYAGAIN") &&
           clock_now_ms() - request->sent_ms >= (known_ms > 0 ? known_ms : USUAL_TIME_MAX_MS) / 2;
}

static struct bytes request_batch(const struct request *request)
{
    return (struct bytes){request->text + request->size - 2 - request->batch_size,
                          request->batch_size};
}

/* Decline the entries of a batch that `reply`, which is no error, lists in ascending order. */
static void on_batch_written(struct request *request, const redisReply *reply)
{
    struct reader in = reader_of(request_batch(request));
    struct bulk_entry entry;

    for (size_t i = 0, at = 0; at < reply->elements && bulk_entry_get(&in, &entry); i++) {
        if (reply->element[at]->integer == (long long)i) {
            bulk_entry_put(request->refused, &entry);
            at++;
        }
    }
}

/* Return whether a batch keeps failing for a reason that may not affect ordinary writes. These
 * query first, and need fewer replicas in a database with a low W or a sloppy quorum. */
static bool keeps_failing(const struct request *request, const char *error)
{
    return request->batch_size > 0 && request->attempts + 1 >= BULK_ATTEMPTS_MAX &&
           redis_error_has_code(error, "UNCERTAIN TRYAGAIN");
}

static void on_error(struct loader *loader, struct link *link, struct request *request,
                     const char *error)
{
    if (redis_error_has_code(error, "LOADING")) {
        request->must_repeat = true;
        nodes_fail(&loader->nodes, link->node, error);
    } else if (redis_error_is_temporary(error) && !is_too_slow(loader, request, error) &&
               !keeps_failing(request, error)) {
        request->must_repeat = true;
        snprintf(loader->nodes.error, sizeof(loader->nodes.error), "%s", error);
        if (redis_error_has_code(error, "UNCERTAIN")) {
            report_uncertain(loader, request);
        }
    } else if (redis_error_has_code(error, "MOVED CROSSSLOT CLUSTERDOWN")) {
        loader_stop(loader, "the port is in cluster mode; use the node's client-listen port");
    } else if ((redis_error_has_code(error, "MISCONF NOAUTH") && request->batch_size == 0) ||
               (loader->nodes.is_redis && redis_error_has_code(error, "OOM READONLY NOREPLICAS"))) {
        loader_stop(loader, "%s", error); /* A batch leaves that to the ordinary commands. */
    } else if (request->must_repeat && redis_error_has_code(error, "EXECABORT")) {
        return; /* A queued command has failed for a reason that may pass. */
    } else if (request->answer != NULL) {
        return;
    } else if (request->is_probe) {
        loader_stop(loader, "cannot check whether a key exists: %s", error);
    } else if (request->refused != NULL) {
        buf_put_bytes(request->refused,
                      request->batch_size > 0 ? request_batch(request) : request_key(request));
    } else if (!request->keeps_reply) {
        loader_report_key(loader, request->database, request_key(request), error);
    }
}

/* Return true if a reply says that a queued command has found its key to exist. */
static bool has_kept_key(const struct loader *loader, const struct request *request,
                         const redisReply *reply)
{
    return loader->options.existing == EXISTING_KEPT && !request->keeps_reply &&
           request->answer == NULL &&
           (reply->type == REDIS_REPLY_ERROR ? redis_error_has_code(reply->str, "BUSYKEY")
            : request->is_probe              ? reply->integer != 0
                                             : reply->type == REDIS_REPLY_NIL);
}

/* Return argv[1] of a queued command. Three lines of the encoding precede its size. */
static struct bytes first_argument(const struct request *request)
{
    const char *at = (const char *)request->text;
    char *end;

    for (int line = 0; line < 3; line++) {
        at = strchr(at, '\n') + 1;
    }
    size_t size = strtoul(at + 1, &end, 10);
    return (struct bytes){(const uint8_t *)end + 2, size};
}

static void on_reply(struct loader *loader, struct link *link, redisReply *reply)
{
    struct request *request = CONTAINER_OF(link->requests.next, struct request, item);

    if (has_kept_key(loader, request, reply)) {
        loader_keep_key(loader, request->database, first_argument(request));
    } else if (reply->type == REDIS_REPLY_ERROR) {
        on_error(loader, link, request, reply->str);
    } else if (request->is_probe) {
        buf_put_bytes(request->refused, request_key(request));
    } else if (request->batch_size > 0) {
        on_batch_written(request, reply);
    }
    if (--request->replies_left == 0 && request->must_repeat) {
        repeat_later(loader, request);
    } else if (request->replies_left == 0) {
        if (request->answer != NULL) {
            request->answer->take(request->answer->context, request_key(request), reply);
        } else if (request->keeps_reply) {
            loader->reply = reply;
            loader->call_node = link->node;
            reply = NULL;
        }
        if (!request->only_reads) {
            pace_on_written(&loader->pace, request->size, request->batch_keys);
        }
        request_free(loader, request);
    }
    freeReplyObject(reply);
}

static void serve_link(struct loader *loader, struct link *link, bool is_ready)
{
    const char *error = NULL;

    if (is_ready) {
        link->active_ms = clock_now_ms();
        (void)!redis_client_transfer(link->client);
        for (redisReply *reply; !list_empty(&link->requests) &&
                                (reply = redis_client_take_reply(link->client)) != NULL;) {
            on_reply(loader, link, reply);
        }
        error = redis_client_error(link->client);
    } else if (!list_empty(&link->requests) && clock_now_ms() - link->active_ms > SILENCE_MS) {
        error = "the node does not reply";
        discard_unsent(link);
    }
    if (error != NULL) {
        nodes_fail(&loader->nodes, link->node, error);
        close_link(loader, link);
    }
}

bool loader_tick(struct loader *loader)
{
    uint64_t now_ms = clock_now_ms();

    if (!loader->is_stopped && now_ms - loader->tick_ms >= TICK_MS) {
        loader->tick_ms = now_ms;
        if (loader->options.on_tick != NULL) {
            loader->options.on_tick(loader->options.context);
        }
    }
    return !loader->is_stopped;
}

void loader_require_order(struct loader *loader)
{
    loader->requires_order = true;
}

/* Send the requests that are due, wait briefly for the links, and handle their replies. */
static void step_for(struct loader *loader, int timeout_ms)
{
    struct pollfd polls[LINKS_COUNT];
    uint64_t now_ms = clock_now_ms();
    nfds_t count = 0;

    LIST_FOR_SAFE (item, after, &loader->waiting) {
        struct request *request = CONTAINER_OF(item, struct request, item);
        if (request->due_ms <= now_ms) {
            dispatch(loader, request);
        }
    }
    LIST_FOR (item, &loader->open_links) {
        polls[count++] = redis_client_pollfd(CONTAINER_OF(item, struct link, item)->client);
    }
    if (poll(polls, count, timeout_ms) >= 0) {
        count = 0;
        LIST_FOR_SAFE (item, after, &loader->open_links) {
            serve_link(loader, CONTAINER_OF(item, struct link, item), polls[count++].revents != 0);
        }
    }
    (void)loader_tick(loader);
}

static void step(struct loader *loader)
{
    step_for(loader, TICK_MS);
}

/* ---- The pace ---- */

static void say_pace(void *context, const char *text)
{
    loader_warn(context, "%s", text);
}

static void on_backlog(void *context, struct bytes note, const redisReply *reply)
{
    (void)note;
    pace_on_reply(context, reply, clock_now_ms());
}

/* The question goes to the node that the operator has selected, unless that one fails. */
static void ask_for_backlog(struct loader *loader)
{
    const struct bytes argv[] = {BYTES_LITERAL("RF.BULKLOAD"), BYTES_LITERAL("BACKLOG")};

    redis_client_encode(&loader->scratch, ARRAY_COUNT(argv), argv);
    struct request *request = request_new(loader, 0, (struct bytes){0}, 1);
    request->answer = &loader->on_backlog;
    request->only_reads = true;
    dispatch(loader, request);
}

/* Ask for the backlog if that is due. Return true, after a short wait, if the caller must decide
 * again. `loader->scratch` must be empty. */
static bool waits_unless(struct loader *loader, bool is_permitted, uint64_t now_ms)
{
    if (!loader->is_stopped && pace_begin_question(&loader->pace, now_ms)) {
        ask_for_backlog(loader);
    }
    if (is_permitted || loader->is_stopped) {
        return false;
    }
    step_for(loader, PACE_TICK_MS);
    return true;
}

/* Wait until a write may be sent. If its request exists already, `own_size` is its size. */
static void keep_pace(struct loader *loader, size_t own_size)
{
    for (bool waits = true; waits;) {
        uint64_t now_ms = clock_now_ms();
        size_t pending_size = loader->requests_size - own_size;
        waits = waits_unless(loader, pace_may_write(&loader->pace, pending_size, now_ms), now_ms);
    }
}

static void await_replicas(struct loader *loader)
{
    for (bool waits = true; waits;) {
        uint64_t now_ms = clock_now_ms();
        waits = waits_unless(loader, pace_may_end(&loader->pace, now_ms), now_ms);
    }
}

void loader_end_pacing(struct loader *loader)
{
    pace_turn_off(&loader->pace);
}

/* ---- Queued commands ---- */

/* Wait for room in the window, and return a request. Return NULL if the loader has stopped. */
static struct request *admit(struct loader *loader, unsigned database, const struct bytes *argv,
                             uint32_t argc, struct bytes note)
{
    size_t window = (size_t)WINDOW_PER_NODE * loader->nodes.count;

    ASSERT(argc >= 2);
    if (loader->requests_count >= window || loader->requests_size >= WINDOW_SIZE_MAX) {
        /* Waiting for a quarter of the window keeps the writes to the sockets large. */
        while (!loader->is_stopped && (loader->requests_count > window / 4 * 3 ||
                                       loader->requests_size > WINDOW_SIZE_MAX / 4 * 3)) {
            step(loader);
        }
    }
    if (loader->is_stopped) {
        return NULL;
    }
    redis_client_encode(&loader->scratch, argc, argv);
    struct request *request = request_new(loader, database, note, 1);
    request->node = slot_of(argv[1]) * loader->nodes.count / SLOTS_COUNT;
    return request;
}

bool loader_ask(struct loader *loader, unsigned database, const struct bytes *argv, uint32_t argc,
                struct bytes note, const struct loader_answer *answer)
{
    struct request *request = admit(loader, database, argv, argc, note);

    if (request == NULL) {
        return false;
    }
    request->answer = answer;
    request->only_reads = true;
    dispatch(loader, request);
    return !loader->is_stopped;
}

bool loader_try(struct loader *loader, unsigned database, const struct bytes *argv, uint32_t argc,
                struct bytes note, struct buf *refused)
{
    keep_pace(loader, 0 /* own_size */);
    struct request *request = admit(loader, database, argv, argc, note);
    if (request == NULL) {
        return false;
    }
    request->refused = refused;
    request->is_probe = refused != NULL && bytes_equal_nocase(argv[0], "EXISTS");
    request->is_divisible = refused != NULL && !request->is_probe;
    request->is_set = bytes_equal_nocase(argv[0], "SET");
    request->only_reads = request->is_probe;
    dispatch(loader, request);
    return !loader->is_stopped;
}

bool loader_probe(struct loader *loader, unsigned database, struct bytes key, struct bytes note,
                  struct buf *absent)
{
    ASSERT(loader->options.existing == EXISTING_KEPT);
    return loader_try(loader, database, (struct bytes[]){BYTES_LITERAL("EXISTS"), key}, 2, note,
                      absent);
}

bool loader_send(struct loader *loader, unsigned database, const struct bytes *argv, uint32_t argc)
{
    const char *reason = loader_check_arguments(loader, argv, argc);

    if (reason != NULL) {
        loader_report_key(loader, database, argv[1], reason);
        return !loader->is_stopped;
    }
    return loader_try(loader, database, argv, argc, argv[1], NULL /* refused */);
}

/* Send the batch that is being filled. Batches are in the order of their slots, so the nodes take
 * turns instead of owning slots. */
static void send_bulk(struct loader *loader)
{
    const struct bytes argv[] = {BYTES_LITERAL("RF.BULKWRITE"), buf_bytes(&loader->bulk.entries)};
    size_t nodes = loader->nodes.count;

    keep_pace(loader, 0 /* own_size */);
    while (!loader->is_stopped && (loader->requests_size >= BULK_WINDOW_PER_NODE * nodes ||
                                   loader->requests_count >= WINDOW_PER_NODE * nodes)) {
        step(loader);
    }
    redis_client_encode(&loader->scratch, ARRAY_COUNT(argv), argv);
    struct request *request = request_new(loader, 0, (struct bytes){0}, 1);
    request->refused = &loader->bulk.declined;
    request->batch_size = argv[1].size;
    request->batch_keys = loader->bulk.count;
    request->is_set = true;
    request->node = ++loader->bulk.node;
    dispatch(loader, request);
    buf_clear(&loader->bulk.entries);
    loader->bulk.count = 0;
}

void loader_add_bulk(struct loader *loader, uint16_t slot, struct bytes entry)
{
    size_t partition = slot / loader->nodes.partition_slots;
    size_t size_max = MIN((size_t)BULK_BATCH_SIZE, loader->nodes.argument_size_max);

    if (loader->bulk.count > 0 &&
        (partition != loader->bulk.partition || loader->bulk.count == BULK_ENTRIES_MAX ||
         loader->bulk.entries.size + entry.size > size_max)) {
        send_bulk(loader);
    }
    buf_put_bytes(&loader->bulk.entries, entry);
    loader->bulk.count++;
    loader->bulk.partition = partition;
}

void loader_end_bulk(struct loader *loader)
{
    if (loader->bulk.count > 0) {
        send_bulk(loader);
    }
}

struct buf loader_take_declined(struct loader *loader)
{
    struct buf declined = loader->bulk.declined;

    buf_init(&loader->bulk.declined, SIZE_MAX);
    return declined;
}

bool loader_flush(struct loader *loader)
{
    loader_end_bulk(loader);
    while (!loader->is_stopped && loader->requests_count > 0) {
        step(loader);
    }
    return !loader->is_stopped;
}

/* ---- Calls ---- */

void loader_batch_init(struct loader_batch *batch)
{
    buf_init(&batch->text, SIZE_MAX);
    batch->count = 0;
    batch->is_divisible = false;
}

void loader_batch_release(struct loader_batch *batch)
{
    buf_release(&batch->text);
    batch->count = 0;
}

void loader_batch_add(struct loader_batch *batch, const struct bytes *argv, uint32_t argc)
{
    redis_client_encode(&batch->text, argc, argv);
    batch->count++;
}

/* Run a request, and return its last reply. */
static redisReply *await_reply(struct loader *loader, struct request *request)
{
    request->keeps_reply = true;
    request->node = loader->call_node;
    dispatch(loader, request);
    while (!loader->is_stopped && loader->reply == NULL) {
        step(loader);
    }
    redisReply *reply = loader->reply;
    loader->reply = NULL;
    if (loader->is_stopped) {
        freeReplyObject(reply);
        return NULL;
    }
    return reply;
}

/* Run the commands in `loader->scratch`, and return the last reply. `batch` is NULL unless they are
 * a transaction with a token. */
static redisReply *call(struct loader *loader, unsigned database, uint32_t commands_count,
                        const struct loader_batch *batch)
{
    struct request *request = request_new(loader, database, (struct bytes){0}, commands_count);

    request->has_token = batch != NULL;
    request->is_divisible = batch != NULL && batch->is_divisible;
    keep_pace(loader, request->size);
    return await_reply(loader, request);
}

redisReply *loader_call(struct loader *loader, unsigned database, const struct bytes *argv,
                        uint32_t argc)
{
    redis_client_encode(&loader->scratch, argc, argv);
    return call(loader, database, 1, NULL /* batch */);
}

redisReply *loader_read(struct loader *loader, unsigned database, const struct bytes *argv,
                        uint32_t argc)
{
    redis_client_encode(&loader->scratch, argc, argv);
    struct request *request = request_new(loader, database, (struct bytes){0}, 1);
    request->only_reads = true;
    return await_reply(loader, request);
}

redisReply *loader_require(struct loader *loader, unsigned database, const struct bytes *argv,
                           uint32_t argc)
{
    redisReply *reply = loader_call(loader, database, argv, argc);

    if (reply != NULL && reply->type == REDIS_REPLY_ERROR) {
        loader_stop(loader, "%.*s failed in database %u: %s", (int)argv[0].size,
                    (const char *)argv[0].data, database, reply->str);
        freeReplyObject(reply);
        return NULL;
    }
    return reply;
}

/* Append `command`, an encoded command, with the arguments RF.WITH TOKEN id in front. */
static void put_with_token(struct loader *loader, struct bytes command)
{
    const uint8_t *arguments = (const uint8_t *)memchr(command.data, '\n', command.size) + 1;
    size_t header_size = (size_t)(arguments - command.data);
    int64_t argc = 0;

    if (loader->nodes.is_redis) {
        buf_put_bytes(&loader->scratch, command);
        return;
    }
    ASSERT(bytes_to_i64((struct bytes){command.data + 1, header_size - 3}, &argc));
    buf_printf(&loader->scratch,
               "*%" PRId64 "\r\n$7\r\nRF.WITH\r\n$5\r\nTOKEN\r\n$48\r\n%016" PRIx64 "%016" PRIx64
               "%016" PRIx64 "\r\n",
               argc + 3, loader->token_prefix[0], loader->token_prefix[1], loader->tokens_count++);
    buf_put(&loader->scratch, arguments, command.size - header_size);
}

redisReply *loader_transact(struct loader *loader, unsigned database,
                            const struct loader_batch *batch)
{
    ASSERT(batch->count > 0);
    if (batch->count == 1) {
        put_with_token(loader, buf_bytes(&batch->text));
        return call(loader, database, 1, batch);
    }
    buf_put_bytes(&loader->scratch, BYTES_LITERAL("*1\r\n$5\r\nMULTI\r\n"));
    buf_put_bytes(&loader->scratch, buf_bytes(&batch->text));
    put_with_token(loader, BYTES_LITERAL("*1\r\n$4\r\nEXEC\r\n"));
    return call(loader, database, batch->count + 2, batch);
}

redisReply *loader_rename(struct loader *loader, unsigned database, struct bytes from,
                          struct bytes to, bool keeps)
{
    const struct bytes unlink[] = {BYTES_LITERAL("UNLINK"), to};
    const struct bytes rename[] = {bytes_of(keeps ? "RENAMENX" : "RENAME"), from, to};
    struct loader_batch batch;

    loader_batch_init(&batch);
    if (!keeps) { /* RENAME itself does not replace a key that has siblings. */
        loader_batch_add(&batch, unlink, ARRAY_COUNT(unlink));
    }
    loader_batch_add(&batch, rename, ARRAY_COUNT(rename));
    redisReply *reply = loader_transact(loader, database, &batch);
    loader_batch_release(&batch);
    if (reply == NULL || reply->type != REDIS_REPLY_ARRAY || reply->elements == 0) {
        return reply;
    }
    redisReply *last = reply->element[--reply->elements];
    freeReplyObject(reply);
    return last;
}

/* ---- Clocks ---- */

int64_t loader_now_ms(const struct loader *loader)
{
    return clock_unix_ms() + MIN(MIN(loader->clock_lead_ms, loader->source_lead_ms), 0);
}

void loader_set_source_lead(struct loader *loader, int64_t lead_ms)
{
    loader->source_lead_ms = lead_ms;
}

int64_t loader_clock_lead_ms(const struct loader *loader)
{
    return loader->clock_lead_ms;
}

static int64_t cluster_now_ms(const struct loader *loader)
{
    return clock_unix_ms() + loader->clock_lead_ms;
}

bool loader_expires_early(const struct loader *loader, int64_t expiry_ms)
{
    return expiry_ms != 0 && cluster_now_ms(loader) > loader_now_ms(loader) + CLOCK_SLACK_MS &&
           expiry_ms <= cluster_now_ms(loader);
}

/* ---- Evictions ---- */

const struct capacity *loader_capacity(const struct loader *loader)
{
    return &loader->capacity;
}

/* RF.ACTIVITY involves all members, so it is used only if the total has changed. */
static void read_database_counts(struct loader *loader, struct capacity *now)
{
    const struct bytes argv[] = {BYTES_LITERAL("RF.ACTIVITY"), BYTES_LITERAL("1")};
    const struct capacity *last = &loader->capacity;

    if (capacity_is_continuous(last, now) && now->evicted_count == last->evicted_count) {
        now->has_database_counts = last->has_database_counts;
        for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
            now->databases[i].evicted_count = last->databases[i].evicted_count;
        }
    } else if (!loader->nodes.is_redis && (now->evicted_count > 0 || last->evicted_count > 0)) {
        redisReply *reply = loader_read(loader, 0, argv, ARRAY_COUNT(argv));
        if (reply != NULL && reply->type == REDIS_REPLY_STRING) {
            capacity_add_activity(now, reply->str);
        }
        freeReplyObject(reply);
    }
}

static struct capacity read_capacity(struct loader *loader)
{
    const struct bytes argv[] = {BYTES_LITERAL("INFO"),     BYTES_LITERAL("server"),
                                 BYTES_LITERAL("memory"),   BYTES_LITERAL("stats"),
                                 BYTES_LITERAL("ringfort"), BYTES_LITERAL("databases")};
    int64_t asked_ms = clock_unix_ms();
    redisReply *reply = loader_read(loader, 0, argv, ARRAY_COUNT(argv));
    int64_t answered_ms = clock_unix_ms();
    struct capacity now = {0};

    if (reply != NULL && reply->type == REDIS_REPLY_STRING) {
        now = capacity_of_info(reply->str);
        read_database_counts(loader, &now);
    }
    if (now.clock_ms != 0) {
        loader->clock_lead_ms = now.clock_ms - MIN(MAX(now.clock_ms, asked_ms), answered_ms);
    }
    freeReplyObject(reply);
    loader->capacity_ms = clock_now_ms();
    return now;
}

static void count_evictions(struct loader *loader)
{
    const struct capacity now = read_capacity(loader);

    loader->may_miss_evictions |= !capacity_is_continuous(&loader->capacity, &now);
    loader->evicted_count += capacity_evicted(&loader->capacity, &now, loader->use);
    loader->capacity = now;
}

/* Eviction follows the writes, and a node hears of the others' sizes and evictions a moment later.
 * Wait until the size is steady and within the limits. A busy cache is never steady, so return true
 * if the size has been within the limits at any time. */
static bool settle(struct loader *loader)
{
    bool is_settled, has_fitted = false;

    count_evictions(loader);
    bool awaits_disk = capacity_is_near_reserve(&loader->capacity, loader->use);
    is_settled = loader->capacity.is_known && !awaits_disk &&
                 !capacity_is_limited(&loader->capacity, loader->use);
    struct retry retry = retry_begin(SETTLE_MS, RETRY_FOREVER);
    retry.attempts = 1; /* The reading above. */
    for (unsigned i = 0;
         i < SETTLE_ROUNDS_MAX && !is_settled && loader_tick(loader) && retry_next(&retry); i++) {
        uint64_t used_bytes = loader->capacity.used_bytes;
        count_evictions(loader);
        bool fits = i > 0 && !capacity_is_exceeded(&loader->capacity, loader->use);
        is_settled = fits && !awaits_disk && loader->capacity.used_bytes == used_bytes;
        has_fitted = fits || (has_fitted && !awaits_disk);
    }
    return is_settled || has_fitted;
}

static void report_evictions(struct loader *loader)
{
    struct buf limits;

    buf_init(&limits, SIZE_MAX);
    capacity_put_limits(&loader->capacity, loader->use, &limits);
    buf_printf(&limits, "%s",
               capacity_is_near_reserve(&loader->capacity, loader->use)
                   ? "; a disk is nearly down to disk-reserve, so free some space"
               : limits.size > 0 ? "; raise the limit with CONFIG SET"
                                 : "; raise any maxmemory with CONFIG SET, or free disk space");
    if (loader->evicted_count > 0) {
        loader_report(loader,
                      "the target has evicted %" PRIu64
                      " keys from the databases that were written: its data has %" PRIu64
                      " bytes%.*s",
                      loader->evicted_count, loader->capacity.used_bytes, (int)limits.size,
                      (const char *)limits.data);
    } else {
        loader_report(loader,
                      "the target is about to evict keys: its data has %" PRIu64 " bytes%.*s",
                      loader->capacity.used_bytes, (int)limits.size, (const char *)limits.data);
    }
    loader->reported_evicted = loader->evicted_count;
    buf_release(&limits);
}

void loader_expect_databases(struct loader *loader, uint16_t databases)
{
    loader->use.databases |= databases;
    loader->use.with_ttls |= databases;
}

void loader_check_evictions(struct loader *loader)
{
    if (clock_now_ms() - loader->capacity_ms < EVICTIONS_PERIOD_MS) {
        return;
    }
    count_evictions(loader);
    if (loader->evicted_count > 0 && loader->reported_evicted == 0) {
        report_evictions(loader);
    }
}

/* ---- Reading keys back ---- */

void loader_expect_key(struct loader *loader, const struct rdb_record *record)
{
    uint16_t bit = (uint16_t)(1U << record->database);

    if (loader_expires_early(loader, record->expiry_ms)) {
        loader_report_key(loader, record->database, record->key,
                          "the key has expired only by the target's clock; correct the clocks");
    }
    loader->use.databases |= bit;
    loader->use.with_ttls |= record->expiry_ms != 0 ? bit : 0;
    if (!rdb_object_has_field_ttls(record->type_byte) && record->key.size <= KEY_USER_MAX) {
        key_sample_add(&loader->sample, (struct sampled_key){.database = (unsigned)record->database,
                                                             .name = record->key,
                                                             .expiry_ms = record->expiry_ms});
    } else {
        loader->has_unsampled_keys = true;
    }
}

void loader_expect_deletion(struct loader *loader, unsigned database, struct bytes key)
{
    key_sample_delete(&loader->sample, database, key);
}

struct read_back {
    struct loader *loader;
    struct buf lost;         /* The keys that are gone, encoded as in the sample. */
    uint16_t kept_databases; /* Those that still have one of their first keys, as bits. */
    uint16_t first_lost;     /* Those that have lost one. */
    uint64_t read_count, denied_count;
    uint64_t absent_count; /* The keys that are gone before their expiry times, however close. */
};

static void on_read_back(void *context, struct bytes note, const redisReply *reply)
{
    struct read_back *back = context;
    struct reader in = reader_of(note);
    struct sampled_key key;

    (void)key_sample_next(&in, &key);
    if (reply->type == REDIS_REPLY_ERROR) {
        back->denied_count++;
        return;
    }
    uint16_t first_bit = (uint16_t)((unsigned)key.is_first << key.database);
    int64_t left_ms = key.expiry_ms == 0 ? INT64_MAX : key.expiry_ms - cluster_now_ms(back->loader);
    back->read_count++;
    if (reply->integer != 0) {
        back->kept_databases |= first_bit;
        return;
    }
    back->absent_count += left_ms > 0;
    if (left_ms > CLOCK_SLACK_MS) {
        back->first_lost |= first_bit;
        buf_put_bytes(&back->lost, note);
    }
}

/* Return true if the source has a key, and will for a while. */
static bool is_in_source(struct redis_client *source, const struct sampled_key *key)
{
    redisReply *selected = redis_client_command(source, "SELECT %u", key->database);
    redisReply *ttl = redis_client_command(source, "PTTL %b", key->name.data, key->name.size);
    bool exists = selected != NULL && (selected->type != REDIS_REPLY_ERROR || key->database == 0) &&
                  ttl != NULL && (ttl->integer == -1 || ttl->integer > CLOCK_SLACK_MS);

    freeReplyObject(selected);
    freeReplyObject(ttl);
    return exists;
}

/* Return the databases that were flushed since the loader began, as bits. If the target does not
 * tell, those that have lost all their first keys are taken to be flushed. */
static uint16_t flushed_databases(const struct read_back *back)
{
    const struct bytes argv[] = {BYTES_LITERAL("RF.FLUSHED"), BYTES_LITERAL("SUMMARY")};
    redisReply *reply = loader_read(back->loader, 0, argv, ARRAY_COUNT(argv));
    bool is_listed = reply != NULL && reply->type == REDIS_REPLY_ARRAY;
    uint16_t databases = is_listed ? 0 : back->first_lost & (uint16_t)~back->kept_databases;

    for (size_t i = 0; is_listed && i < reply->elements; i++) {
        const redisReply *flush = reply->element[i];
        if (flush->elements >= 3 && flush->element[2]->integer >= back->loader->began_ms) {
            uint64_t database = (uint64_t)flush->element[1]->integer; /* -1 is FLUSHALL. */
            databases |=
                (uint16_t)(database < OPTIONS_DATABASES_COUNT ? 1U << database : UINT16_MAX);
        }
    }
    freeReplyObject(reply);
    return databases;
}

/* Return the databases in which an absent key is a loss, as bits. In a cluster that is in use,
 * applications may delete a key as soon as it is written, so eviction or a flush must be likely. */
static uint16_t losing_databases(const struct read_back *back)
{
    const struct loader *loader = back->loader;
    bool is_in_use = !loader->requires_order && (loader->options.existing != EXISTING_UNUSED ||
                                                 loader->occupied_databases != 0);

    if (!is_in_use || loader->evicted_count > 0 ||
        (loader->may_miss_evictions && capacity_may_evict(&loader->capacity, loader->use))) {
        return UINT16_MAX;
    }
    return flushed_databases(back);
}

static void report_lost_keys(const struct read_back *back, struct redis_client *source)
{
    struct loader *loader = back->loader;
    uint16_t databases = losing_databases(back);
    uint64_t count = 0, deleted_count = 0;
    struct sampled_key key;

    for (struct reader in = reader_of(buf_bytes(&back->lost)); key_sample_next(&in, &key);) {
        if ((databases >> key.database & 1) == 0) {
            deleted_count++;
        } else if ((source == NULL || is_in_source(source, &key)) &&
                   ++count <= LOST_KEYS_SHOWN_MAX) {
            loader_warn_key(loader, key.database, key.name, "it was written, and is lost");
        }
    }
    if (count > 0) {
        loader_report(loader, "%" PRIu64 " of the %" PRIu64 " keys that were read back are lost%s",
                      count, back->read_count,
                      loader->evicted_count > 0
                          ? ""
                          : ": the target was flushed, has evicted them (see its maxmemory), or "
                            "has other clients that delete keys");
    } else if (deleted_count > 0) {
        loader_warn(loader,
                    "warning: clients have already deleted %" PRIu64 " of the %" PRIu64
                    " keys that were read back",
                    deleted_count, back->read_count);
    }
}

/* Report the keys of the sample that are lost. Return true if all expected keys were found. */
static bool read_back(struct loader *loader, struct redis_client *source)
{
    struct read_back back = {.loader = loader};
    const struct loader_answer answer = {on_read_back, &back};
    const struct bytes keys = buf_bytes(&loader->sample.keys);
    struct sampled_key key;
    size_t start = 0;

    buf_init(&back.lost, SIZE_MAX);
    for (struct reader in = reader_of(keys); key_sample_next(&in, &key);) {
        const struct bytes argv[] = {BYTES_LITERAL("EXISTS"), key.name};
        size_t end = keys.size - reader_left(&in);
        if (!key_sample_is_deleted(&loader->sample, &key)) {
            (void)loader_ask(loader, key.database, argv, ARRAY_COUNT(argv),
                             (struct bytes){keys.data + start, end - start}, &answer);
        }
        start = end;
    }
    if (loader_flush(loader) && back.lost.size > 0) {
        count_evictions(loader);
        report_lost_keys(&back, source);
    }
    if (back.denied_count > 0 && !loader->capacity.is_known) {
        loader_report(loader, "the user may neither run INFO nor read the keys back, so the target "
                              "may have evicted them; give it `+info`");
    }
    buf_release(&back.lost);
    return back.absent_count + back.denied_count == 0 && !loader->has_unsampled_keys &&
           key_sample_has_all(&loader->sample);
}

bool loader_verify(struct loader *loader, struct redis_client *source)
{
    if (loader_flush(loader)) {
        await_replicas(loader);
    }
    if (!loader_flush(loader) || loader->use.databases == 0) {
        return !loader->is_stopped;
    }
    bool has_fitted = settle(loader);
    /* After a failure, the sample has keys that were refused. */
    bool has_all_keys = loader->failures_count == 0 && read_back(loader, source);
    count_evictions(loader);
    /* A cache that is in use evicts all the time, and need not have chosen the expected keys. */
    if (has_all_keys && has_fitted && !loader->requires_order &&
        (loader->use.databases & ~loader->occupied_databases) == 0) {
        if (loader->evicted_count > 0) {
            loader_warn(loader, "warning: the target has evicted %" PRIu64 " other keys meanwhile",
                        loader->evicted_count);
        }
    } else if (loader->evicted_count > loader->reported_evicted ||
               (loader->evicted_count == 0 &&
                capacity_is_exceeded(&loader->capacity, loader->use))) {
        report_evictions(loader);
    }
    return !loader->is_stopped;
}

/* ---- Life cycle ---- */

struct loader *loader_new(const struct loader_options *options)
{
    struct loader *loader = mem_alloc_zero(1, sizeof(*loader));

    loader->options = *options;
    loader->options.on_tick = NULL; /* Its context does not have the loader yet. */
    key_sample_init(&loader->sample);
    list_init(&loader->open_links);
    list_init(&loader->waiting);
    buf_init(&loader->scratch, SIZE_MAX);
    buf_init(&loader->bulk.entries, SIZE_MAX);
    buf_init(&loader->bulk.declined, SIZE_MAX);
    pace_init(&loader->pace, say_pace, loader);
    loader->on_backlog = (struct loader_answer){on_backlog, &loader->pace};
    progress_begin(&loader->progress);
    if (getrandom(loader->token_prefix, sizeof(loader->token_prefix), 0) < 0) {
        loader_stop(loader, "the system provides no random numbers");
    } else if (!nodes_init(&loader->nodes, options->host, options->port, options->client) ||
               !(options->accepts_redis || nodes_require_ringfort(&loader->nodes))) {
        loader_stop(loader, "cannot use the node at %s", loader->nodes.error);
    } else {
        loader->capacity = read_capacity(loader);
        loader->occupied_databases = capacity_occupied_databases(&loader->capacity);
        loader->began_ms = cluster_now_ms(loader);
    }
    if (loader->is_stopped) {
        loader_free(loader);
        return NULL;
    }
    if (loader->nodes.is_redis) {
        loader_end_pacing(loader);
    }
    loader->options.on_tick = options->on_tick;
    return loader;
}

void loader_free(struct loader *loader)
{
    if (loader == NULL) {
        return;
    }
    loader->is_stopped = true;
    progress_clear(&loader->progress);
    LIST_FOR_SAFE (item, after, &loader->open_links) {
        close_link(loader, CONTAINER_OF(item, struct link, item));
    }
    LIST_FOR_SAFE (item, after, &loader->waiting) {
        request_free(loader, CONTAINER_OF(item, struct request, item));
    }
    pace_release(&loader->pace);
    key_sample_release(&loader->sample);
    buf_release(&loader->scratch);
    buf_release(&loader->bulk.entries);
    buf_release(&loader->bulk.declined);
    mem_free(loader);
}
