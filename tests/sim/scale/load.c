#include "tests/sim/scale/load.h"

#include "base/hash.h"
#include "base/time_units.h"
#include "ring/slot.h"
#include "tests/lib/harnesses/resp_client.h"

#include <stdio.h>
#include <string.h>

enum {
    CYCLE_TICKS = NS_PER_SECOND / NS_PER_MS / LOAD_TICK_MS,
    CONTENDED_TICKS = 4,
    WRITE_MS = 5,
    LARGE_SIZE = 30000,
    SEARCH_MAX = 200000
};

/* In the commands, K stands for the member's hash tag, N for the tick, L for a large value, S for
 * the script, and A for a GET of one key of each member. */
static const struct client {
    enum load_feature feature;
    bool is_everywhere;
    enum listener_mode mode;
    const char *first, *repeated;
    unsigned period; /* In ticks. */
} CLIENTS[] = {
    {LOAD_REQUESTS, true, .repeated = "set K N\nget K\n", .period = CYCLE_TICKS},
    {LOAD_SCRIPTS, true, .repeated = "evalsha S 1 K\n", .period = 2},
    {LOAD_TRACKING, true, .first = "hello 3\nclient tracking on\n", "get K\n", CYCLE_TICKS},
    {LOAD_REMOTE_KEYS, .first = "hello 3\nclient tracking on\nA"},
    /* Only the replicas of the script's partition are connected to all members. */
    {LOAD_REMOTE_KEYS, true, .first = "hello 3\nclient tracking on\nget script:S\n"},
    {LOAD_PREFIXES, true, .first = "hello 3\nclient tracking on bcast prefix K\n"},
    {LOAD_USERS, true, .first = "auth ann secret\n", "get K\n", CYCLE_TICKS / 2},
    {LOAD_USERS, true, .first = "auth bob secret\n", "get K\n", CYCLE_TICKS / 2},
    /* The large key has no TTL and nearly fills the limit, so the small ones are evicted at once.
     */
    {LOAD_EVICTION, true, .first = "select 1\nset K L\n", "set KN S ex 1000\nget KN\n",
     CYCLE_TICKS},
    {LOAD_OTHERS, true, .first = "subscribe news K\n"},
    {LOAD_OTHERS, .first = "rf.snapshot create\nrf.snapshot resume\n",
     "rf.snapshot scan \"\" \"\"\n", CYCLE_TICKS},
    {LOAD_OTHERS, .repeated = "rf.snapshot members\n", CYCLE_TICKS},
    {LOAD_OTHERS, .repeated = "rf.snapshot keys\n", CYCLE_TICKS},
    {LOAD_OTHERS, .repeated = "publish news N\n", CYCLE_TICKS},
    {LOAD_OTHERS, .first = "hello 3\nclient tracking on bcast\n"},
    {LOAD_OTHERS, .mode = LISTENER_CLUSTER, .repeated = "get N\n", 1},
    {LOAD_OTHERS, .mode = LISTENER_CLUSTER, .repeated = "cluster slots\n", CYCLE_TICKS},
    {LOAD_OTHERS, .mode = LISTENER_CLUSTER, .repeated = "cluster shards\n", CYCLE_TICKS},
    {LOAD_OTHERS, .mode = LISTENER_CLUSTER, .repeated = "cluster nodes\n", CYCLE_TICKS},
    {LOAD_OTHERS, .mode = LISTENER_CLUSTER, .repeated = "cluster info\n", CYCLE_TICKS},
    {LOAD_OTHERS, .mode = LISTENER_SENTINEL, .first = "subscribe +switch-master\n"},
    {LOAD_OTHERS, .mode = LISTENER_SENTINEL,
     .repeated = "sentinel masters\nsentinel sentinels mymaster\nsentinel replicas mymaster\n",
     CYCLE_TICKS},
    {LOAD_OTHERS, .repeated = "info everything\n", CYCLE_TICKS},
    {LOAD_OTHERS, .repeated = "rf.status\n", CYCLE_TICKS},
    {LOAD_OTHERS, .repeated = "rf.status json\n", CYCLE_TICKS},
    {LOAD_OTHERS, .repeated = "rf.ring\n", CYCLE_TICKS},
    {LOAD_OTHERS, .repeated = "rf.ring json\n", CYCLE_TICKS},
    {LOAD_OTHERS, .repeated = "rf.activity\n", CYCLE_TICKS},
    {LOAD_OTHERS, .repeated = "rf.slowlog\n", CYCLE_TICKS},
};

