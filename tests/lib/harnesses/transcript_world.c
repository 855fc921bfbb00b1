/* tests/lib/harnesses/transcript_world.c - the cluster of a transcript: its clients, and the hooks
 * that print what the nodes do. */
#include "tests/lib/harnesses/transcript_world.h"

#include "base/time_units.h"
#include "node/peer/wire.h"
#include "quorum/record/bulk.h"
#include "quorum/vnode/journal.h"
#include "ring/slot.h"
#include "tests/lib/fakes/memory.h"

#include <stdio.h>
#include <string.h>

/* -- Clients. */

static const char *client_name(struct world *world, unsigned index, unsigned number)
{
    if (number > WORLD_CLUSTER_CLIENT) {
        return arena_printf(&world->step, "%s:%u", world->nodes[index].name, number);
    }
    return arena_printf(&world->step, "%s%s", world->nodes[index].name,
                        number == WORLD_CLUSTER_CLIENT ? ":cluster" : "");
}

/* Return the number of the connection `id`. */
static unsigned connection_of(const struct world *world, unsigned index, uint64_t id)
{
    for (unsigned number = 1; number < WORLD_CLIENTS; number++) {
        if (world->nodes[index].clients[number].id == id && id != 0) {
            return number;
        }
    }
    return 0;
}

/* Print each complete reply in the bytes that a node sends to client `id`. */
static void on_client_bytes(struct world *world, unsigned index, uint64_t id, struct bytes bytes)
{
    unsigned number = connection_of(world, index, id);
    struct world_client *client = &world->nodes[index].clients[number];
    struct resp_value reply;

    if (world_load_bytes(world, id, bytes)) {
        return;
    }
    enum err err = resp_client_feed(&client->parser, bytes);
    while (err == OK && resp_client_next(&client->parser, &world->step, &reply) == OK) {
        bool is_invalidation = reply.type == RESP_PUSH && reply.items_count == 2;
        client->waiting -= client->waiting > 0 && !is_invalidation;
        print_reply(world, client_name(world, index, number), &reply);
    }
    ASSERT(err == OK);
}

/* Outstanding commands get no reply. */
static void on_client_closed(struct world *world, unsigned index, uint64_t id)
{
    unsigned number = connection_of(world, index, id);
    struct world_client *client = &world->nodes[index].clients[number];

    if (client->open && client->waiting > 0) {
        print_line(world, "%s > (closed)", client_name(world, index, number));
    }
    client->open = false;
    client->waiting = 0;
    resp_client_clear(&client->parser);
}

/* Encode a command. The arguments of RF.BULKWRITE are keys and values, which become its batch. */
static void encode_command(struct buf *out, const struct bytes *args, size_t count)
{
    struct buf batch;

    if (!bytes_equal_nocase(args[0], "rf.bulkwrite")) {
        resp_client_command(out, args, count);
        return;
    }
    buf_init(&batch, SIZE_MAX);
    for (size_t i = 1; i + 1 < count; i += 2) {
        bulk_entry_put(&batch, &(struct bulk_entry){.name = args[i], .value = args[i + 1]});
    }
    resp_client_command(out, (struct bytes[]){args[0], buf_bytes(&batch)}, 2);
    buf_release(&batch);
}

void world_command(struct world *world, unsigned index, unsigned number, const struct bytes *args,
                   size_t count)
{
    const struct bytes ask_for_linearizable =
        BYTES_LITERAL("CLIENT REPLY SKIP\r\nRF.CONSISTENCY SET linearizable\r\n");
    struct cluster *cluster = &world->cluster;
    struct world_client *client = &world->nodes[index].clients[number];
    struct buf bytes, text;

    buf_init(&bytes, SIZE_MAX);
    buf_init(&text, SIZE_MAX);
    for (size_t i = 0; i < count; i++) {
        struct bytes word = strip_padding(args[i]);
        bool token = word.size >= 48 && memchr(word.data, '(', word.size) == NULL; /* Not Lua. */
        buf_printf(&text, " %.*s", token ? 9 : (int)word.size,
                   token ? "<context>" : (const char *)word.data);
    }
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] == '\n') {
            text.data[i] = ' ';
        }
    }
    /* Encode first, because printing resets the arena of `args`. */
    unsigned commands_count = 0;
    for (size_t first = 0, end = 0; end <= count; end++) {
        if (end == count || bytes_equal(args[end], BYTES_LITERAL("|"))) {
            encode_command(&bytes, args + first, end - first);
            commands_count++;
            first = end + 1;
        }
    }
    print_line(world, "%s <%.*s", client_name(world, index, number), (int)text.size,
               (char *)text.data);
    if (cluster->hosts[index].core == NULL) {
        print_line(world, "%s > (refused)", client_name(world, index, number));
    } else {
        if (!client->open) {
            client->open = true;
            client->id = cluster_connect(cluster, index,
                                         number == WORLD_CLUSTER_CLIENT ? LISTENER_CLUSTER
                                                                        : LISTENER_STANDALONE);
            if (world->linearizable_clients) {
                cluster_send(cluster, index, client->id, ask_for_linearizable);
            }
        }
        client->waiting += commands_count;
        cluster_send(cluster, index, client->id, buf_bytes(&bytes));
    }
    buf_release(&bytes);
    buf_release(&text);
}

