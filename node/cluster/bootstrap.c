#include "node/cluster/bootstrap.h"

#include "base/mutant.h"
#include "base/pack.h"
#include "quorum/membership.h"
#include "ring/change.h"

#include <stdio.h>
#include <string.h>

enum { RESEND_MS = 500 }; /* The interval at which WIRE_BOOTSTRAP is repeated on a connection. */

enum field { FIELD_CLUSTER_ID = 1, FIELD_BOOTSTRAP_HASH, FIELD_IDS, FIELD_EPOCHS, FIELD_KEY };

/* The body of WIRE_BOOTSTRAP. The arrays have one entry per member. */
struct cluster_info {
    struct bytes cluster_id, bootstrap_hash, key, *ids;
    uint64_t *store_epochs;
    uint32_t ids_count;
};

static void store_phase(struct bootstrap *bootstrap, enum bootstrap_phase phase)
{
    ASSERT(bootstrap->env->state == NODE_BOOTSTRAPPING);
    identity_store_cluster(bootstrap->identity, phase);
    durability_update_marker(bootstrap->durability);
}

/* -- WIRE_BOOTSTRAP. */

static void send_cluster(struct bootstrap *bootstrap, struct connection *connection)
{
    const struct identity *identity = bootstrap->identity;
    const struct member_table *members = bootstrap->members;
    struct buf body;

    ASSERT(identity->phase >= PHASE_STORED);
    buf_init(&body, SIZE_MAX);
    pack_map(&body, 5);
    pack_u64(&body, FIELD_KEY);
    pack_bin(&body, (struct bytes){identity->token_key, sizeof(identity->token_key)});
    pack_u64(&body, FIELD_CLUSTER_ID);
    pack_bin(&body, (struct bytes){identity->cluster_id, sizeof(identity->cluster_id)});
    pack_u64(&body, FIELD_BOOTSTRAP_HASH);
    pack_bin(&body, (struct bytes){identity->bootstrap_hash, sizeof(identity->bootstrap_hash)});
    pack_u64(&body, FIELD_IDS);
    pack_array(&body, members->count);
    for (uint16_t i = 0; i < members->count; i++) {
        pack_bin(&body, (struct bytes){members->items[i].id, NODE_ID_SIZE});
    }
    pack_u64(&body, FIELD_EPOCHS);
    pack_array(&body, members->count);
    for (uint16_t i = 0; i < members->count; i++) {
        pack_u64(&body, MAX(quorum_store_epoch(bootstrap->env->quorum, i),
                            bootstrap->records->items[i].epoch));
    }
    link_send_frame(bootstrap->links, connection, WIRE_BOOTSTRAP, buf_bytes(&body));
    buf_release(&body);
}

/* Return false if the body is malformed or describes another cluster. */
static bool decode_cluster(const struct bootstrap *bootstrap, struct bytes body,
                           struct cluster_info *info)
{
    struct arena *arena = &bootstrap->env->step;
    uint16_t members_count = bootstrap->members->count;
    struct unpack in = unpack_of(body, arena);
    uint32_t fields = unpack_map(&in);

    *info = (struct cluster_info){
        .ids = ARENA_ARRAY(arena, struct bytes, members_count),
        .store_epochs = arena_alloc_zero(arena, members_count * sizeof(uint64_t)),
    };
    for (uint32_t i = 0; i < fields && !in.failed; i++) {
        uint64_t field = unpack_u64(&in);
        uint32_t count = 0;
        if (field == FIELD_CLUSTER_ID) {
            info->cluster_id = unpack_bin(&in);
        } else if (field == FIELD_BOOTSTRAP_HASH) {
            info->bootstrap_hash = unpack_bin(&in);
        } else if (field == FIELD_KEY) {
            info->key = unpack_bin(&in);
        } else if (field == FIELD_IDS || field == FIELD_EPOCHS) {
            count = unpack_array(&in);
            in.failed = in.failed || count != members_count;
        } else {
            unpack_skip(&in);
        }
        for (uint32_t j = 0; j < count && !in.failed; j++) {
            if (field == FIELD_IDS) {
                info->ids[j] = unpack_bin(&in);
                in.failed = in.failed || info->ids[j].size != NODE_ID_SIZE;
                info->ids_count = j + 1;
            } else {
                info->store_epochs[j] = unpack_u64(&in);
            }
        }
    }
    return unpack_done(&in) && info->cluster_id.size == 16 &&
           info->key.size == sizeof(bootstrap->identity->token_key) &&
           info->ids_count == members_count &&
           info->store_epochs[bootstrap->members->self] < UINT32_MAX &&
           bytes_equal(info->bootstrap_hash,
                       (struct bytes){bootstrap->identity->bootstrap_hash, 16});
}

