/* node/cluster/bootstrap.c - a cluster forms once.
 *
 * The first member by name, when all members are connected and empty, draws the cluster id; all
 * store it with all node ids; then all serve. Whoever knows the cluster tells those who do not: so
 * an initial member that has lost its directory gets its identity back.
 *
 * The key that signs contexts and session tokens takes the same path. The first member draws it,
 * FORM carries it encrypted, and every member stores it. The key does not depend on the secret, so
 * tokens outlive a rotation of the secret. The stored record "cluster" is:
 *
 *     cluster id | genesis | phase u8, with RECORD_HAS_KEY | key, 16 bytes | node ids */
#include "node/cluster/handshake.h"
#include "node/env/state.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "base/pack.h"
#include "quorum/membership.h"

#include <stdio.h>
#include <string.h>

enum {
    FORM_BODY_CLUSTER = 1,
    FORM_BODY_GENESIS = 2,
    FORM_BODY_IDS = 3,
    FORM_BODY_EPOCHS = 4,
    FORM_BODY_KEY = 5
};

enum { RECORD_HAS_KEY = 0x80 };

void form_genesis(const struct node *node, uint8_t out[16])
{
    static const uint8_t key[16] = "ringfort genesis";
    struct buf text;

    buf_init(&text, SIZE_MAX);
    buf_printf(&text, "%s|%u|%u|%u|%u", node->options.cluster_name, node->options.partitions,
               node->options.n, node->options.r, node->options.w);
    for (unsigned i = 0; i < node->members_count; i++) {
        const struct ring_member *ring = &node->members[i].ring;
        buf_printf(&text, "|%s@%s*%u", ring->name, ring->rack, ring->weight);
    }
    hash_siphash128(buf_bytes(&text), key, out);
    buf_release(&text);
}

void form_draw_key(struct node *node)
{
    uint8_t mac[SECRET_MAC_SIZE];

    /* node_random is not suitable: its output predicts its state, and node ids show that output. */
    hash_hmac_sha256((struct bytes){node->seed, sizeof(node->seed)}, BYTES_LITERAL("token key"),
                     mac);
    memcpy(node->context_key, mac, sizeof(node->context_key));
}

bool form_load(struct node *node, struct bytes record)
{
    struct reader in = reader_of(record);
    struct bytes cluster_id = reader_bytes(&in, 16);
    struct bytes genesis = reader_bytes(&in, 16);
    uint8_t flags = reader_u8(&in);
    struct bytes key = reader_bytes(&in, (flags & RECORD_HAS_KEY) != 0 ? 16 : 0);
    bool agreed = node->topology.known.number > 1; /* It names the members; some may be newer. */
    uint8_t mac[SECRET_MAC_SIZE];

    if (in.failed || memcmp(genesis.data, node->genesis, 16) != 0 ||
        (!agreed && reader_left(&in) != (size_t)node->members_count * NODE_ID_SIZE)) {
        return false;
    }
    memcpy(node->cluster_id, cluster_id.data, 16);
    node->phase = (flags & ~RECORD_HAS_KEY) == PHASE_SERVING ? PHASE_SERVING : PHASE_STORED;
    for (unsigned i = 0; i < node->members_count && !agreed; i++) {
        memcpy(node->members[i].id, reader_bytes(&in, NODE_ID_SIZE).data, NODE_ID_SIZE);
        node->members[i].id_known = node->members[i].id_durable = true;
    }
    node->context_key_unsaved = key.size == 0;
    if (key.size > 0) {
        memcpy(node->context_key, key.data, key.size);
    } else if (node->members_count > 1) {
        /* Members of a cluster that was formed without a key must all arrive at the same one. */
        secret_sign(&node->options, SECRET_OWN, "token key", cluster_id, mac);
        memcpy(node->context_key, mac, sizeof(node->context_key));
    }
    return true;
}

