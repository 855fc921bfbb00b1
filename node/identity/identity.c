#include "node/identity/identity.h"

#include "base/hash.h"
#include "config/secret.h"
#include "ring/slot.h"

#include <stdlib.h>
#include <string.h>

enum { RECORD_HAS_KEY = 0x80 };

static void compute_bootstrap_hash(const struct options *options,
                                   const struct member_table *members, uint32_t partitions,
                                   uint8_t hash[16])
{
    static const uint8_t key[] = "ringfort genesis";
    char regions[REGION_COUNTS_TEXT_SIZE];
    struct buf text;

    buf_init(&text, SIZE_MAX);
    buf_printf(&text, "%s|%u|%u|%u|%u", options->cluster_name, partitions, options->n, options->r,
               options->w);
    for (unsigned i = 0; i < members->count; i++) {
        const struct ring_member *ring = &members->items[i].ring;
        buf_printf(&text, "|%s@%s*%u", ring->name, ring->rack, ring->weight);
    }
    buf_printf(&text, "%s", region_counts_format(&options->regions, regions));
    hash_siphash128(buf_bytes(&text), key, hash);
    buf_release(&text);
}

/* Until the membership changes, only the hash records the number of partitions. That number is a
 * power of two, so there are few to try. Return 0 if none gives `hash`. */
static uint32_t find_partitions(const struct options *options, const struct member_table *members,
                                struct bytes hash)
{
    uint8_t tried[16];

    for (uint32_t partitions = 1; partitions <= SLOTS_COUNT; partitions *= 2) {
        compute_bootstrap_hash(options, members, partitions, tried);
        if (bytes_equal(hash, (struct bytes){tried, sizeof(tried)})) {
            return partitions;
        }
    }
    return 0;
}

uint32_t identity_find_partitions(const struct identity *identity, struct bytes bootstrap_hash)
{
    return find_partitions(&identity->env->options, identity->members, bootstrap_hash);
}

uint32_t identity_stored_partitions(const struct options *options, struct bytes record)
{
    struct member_table *members = mem_alloc_zero(1, sizeof(*members));
    struct reader in = reader_of(record);

    member_table_init(members, options, "" /* own_address */);
    (void)reader_bytes(&in, 16);
    uint32_t partitions = find_partitions(options, members, reader_bytes(&in, 16));
    mem_free(members);
    return partitions;
}

bool identity_has_default_partitions(const struct options *options)
{
    return options->partitions == strtoul(options_default(options_index("partitions")), NULL, 10);
}

void identity_start(struct identity *identity)
{
    struct node_env *env = identity->env;
    uint8_t mac[SECRET_MAC_SIZE];

    ASSERT(identity->run_id == 0);
    compute_bootstrap_hash(&env->options, identity->members, env->options.partitions,
                           identity->bootstrap_hash);
    /* Node ids expose the output of node_env_random, so the key must not come from it. */
    hash_hmac_sha256((struct bytes){env->seed, sizeof(env->seed)}, BYTES_LITERAL("token key"), mac);
    memcpy(identity->token_key, mac, sizeof(identity->token_key));
    identity->run_id = prng_next(&env->prng) | 1;
}

void identity_set_node_id(struct identity *identity, const uint8_t id[NODE_ID_SIZE])
{
    ASSERT(identity->env->state < NODE_SERVING);
    memcpy(identity->node_id, id, NODE_ID_SIZE);
    identity->has_node_id = true;
    member_table_set_id(identity->members, identity->members->self, id);
}

void identity_store_node_id(struct identity *identity)
{
    ASSERT(identity->has_node_id);
    node_env_put_meta(identity->env, BYTES_LITERAL("node"), identity->node_id, NODE_ID_SIZE);
}

void identity_raise_boot(struct identity *identity, uint64_t boot)
{
    identity->boot = MAX(identity->boot, boot);
    node_env_mark(identity->env, DIRTY_VIEW);
}

void identity_set_bootstrap_hash(struct identity *identity, const uint8_t bootstrap_hash[16])
{
    ASSERT(identity->env->state == NODE_LOADING_META);
    memcpy(identity->bootstrap_hash, bootstrap_hash, sizeof(identity->bootstrap_hash));
}

void identity_create_cluster(struct identity *identity)
{
    ASSERT(!identity_has_cluster(identity));
    node_env_random(identity->env, identity->cluster_id, sizeof(identity->cluster_id));
}