/* Return whether the frame agrees with the ids of the members that have stored the cluster. */
static bool ids_agree(const struct bootstrap *bootstrap, const struct cluster_info *info,
                      const char *from)
{
    ASSERT(info->ids_count == bootstrap->members->count);
    for (uint16_t i = 0; i < bootstrap->members->count; i++) {
        const struct member_entry *member = &bootstrap->members->items[i];
        bool differs = member->id_known && memcmp(member->id, info->ids[i].data, NODE_ID_SIZE) != 0;
        /* This node's own id may be a provisional one, which the frame corrects. */
        if (differs && member->id_final && i != bootstrap->members->self) {
            return false; /* The sender's configuration has another member with this index. */
        }
        if (differs && bootstrap->links->peers[i].status.phase != PHASE_EMPTY) {
            node_env_log(bootstrap->env, LOG_ERROR,
                         "ignored the cluster that %s proposes: it has another node id for %s",
                         from, member->ring.name);
            return false;
        }
    }
    return true;
}

/* The cluster existed before this node's empty data directory did. The node takes its recorded id,
 * and rebuilds unless it is only now joining, or was told to leave before it received any data. */
static void restore_identity(struct bootstrap *bootstrap, const struct cluster_info *info,
                             const char *from)
{
    struct durability *durability = bootstrap->durability;
    uint16_t self = bootstrap->members->self;
    uint64_t epoch = MAX(info->store_epochs[self], (uint64_t)durability->marker.epoch);
    char reason[256];

    ASSERT(bootstrap->identity->phase == PHASE_EMPTY);
    identity_set_node_id(bootstrap->identity, info->ids[self].data);
    identity_store_node_id(bootstrap->identity);
    if (durability->rebuilding) {
        return; /* The commit marker has already revealed the loss. */
    }
    if (change_has_no_data(&bootstrap->topology->latest, self)) {
        node_env_log(bootstrap->env, LOG_INFO, "admitted by %s: this node %s", from,
                     bootstrap->members->items[self].status == MEMBER_JOINING
                         ? "joins the cluster"
                         : "is already leaving the cluster, and holds no partitions");
        return;
    }
    (void)snprintf(reason, sizeof(reason),
                   "the data directory is empty, but %s knows this node as a member of an existing "
                   "cluster",
                   from);
    durability_begin_rebuild(durability, (uint32_t)epoch + 1, reason);
    actor_replace(bootstrap->actor);
}

void bootstrap_on_frame(struct bootstrap *bootstrap, struct connection *connection,
                        struct bytes body)
{
    struct identity *identity = bootstrap->identity;
    const char *from = member_table_name(bootstrap->members, connection->member);
    uint16_t self = bootstrap->members->self;
    struct cluster_info info;

    ASSERT(connection->state == CONNECTION_ESTABLISHED);
    if (bootstrap->env->state != NODE_BOOTSTRAPPING || identity_has_cluster(identity) ||
        !decode_cluster(bootstrap, body, &info) || !ids_agree(bootstrap, &info, from)) {
        return;
    }
    bool id_changes = memcmp(identity->node_id, info.ids[self].data, NODE_ID_SIZE) != 0;
    identity_adopt_cluster(identity, info.cluster_id.data, info.key.data);
    for (uint16_t i = 0; i < bootstrap->members->count; i++) {
        member_table_set_id(bootstrap->members, i, info.ids[i].data);
    }
    /* No member serves before all have stored the cluster. If the sender serves, this node had
     * stored the cluster and has lost it. */
    if (id_changes || info.store_epochs[self] > 0 ||
        bootstrap->links->peers[connection->member].status.phase == PHASE_SERVING) {
        restore_identity(bootstrap, &info, from);
    }
    store_phase(bootstrap, PHASE_STORED);
    if (id_changes) {
        link_close_all(bootstrap->links); /* The peers have authenticated the discarded id. */
    }
}

/* -- The phases. */

/* Return the number of connected members whose phase is between `least` and `most`. */
static unsigned count_peers(const struct bootstrap *bootstrap, enum bootstrap_phase least,
                            enum bootstrap_phase most)
{
    unsigned count = 0;

    for (uint16_t i = 0; i < bootstrap->members->count; i++) {
        const struct link_peer *peer = &bootstrap->links->peers[i];
        count +=
            peer->connection != NULL && peer->status.phase >= least && peer->status.phase <= most;
    }
    ASSERT(count < bootstrap->members->count);
    return count;
}

static bool wait_is_over(const struct bootstrap *bootstrap)
{
    return bootstrap->env->now.ns >= bootstrap->rejoin->wait_until_ns;
}

/* Return whether every reachable peer has had the chance to report a rollback, and in `all` whether
 * that includes every member. A node that reuses its actor also needs a PONG, which shows that the
 * peer has accepted the HELLO: a copy of this node may be using the same actor. */
