#include "cli/changes/consumer.h"

#include "base/arena.h"
#include "cli/changes/position.h"
#include "client/clock.h"
#include "client/interrupt.h"
#include "client/nodes.h"
#include "client/progress.h"
#include "client/retry.h"
#include "quorum/record/key.h"
#include "redis/rdb/payload.h"
#include "redis/resp/spec.h"
#include "ring/slot.h"
#include "storage/file.h"

#include <errno.h>
#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <stdio.h>

enum {
    TIMEOUT_MIN_MS = 5000, /* The timeout doubles with each failure, until a batch succeeds. */
    TIMEOUT_MAX_MS = 60 * 1000,
    RETRY_MS = 200,
    REFRESH_MS = 1000, /* A consumer can outlive all the members that it knew at first. */
    INTERRUPTED_ATTEMPTS = 3,
    WINDOW_SIZE = 4 << 20,           /* The values that are fetched together. */
    SIBLINGS_SIZE_GUESS = 256 << 10, /* No command tells the size of all siblings. */
    TOKEN_SIZE_MAX = 64 << 20,
};

struct consumer {
    struct consumer_options options;
    struct redis_client_options client_options;
    struct nodes nodes;
    struct redis_client *client; /* NULL while there is no connection. */
    unsigned node;               /* The node of the connection, or the one to try next. */
    struct buf token;            /* Of the last batch, until it is acknowledged. */
    uint64_t refreshed_ms;       /* When the list of nodes was last renewed. */
    uint64_t waiting_ms; /* Since when reads have been empty with partitions pending, or 0. */
    int timeout_ms;
    struct position position;
    struct buf acknowledged; /* The last token that was acknowledged; may be empty. */
    /* The keys of the last batch, until it is acknowledged: database u8 | size be32 | key. */
    struct buf unconfirmed;
    size_t unconfirmed_count;
    bool has_failed_over; /* A connection has failed since that batch was read. */
    struct retry rereads; /* Of a batch that could not be acknowledged; zeroed if there is none. */
    bool lacks_lists;     /* The node of the connection does not know WITHSIBLINGS. */
    bool has_position, has_warned, is_rolled_back;
    bool has_given_up; /* Later requests, which only clean up, get one attempt. */
};

struct pipeline_command {
    size_t start, size; /* Within the text of the pipeline. */
    bool is_select;
};

/* Commands that are sent and repeated together. */
struct pipeline {
    struct buf text;
    struct buf commands; /* An array of struct pipeline_command. */
    int database;        /* The selected one, or -1. */
    struct buf replies;  /* An array of redisReply *, without the replies of SELECT. */
};

static bool refuse(struct consumer *consumer, const char *what, const char *why)
{
    progress_clear(consumer->options.progress);
    fprintf(stderr, "ringfort %s: %s: %s\n", consumer->options.subcommand, what, why);
    return false;
}

/* Return true if the reply of `what` has `type`. Otherwise print an error. */
static bool expect(struct consumer *consumer, const char *what, const redisReply *reply, int type)
{
    return reply->type == type ||
           refuse(consumer, what,
                  reply->type == REDIS_REPLY_ERROR ? reply->str : "the reply is malformed");
}

/* ---- Pipelines ---- */

static struct pipeline pipeline_new(void)
{
    struct pipeline pipeline = {.database = -1};

    buf_init(&pipeline.text, SIZE_MAX);
    buf_init(&pipeline.commands, SIZE_MAX);
    buf_init(&pipeline.replies, SIZE_MAX);
    return pipeline;
}

static redisReply *pipeline_reply(const struct pipeline *pipeline, size_t index)
{
    ASSERT(index < pipeline->replies.size / sizeof(redisReply *));
    return ((redisReply **)(void *)pipeline->replies.data)[index];
}

static void pipeline_free_replies(struct pipeline *pipeline)
{
    for (size_t i = 0; i < pipeline->replies.size / sizeof(redisReply *); i++) {
        freeReplyObject(pipeline_reply(pipeline, i));
    }
    buf_clear(&pipeline->replies);
}

static void pipeline_release(struct pipeline *pipeline)
{
    pipeline_free_replies(pipeline);
    buf_release(&pipeline->replies);
    buf_release(&pipeline->commands);
    buf_release(&pipeline->text);
}

static void pipeline_add(struct pipeline *pipeline, const struct bytes *argv, size_t argc)
{
    struct pipeline_command command = {.start = pipeline->text.size,
                                       .is_select = bytes_equal(argv[0], BYTES_LITERAL("SELECT"))};

    redis_client_encode(&pipeline->text, argc, argv);
    command.size = pipeline->text.size - command.start;
    buf_put(&pipeline->commands, &command, sizeof(command));
}

/* A command that reads one key. */
struct key_read {
    const char *command, *subcommand; /* The second may be NULL. */
    int database;
    struct bytes key;
};

/* The stream names only writes that a majority of the replicas has. A read in a `quorum` database
 * must ask a majority to find them, whatever its R and its scope are. */
static void pipeline_add_read(struct pipeline *pipeline, const struct nodes *nodes,
                              struct key_read read)
{
    char digits[RDB_INTEGER_TEXT_SIZE];