static uint32_t partition_of(const struct configuration *first, const char *name)
{
    return slot_partition(slot_of(bytes_of(name)), first->partitions_count);
}

static void choose_script(struct load *load, const struct configuration *first)
{
    char text[64];
    uint8_t hash[20];

    do {
        (void)snprintf(text, sizeof(text), "return %u", ++load->script);
        hash_sha1(bytes_of(text), hash);
        for (size_t i = 0; i < sizeof(hash); i++) {
            (void)snprintf(load->script_sha + 2 * i, 3, "%02x", hash[i]);
        }
        (void)snprintf(text, sizeof(text), "script:%s", load->script_sha);
        load->script_partition = partition_of(first, text);
    } while (load->script < SEARCH_MAX &&
             !configured_partition_has(&first->partitions[load->script_partition], LOAD_OBSERVED));
}

void load_init(struct load *load, struct cluster *cluster, const struct configuration *first)
{
    *load = (struct load){
        .cluster = cluster,
        .members_count = first->members_count,
        .ids = mem_alloc_zero(ARRAY_COUNT(CLIENTS) * first->members_count, sizeof(uint64_t)),
    };
    for (unsigned tag = 0; tag < SEARCH_MAX; tag++) {
        char text[16];
        (void)snprintf(text, sizeof(text), "%u", tag);
        const struct configured_set *set = &first->partitions[partition_of(first, text)].new;
        load->keys[set->members[tag % set->count]] = tag;
    }
    choose_script(load, first);
}

void load_release(struct load *load)
{
    mem_free(load->ids);
}

static void send_commands(struct load *load, unsigned member, uint64_t id, const char *commands)
{
    struct buf text;

    buf_init(&text, SIZE_MAX);
    for (const char *at = commands; *at != '\0'; at++) {
        if (*at == 'K') {
            buf_printf(&text, "{%u}", load->keys[member]);
        } else if (*at == 'N') {
            buf_printf(&text, "%u", load->ticks);
        } else if (*at == 'L') {
            buf_printf(&text, "%0*d", LARGE_SIZE, 0);
        } else if (*at == 'S') {
            buf_put_bytes(&text, bytes_of(load->script_sha));
        } else if (*at == 'A') {
            for (unsigned i = 0; i < load->members_count; i++) {
                buf_printf(&text, "get {%u}cached\n", load->keys[i]);
            }
        } else {
            buf_put_u8(&text, (uint8_t)*at);
        }
    }
    cluster_send(load->cluster, member, id, buf_bytes(&text));
    buf_release(&text);
}

/* Make the settings of the cluster that the features need. load_on_output sees any error. */
static void configure(struct load *load, unsigned features)
{
    struct cluster *cluster = load->cluster;
    unsigned added = features & ~load->features, removed = load->features & ~features;

    if ((added & LOAD_SCRIPTS) != 0) {
        (void)cluster_call(cluster, LOAD_OBSERVED, 0, "SCRIPT LOAD \"return %u\"", load->script);
    }
    if ((added & LOAD_USERS) != 0) {
        (void)cluster_call(cluster, LOAD_OBSERVED, 0, "ACL SETUSER ann on >secret ~* +@all");
        (void)cluster_call(cluster, LOAD_OBSERVED, 0, "ACL SETUSER bob on >secret ~* +@all");
    }
    if (((added | removed) & LOAD_EVICTION) != 0) {
        (void)cluster_call(
            cluster, LOAD_OBSERVED, 0, "CONFIG SET db.1.maxmemory-policy %s db.1.maxmemory %u",
            (added & LOAD_EVICTION) != 0 ? "volatile-lru" : "noeviction",
            (added & LOAD_EVICTION) != 0 ? (LARGE_SIZE + 150) * load->members_count : 0);
    }
    cluster_run(cluster, 10 * NS_PER_MS);
}