static void put_record(struct node *node, enum phase phase)
{
    struct buf value;

    buf_init(&value, SIZE_MAX);
    buf_put(&value, node->cluster_id, 16);
    buf_put(&value, node->genesis, 16);
    buf_put_u8(&value, (uint8_t)((unsigned)phase | RECORD_HAS_KEY));
    buf_put(&value, node->context_key, sizeof(node->context_key));
    for (unsigned i = 0; i < node->members_count; i++) {
        ASSERT(node->members[i].id_known);
        buf_put(&value, node->members[i].id, NODE_ID_SIZE);
    }
    meta_put(node, BYTES_LITERAL("cluster"), value.data, value.size);
    buf_release(&value);
}

void form_save_key(struct node *node)
{
    if (node->context_key_unsaved && node->phase >= PHASE_STORED) {
        put_record(node, node->phase);
    }
    node->context_key_unsaved = false;
}

/* Make the cluster's identity and our phase durable; it counts once it is. */
static void form_store(struct node *node, enum phase phase)
{
    put_record(node, phase);
    node->form_sequence = quorum_sequence(node->quorum);
    node->form_phase = phase;
    memory_formed(node);
}

static void form_send(struct node *node, struct connection *connection)
{
    uint8_t key[sizeof(node->context_key)];
    struct buf body;

    memcpy(key, node->context_key, sizeof(key));
    hello_mask_key(node, connection, true /* sends */, key);
    buf_init(&body, SIZE_MAX);
    pack_map(&body, 5);
    pack_u64(&body, FORM_BODY_KEY);
    pack_bin(&body, (struct bytes){key, sizeof(key)});
    pack_u64(&body, FORM_BODY_CLUSTER);
    pack_bin(&body, (struct bytes){node->cluster_id, 16});
    pack_u64(&body, FORM_BODY_GENESIS);
    pack_bin(&body, (struct bytes){node->genesis, 16});
    pack_u64(&body, FORM_BODY_IDS);
    pack_array(&body, node->members_count);
    for (unsigned i = 0; i < node->members_count; i++) {
        pack_bin(&body, (struct bytes){node->members[i].id, NODE_ID_SIZE});
    }
    pack_u64(&body, FORM_BODY_EPOCHS);
    pack_array(&body, node->members_count);
    for (unsigned i = 0; i < node->members_count; i++) {
        pack_u64(&body,
                 MAX(quorum_store_epoch(node->quorum, (uint16_t)i), node->members[i].recall.epoch));
    }
    peers_send_frame(node, connection, WIRE_FORM, buf_bytes(&body));
    buf_release(&body);
}

/* What a FORM says. */
struct form {
    struct bytes cluster, genesis, key, *ids;
    uint64_t *epochs;
    uint32_t ids_count;
};

static bool get_form(struct node *node, const struct frame *frame, struct form *form)
{
    struct unpack in = unpack_of(frame->body, &node->step);
    uint32_t fields = unpack_map(&in);

    *form = (struct form){
        .ids = ARENA_ARRAY(&node->step, struct bytes, node->members_count),
        .epochs = arena_alloc_zero(&node->step, node->members_count * sizeof(uint64_t)),
    };
    for (uint32_t i = 0; i < fields && !in.failed; i++) {
        uint64_t field = unpack_u64(&in);
        uint32_t count = 0;
        if (field == FORM_BODY_CLUSTER) {
            form->cluster = unpack_bin(&in);
        } else if (field == FORM_BODY_GENESIS) {
            form->genesis = unpack_bin(&in);
        } else if (field == FORM_BODY_KEY) {
            form->key = unpack_bin(&in);
        } else if (field == FORM_BODY_IDS || field == FORM_BODY_EPOCHS) {
            count = unpack_array(&in);
            in.failed = in.failed || count != node->members_count;
        } else {
            unpack_skip(&in);
        }
        for (uint32_t j = 0; j < count && !in.failed; j++) {
            if (field == FORM_BODY_IDS) {
                form->ids[j] = unpack_bin(&in);
                in.failed = in.failed || form->ids[j].size != NODE_ID_SIZE;
                form->ids_count = j + 1;
            } else {
                form->epochs[j] = unpack_u64(&in);
            }
        }
    }
    return unpack_done(&in) && form->cluster.size == 16 && form->key.size == 16 &&
           form->ids_count == node->members_count &&
           bytes_equal(form->genesis, (struct bytes){node->genesis, 16});
}