    if (pipeline->database != read.database) {
        const struct bytes select[] = {BYTES_LITERAL("SELECT"),
                                       rdb_format_integer(read.database, digits)};
        pipeline_add(pipeline, select, ARRAY_COUNT(select));
        pipeline->database = read.database;
    }
    struct bytes argv[8] = {BYTES_LITERAL("RF.WITH"), BYTES_LITERAL("R"),
                            rdb_format_integer(nodes->replicas_count / 2 + 1, digits),
                            BYTES_LITERAL("SCOPE"), BYTES_LITERAL("GLOBAL")};
    size_t argc =
        (nodes->quorum_databases >> read.database & 1) != 0 && nodes->replicas_count > 0 ? 5 : 0;
    argv[argc++] = bytes_of(read.command);
    if (read.subcommand != NULL) {
        argv[argc++] = bytes_of(read.subcommand);
    }
    argv[argc++] = read.key;
    pipeline_add(pipeline, argv, argc);
}

static bool open_connection(struct consumer *consumer)
{
    int node = nodes_choose(&consumer->nodes, consumer->node, clock_now_ms());
    bool is_denied;

    if (node >= 0) {
        consumer->node = (unsigned)node;
        consumer->client = nodes_connect(&consumer->nodes, consumer->node, 0, &is_denied);
    }
    return consumer->client != NULL;
}

enum attempt { ATTEMPT_DONE, ATTEMPT_FAILED, ATTEMPT_DENIED };

/* Close the connection, whose request has got `reply` or none. */
static void fail_connection(struct consumer *consumer, const redisReply *reply)
{
    nodes_fail(&consumer->nodes, consumer->node, redis_reply_problem(reply, consumer->client));
    redis_client_free(consumer->client);
    consumer->client = NULL;
    consumer->node++;
    consumer->has_failed_over = true;
    consumer->lacks_lists = false;
    consumer->timeout_ms = MIN(2 * consumer->timeout_ms, TIMEOUT_MAX_MS);
}

static bool is_temporary(const redisReply *reply)
{
    return reply == NULL ||
           (reply->type == REDIS_REPLY_ERROR && redis_error_is_temporary(reply->str));
}

/* A cluster can only go back in time while no connection is open. The next request reports any
 * other error. */
static enum attempt verify(struct consumer *consumer)
{
    const struct bytes argv[] = {BYTES_LITERAL("RF.CHANGES"), BYTES_LITERAL("VERIFY"),
                                 bytes_of(consumer->options.name),
                                 buf_bytes(&consumer->acknowledged)};
    enum attempt result = ATTEMPT_DONE;

    if (consumer->acknowledged.size == 0) {
        return ATTEMPT_DONE;
    }
    redis_client_append(consumer->client, ARRAY_COUNT(argv), argv);
    redisReply *reply = redis_client_read_reply(consumer->client);
    if (is_temporary(reply) || redis_reply_has_code(reply, "ROLLBACK")) {
        consumer->is_rolled_back = !is_temporary(reply);
        result = consumer->is_rolled_back ? ATTEMPT_DENIED : ATTEMPT_FAILED;
        fail_connection(consumer, reply);
    }
    freeReplyObject(reply);
    return result;
}

/* Send the commands from index `*next` on, after the SELECTs before it, and advance `*next` past
 * those that have their replies. A node with queue-max-time-ms refuses the end of a long pipeline,
 * however often that is repeated, so -BUSY after some progress leaves the rest for another call. */
static enum attempt send_rest(struct consumer *consumer, struct pipeline *pipeline, size_t *next)
{
    const struct pipeline_command *commands = (const void *)pipeline->commands.data;
    size_t count = pipeline->commands.size / sizeof(*commands), first = *next;
    size_t replies_size = pipeline->replies.size;

    for (size_t i = 0; i < count; i++) {
        if (i >= first || commands[i].is_select) {
            redis_client_append_raw(
                consumer->client,
                (struct bytes){pipeline->text.data + commands[i].start, commands[i].size});
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (i < first && !commands[i].is_select) {
            continue;
        }
        redisReply *reply = redis_client_read_reply(consumer->client);
        bool is_left = redis_reply_has_code(reply, "BUSY") && pipeline->replies.size > replies_size;
        if (!is_left &&
            (is_temporary(reply) || (commands[i].is_select && reply->type == REDIS_REPLY_ERROR))) {
            enum attempt result = is_temporary(reply) ? ATTEMPT_FAILED : ATTEMPT_DENIED;
            fail_connection(consumer, reply);
            freeReplyObject(reply);
            return result;
        }
        bool is_taken = i == *next && !is_left;
        *next += is_taken;
        if (is_taken && !commands[i].is_select) {
            buf_put(&pipeline->replies, &reply, sizeof(reply));
        } else {
            freeReplyObject(reply);
        }
    }
    return ATTEMPT_DONE;
}

/* Run the commands on one connection. The cause of a failure is in consumer->nodes.error. */
static enum attempt attempt(struct consumer *consumer, struct pipeline *pipeline)
{
    bool is_new = consumer->client == NULL;