static void close_clients(struct world *world, unsigned index)
{
    for (unsigned number = 0; number < WORLD_CLIENTS; number++) {
        if (world->nodes[index].clients[number].open) {
            on_client_closed(world, index, world->nodes[index].clients[number].id);
        }
    }
}

/* -- Disks. */

static void copy_data(void *context, struct bytes key, struct bytes value)
{
    storage_put(context, STORAGE_DATA, key, value);
}

static void copy_log(void *context, struct bytes key, struct bytes value)
{
    storage_put(context, STORAGE_LOG, key, value);
}

static void copy_hint(void *context, struct bytes key, struct bytes value)
{
    storage_put(context, STORAGE_HINT, key, value);
}

static void copy_meta(void *context, struct bytes key, struct bytes value)
{
    storage_put(context, STORAGE_META, key, value);
}

static void copy_due(void *context, struct bytes key, struct bytes value)
{
    storage_put(context, STORAGE_DUE, key, value);
}

static void copy_all(const struct storage *from, struct storage *to)
{
    memory_for_each(from, STORAGE_DATA, copy_data, to);
    memory_for_each(from, STORAGE_LOG, copy_log, to);
    memory_for_each(from, STORAGE_HINT, copy_hint, to);
    memory_for_each(from, STORAGE_META, copy_meta, to);
    memory_for_each(from, STORAGE_DUE, copy_due, to);
    enum err err = storage_commit(to);
    ASSERT(err == OK);
    err = storage_sync(to);
    ASSERT(err == OK);
}

void world_disk_copy(struct world *world, unsigned index)
{
    struct world_node *node = &world->nodes[index];
    const struct directory *directory = &world->cluster.hosts[index].directory;

    if (node->copy != NULL) {
        storage_close(node->copy);
    }
    node->copy = memory_new();
    memory_reopen(node->copy);
    copy_all(directory->storage, node->copy);
    node->copied_marker = directory->marker;
}

void world_disk_restore(struct host *host, const struct world_node *from)
{
    ASSERT(host->core == NULL);
    ASSERT(from->copy != NULL);
    memory_wipe(host->directory.storage);
    memory_reopen(host->directory.storage);
    copy_all(from->copy, host->directory.storage);
    host->directory.marker = from->copied_marker;
    host->directory.has_marker = true;
}

bool world_disk_invalidate_sums(struct storage *storage)
{
    struct buf page;

    buf_init(&page, SIZE_MAX);
    for (uint32_t slot = 0; slot < SLOTS_COUNT; slot++) {
        buf_put_u8(&page, JOURNAL_UNRELIABLE);
        buf_put_be16(&page, (uint16_t)slot);
    }
    memory_reopen(storage);
    storage_put(storage, STORAGE_META, BYTES_LITERAL("i\xff\xff"), buf_bytes(&page));
    buf_release(&page);
    return storage_commit(storage) == OK && storage_sync(storage) == OK;
}

bool world_disk_begin_scrub(struct storage *storage)
{
    const struct bytes name = BYTES_LITERAL("scrub");
    struct buf value;

    buf_init(&value, SIZE_MAX);
    memory_reopen(storage);
    enum err err = storage_get(storage, STORAGE_META, name, STORAGE_TIER_ALL, &value);
    if (err == OK) {
        be32_set(value.data, 0);
        storage_put(storage, STORAGE_META, name, buf_bytes(&value));
        err = storage_commit(storage);
        if (err == OK) {
            err = storage_sync(storage);
        }
    }
    buf_release(&value);
    return err == OK;
}