static bool peers_have_answered(const struct bootstrap *bootstrap, bool *all)
{
    bool answered = true;

    *all = true;
    for (uint16_t i = 0; i < bootstrap->members->count; i++) {
        const struct link_peer *peer = &bootstrap->links->peers[i];
        bool has_answered =
            peer->connection != NULL && (peer->acked_ns != 0 || !bootstrap->actor->is_reused ||
                                         MUTANT(actor_kept_before_check));
        if (i != bootstrap->members->self && !has_answered &&
            member_table_stores(bootstrap->members, i)) {
            *all = false;
            answered = answered && peer->connection == NULL && peer->dial_failed;
        }
    }
    return answered;
}

static void start_serving(struct bootstrap *bootstrap)
{
    const uint8_t *cluster_id = bootstrap->identity->cluster_id;
    struct node_env *env = bootstrap->env;
    unsigned position = 0, count = 0;

    ASSERT(bootstrap->identity->phase == PHASE_SERVING);
    ASSERT(bootstrap->actor->id != 0);
    for (uint16_t i = 0; i < bootstrap->members->count; i++) {
        count += !member_table_has_left(bootstrap->members, i);
        position = i == bootstrap->members->self ? count : position;
    }
    node_env_move(env, NODE_SERVING);
    node_env_mark(env, DIRTY_VIEW);
    quorum_serve(env->quorum, env->now);
    node_env_log_change(env, LOG_INFO, "%s: member %u of %u, cluster %02x%02x%02x%02x",
                        bootstrap->durability->rebuilding ? "catching up" : "serving", position,
                        count, cluster_id[0], cluster_id[1], cluster_id[2], cluster_id[3]);
}

static void serve_if_safe(struct bootstrap *bootstrap)
{
    struct actor *actor = bootstrap->actor;
    bool all;

    if (!peers_have_answered(bootstrap, &all) && !wait_is_over(bootstrap)) {
        return;
    }
    if (actor->is_reused && actor->stopped_cleanly && !all && !MUTANT(actor_kept_without_peers)) {
        actor_replace(actor); /* An absent member may know dots that this directory does not. */
    }
    start_serving(bootstrap);
}

static void advance(struct bootstrap *bootstrap)
{
    unsigned peers_count = bootstrap->members->count - 1U;
    bool is_first = bootstrap->members->self == 0 && bootstrap->members->items[0].admitted == 0;

    ASSERT(bootstrap->identity->pending_sequence == 0);
    switch (bootstrap->identity->phase) {
    case PHASE_EMPTY:
        if (is_first && !bootstrap->durability->rebuilding &&
            count_peers(bootstrap, PHASE_EMPTY, PHASE_EMPTY) == peers_count &&
            (!rejoin_is_listening(bootstrap->rejoin) || wait_is_over(bootstrap))) {
            identity_create_cluster(bootstrap->identity);
            store_phase(bootstrap, peers_count == 0 ? PHASE_SERVING : PHASE_STORED);
        }
        return;
    case PHASE_STORED:
        if (count_peers(bootstrap, PHASE_SERVING, PHASE_SERVING) > 0 ||
            (is_first && count_peers(bootstrap, PHASE_STORED, PHASE_SERVING) == peers_count)) {
            store_phase(bootstrap, PHASE_SERVING);
        }
        return;
    case PHASE_SERVING:
        serve_if_safe(bootstrap);
        return;
    }
}

void bootstrap_step(struct bootstrap *bootstrap)
{
    const struct identity *identity = bootstrap->identity;
    enum node_state state = bootstrap->env->state;

    if (state != NODE_BOOTSTRAPPING && state != NODE_SERVING) {
        return;
    }
    for (uint16_t i = 0; i < bootstrap->members->count && identity->phase >= PHASE_STORED; i++) {
        const struct link_peer *peer = &bootstrap->links->peers[i];
        if (peer->connection != NULL && peer->status.phase == PHASE_EMPTY &&
            (bootstrap->sent[i].connection != peer->connection->id ||
             node_env_since_ms(bootstrap->env, bootstrap->sent[i].ns) >= RESEND_MS)) {
            bootstrap->sent[i].connection = peer->connection->id;
            bootstrap->sent[i].ns = bootstrap->env->now.ns;
            send_cluster(bootstrap, peer->connection);
        }
    }
    if (state == NODE_BOOTSTRAPPING && identity->pending_sequence == 0) {
        advance(bootstrap);
    }
}

void bootstrap_on_durable(struct bootstrap *bootstrap, uint64_t sequence)
{
    if (identity_on_durable(bootstrap->identity, sequence)) {
        heartbeat_ping_all(bootstrap->heartbeat); /* The flags of a PING carry the phase. */
        bootstrap_step(bootstrap);
    }
}