    if (is_new && !open_connection(consumer)) {
        return ATTEMPT_FAILED;
    }
    redis_client_set_timeout(consumer->client, consumer->timeout_ms);
    enum attempt result = is_new ? verify(consumer) : ATTEMPT_DONE;
    size_t count = pipeline->commands.size / sizeof(struct pipeline_command);
    for (size_t next = 0; result == ATTEMPT_DONE && next < count;) {
        result = send_rest(consumer, pipeline, &next);
    }
    return result;
}

static bool give_up(struct consumer *consumer)
{
    char what[64];

    consumer->has_given_up = true;
    snprintf(what, sizeof(what), "cannot read the changes after trying for %" PRIu64 " s",
             retry_limit_ms() / 1000);
    return refuse(consumer, what, consumer->nodes.error);
}

/* Get a reply to each command that is no temporary error. */
static bool pipeline_run(struct consumer *consumer, struct pipeline *pipeline)
{
    struct retry retry = retry_begin(0, consumer->has_given_up ? 0 : retry_limit_ms());
    unsigned late_count = 0;

    while (retry_next(&retry)) {
        enum attempt result = attempt(consumer, pipeline);
        if (result == ATTEMPT_DONE) {
            return true;
        }
        pipeline_free_replies(pipeline);
        late_count += interrupt_is_requested();
        if (consumer->is_rolled_back) {
            return refuse(consumer, "the cluster has gone back in time",
                          "it has lost writes that this consumer has received, as after a restore "
                          "of all volumes, and cannot name their keys");
        }
        if (result == ATTEMPT_DENIED || late_count == INTERRUPTED_ATTEMPTS) {
            return refuse(consumer, "cannot read the changes", consumer->nodes.error);
        }
        if (retry.attempts == 1) {
            (void)refuse(consumer, "warning: trying another node", consumer->nodes.error);
        } else {
            progress_printf(consumer->options.progress, "waiting for the cluster: %s",
                            consumer->nodes.error);
            retry.pause_ms = RETRY_MS;
        }
    }
    return give_up(consumer);
}

/* Run one command, and return its reply, which the caller frees. */
static redisReply *call(struct consumer *consumer, const struct bytes *argv, size_t argc)
{
    struct pipeline pipeline = pipeline_new();

    pipeline_add(&pipeline, argv, argc);
    redisReply *reply = pipeline_run(consumer, &pipeline) ? pipeline_reply(&pipeline, 0) : NULL;
    buf_clear(&pipeline.replies);
    pipeline_release(&pipeline);
    return reply;
}

/* Run a subcommand of RF.CHANGES for the consumer's name, with up to three more arguments. */
static redisReply *call_changes(struct consumer *consumer, const char *subcommand,
                                const struct bytes *more, size_t more_count)
{
    struct bytes argv[6] = {BYTES_LITERAL("RF.CHANGES"), bytes_of(subcommand),
                            bytes_of(consumer->options.name)};

    for (size_t i = 0; i < more_count; i++) {
        argv[3 + i] = more[i];
    }
    return call(consumer, argv, 3 + more_count);
}

/* ---- The cursor ---- */

struct consumer *consumer_new(const struct consumer_options *options)
{
    struct consumer *consumer = mem_alloc_zero(1, sizeof(*consumer));