/* The cluster knows this member under another node id: its directory was lost. It gets its identity
 * back, and nothing else. */
static void take_identity_back(struct node *node, const struct form *form, const char *from)
{
    uint64_t epoch = MAX(form->epochs[node->self], (uint64_t)node->memory.commit_marker.epoch);
    char words[256];

    memcpy(node->id, form->ids[node->self].data, NODE_ID_SIZE);
    memcpy(node->members[node->self].id, node->id, NODE_ID_SIZE);
    meta_put(node, BYTES_LITERAL("node"), node->id, NODE_ID_SIZE);
    memcpy(node->memory.commit_marker.node_id, node->id, NODE_ID_SIZE);
    if (node->memory.rebuilding) {
        return; /* It knew already: its anchor said so. */
    }
    if (node->members[node->self].status == MEMBER_JOINING) {
        node_log(node, LOG_INFO, "taken in by %s: this node joins the cluster", from);
        return; /* It has never held anything. */
    }
    (void)snprintf(words, sizeof(words),
                   "the data directory is empty, and %s knows this node as a member of a cluster "
                   "that has formed",
                   from);
    memory_forget(node, (uint32_t)epoch + 1, words);
    start_new_actor(node);
}

void form_on_form(struct node *node, struct connection *connection, const struct frame *frame)
{
    const char *from = node->members[connection->member].ring.name;
    struct form form;

    if (!get_form(node, frame, &form) || node->phase != PHASE_EMPTY ||
        node->state != NODE_FORMING || node->form_sequence != 0 ||
        form.epochs[node->self] >= UINT32_MAX) {
        return;
    }
    for (unsigned i = 0; i < node->members_count; i++) {
        const struct node_member *member = &node->members[i];
        if (i != node->self && member->id_known && member->phase != PHASE_EMPTY &&
            memcmp(member->id, form.ids[i].data, NODE_ID_SIZE) != 0) {
            node_log(node, LOG_ERROR,
                     "%s wants to form a cluster in which %s has another node id: not stored", from,
                     member->ring.name);
            return;
        }
    }
    bool known = memcmp(node->id, form.ids[node->self].data, NODE_ID_SIZE) == 0;
    memcpy(node->cluster_id, form.cluster.data, 16);
    memcpy(node->context_key, form.key.data, sizeof(node->context_key));
    hello_mask_key(node, connection, false /* sends */, node->context_key);
    for (unsigned i = 0; i < node->members_count; i++) {
        memcpy(node->members[i].id, form.ids[i].data, NODE_ID_SIZE);
        node->members[i].id_known = true;
    }
    /* Nobody serves before all members have stored the cluster: we had, and do not know it. */
    if (!known || form.epochs[node->self] > 0 ||
        node->members[connection->member].phase == PHASE_SERVING) {
        take_identity_back(node, &form, from);
    }
    form_store(node, PHASE_STORED);
    if (!known) {
        peers_close_all(node); /* They know us by the id that we have put off. */
    }
}

static bool all_others(const struct node *node, enum phase least, enum phase most)
{
    for (unsigned i = 0; i < node->members_count; i++) {
        const struct node_member *member = &node->members[i];
        bool heard = member->connection != NULL && member->phase >= least && member->phase <= most;
        if (i != node->self && !heard) {
            return false;
        }
    }
    return true;
}

static bool any_other_serves(const struct node *node)
{
    for (unsigned i = 0; i < node->members_count; i++) {
        if (i != node->self && node->members[i].connection != NULL &&
            node->members[i].phase == PHASE_SERVING) {
            return true;
        }
    }
    return false;
}