void identity_adopt_cluster(struct identity *identity, const uint8_t cluster_id[16],
                            const uint8_t token_key[16])
{
    ASSERT(!identity_has_cluster(identity));
    memcpy(identity->cluster_id, cluster_id, sizeof(identity->cluster_id));
    memcpy(identity->token_key, token_key, sizeof(identity->token_key));
}

bool identity_load_cluster(struct identity *identity, struct bytes record, bool has_configuration)
{
    struct member_table *members = identity->members;
    struct reader in = reader_of(record);
    struct bytes cluster_id = reader_bytes(&in, 16);
    struct bytes bootstrap_hash = reader_bytes(&in, 16);
    uint8_t flags = reader_u8(&in);
    struct bytes key = reader_bytes(&in, (flags & RECORD_HAS_KEY) != 0 ? 16 : 0);
    uint8_t mac[SECRET_MAC_SIZE];

    ASSERT(identity->env->state == NODE_LOADING_META);
    if (in.failed || memcmp(bootstrap_hash.data, identity->bootstrap_hash, 16) != 0 ||
        (!has_configuration && reader_left(&in) != (size_t)members->count * NODE_ID_SIZE)) {
        return false;
    }
    memcpy(identity->cluster_id, cluster_id.data, 16);
    identity->phase = (flags & ~RECORD_HAS_KEY) == PHASE_SERVING ? PHASE_SERVING : PHASE_STORED;
    for (uint16_t i = 0; i < members->count && !has_configuration; i++) {
        member_table_set_id(members, i, reader_bytes(&in, NODE_ID_SIZE).data);
    }
    member_table_finalize_ids(members);
    identity->token_key_unsaved = key.size == 0;
    if (key.size > 0) {
        memcpy(identity->token_key, key.data, key.size);
    } else if (members->count > 1) {
        /* The members of a cluster without a stored key must all derive the same one. */
        secret_sign(&identity->env->options, SECRET_OWN, "token key", cluster_id, mac);
        memcpy(identity->token_key, mac, sizeof(identity->token_key));
    }
    return true;
}

unsigned identity_count_members(struct bytes record)
{
    struct reader in = reader_of(record);

    (void)reader_bytes(&in, 16 + 16);
    (void)reader_bytes(&in, (reader_u8(&in) & RECORD_HAS_KEY) != 0 ? 16 : 0);
    return in.failed ? 0 : (unsigned)(reader_left(&in) / NODE_ID_SIZE);
}

static void put_record(struct identity *identity, enum bootstrap_phase phase)
{
    const struct member_table *members = identity->members;
    struct buf value;

    ASSERT(phase != PHASE_EMPTY);
    buf_init(&value, SIZE_MAX);
    buf_put(&value, identity->cluster_id, sizeof(identity->cluster_id));
    buf_put(&value, identity->bootstrap_hash, sizeof(identity->bootstrap_hash));
    buf_put_u8(&value, (uint8_t)((unsigned)phase | RECORD_HAS_KEY));
    buf_put(&value, identity->token_key, sizeof(identity->token_key));
    for (unsigned i = 0; i < members->count; i++) {
        ASSERT(members->items[i].id_known);
        buf_put(&value, members->items[i].id, NODE_ID_SIZE);
    }
    node_env_put_meta(identity->env, BYTES_LITERAL("cluster"), value.data, value.size);
    buf_release(&value);
}

void identity_upgrade_record(struct identity *identity)
{
    if (identity->token_key_unsaved) {
        put_record(identity, identity->phase);
        identity->token_key_unsaved = false;
    }
}

void identity_store_cluster(struct identity *identity, enum bootstrap_phase phase)
{
    ASSERT(identity->pending_sequence == 0);
    ASSERT(phase > identity->phase);
    put_record(identity, phase);
    identity->pending_sequence = keyspace_sequence(identity->env->keyspace);
    identity->pending_phase = phase;
}

bool identity_on_durable(struct identity *identity, uint64_t sequence)
{
    if (identity->pending_sequence == 0 || sequence < identity->pending_sequence) {
        return false;
    }
    ASSERT(identity->pending_phase > identity->phase);
    identity->pending_sequence = 0;
    identity->phase = identity->pending_phase;
    member_table_finalize_ids(identity->members);
    return true;
}

bool identity_has_cluster(const struct identity *identity)
{
    return identity->phase >= PHASE_STORED || identity->pending_sequence != 0;
}