    consumer->options = *options;
    consumer->client_options = *options->client;
    consumer->client_options.timeout_ms = consumer->timeout_ms = TIMEOUT_MIN_MS;
    buf_init(&consumer->token, TOKEN_SIZE_MAX);
    buf_init(&consumer->acknowledged, SIZE_MAX);
    buf_init(&consumer->unconfirmed, SIZE_MAX);
    if (!nodes_init(&consumer->nodes, options->host, options->port, &consumer->client_options) ||
        !nodes_require_ringfort(&consumer->nodes)) {
        (void)refuse(consumer, "cannot read the changes", consumer->nodes.error);
        consumer_free(consumer);
        return NULL;
    }
    if (options->saves_position) {
        position_init(&consumer->position, consumer->nodes.data_id, options->name);
        consumer->has_position = position_load(&consumer->position, &consumer->acknowledged);
    }
    return consumer;
}

void consumer_free(struct consumer *consumer)
{
    if (consumer != NULL) {
        redis_client_free(consumer->client);
        buf_release(&consumer->token);
        buf_release(&consumer->acknowledged);
        buf_release(&consumer->unconfirmed);
        mem_free(consumer);
    }
}

const char *consumer_cluster_id(const struct consumer *consumer)
{
    return consumer->nodes.data_id;
}

const char *consumer_node(const struct consumer *consumer, int *port)
{
    const struct nodes_entry *entry =
        &consumer->nodes.entries[consumer->node % consumer->nodes.count];

    *port = entry->port;
    return entry->host;
}

bool consumer_is_rolled_back(const struct consumer *consumer)
{
    return consumer->is_rolled_back;
}

bool consumer_has_position(const struct consumer *consumer)
{
    return consumer->has_position;
}

static void set_position(struct consumer *consumer, struct bytes token)
{
    buf_clear(&consumer->acknowledged);
    buf_put_bytes(&consumer->acknowledged, token);
    if (!consumer->options.saves_position) {
        return;
    }
    consumer->has_position = true;
    if (!position_save(&consumer->position, token) && !consumer->has_warned) {
        consumer->has_warned = true;
        (void)refuse(
            consumer,
            "warning: the position cannot be saved in XDG_STATE_HOME or ~/.local/state, so "
            "a later run will not notice if the cluster has gone back in time",
            file_error_text(errno));
    }
}

/* A read that is not acknowledged is repeated later. */
bool consumer_exists(struct consumer *consumer, bool *exists)
{
    const struct bytes count[] = {BYTES_LITERAL("COUNT"), BYTES_LITERAL("1")};
    redisReply *reply = call_changes(consumer, "READ", count, ARRAY_COUNT(count));

    *exists = reply != NULL && !redis_reply_has_code(reply, "NOCONSUMER NOPERM");
    bool is_done = reply != NULL &&
                   (!*exists || expect(consumer, "RF.CHANGES READ", reply, REDIS_REPLY_ARRAY));
    freeReplyObject(reply);
    return is_done;
}

bool consumer_create(struct consumer *consumer, bool starts_now, bool *is_new)
{
    const struct bytes now = BYTES_LITERAL("NOW");
    redisReply *reply = call_changes(consumer, "CREATE", &now, starts_now);

    *is_new = reply != NULL && !redis_reply_has_code(reply, "BUSYCONSUMER");
    bool is_done = reply != NULL &&
                   (!*is_new || expect(consumer, "RF.CHANGES CREATE", reply, REDIS_REPLY_STATUS));
    if (is_done && !*is_new && consumer->options.saves_position && !consumer->has_position) {
        (void)refuse(consumer, "warning: cannot tell whether the cluster has gone back in time",
                     "no earlier run has left its position in XDG_STATE_HOME or ~/.local/state. In "
                     "a container, set XDG_STATE_HOME to a directory of a volume");
    }
    if (is_done && (*is_new || !consumer->has_position)) {
        set_position(consumer, (struct bytes){NULL, 0});
    }
    freeReplyObject(reply);
    return is_done;
}

bool consumer_delete(struct consumer *consumer, bool *has_existed)
{
    buf_clear(&consumer->acknowledged);
    consumer->is_rolled_back = false;
    redisReply *reply = call_changes(consumer, "DELETE", NULL, 0);
    bool is_done =
        reply != NULL && expect(consumer, "RF.CHANGES DELETE", reply, REDIS_REPLY_INTEGER);

    *has_existed = is_done && reply->integer != 0;
    if (is_done) {
        position_delete(&consumer->position);
        consumer->has_position = false;
    }
    freeReplyObject(reply);
    return is_done;
}

static void forget_batch(struct consumer *consumer)
{
    buf_clear(&consumer->unconfirmed);
    consumer->unconfirmed_count = 0;
}

/* A token is only sent on the connection that has supplied it. On a later one, the cluster may have
 * gone back in time, and the token would then move the cursor past writes that are yet to come. */
bool consumer_acknowledge(struct consumer *consumer)
{
    const struct bytes argv[] = {BYTES_LITERAL("RF.CHANGES"), BYTES_LITERAL("ACK"),
                                 bytes_of(consumer->options.name), buf_bytes(&consumer->token)};
    bool is_done = true;

    if (consumer->has_failed_over) {
        return true;
    }
    if (consumer->token.size == 0) {
        consumer->timeout_ms = TIMEOUT_MIN_MS;
        consumer->rereads = (struct retry){0};
        return true;
    }
    struct pipeline pipeline = pipeline_new();
    pipeline_add(&pipeline, argv, ARRAY_COUNT(argv));
    if (attempt(consumer, &pipeline) == ATTEMPT_DONE) {
        is_done =
            expect(consumer, "RF.CHANGES ACK", pipeline_reply(&pipeline, 0), REDIS_REPLY_STATUS);
        if (is_done) {
            set_position(consumer, buf_bytes(&consumer->token));
            forget_batch(consumer);
            consumer->timeout_ms = TIMEOUT_MIN_MS;
            consumer->rereads = (struct retry){0};
        }
    } else {
        if (consumer->rereads.attempts == 0) {
            consumer->rereads = retry_begin(RETRY_MS, retry_limit_ms());
        }
        is_done = retry_next(&consumer->rereads) || give_up(consumer);
    }
    pipeline_release(&pipeline);
    buf_clear(&consumer->token);
    return is_done;
}

redisReply *consumer_call(struct consumer *consumer, const char *command, const char *subcommand,
                          int type)
{
    redisReply *reply =
        call(consumer, (struct bytes[]){bytes_of(command), bytes_of(subcommand)}, 2);

    if (reply != NULL && !expect(consumer, command, reply, type)) {
        freeReplyObject(reply);
        return NULL;
    }
    return reply;
}

bool consumer_count_keys(struct consumer *consumer, unsigned database, uint64_t *count)
{
    struct pipeline pipeline = pipeline_new();
    char digits[RDB_INTEGER_TEXT_SIZE];

    pipeline_add(&pipeline,
                 (struct bytes[]){BYTES_LITERAL("SELECT"), rdb_format_integer(database, digits)},
                 2);
    pipeline_add(&pipeline, (struct bytes[]){BYTES_LITERAL("DBSIZE")}, 1);
    bool is_done = pipeline_run(consumer, &pipeline) &&
                   expect(consumer, "DBSIZE", pipeline_reply(&pipeline, 0), REDIS_REPLY_INTEGER);
    *count = is_done ? (uint64_t)pipeline_reply(&pipeline, 0)->integer : 0;
    pipeline_release(&pipeline);
    return is_done;
}

bool consumer_read_expiries(struct consumer *consumer, unsigned database, const struct bytes *keys,
                            size_t count, int64_t *times)
{
    struct pipeline pipeline = pipeline_new();

    for (size_t i = 0; i < count; i++) {
        pipeline_add_read(&pipeline, &consumer->nodes,
                          (struct key_read){"PEXPIRETIME", NULL, (int)database, keys[i]});
    }
    bool is_done = pipeline_run(consumer, &pipeline);
    for (size_t i = 0; i < count && is_done; i++) {
        const redisReply *reply = pipeline_reply(&pipeline, i);
        is_done = expect(consumer, "PEXPIRETIME", reply, REDIS_REPLY_INTEGER);
        times[i] = reply->integer;
    }
    pipeline_release(&pipeline);
    return is_done;
}

/* ---- Batches ---- */

/* A change of the current batch. */
struct entry {
    struct change change;
    bool needs_value;    /* The value must be fetched. */
    bool needs_siblings; /* The key may have siblings, which must be fetched. */
    size_t size;         /* Of what is fetched. */
};

/* Return whether the elements of an entry after its name have the types in `shape`: `s` for a
 * string, `i` for an integer, and `v` for a string or nil. */
static bool has_shape(const redisReply *entry, const char *name, const char *shape)
{
    bool fits = entry->elements > strlen(shape) && entry->element[0]->str != NULL &&
                strcmp(entry->element[0]->str, name) == 0;

    for (size_t i = 0; fits && shape[i] != '\0'; i++) {
        const redisReply *field = entry->element[i + 1];
        fits = shape[i] == 'i'
                   ? field->type == REDIS_REPLY_INTEGER
                   : field->str != NULL || (shape[i] == 'v' && field->type == REDIS_REPLY_NIL);
    }
    return fits;
}

static struct bytes encode_string(struct bytes value, struct arena *arena)
{
    struct buf out = arena_buf(arena, value.size + RDB_OVERHEAD_MAX);