static void note_write(struct world *world, unsigned index, enum storage_family family,
                       const char *what, struct bytes key)
{
    if (family == STORAGE_DATA) {
        buf_printf(&world->nodes[index].written, " %s%s", what, format_key(world, key));
    }
}

static void note_put(struct world *world, unsigned index, enum storage_family family,
                     struct bytes key)
{
    note_write(world, index, family, "", key);
    if (family == STORAGE_META && is_vote_segment(key)) {
        buf_printf(&world->nodes[index].written, " <votes>");
    }
}

/* Later writes belong to the next sync. */
static void note_sync_begun(struct world_node *node)
{
    if (node->written.size > 0) {
        buf_put_u8(&node->written, '|');
    }
}

static void print_synced(struct world *world, struct world_node *node)
{
    const uint8_t *end =
        node->written.size > 0 ? memchr(node->written.data, '|', node->written.size) : NULL;

    if (end != NULL) {
        size_t size = (size_t)(end - node->written.data);
        if (size > 0 && world->shows.syncs) {
            print_line(world, "%s synced:%.*s", node->name, (int)size, (char *)node->written.data);
        }
        buf_consume(&node->written, size + 1);
    }
}

/* -- The network. */

/* Rewrite frames so that the receiver treats the newest message types and reasons as unknown. */
static struct bytes as_older(struct world *world, struct bytes bytes)
{
    enum { UNKNOWN = 127, FRAME_MAX = 64 << 20 };
    struct frame frame;
    struct message message;
    struct buf out;
    size_t used = 0;

    buf_init(&out, SIZE_MAX);
    while (bytes.size > 0 && wire_next(bytes, FRAME_MAX, &frame, &used) == OK) {
        if (frame.type == WIRE_SERVER_QUERY) {
            frame.type = UNKNOWN;
            size_t start = wire_begin(&out, &frame);
            buf_put_bytes(&out, frame.body);
            wire_end(&out, start);
        } else if (frame.type == MESSAGE_REFUSE &&
                   wire_get_message(&frame, &world->step, &message) == OK &&
                   message.refusal.reason == REFUSE_UNREADABLE) {
            message.refusal.reason = (enum refuse_reason)UNKNOWN;
            wire_put_message(&out, &message);
        } else {
            buf_put(&out, bytes.data, used);
        }
        bytes.data += used;
        bytes.size -= used;
    }
    ASSERT(bytes.size == 0);
    struct bytes all = arena_copy_bytes(&world->step, buf_bytes(&out));
    buf_release(&out);
    return all;
}

static void on_send(struct world *world, unsigned from, uint64_t id, struct bytes *bytes)
{
    unsigned to = cluster_far_host(&world->cluster, id);

    if (to != HOST_NONE) {
        print_frames(world, from, to, *bytes);
        if (world->nodes[to].older) {
            *bytes = as_older(world, *bytes);
        }
    }
}

/* -- The hooks of the cluster. */

static struct route route(struct cluster *cluster, unsigned from, unsigned to)
{
    return CONTAINER_OF(cluster, struct world, cluster)->routes[from][to];
}

static void step(struct cluster *cluster, unsigned index, const struct event *event,
                 struct effects *effects)
{
    struct world *world = CONTAINER_OF(cluster, struct world, cluster);

    if (event->type == EVENT_DURABLE) {
        print_synced(world, &world->nodes[index]);
        if (cluster->hosts[index].syncing != 0) {
            note_sync_begun(&world->nodes[index]);
        }
    }
    node_step(cluster->hosts[index].core, event, effects);
}

static bool is_about_connection(const char *text)
{
    static const char *const WORDS[] = {"connected with", " is up", " is down", " is silent",
                                        "cannot be reached"};
    bool found = false;

    for (unsigned i = 0; i < ARRAY_COUNT(WORDS); i++) {
        found = found || strstr(text, WORDS[i]) != NULL;
    }
    return found;
}

static void on_log(struct world *world, struct world_node *node, const struct effect_log *effect)
{
    note_actor(world, effect->text);
    node->serving = node->serving || strncmp(effect->text, "serving", 7) == 0;
    bool is_outcome = effect->level == LOG_AUDIT && strstr(effect->text, " -> ") != NULL;
    if (effect->level >= LOG_INFO && (world->shows.outcomes || !is_outcome) &&
        (world->shows.connections || !is_about_connection(effect->text))) {
        print_line(world, "%s: %s", node->name, effect->text);
    }
}

