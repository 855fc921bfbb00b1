#include "config/instances.h"

#include "config/address.h"
#include "config/replica_port.h"
#include "ring/host.h"

#include <stdio.h>
#include <string.h>

enum {
    CORES_PER_MEMBER = 2, /* The event loop, and RocksDB's threads. */
    MEMORY_PER_MEMBER = 1 << 30,
    /* With N = 3, a cluster of such hosts can then grow to twelve before its shares are uneven. */
    PARTITIONS_PER_MEMBER = 32,
};

/* The sizes that describe the whole host. */
static const char *const DIVIDED_KEYS[] = {
    "memory-bytes",           "cache-bytes",
    "maxmemory-clients",      "pubsub-max-bytes",
    "hint-bytes-max",         "hint-bytes-per-second",
    "scrub-bytes-per-second", "transfer-bytes-per-second",
    "log-max-bytes",          "tracking-table-max-bytes",
};

unsigned instances_count_auto(unsigned cores, uint64_t memory_bytes, uint32_t partitions)
{
    unsigned count = MIN(cores / CORES_PER_MEMBER, (unsigned)HOST_MEMBERS_MAX);

    count = (unsigned)MIN((uint64_t)count, memory_bytes / MEMORY_PER_MEMBER);
    count = MIN(count, partitions / PARTITIONS_PER_MEMBER);
    return MAX(count, 1U);
}

void instances_list_ports(const struct options *options,
                          struct instances_ports out[INSTANCES_LISTENERS_COUNT])
{
    const struct instances_ports all[INSTANCES_LISTENERS_COUNT] = {
        {"client-listen", options->client_listen, options->instances + 1},
        {"cluster-listen", options->cluster_listen, options->instances},
        {"peer-listen", options->peer_listen, options->instances},
        {"http-listen", options->http_listen, options->instances},
        {"sentinel-listen", options->sentinel_listen, options->instances},
        {"replica-listen", replica_port_is_set(options) ? options->replica_listen : "",
         options->instances},
    };

    for (unsigned i = 0; i < INSTANCES_LISTENERS_COUNT; i++) {
        out[i] = all[i];
        out[i].count = all[i].address[0] == '\0' ? 0 : all[i].count;
    }
}

void instances_directory(const struct options *options, unsigned index,
                         char out[INSTANCES_PATH_SIZE])
{
    if (index == 0) {
        snprintf(out, INSTANCES_PATH_SIZE, "%s", options->data_dir);
    } else {
        snprintf(out, INSTANCES_PATH_SIZE, "%s/instance-%u", options->data_dir, index);
    }
}

/* -- Checks. */

static bool range_fits(const struct instances_ports *ports, struct buf *error)
{
    char last[128]; /* The size of an address in the cluster's configuration. */

    if (ports->address[0] == '\0' ||
        host_shift_address(ports->address, (int)ports->count - 1, last, sizeof(last))) {
        return true;
    }
    buf_printf(error, "instances needs %u ports from %s %s on: choose a lower port", ports->count,
               ports->key, ports->address);
    return false;
}

static bool ranges_are_apart(const struct instances_ports *a, const struct instances_ports *b,
                             struct buf *error)
{
    char host_a[128], host_b[128];
    uint16_t port_a, port_b;

    if (!address_parse(a->address, host_a, &port_a) ||
        !address_parse(b->address, host_b, &port_b) || port_a + a->count <= port_b ||
        port_b + b->count <= port_a ||
        (strcmp(host_a, host_b) != 0 && !address_is_wildcard(host_a) &&
         !address_is_wildcard(host_b))) {
        return true;
    }
    buf_printf(error,
               "instances makes %s use ports %u to %u, which collide with %s %s: move the ports "
               "further apart",
               a->key, port_a, port_a + a->count - 1, b->key, b->address);
    return false;
}

static bool ports_are_valid(const struct options *options, struct buf *error)
{
    const struct instances_ports advertised[] = {
        {"advertise-client", options->advertise_client, options->instances + 1},
        {"advertise-cluster", options->advertise_cluster, options->instances},
        {"advertise-peer", options->advertise_peer, options->instances},
        {"advertise-sentinel", options->advertise_sentinel, options->instances},
        {"advertise-replica", options->advertise_replica, options->instances},
    };
    const struct instances_ports peers = {
        "peer-listen",
        options->advertise_peer[0] != '\0' ? options->advertise_peer : options->peer_listen,
        options->instances};
    struct instances_ports ports[INSTANCES_LISTENERS_COUNT];
    bool valid = true;

    instances_list_ports(options, ports);
    for (unsigned i = 0; i < INSTANCES_LISTENERS_COUNT; i++) {
        valid = valid && range_fits(&ports[i], error);
        for (unsigned j = 0; j < i; j++) {
            valid = valid && ranges_are_apart(&ports[j], &ports[i], error);
        }
    }
    for (unsigned i = 0; i < ARRAY_COUNT(advertised); i++) {
        valid = valid && range_fits(&advertised[i], error);
    }
    for (unsigned i = 0; i < options->members_count && valid; i++) {
        struct instances_ports listed = {"initial-members", options->members[i].address, 1};
        if (strcmp(options->members[i].name, options->node_name) == 0) {
            listed.count = options->instances;
            valid = range_fits(&listed, error);
        } else {
            valid = ranges_are_apart(&peers, &listed, error);
        }
    }
    return valid;
}