    buf_put_u8(&out, RDB_TYPE_STRING);
    rdb_put_string(&out, value);
    return buf_bytes(&out);
}

/* Take the last field of a `set` entry, which is a flag, a list, or null for a list that is too
 * large. Return false if it is malformed. */
static bool parse_siblings(const redisReply *field, struct arena *arena, struct change *change)
{
    struct rdb_sibling *siblings = ARENA_ARRAY(arena, struct rdb_sibling, field->elements);

    for (size_t i = 0; i < field->elements; i++) {
        const redisReply *pair = field->element[i];
        if (pair->elements < 2 || pair->element[1]->str == NULL) {
            return false;
        }
        siblings[i] = (struct rdb_sibling){MAX(pair->element[0]->integer, 0),
                                           redis_reply_bytes(pair->element[1])};
    }
    change->has_siblings =
        field->type == REDIS_REPLY_NIL || field->integer != 0 || field->elements > 0;
    change->siblings = siblings;
    change->siblings_count = field->elements;
    return true;
}

/* Return false if the entry is malformed, or of a kind that cannot be ignored safely. */
static bool parse_entry(const redisReply *reply, struct arena *arena, struct entry *entry)
{
    redisReply *const *fields = reply->element;
    struct change *change = &entry->change;
    bool is_set = has_shape(reply, "set", "issiv"), is_reset = has_shape(reply, "reset", "iiis");

    if (is_set || has_shape(reply, "del", "is")) {
        *change = (struct change){.kind = is_set ? CHANGE_SET : CHANGE_DELETE,
                                  .database = (int)fields[1]->integer,
                                  .key = redis_reply_bytes(fields[2])};
        if (is_set) {
            change->type = fields[3]->str;
            change->expiry_ms = MAX(fields[4]->integer, 0);
            if (reply->elements > 6 && !parse_siblings(fields[6], arena, change)) {
                return false;
            }
            entry->needs_value = fields[5]->str == NULL;
            change->value = encode_string(redis_reply_bytes(fields[5]), arena);
        }
        return change->database >= 0 && change->database < QUORUM_DATABASES;
    }
    if (is_reset || has_shape(reply, "complete", "iii")) {
        *change = (struct change){.kind = is_reset ? CHANGE_RESET : CHANGE_COMPLETE,
                                  .database = (int)fields[1]->integer,
                                  .first_slot = (uint16_t)fields[2]->integer,
                                  .last_slot = (uint16_t)fields[3]->integer,
                                  .reason = is_reset ? fields[4]->str : ""};
        return change->database >= CHANGE_ALL_DATABASES && change->database < QUORUM_DATABASES &&
               change->last_slot < SLOTS_COUNT;
    }
    change->kind = CHANGE_FUNCTIONS;
    return has_shape(reply, "functions", "");
}

/* Find the sizes of the missing values, and give up those that are too large. The size of a sparse
 * string is its length, because DUMP fills its holes. */
static bool measure(struct consumer *consumer, struct entry *entries, size_t count)
{
    struct pipeline pipeline = pipeline_new();

    for (size_t i = 0; i < count; i++) {
        const struct change *change = &entries[i].change;
        if (entries[i].needs_value) {
            bool is_string = strcmp(change->type, "string") == 0;
            pipeline_add_read(&pipeline, &consumer->nodes,
                              (struct key_read){is_string ? "STRLEN" : "MEMORY",
                                                is_string ? NULL : "USAGE", change->database,
                                                change->key});
        }
    }
    bool is_done = pipeline_run(consumer, &pipeline);
    for (size_t i = 0, at = 0; i < count && is_done; i++) {
        struct entry *entry = &entries[i];
        if (!entry->needs_value) {
            continue;
        }
        const redisReply *reply = pipeline_reply(&pipeline, at++);
        entry->size = reply->type == REDIS_REPLY_ERROR ? consumer->options.value_size_max
                                                       : (size_t)reply->integer;
        if (entry->size > consumer->options.value_size_max) {
            entry->needs_value = entry->needs_siblings = false;
            entry->change.error = "the value is too large";
        }
    }
    pipeline_release(&pipeline);
    return is_done;
}

/* Complete a change with the reply of DUMP. Return false after printing an error. */
static bool take_value(struct consumer *consumer, const redisReply *reply, struct change *change)
{
    struct reader contents;

    if (reply->type == REDIS_REPLY_NIL) {
        change->kind = CHANGE_DELETE;
    } else if (redis_reply_has_code(reply, "ERR")) {
        change->error = reply->str;
    } else if (!expect(consumer, "DUMP", reply, REDIS_REPLY_STRING)) {
        return false;
    } else if (!rdb_payload_open(redis_reply_bytes(reply), &contents) ||
               reader_left(&contents) == 0) {
        return refuse(consumer, "DUMP", "the payload is damaged");
    } else {
        change->value = reader_bytes(&contents, reader_left(&contents));
    }
    return true;
}

/* Complete a change with the reply of RF.GET, if that has several values. It refuses a collection,
 * and a string in pages that is large or changing. Neither has siblings. */
static void take_siblings(const redisReply *reply, struct arena *arena, struct change *change)
{
    if (redis_reply_has_code(reply, "WRONGTYPE") && !change->has_siblings) {
        return;
    }
    if (reply->elements != 4) { /* A further field says that there are more than it returns. */
        change->error = reply->type == REDIS_REPLY_ERROR ? reply->str : "it has too many siblings";
        return;
    }
    const redisReply *list = reply->element[3];
    change->has_siblings = list->elements > 1;
    if (!change->has_siblings) {
        return;
    }
    struct rdb_sibling *siblings = ARENA_ARRAY(arena, struct rdb_sibling, list->elements);
    for (size_t i = 0; i < list->elements; i++) {
        const redisReply *map = list->element[i]; /* value, timestamp, dot, ttl_ms */
        if (map->elements < 8 || map->element[1]->str == NULL) {
            change->error = "the reply of RF.GET is malformed";
            return;
        }
        int64_t ttl_ms = map->element[7]->integer, now_ms = clock_unix_ms();
        siblings[i] =
            (struct rdb_sibling){ttl_ms < 0 ? 0 : now_ms + MIN(ttl_ms, INT64_MAX - now_ms),
                                 redis_reply_bytes(map->element[1])};
        change->has_rough_expiry |= ttl_ms >= 0;
    }
    change->siblings = siblings;
    change->siblings_count = list->elements;
}

/* DUMP refuses a string with siblings, so GET must supply the newest. The value is copied into
 * `arena`. Return false after printing an error. */
static bool fetch_newest(struct consumer *consumer, struct change *change, struct arena *arena)
{
    struct pipeline pipeline = pipeline_new();

    pipeline_add_read(&pipeline, &consumer->nodes,
                      (struct key_read){"GET", NULL, change->database, change->key});
    bool is_done = pipeline_run(consumer, &pipeline);
    if (is_done && pipeline_reply(&pipeline, 0)->type == REDIS_REPLY_STRING) {
        change->value = encode_string(redis_reply_bytes(pipeline_reply(&pipeline, 0)), arena);
        change->error = NULL;
    }
    pipeline_release(&pipeline);
    return is_done;
}

bool consumer_has_state(struct consumer *consumer, const struct change *change, bool *is_same)
{
    struct pipeline pipeline = pipeline_new();
    struct change own = {.kind = CHANGE_SET, .database = change->database, .key = change->key};
    struct arena arena;

    arena_init(&arena, 4096);
    pipeline_add_read(&pipeline, &consumer->nodes,
                      (struct key_read){"DUMP", NULL, change->database, change->key});
    bool is_done = pipeline_run(consumer, &pipeline) &&
                   take_value(consumer, pipeline_reply(&pipeline, 0), &own) &&
                   (own.error == NULL || fetch_newest(consumer, &own, &arena));
    *is_same = is_done && own.kind == change->kind && own.error == NULL && change->error == NULL &&
               (own.kind == CHANGE_DELETE || bytes_equal(own.value, change->value));
    arena_release(&arena);
    pipeline_release(&pipeline);
    return is_done;
}

/* Visit the first entries, whose missing values fill one window. Return their number, or 0. */
static size_t visit_window(struct consumer *consumer, struct entry *entries, size_t count,
                           struct change_visitor visitor)
{
    struct pipeline pipeline = pipeline_new();
    size_t end = 0;
    struct arena arena;