/* Peers that can be reached have said hello, and so would have said that they remember more. Who
 * would go on with its actor waits until they have judged its own hello as well, which an answer to
 * a PING shows: another process with this directory may have used that actor, or be about to. */
static bool peers_were_heard(const struct node *node, bool *all)
{
    bool heard = true;

    *all = true;
    for (unsigned i = 0; i < node->members_count; i++) {
        const struct node_member *member = &node->members[i];
        bool is_heard =
            member->connection != NULL &&
            (member->alive_ns != 0 || !node->keeps_actor || MUTANT(actor_kept_before_check));
        if (i != node->self && !is_heard && member->status != MEMBER_GONE) {
            *all = false;
            heard = heard && member->connection == NULL && member->unreachable;
        }
    }
    return heard || node->now.ns >= node->memory.hear_until_ns;
}

/* This node among those that have not left, from 1, and how many these are. */
static unsigned place_among_members(const struct node *node, unsigned *count)
{
    unsigned place = 0;

    *count = 0;
    for (unsigned i = 0; i < node->members_count; i++) {
        *count += node->members[i].status != MEMBER_GONE;
        place = i == node->self ? *count : place;
    }
    return place;
}

static void serve(struct node *node)
{
    unsigned count;
    unsigned place = place_among_members(node, &count);

    node->state = NODE_SERVING;
    node->view_dirty = true;
    quorum_serve(node->quorum, node->now);
    node_log(node, LOG_INFO, "%s: member %u of %u, cluster %02x%02x%02x%02x",
             node->memory.rebuilding ? "catching up" : "serving", place, count, node->cluster_id[0],
             node->cluster_id[1], node->cluster_id[2], node->cluster_id[3]);
}

void form_step(struct node *node)
{
    if (node->state == NODE_SERVING || node->state == NODE_FORMING) {
        /* Whoever knows the cluster tells those who do not. */
        for (unsigned i = 0; i < node->members_count && node->phase >= PHASE_STORED; i++) {
            struct node_member *member = &node->members[i];
            if (i != node->self && member->connection != NULL && member->phase == PHASE_EMPTY) {
                form_send(node, member->connection);
            }
        }
    }
    if (node->state != NODE_FORMING || node->form_sequence != 0) {
        return;
    }
    bool founder = node->self == 0;
    bool all = false;
    if (node->phase == PHASE_SERVING) {
        if (peers_were_heard(node, &all)) {
            if (node->keeps_actor && node->clean && !all && !MUTANT(actor_kept_without_peers)) {
                start_new_actor(node); /* Who is away may know dots that we do not remember. */
            }
            serve(node);
        }
    } else if (node->phase == PHASE_EMPTY && founder && !node->memory.rebuilding &&
               all_others(node, PHASE_EMPTY, PHASE_EMPTY) &&
               (!known_waits(node) || node->now.ns >= node->memory.hear_until_ns)) {
        node_random(node, node->cluster_id, sizeof(node->cluster_id));
        form_store(node, node->members_count == 1 ? PHASE_SERVING : PHASE_STORED);
    } else if (node->phase == PHASE_STORED &&
               (any_other_serves(node) ||
                (founder && all_others(node, PHASE_STORED, PHASE_SERVING)))) {
        form_store(node, PHASE_SERVING);
    }
}

void form_on_durable(struct node *node, uint64_t sequence)
{
    if (node->form_sequence == 0 || sequence < node->form_sequence) {
        return;
    }
    node->form_sequence = 0;
    node->phase = node->form_phase;
    for (unsigned i = 0; i < node->members_count; i++) {
        node->members[i].id_durable = true;
        if (i != node->self && node->members[i].connection != NULL) {
            recall_ping(node, node->members[i].connection); /* It carries our phase. */
        }
    }
    form_step(node);
}
