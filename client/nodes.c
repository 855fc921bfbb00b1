/* client/nodes.c - the nodes of the cluster that a loader writes to, and their health. */
#include "client/nodes.h"

#include "client/clock.h"
#include "client/cluster_client.h"
#include "client/fields.h"
#include "config/parse.h"
#include "quorum/record/key.h"
#include "redis/rdb/payload.h"
#include "redis/types/data.h"
#include "ring/slot.h"

#include <hiredis/hiredis.h>
#include <limits.h>
#include <stdio.h>

enum {
    AVOID_MIN_MS = 2000,
    AVOID_MAX_MS = 120 * 1000,
    RECONNECT_MS = 500,
    FIRST_TIMEOUT_MS = 30 * 1000,
    VALUE_SIZE_MAX = 512 << 20,
};

/* Add all members but the answering node, whose address is known, and the routers, which often
 * listen only on their own machines. */
static void add_members(struct nodes *nodes, const json_t *status)
{
    const struct nodes_entry *first = &nodes->entries[0];
    struct cluster_client list = {0};

    cluster_client_add_status(&list, status);
    for (unsigned i = 0; i < list.count && nodes->count < NODES_COUNT_MAX; i++) {
        const struct cluster_member *member = &list.members[i];
        bool is_first = member->port == first->port && strcmp(member->host, first->host) == 0;
        if (member->port != 0 && !member->is_self && !member->is_router && !is_first) {
            nodes->entries[nodes->count] = (struct nodes_entry){.port = member->port};
            snprintf(nodes->entries[nodes->count++].host, NODES_HOST_SIZE, "%s", member->host);
        }
    }
    cluster_client_release(&list);
}

/* Return a numeric option of the node, or `otherwise` if the user may not read it. */
static uint64_t read_option(struct redis_client *client, const char *name, uint64_t otherwise)
{
    redisReply *reply = redis_client_command(client, "CONFIG GET %s", name);
    uint64_t value = otherwise;

    if (reply != NULL && reply->elements == 2 && reply->element[1]->type == REDIS_REPLY_STRING &&
        !parse_size(reply->element[1]->str, &value)) {
        value = otherwise;
    }
    freeReplyObject(reply);
    return value;
}

/* Return the mask of the `quorum` databases, or 0 if the user may not read the options. */
static uint16_t read_quorum_databases(struct redis_client *client)
{
    redisReply *reply = redis_client_command(client, "CONFIG GET *consistency");
    unsigned inherited = 0, overridden = 0, own = 0, database;

    for (size_t i = 0; reply != NULL && i + 1 < reply->elements; i += 2) {
        const char *name = reply->element[i]->str, *level = reply->element[i + 1]->str;
        if (name == NULL || level == NULL || strcmp(level, "default") == 0) {
            continue;
        }
        unsigned mask = strcmp(level, "quorum") == 0 ? UINT16_MAX : 0;
        if (strcmp(name, "consistency") == 0) {
            inherited = mask;
        } else if (sscanf(name, "db.%2u.", &database) == 1 && database < QUORUM_DATABASES) {
            overridden |= 1U << database;
            own |= mask & 1U << database;
        }
    }
    freeReplyObject(reply);
    return (uint16_t)(own | (inherited & ~overridden));
}

/* Return whether the node has raised the limits of the connection. */
static bool raise_limits(struct redis_client *client)
{
    redisReply *reply = redis_client_command(client, "RF.BULKLOAD");
    bool is_raised = reply != NULL && reply->type != REDIS_REPLY_ERROR;

    freeReplyObject(reply);
    return is_raised;
}

/* Copy the start of the run_id of a Redis server, which is empty if it cannot be read. */
static void read_run_id(struct redis_client *client, char id[NODES_ID_SIZE])
{
    redisReply *reply = redis_client_command(client, "INFO server");

    if (!redis_reply_info_field(reply, "run_id", id, NODES_ID_SIZE)) {
        id[0] = '\0';
    }
    freeReplyObject(reply);
}