    arena_init(&arena, 4096);
    for (size_t size = 0; end < count && size < WINDOW_SIZE; end++) {
        const struct change *change = &entries[end].change;
        if (entries[end].needs_value) {
            size += entries[end].size;
            pipeline_add_read(&pipeline, &consumer->nodes,
                              (struct key_read){"DUMP", NULL, change->database, change->key});
        }
        if (entries[end].needs_siblings) {
            size += change->has_siblings ? SIBLINGS_SIZE_GUESS : 0;
            pipeline_add_read(&pipeline, &consumer->nodes,
                              (struct key_read){"RF.GET", NULL, change->database, change->key});
        }
    }
    bool is_done = pipeline_run(consumer, &pipeline);
    for (size_t i = 0, at = 0; i < end && is_done; i++) {
        struct change *change = &entries[i].change;
        if (entries[i].needs_value) {
            is_done = take_value(consumer, pipeline_reply(&pipeline, at++), change) &&
                      (change->error == NULL || fetch_newest(consumer, change, &arena));
        }
        if (is_done && entries[i].needs_siblings) {
            take_siblings(pipeline_reply(&pipeline, at++), &arena, change);
        }
        if (is_done) {
            visitor.visit(visitor.context, change);
        }
    }
    arena_release(&arena);
    pipeline_release(&pipeline);
    return is_done ? end : 0;
}

static bool visit_all(struct consumer *consumer, struct entry *entries, size_t count,
                      struct change_visitor visitor)
{
    bool is_done = measure(consumer, entries, count);