void load_set_features(struct load *load, unsigned features)
{
    configure(load, features);
    load->features = features;
    for (size_t i = 0; i < ARRAY_COUNT(CLIENTS) * load->members_count; i++) {
        const struct client *client = &CLIENTS[i / load->members_count];
        unsigned member = (unsigned)(i % load->members_count);
        bool is_wanted =
            (features & client->feature) != 0 && (client->is_everywhere || member == LOAD_OBSERVED);
        if (is_wanted && load->ids[i] == 0) {
            load->ids[i] = cluster_connect(load->cluster, member, client->mode);
            send_commands(load, member, load->ids[i], client->first != NULL ? client->first : "\n");
        } else if (!is_wanted && load->ids[i] != 0) {
            cluster_disconnect(load->cluster, member, load->ids[i]);
            load->ids[i] = 0;
        }
    }
}

/* While the observed host is far from the others, plain writes through another voter invalidate its
 * transaction until it reserves the key. */
static void contend(struct load *load)
{
    enum { RIVAL = LOAD_OBSERVED + 1 };
    struct cluster *cluster = load->cluster;
    char write[64];

    (void)snprintf(write, sizeof(write), "set {%u}hot N\n", load->keys[LOAD_OBSERVED]);
    if (load->ticks % CYCLE_TICKS == 1) {
        send_commands(load, LOAD_OBSERVED,
                      cluster_connect(cluster, LOAD_OBSERVED, LISTENER_STANDALONE),
                      "incr Khot\nquit\n");
    }
    load->delay_ns = 2 * WRITE_MS * NS_PER_MS;
    for (unsigned ms = 0; ms < LOAD_TICK_MS; ms += WRITE_MS) {
        /* Only a command that is alone on its connection is a plain write. */
        uint64_t id = cluster_connect(cluster, RIVAL, LISTENER_STANDALONE);
        send_commands(load, RIVAL, id, write);
        cluster_run(cluster, WRITE_MS * NS_PER_MS);
        cluster_disconnect(cluster, RIVAL, id);
    }
    load->delay_ns = 0;
}

void load_tick(struct load *load)
{
    bool begins_second = ++load->ticks % CYCLE_TICKS == 0;

    for (size_t i = 0; i < ARRAY_COUNT(CLIENTS) * load->members_count; i++) {
        size_t kind = i / load->members_count;
        unsigned member = (unsigned)(i % load->members_count);
        if (load->ids[i] != 0 && CLIENTS[kind].repeated != NULL &&
            (load->ticks + kind + member) % CLIENTS[kind].period == 0) {
            send_commands(load, member, load->ids[i], CLIENTS[kind].repeated);
        }
    }
    if (begins_second && (load->features & LOAD_OTHERS) != 0) {
        cluster_deliver(load->cluster, LOAD_OBSERVED,
                        &(struct event){.type = EVENT_HTTP_REQUEST,
                                        .http_request.path = BYTES_LITERAL("/metrics")});
    }
    if (load->ticks % CYCLE_TICKS < CONTENDED_TICKS && (load->features & LOAD_RESERVATIONS) != 0) {
        contend(load);
    } else {
        cluster_run(load->cluster, LOAD_TICK_MS * NS_PER_MS);
    }
}

void load_on_output(struct load *load, struct bytes output)
{
    static const char *const MISTAKES[] = {"-ERR ", "-NOSCRIPT ", "-NOPERM ", "-WRONGPASS "};

    for (size_t i = 0; i < ARRAY_COUNT(MISTAKES) && load->error[0] == '\0'; i++) {
        const uint8_t *at = memmem(output.data, output.size, MISTAKES[i], strlen(MISTAKES[i]));
        if (at != NULL) {
            (void)snprintf(load->error, sizeof(load->error), "%.*s",
                           (int)(output.data + output.size - at), at);
        }
    }
}