bool nodes_init(struct nodes *nodes, const char *host, int port,
                const struct redis_client_options *options)
{
    struct redis_client_options patient = *options;

    *nodes = (struct nodes){
        .options = options, .count = 1, .entries[0].port = port, .feature_level = UINT_MAX};
    snprintf(nodes->entries[0].host, NODES_HOST_SIZE, "%s", host);
    patient.timeout_ms = FIRST_TIMEOUT_MS;
    struct redis_client *client = redis_client_connect(host, port, &patient);
    redisReply *reply = redis_client_command(client, "RF.STATUS JSON");
    if (reply == NULL) {
        nodes_fail(nodes, 0, redis_client_error(client));
    } else if (reply->type == REDIS_REPLY_STRING) {
        json_t *status = fields_parse(redis_reply_bytes(reply));
        add_members(nodes, status);
        snprintf(nodes->data_id, NODES_ID_SIZE, "%s", fields_text(status, "cluster_id"));
        nodes->replicas_count = (unsigned)fields_integer(status, "n", 0);
        nodes->feature_level = (unsigned)fields_integer(status, "feature_level", 0);
        json_decref(status);
    } else if (!redis_reply_is_from_node(reply)) {
        nodes->is_redis = true;
        read_run_id(client, nodes->data_id);
    } else if (!redis_reply_has_code(reply, "NOPERM") && !redis_client_is_retryable(reply)) {
        nodes_fail(nodes, 0, reply->str);
    }
    nodes->value_size_max = read_option(client, "max-value-bytes", VALUE_SIZE_MAX);
    nodes->txn_time_max_ms = read_option(client, "txn-max-time-ms", 0);
    nodes->quorum_databases = read_quorum_databases(client);
    nodes->collection_size_max = read_option(client, "quorum-collection-max-bytes", SIZE_MAX);
    uint64_t partitions = read_option(client, "partitions", SLOTS_COUNT);
    nodes->partition_slots = SLOTS_COUNT / MIN(MAX(partitions, 1U), (uint64_t)SLOTS_COUNT);
    nodes->argument_size_max =
        MAX(nodes->value_size_max + RDB_OVERHEAD_MAX,
            raise_limits(client) ? (size_t)DATA_RECORD_LIMIT_MIN : (size_t)KEY_USER_MAX);
    freeReplyObject(reply);
    redis_client_free(client);
    return nodes->error[0] == '\0';
}

unsigned nodes_refresh(struct nodes *nodes, unsigned index, struct redis_client *client)
{
    json_t *status = fields_ask_status(client);

    if (status != NULL) {
        nodes->entries[1] = nodes->entries[index];
        index = MIN(index, 1U);
        nodes->count = index + 1;
        add_members(nodes, status);
    }
    json_decref(status);
    return index;
}

bool nodes_require_ringfort(struct nodes *nodes)
{
    if (nodes->is_redis) {
        nodes_fail(nodes, 0, "the server is not a Ringfort node; select a node with -h and -p");
    }
    return !nodes->is_redis;
}

void nodes_fail(struct nodes *nodes, unsigned index, const char *reason)
{
    struct nodes_entry *entry = &nodes->entries[index];
    uint64_t now_ms = clock_now_ms();

    snprintf(nodes->error, sizeof(nodes->error), "%s:%d: %s", entry->host, entry->port, reason);
    if (now_ms - entry->failed_ms >= entry->avoid_ms) {
        entry->avoid_ms = MIN(2 * entry->avoid_ms + AVOID_MIN_MS, (uint64_t)AVOID_MAX_MS);
    }
    entry->failed_ms = now_ms;
}

int nodes_choose(const struct nodes *nodes, unsigned preferred, uint64_t now_ms)
{
    int fallback = -1;

    for (unsigned i = 0; i < nodes->count; i++) {
        unsigned index = (preferred + i) % nodes->count;
        const struct nodes_entry *entry = &nodes->entries[index];
        if (now_ms >= entry->failed_ms + entry->avoid_ms) {
            return (int)index;
        }
        if (fallback < 0 && now_ms >= entry->failed_ms + RECONNECT_MS) {
            fallback = (int)index;
        }
    }
    return fallback;
}

static bool is_same_cluster(const struct nodes *nodes, struct redis_client *client)
{
    if (nodes->is_redis || nodes->data_id[strspn(nodes->data_id, "0")] == '\0') {
        return true; /* The id cannot be read, or the cluster had none yet. */
    }
    json_t *status = fields_ask_status(client);
    bool is_same = strcmp(fields_text(status, "cluster_id"), nodes->data_id) == 0;
    json_decref(status);
    return is_same;
}

static bool has_restarted(const struct nodes *nodes, struct redis_client *client)
{
    char id[NODES_ID_SIZE];

    read_run_id(client, id);
    return id[0] != '\0' && strcmp(id, nodes->data_id) != 0;
}

struct redis_client *nodes_connect(struct nodes *nodes, unsigned index, unsigned database,
                                   bool *is_denied)
{
    const struct nodes_entry *entry = &nodes->entries[index];
    struct redis_client *client = redis_client_connect(entry->host, entry->port, nodes->options);
    const char *error = NULL;
    redisReply *reply = NULL;

    *is_denied = false;
    (void)raise_limits(client);
    if (!is_same_cluster(nodes, client)) {
        error = "the server at this address is not a member of the cluster";
    } else if (nodes->is_redis && has_restarted(nodes, client)) {
        error = "the server has restarted, and may have lost keys; empty it, and start again";
        *is_denied = true;
    } else if (database != 0) {
        reply = redis_client_command(client, "SELECT %u", database);
        error = reply != NULL && reply->type == REDIS_REPLY_ERROR ? reply->str : NULL;
        *is_denied = error != NULL && !redis_client_is_retryable(reply);
    }
    if (redis_client_error(client) != NULL) {
        error = redis_client_error(client);
    }
    if (error != NULL) {
        nodes_fail(nodes, index, error);
        redis_client_free(client);
        client = NULL;
    }
    freeReplyObject(reply);
    return client;
}