    for (size_t at = 0, visited; at < count && is_done; at += visited) {
        visited = visit_window(consumer, entries + at, count - at, visitor);
        is_done = visited > 0;
    }
    return is_done;
}

static void remember_key(struct consumer *consumer, const struct change *change)
{
    if (change->kind == CHANGE_SET || change->kind == CHANGE_DELETE) {
        buf_put_u8(&consumer->unconfirmed, (uint8_t)change->database);
        buf_put_be32(&consumer->unconfirmed, (uint32_t)change->key.size);
        buf_put_bytes(&consumer->unconfirmed, change->key);
        consumer->unconfirmed_count++;
    }
}

/* A cluster that goes back in time before a batch is acknowledged can lose just that batch's
 * writes, and then neither a token nor the stream shows it. So visit the present state of its keys.
 */
static bool visit_unconfirmed(struct consumer *consumer, struct change_visitor visitor)
{
    size_t count = consumer->unconfirmed_count;
    struct entry *entries = mem_alloc_zero(count, sizeof(*entries));
    struct reader in = reader_of(buf_bytes(&consumer->unconfirmed));
    struct pipeline pipeline = pipeline_new();

    for (struct entry *entry = entries; entry < entries + count; entry++) {
        struct change *change = &entry->change;
        change->database = reader_u8(&in);
        change->key = reader_bytes(&in, reader_be32(&in));
        pipeline_add_read(&pipeline, &consumer->nodes,
                          (struct key_read){"TYPE", NULL, change->database, change->key});
        pipeline_add_read(&pipeline, &consumer->nodes,
                          (struct key_read){"PEXPIRETIME", NULL, change->database, change->key});
    }
    bool is_done = pipeline_run(consumer, &pipeline);
    for (size_t i = 0; i < count && is_done; i++) {
        const redisReply *type = pipeline_reply(&pipeline, 2 * i);
        const redisReply *expiry = pipeline_reply(&pipeline, 2 * i + 1);
        is_done = expect(consumer, "TYPE", type, REDIS_REPLY_STATUS) &&
                  expect(consumer, "PEXPIRETIME", expiry, REDIS_REPLY_INTEGER);
        entries[i].needs_value = is_done && strcmp(type->str, "none") != 0;
        entries[i].needs_siblings =
            is_done && consumer->options.wants_siblings && strcmp(type->str, "string") == 0;
        entries[i].change.kind = entries[i].needs_value ? CHANGE_SET : CHANGE_DELETE;
        entries[i].change.type = type->str;
        entries[i].change.expiry_ms = MAX(expiry->integer, 0);
    }
    is_done = is_done && visit_all(consumer, entries, count, visitor);
    pipeline_release(&pipeline);
    mem_free(entries);
    forget_batch(consumer);
    return is_done;
}

static bool visit_entries(struct consumer *consumer, const redisReply *list,
                          struct change_visitor visitor)
{
    size_t count = list->elements;
    struct entry *entries = mem_alloc_zero(count + 1, sizeof(*entries));
    struct arena arena;
    bool is_done = true;

