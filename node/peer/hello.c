#include "node/peer/hello.h"

#include "base/pack.h"
#include "node/env/member_table.h"

#include <stddef.h>

/* The map key of FIELDS[i] is i + 1. New fields go at the end. */
static const struct {
    size_t offset;
    bool is_number; /* A uint64_t, otherwise a struct bytes. */
} FIELDS[] = {
    {offsetof(struct hello, cluster_name), false},
    {offsetof(struct hello, bootstrap_hash), false},
    {offsetof(struct hello, cluster_id), false},
    {offsetof(struct hello, node_name), false},
    {offsetof(struct hello, node_id), false},
    {offsetof(struct hello, boot), true},
    {offsetof(struct hello, actor), true},
    {offsetof(struct hello, configuration), true},
    {offsetof(struct hello, shard), true},
    {offsetof(struct hello, shards), true},
    {offsetof(struct hello, nonce), false},
    {offsetof(struct hello, phase), true},
    {offsetof(struct hello, advertise[ADDRESS_CLIENT]), false},
    {offsetof(struct hello, advertise[ADDRESS_CLUSTER]), false},
    {offsetof(struct hello, advertise[ADDRESS_PEER]), false},
    {offsetof(struct hello, value_max), true},
    {offsetof(struct hello, store_epoch), true},
    {offsetof(struct hello, run_id), true},
    {offsetof(struct hello, recovered), true},
    {offsetof(struct hello, durable), true},
    {offsetof(struct hello, cluster_ip), false},
    {offsetof(struct hello, transactional), true},
    {offsetof(struct hello, users), true},
    {offsetof(struct hello, admitted), true},
};

void hello_encode(const struct hello *hello, struct buf *out)
{
    ASSERT(hello->node_id.size == NODE_ID_SIZE);
    ASSERT(hello->nonce.size == HELLO_NONCE_SIZE);
    ASSERT(hello->phase <= PHASE_SERVING);
    pack_map(out, ARRAY_COUNT(FIELDS));
    for (size_t i = 0; i < ARRAY_COUNT(FIELDS); i++) {
        const void *field = (const char *)hello + FIELDS[i].offset;
        pack_u64(out, i + 1);
        if (FIELDS[i].is_number) {
            pack_u64(out, *(const uint64_t *)field);
        } else {
            pack_bin(out, *(const struct bytes *)field);
        }
    }
}

/* The texts of a HELLO are stored, logged and shown to clients without escaping. */
static bool texts_are_valid(const struct hello *hello)
{
    bool valid = bytes_is_alphanumeric(hello->cluster_name, CONFIGURATION_NAME_CHARACTERS) &&
                 bytes_is_alphanumeric(hello->node_name, CONFIGURATION_NAME_CHARACTERS) &&
                 bytes_is_alphanumeric(hello->cluster_ip, CONFIGURATION_ADDRESS_CHARACTERS);

    for (size_t i = 0; i < ARRAY_COUNT(hello->advertise); i++) {
        valid =
            valid && bytes_is_alphanumeric(hello->advertise[i], CONFIGURATION_ADDRESS_CHARACTERS);
    }
    return valid;
}

bool hello_decode(struct bytes body, struct arena *arena, struct hello *out)
{
    struct unpack in = unpack_of(body, arena);
    uint32_t count = unpack_map(&in);

    *out = (struct hello){0};
    for (uint32_t i = 0; i < count && !in.failed; i++) {
        uint64_t key = unpack_u64(&in);
        if (key == 0 || key > ARRAY_COUNT(FIELDS)) {
            unpack_skip(&in);
            continue;
        }
        void *field = (char *)out + FIELDS[key - 1].offset;
        if (FIELDS[key - 1].is_number) {
            *(uint64_t *)field = unpack_u64(&in);
        } else {
            *(struct bytes *)field = unpack_bin(&in);
        }
    }
    return unpack_done(&in) && out->bootstrap_hash.size == 16 &&
           out->node_id.size == NODE_ID_SIZE && out->nonce.size == HELLO_NONCE_SIZE &&
           out->phase <= PHASE_SERVING && out->store_epoch < UINT32_MAX &&
           (out->cluster_id.size == 0 || out->cluster_id.size == 16) && texts_are_valid(out);
}