static bool on_effect(struct cluster *cluster, unsigned index, struct effect *effect)
{
    struct world *world = CONTAINER_OF(cluster, struct world, cluster);
    struct world_node *node = &world->nodes[index];

    switch (effect->type) {
    case EFFECT_CLIENT_SEND:
        on_client_bytes(world, index, effect->client_send.id, effect->client_send.bytes);
        return true;
    case EFFECT_CLIENT_CLOSE:
        on_client_closed(world, index, effect->client_close.id);
        return true;
    case EFFECT_PEER_SEND:
        on_send(world, index, effect->peer_send.id, &effect->peer_send.bytes);
        return true;
    case EFFECT_DISK_PUT:
        note_put(world, index, effect->disk_put.family, effect->disk_put.key);
        return true;
    case EFFECT_DISK_DELETE:
        note_write(world, index, effect->disk_delete.family, "nothing of ",
                   effect->disk_delete.key);
        return true;
    case EFFECT_DISK_COMMIT:
        if (cluster->hosts[index].syncing == 0 && !effect->disk_commit.is_deferred) {
            note_sync_begun(node);
        }
        return true;
    case EFFECT_LOG:
        on_log(world, node, &effect->log);
        return true;
    case EFFECT_DISK_CORRUPT:
        print_line(world, "%s: the store is damaged", node->name);
        break;
    case EFFECT_REJOIN:
        print_line(world, "%s rejoins through %s", node->name, effect->rejoin.address);
        break;
    case EFFECT_STOPPED:
        print_line(world, "%s stops", node->name);
        break;
    case EFFECT_FATAL:
        print_line(world, "%s stops: %s", node->name, effect->fatal.text);
        break;
    default:
        return true;
    }
    close_clients(world, index); /* The process exits. */
    return true;
}

/* -- Life cycle. */

void world_start(struct world *world, unsigned index)
{
    struct world_node *node = &world->nodes[index];
    struct options *options = world->cluster.options;
    bool has_own_address = options->cluster_listen[0] == '\0';

    (void)snprintf(options->client_listen, sizeof(options->client_listen), "10.0.0.%u:6379",
                   index + 1);
    if (has_own_address) {
        (void)snprintf(options->cluster_listen, sizeof(options->cluster_listen), "10.0.0.%u:6380",
                       index + 1);
    }
    options->gossip_probe_ms = 0;
    node->serving = false;
    node->gets_printed = node->scans_printed = 0;
    buf_clear(&node->written);
    cluster_start(&world->cluster, index);
    if (has_own_address) {
        options->cluster_listen[0] = '\0';
    }
}

void world_kill(struct world *world, unsigned index, bool power)
{
    close_clients(world, index);
    cluster_kill(&world->cluster, index, power);
}

void world_init(struct world *world, struct buf *out)
{
    *world = (struct world){.out = out, .shows.connections = true};
    cluster_init(&world->cluster, WORLD_NODES_MAX);
    world->cluster.hooks = (struct cluster_hooks){route, step, on_effect};
    world->cluster.options->partitions = 1;
    /* A few keys are merged in any case. Without the question for a fill, that is easier to read.
     */
    world->cluster.options->transfer_fill_min_bytes = 0;
    arena_init(&world->memory, 4096);
    arena_init(&world->step, 4096);
    for (unsigned i = 0; i < WORLD_NODES_MAX; i++) {
        struct world_node *node = &world->nodes[i];
        (void)snprintf(node->name, sizeof(node->name), "n%u", i + 1);
        buf_init(&node->written, SIZE_MAX);
        for (unsigned number = 0; number < WORLD_CLIENTS; number++) {
            resp_client_init(&node->clients[number].parser, SIZE_MAX);
        }
        for (unsigned other = 0; other < WORLD_NODES_MAX; other++) {
            world->routes[i][other].delay_ns = NS_PER_MS;
        }
    }
}

void world_release(struct world *world)
{
    cluster_release(&world->cluster);
    for (unsigned i = 0; i < WORLD_NODES_MAX; i++) {
        struct world_node *node = &world->nodes[i];
        for (unsigned number = 0; number < WORLD_CLIENTS; number++) {
            resp_client_release(&node->clients[number].parser);
        }
        if (node->copy != NULL) {
            storage_close(node->copy);
        }
        buf_release(&node->written);
    }
    arena_release(&world->memory);
    arena_release(&world->step);
}