    arena_init(&arena, 64 * 1024);
    for (size_t i = 0; i < count && is_done; i++) {
        is_done = parse_entry(list->element[i], &arena, &entries[i]) ||
                  refuse(consumer, "RF.CHANGES READ", "an entry is malformed");
        const struct change *change = &entries[i].change;
        entries[i].needs_siblings =
            consumer->options.wants_siblings && change->has_siblings && change->siblings_count == 0;
        remember_key(consumer, change);
    }
    is_done = is_done && visit_all(consumer, entries, count, visitor);
    arena_release(&arena);
    mem_free(entries);
    return is_done;
}

/* Release 2.3 answers WITHSIBLINGS with a syntax error, and only flags the keys with siblings. */
static redisReply *request_batch(struct consumer *consumer, unsigned block_ms)
{
    char digits[RDB_INTEGER_TEXT_SIZE];
    struct bytes options[] = {BYTES_LITERAL("WITHSIBLINGS"), BYTES_LITERAL("BLOCK"),
                              rdb_format_integer(block_ms, digits)};
    size_t count = block_ms > 0 ? 3 : 1;

    if (!consumer->options.wants_siblings) {
        return call_changes(consumer, "READ", options + 1, count - 1);
    }
    if (!consumer->lacks_lists) {
        redisReply *reply = call_changes(consumer, "READ", options, count);
        if (!redis_reply_has_code(reply, "ERR")) {
            return reply;
        }
        freeReplyObject(reply);
        consumer->lacks_lists = true;
    }
    options[0] = BYTES_LITERAL("SIBLINGS");
    return call_changes(consumer, "READ", options, count);
}

/* Return true if the cluster reports logged writes or whole partitions that the consumer lacks. */
static bool has_backlog(struct consumer *consumer)
{
    const struct bytes argv[] = {BYTES_LITERAL("RF.CHANGES"), BYTES_LITERAL("LIST")};
    redisReply *reply = call(consumer, argv, ARRAY_COUNT(argv));
    bool is_behind = false;

    for (size_t i = 0; reply != NULL && i < reply->elements; i++) {
        redisReply *const *fields = reply->element[i]->element;
        if (reply->element[i]->elements >= 4 &&
            bytes_equal(redis_reply_bytes(fields[0]), bytes_of(consumer->options.name))) {
            is_behind |= fields[2]->integer > 0 || fields[3]->integer > 0;
        }
    }
    freeReplyObject(reply);
    return is_behind;
}

/* Reads are also empty while the cursor passes deleted keys, so the time alone proves nothing. */
static void check_stall(struct consumer *consumer, struct consumer_batch *batch)
{
    if (batch->changes_count > 0 || batch->pending_count == 0) {
        consumer->waiting_ms = 0;
    } else if (consumer->waiting_ms == 0) {
        consumer->waiting_ms = clock_now_ms();
    } else if (clock_now_ms() - consumer->waiting_ms >= CONSUMER_STALL_MS) {
        if (has_backlog(consumer)) {
            consumer->waiting_ms = 0;
        } else {
            batch->is_stalled = true;
        }
    }
}

bool consumer_read(struct consumer *consumer, unsigned block_ms, struct change_visitor visitor,
                   struct consumer_batch *batch)
{
    ASSERT(block_ms < TIMEOUT_MIN_MS);
    buf_clear(&consumer->token);
    if (consumer->has_failed_over && consumer->unconfirmed_count > 0) {
        *batch = (struct consumer_batch){consumer->unconfirmed_count, .pending_count = 1};
        return visit_unconfirmed(consumer, visitor);
    }
    forget_batch(consumer);
    if (consumer->client != NULL && clock_now_ms() >= consumer->refreshed_ms + REFRESH_MS) {
        consumer->node = nodes_refresh(&consumer->nodes, consumer->node, consumer->client);
        consumer->refreshed_ms = clock_now_ms();
    }
    redisReply *reply = request_batch(consumer, block_ms);
    consumer->has_failed_over = false;
    bool is_done = reply != NULL && expect(consumer, "RF.CHANGES READ", reply, REDIS_REPLY_ARRAY);
    if (is_done && (reply->elements < 3 || reply->element[1]->type != REDIS_REPLY_INTEGER ||
                    reply->element[0]->len > TOKEN_SIZE_MAX)) {
        is_done = refuse(consumer, "RF.CHANGES READ", "the reply is malformed");
    }
    is_done = is_done && visit_entries(consumer, reply->element[2], visitor);
    if (is_done) {
        buf_put_bytes(&consumer->token, redis_reply_bytes(reply->element[0]));
        *batch = (struct consumer_batch){reply->element[2]->elements,
                                         .pending_count = (uint64_t)reply->element[1]->integer};
        check_stall(consumer, batch);
    }
    freeReplyObject(reply);
    return is_done;
}
