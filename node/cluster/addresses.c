#include "node/cluster/addresses.h"

#include "config/address.h"
#include "ring/host.h"

#include <string.h>

#define RECORD_PREFIX "address"

enum {
    PREFIX_SIZE = sizeof(RECORD_PREFIX) - 1,
    NAME_SIZE = PREFIX_SIZE + 2,
    TEXT_SIZE = sizeof((struct link_peer){0}.announced),
};

void addresses_use_listed(struct addresses *addresses)
{
    const struct options *options = &addresses->env->options;
    const struct member_table *members = addresses->members;
    char address[TEXT_SIZE];

    for (unsigned i = 0; i < options->members_count; i++) {
        const struct options_member *listed = &options->members[i];
        for (uint16_t m = 0; m < members->count; m++) {
            const struct member_entry *member = &members->items[m];
            if (m == members->self || !host_is_same(listed->name, member->ring.name)) {
                continue;
            }
            int distance = host_member_index(member->ring.name) - host_member_index(listed->name);
            if (host_shift_address(listed->address, distance, address, sizeof(address)) &&
                strcmp(member->address, address) != 0) {
                link_set_address(addresses->links, m, LINK_LISTED, address);
            }
        }
    }
}

/* Copy `address` as a string. Return false unless it is a valid host:port. */
static bool copy_address(struct bytes address, char text[TEXT_SIZE])
{
    char host[128];
    uint16_t port;

    if (address.size == 0 || address.size >= TEXT_SIZE ||
        !bytes_is_alphanumeric(address, CONFIGURATION_ADDRESS_CHARACTERS)) {
        return false;
    }
    memcpy(text, address.data, address.size);
    text[address.size] = '\0';
    return address_parse(text, host, &port);
}

bool addresses_is_record(struct bytes name)
{
    return name.size == NAME_SIZE && memcmp(name.data, RECORD_PREFIX, PREFIX_SIZE) == 0;
}

void addresses_load(struct addresses *addresses, struct bytes name, struct bytes value)
{
    ASSERT(addresses_is_record(name));
    uint16_t member = be16_at(name.data + PREFIX_SIZE);
    struct reader in = reader_of(value);
    uint64_t admitted = reader_be64(&in);
    char text[TEXT_SIZE];

    if (!in.failed && member_table_is_peer(addresses->members, member) &&
        addresses->members->items[member].admitted == admitted &&
        copy_address(reader_bytes(&in, reader_left(&in)), text)) {
        link_set_address(addresses->links, member, LINK_ANNOUNCED, text);
    }
}

static void store(struct addresses *addresses, uint16_t member, struct bytes address)
{
    uint8_t name[NAME_SIZE] = RECORD_PREFIX, value[8 + TEXT_SIZE];

    be16_set(name + PREFIX_SIZE, member);
    be64_set(value, addresses->members->items[member].admitted);
    memcpy(value + 8, address.data, address.size);
    durability_put_insignificant(addresses->durability, (struct bytes){name, sizeof(name)},
                                 (struct bytes){value, 8 + address.size});
}

/* Return whether `address` is dialed first already, and would be after any restart. */
static bool is_known(const struct addresses *addresses, uint16_t member, struct bytes address)
{
    const struct link_peer *peer = &addresses->links->peers[member];

    if (peer->announced[0] != '\0') {
        return bytes_equal(address, bytes_of(peer->announced));
    }
    return peer->listed[0] == '\0' &&
           bytes_equal(address, bytes_of(addresses->members->items[member].address));
}

void addresses_on_announced(struct addresses *addresses, uint16_t member, struct bytes address)
{
    enum node_state state = addresses->env->state;
    char text[TEXT_SIZE];

    ASSERT(member_table_is_peer(addresses->members, member));
    if ((state != NODE_BOOTSTRAPPING && state != NODE_SERVING) ||
        is_known(addresses, member, address) || !copy_address(address, text)) {
        return;
    }
    store(addresses, member, address);
    link_set_address(addresses->links, member, LINK_ANNOUNCED, text);
    link_dial_soon(addresses->links, member);
    node_env_log(addresses->env, LOG_INFO, "%s now listens at %s",
                 member_table_name(addresses->members, member), text);
}