enum err instances_check(const struct options *options, struct buf *error)
{
    char name[64], directory[INSTANCES_PATH_SIZE];

    ASSERT(options->instances > 0);
    if (options->instances == 1) {
        return OK;
    }
    if (options->client_listen[0] == '\0' || options->peer_listen[0] == '\0') {
        buf_printf(error, "client-listen and peer-listen must not be off with several instances");
        return ERR_INVALID;
    }
    if (!host_member_name(options->node_name, options->instances - 1, name)) {
        buf_printf(error, "node-name must have at most 60 characters with several instances");
        return ERR_INVALID;
    }
    instances_directory(options, options->instances - 1, directory);
    if (strlen(directory) >= OPTIONS_TEXT_MAX) {
        buf_printf(error, "data-dir must have at most 243 characters with several instances");
        return ERR_INVALID;
    }
    return ports_are_valid(options, error) ? OK : ERR_INVALID;
}

/* -- Derivation. */

static void shift(char *address, size_t size, unsigned distance)
{
    bool fits = address[0] == '\0' || host_shift_address(address, (int)distance, address, size);

    ASSERT(fits);
}

/* Make a further member join through the first one. Its entry in initial-members takes the place of
 * the host's, so that the list supplies addresses as it does for any node that has joined later. */
static void derive_membership(struct options *options, const char *name, unsigned index)
{
    char host[128];
    uint16_t port;
    bool is_address = address_parse(options->client_listen, host, &port);

    ASSERT(is_address);
    if (address_is_wildcard(host)) {
        snprintf(options->join, sizeof(options->join), "%s:%u",
                 host[0] == ':' ? "[::1]" : "127.0.0.1", port);
    } else {
        memcpy(options->join, options->client_listen, sizeof(options->join));
    }
    shift(options->join, sizeof(options->join), 1);
    options->replace[0] = '\0';
    options->membership_file[0] = '\0'; /* Only the first member can create a cluster. */
    for (unsigned i = 0; i < options->members_count; i++) {
        struct options_member *member = &options->members[i];
        if (strcmp(member->name, options->node_name) == 0) {
            memcpy(member->name, name, sizeof(member->name));
            shift(member->address, sizeof(member->address), index);
        }
    }
}

void instances_derive(struct options *options, unsigned index)
{
    char name[64] = "", directory[INSTANCES_PATH_SIZE] = "";

    ASSERT(options->instances > 1);
    ASSERT(index < options->instances);
    host_member_name(options->node_name, index, name);
    instances_directory(options, index, directory);
    if (index > 0) {
        derive_membership(options, name, index);
    }
    memcpy(options->host.client_listen, options->client_listen, OPTIONS_TEXT_MAX);
    memcpy(options->host.data_dir, options->data_dir, OPTIONS_TEXT_MAX);
    memcpy(options->node_name, name, sizeof(options->node_name));
    memcpy(options->data_dir, directory, OPTIONS_TEXT_MAX);
    shift(options->client_listen, OPTIONS_TEXT_MAX, 1 + index);
    shift(options->advertise_client, OPTIONS_TEXT_MAX, 1 + index);
    shift(options->cluster_listen, OPTIONS_TEXT_MAX, index);
    shift(options->advertise_cluster, OPTIONS_TEXT_MAX, index);
    shift(options->peer_listen, OPTIONS_TEXT_MAX, index);
    shift(options->advertise_peer, OPTIONS_TEXT_MAX, index);
    shift(options->http_listen, OPTIONS_TEXT_MAX, index);
    shift(options->sentinel_listen, OPTIONS_TEXT_MAX, index);
    shift(options->advertise_sentinel, OPTIONS_TEXT_MAX, index);
    if (replica_port_is_set(options)) {
        shift(options->replica_listen, OPTIONS_TEXT_MAX, index);
    }
    shift(options->advertise_replica, OPTIONS_TEXT_MAX, index);
    for (size_t i = 0; i < ARRAY_COUNT(DIVIDED_KEYS); i++) {
        options_divide_size(options, DIVIDED_KEYS[i], options->instances);
    }
}
