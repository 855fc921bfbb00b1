/* node/cluster/handshake.c - how two members come to know each other.
 *
 * Both sides send a HELLO with a nonce, then prove that they know the secret with the MAC of
 * role | dialer's nonce | acceptor's nonce | own HELLO (node/config/secret.h). Until then a
 * connection may send a few hundred bytes and changes nothing.
 *
 * HELLO and REFUSED frames also carry a short MAC, the tag, in their `request` field. A peer whose
 * HELLO has no valid tag receives one fixed refusal and nothing else. A tag can be replayed, so
 * only the proof establishes a connection. */
#include "node/cluster/handshake.h"
#include "node/env/state.h"

#include "base/coverage.h"
#include "base/hash.h"
#include "base/mutant.h"
#include "base/pack.h"
#include "node/config/address.h"
#include "node/config/secret.h"
#include "quorum/membership.h"

#include <stdio.h>
#include <string.h>

enum {
    TAG_SIZE = 8,
    REFUSALS_LOGGED_MAX = 10, /* In each period. */
    REFUSALS_PERIOD_MS = 60000,
};

static const char WRONG_SECRET[] = "it does not know the secret (secret-file differs)";

enum hello_field {
    HELLO_CLUSTER_NAME = 1,
    HELLO_GENESIS = 2,
    HELLO_CLUSTER_ID = 3,
    HELLO_NODE_NAME = 4,
    HELLO_NODE_ID = 5,
    HELLO_BOOT = 6,
    HELLO_ACTOR = 7,
    HELLO_CONFIGURATION = 8,
    HELLO_SHARD = 9,
    HELLO_SHARDS = 10,
    HELLO_NONCE = 11,
    HELLO_PHASE = 12,
    HELLO_CLIENT = 13,
    HELLO_CLUSTER = 14,
    HELLO_PEER = 15,
    HELLO_VALUE_MAX = 16,
    HELLO_EPOCH = 17,     /* Store epoch. */
    HELLO_LIFE = 18,      /* Drawn at the start: this process. */
    HELLO_RECOVERED = 19, /* The last commit that it found at its start. */
    HELLO_DURABLE = 20,   /* The last commit that is durable and to be remembered. */
    HELLO_CLUSTER_IP = 21,
};

struct hello {
    struct bytes cluster_name, genesis, cluster_id, node_name, node_id, nonce;
    uint64_t boot, actor, configuration, shard, shards, phase, value_max;
    uint64_t epoch, run_id, recovered, durable;
    struct bytes advertise[3], cluster_ip;
};

static void pack_number(struct buf *out, uint64_t field, uint64_t value)
{
    pack_u64(out, field);
    pack_u64(out, value);
}

static void pack_text(struct buf *out, uint64_t field, const char *text)
{
    pack_u64(out, field);
    pack_bin(out, bytes_of(text));
}

static const char *own_advertise(const struct node *node, unsigned which)
{
    const struct options *options = &node->options;
    const char *listen[3] = {options->client_listen, options->cluster_listen, options->peer_listen};
    const char *advertise[3] = {options->advertise_client, options->advertise_cluster,
                                options->advertise_peer};

    return advertise[which][0] != '\0' ? advertise[which] : listen[which];
}

const char *hello_address(const struct node *node)
{
    return own_advertise(node, 2);
}

void hello_note_own(struct connection *connection, const char *address)
{
    char host[128];
    uint16_t port;

    /* A loopback address says nothing of how clients on other machines get here. */
    if (address != NULL && address_parse(address, host, &port) && !address_is_loopback(host) &&
        strlen(host) < sizeof(connection->own_ip)) {
        memcpy(connection->own_ip, host, strlen(host) + 1);
    }
}

void hello_cluster_ip(const struct node *node, const char own_ip[48], char out[48])
{
    char host[128];
    uint16_t port;
    bool is_one = address_parse(node->options.cluster_listen, host, &port) &&
                  !address_is_hostname(host) && !address_is_wildcard(host) && strlen(host) < 48;
    const char *ip = is_one ? host : own_ip;

    memcpy(out, ip, strlen(ip) + 1);
}

static uint64_t tag_of(const struct node *node, const char *label, struct bytes text)
{
    uint8_t mac[SECRET_MAC_SIZE];

    secret_sign(&node->options, SECRET_OWN, label, text, mac);
    return be64_at(mac);
}

static bool tag_is_valid(const struct node *node, const char *label, struct bytes text,
                         uint64_t tag)
{
    uint8_t mac[TAG_SIZE];

    be64_set(mac, tag);
    return secret_verify(&node->options, label, text, (struct bytes){mac, sizeof(mac)}) !=
           SECRET_UNKNOWN;
}

/* Return a nonce followed by `rest`, in the step arena. */
static struct bytes after_nonce(struct node *node, const uint8_t nonce[16], struct bytes rest)
{
    uint8_t *text = arena_alloc(&node->step, 16 + rest.size);

    memcpy(text, nonce, 16);
    if (rest.size > 0) {
        memcpy(text + 16, rest.data, rest.size);
    }
    return (struct bytes){text, 16 + rest.size};
}

/* Return the dialer's nonce, the acceptor's nonce and `rest`, in the step arena. */
static struct bytes after_nonces(struct node *node, const struct connection *connection,
                                 struct bytes rest)
{
    const uint8_t *dialer = connection->dialed ? connection->nonce : connection->their_nonce;
    const uint8_t *acceptor = connection->dialed ? connection->their_nonce : connection->nonce;

    return after_nonce(node, dialer, after_nonce(node, acceptor, rest));
}

/* The node's generator is predictable from its output, so a nonce is a keyed hash of that output.
 */
static void draw_nonce(struct node *node, uint8_t nonce[16])
{
    uint8_t mac[SECRET_MAC_SIZE];

    node_random(node, nonce, 16);
    hash_hmac_sha256((struct bytes){node->seed, sizeof(node->seed)}, (struct bytes){nonce, 16},
                     mac);
    memcpy(nonce, mac, 16);
}

void hello_send(struct node *node, struct connection *connection)
{
    struct buf *body = &connection->own_hello;
    char cluster_ip[48];
    bool known = node->phase >= PHASE_STORED && !connection->anew;

    buf_clear(body);
    draw_nonce(node, connection->nonce);
    hello_cluster_ip(node, connection->own_ip, cluster_ip);
    pack_map(body, 21);
    pack_text(body, HELLO_CLUSTER_NAME, node->options.cluster_name);
    pack_u64(body, HELLO_GENESIS);
    pack_bin(body, (struct bytes){node->genesis, 16});
    pack_u64(body, HELLO_CLUSTER_ID);
    pack_bin(body, (struct bytes){node->cluster_id, known ? 16 : 0});
    pack_text(body, HELLO_NODE_NAME, node->options.node_name);
    pack_u64(body, HELLO_NODE_ID);
    pack_bin(body, (struct bytes){node->id, NODE_ID_SIZE});
    pack_number(body, HELLO_BOOT, node->boot);
    pack_number(body, HELLO_ACTOR, node->actor);
    pack_number(body, HELLO_CONFIGURATION, node->topology.known.number);
    pack_number(body, HELLO_SHARD, 0);
    pack_number(body, HELLO_SHARDS, 1);
    pack_u64(body, HELLO_NONCE);
    pack_bin(body, (struct bytes){connection->nonce, 16});
    pack_number(body, HELLO_PHASE, known ? node->phase : PHASE_EMPTY);
    pack_text(body, HELLO_CLIENT, own_advertise(node, 0));
    pack_text(body, HELLO_CLUSTER, own_advertise(node, 1));
    pack_text(body, HELLO_PEER, own_advertise(node, 2));
    pack_number(body, HELLO_VALUE_MAX, node->value_max);
    pack_number(body, HELLO_EPOCH, node->memory.commit_marker.epoch);
    pack_number(body, HELLO_LIFE, node->memory.run_id);
    pack_number(body, HELLO_RECOVERED, node->memory.recovered);
    pack_number(body, HELLO_DURABLE, memory_durable(node));
    pack_text(body, HELLO_CLUSTER_IP, cluster_ip);
    peers_send_request(node, connection, WIRE_HELLO, tag_of(node, "hello", buf_bytes(body)),
                       buf_bytes(body));
    connection->hello_sent = true;
}

/* A field that is a number, or one that we do not know. */
static void get_number(struct unpack *in, uint64_t field, struct hello *hello)
{
    uint64_t *numbers[] = {
        [HELLO_BOOT] = &hello->boot,
        [HELLO_ACTOR] = &hello->actor,
        [HELLO_CONFIGURATION] = &hello->configuration,
        [HELLO_SHARD] = &hello->shard,
        [HELLO_SHARDS] = &hello->shards,
        [HELLO_PHASE] = &hello->phase,
        [HELLO_VALUE_MAX] = &hello->value_max,
        [HELLO_EPOCH] = &hello->epoch,
        [HELLO_LIFE] = &hello->run_id,
        [HELLO_RECOVERED] = &hello->recovered,
        [HELLO_DURABLE] = &hello->durable,
    };

    if (field < ARRAY_COUNT(numbers) && numbers[field] != NULL) {
        *numbers[field] = unpack_u64(in);
    } else {
        unpack_skip(in);
    }
}

/* The texts of a HELLO are stored, logged and shown to clients. */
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

static bool get_hello(struct node *node, struct bytes body, struct hello *hello)
{
    struct unpack in = unpack_of(body, &node->step);
    uint32_t fields = unpack_map(&in);

    *hello = (struct hello){0};
    for (uint32_t i = 0; i < fields && !in.failed; i++) {
        uint64_t field = unpack_u64(&in);
        switch (field) {
        case HELLO_CLUSTER_NAME:
            hello->cluster_name = unpack_bin(&in);
            break;
        case HELLO_GENESIS:
            hello->genesis = unpack_bin(&in);
            break;
        case HELLO_CLUSTER_ID:
            hello->cluster_id = unpack_bin(&in);
            break;
        case HELLO_NODE_NAME:
            hello->node_name = unpack_bin(&in);
            break;
        case HELLO_NODE_ID:
            hello->node_id = unpack_bin(&in);
            break;
        case HELLO_NONCE:
            hello->nonce = unpack_bin(&in);
            break;
        case HELLO_CLIENT:
        case HELLO_CLUSTER:
        case HELLO_PEER:
            hello->advertise[field - HELLO_CLIENT] = unpack_bin(&in);
            break;
        case HELLO_CLUSTER_IP:
            hello->cluster_ip = unpack_bin(&in);
            break;
        default:
            get_number(&in, field, hello);
            break;
        }
    }
    return unpack_done(&in) && hello->genesis.size == 16 && hello->node_id.size == NODE_ID_SIZE &&
           hello->nonce.size == 16 && hello->phase <= PHASE_SERVING && hello->epoch < UINT32_MAX &&
           (hello->cluster_id.size == 0 || hello->cluster_id.size == 16) && texts_are_valid(hello);
}

/* Log a refusal, unless `limit` has already had its share of lines in this period. */
static void log_refusal(struct node *node, struct refusal_limit *limit, const char *address,
                        const char *reason)
{
    if (node->now.ns >= limit->until_ns) {
        *limit = (struct refusal_limit){.until_ns = node->now.ns + REFUSALS_PERIOD_MS * 1000000ULL};
    }
    if (limit->count < REFUSALS_LOGGED_MAX) {
        limit->count++;
        node_log(node, LOG_WARNING, "refused %s: %s%s", address, reason,
                 limit->count == REFUSALS_LOGGED_MAX
                     ? "; more such refusals are not logged for up to a minute"
                     : "");
    }
}

/* Refuse a peer whose HELLO had a valid tag. */
static void refuse(struct node *node, struct connection *connection, const char *reason)
{
    struct bytes text = after_nonce(node, connection->their_nonce, bytes_of(reason));

    node->strangers++;
    log_refusal(node, &node->refusals, connection->address, reason);
    peers_send_request(node, connection, WIRE_REFUSED, tag_of(node, "refused", text),
                       bytes_of(reason));
    peers_close(node, connection, true);
}

/* The header of this refusal is empty. A tag would let the peer test guesses of the secret offline,
 * and the other fields tell the state of this node. */
static void refuse_unauthenticated(struct node *node, struct connection *connection)
{
    node->strangers++;
    log_refusal(node, &node->refusals_unauthenticated, connection->address, WRONG_SECRET);
    size_t start = wire_begin(&connection->out, &(struct frame){.type = WIRE_REFUSED});
    buf_put_bytes(&connection->out, bytes_of(WRONG_SECRET));
    wire_end(&connection->out, start);
    peers_close(node, connection, true);
}

/* A cluster has been formed with its node id, durably or in the open batch: what it says of itself
 * does not change that any more. */
static bool id_is_chosen(const struct node *node, const struct node_member *member)
{
    return member->id_durable || node->form_sequence != 0;
}

/* Why this hello cannot be from a member of our cluster; NULL when it can. */
static const char *hello_problem(struct node *node, const struct connection *connection,
                                 const struct hello *hello, uint16_t *index)
{
    struct node_member *member = NULL;

    if (!bytes_equal(hello->cluster_name, bytes_of(node->options.cluster_name))) {
        return "it belongs to a cluster of another cluster-name";
    }
    if (memcmp(hello->genesis.data, node->genesis, 16) != 0) {
        return "it was started with other initial-members, racks, weights, partitions, n, r or w";
    }
    if (hello->cluster_id.size == 16 && node->phase >= PHASE_STORED &&
        memcmp(hello->cluster_id.data, node->cluster_id, 16) != 0) {
        return "it belongs to another cluster (its cluster id differs)";
    }
    for (uint16_t i = 0; i < node->members_count; i++) {
        if (bytes_equal(hello->node_name, bytes_of(node->members[i].ring.name))) {
            member = &node->members[i];
            *index = i;
        }
    }
    if (member == NULL) {
        return "its node-name is not among the members";
    }
    if (member->status == MEMBER_GONE) { /* It is told so once it has proved who it is. */
        return connection->dialed && *index != connection->member
                   ? "another member answers at this address"
                   : NULL;
    }
    if (memcmp(hello->node_id.data, node->id, NODE_ID_SIZE) == 0 || *index == node->self) {
        return "it has our own name or node id: two processes must not share a data directory";
    }
    bool empty = hello->phase == PHASE_EMPTY && hello->cluster_id.size == 0;
    if (id_is_chosen(node, member) && memcmp(hello->node_id.data, member->id, NODE_ID_SIZE) != 0 &&
        !empty) { /* One that was emptied gets its identity back: form_on_form. */
        return "this member is known with another node id: its data directory was swapped; give it "
               "back its own data-dir, or an empty one";
    }
    if (hello->shards != 1 || hello->shard != 0) {
        return "it runs with another number of shards";
    }
    if (hello->value_max != node->value_max) {
        return "its max-value-bytes differs: give all members the same";
    }
    if (connection->dialed && *index != connection->member) {
        return "another member answers at this address";
    }
    return NULL;
}

static void send_proof(struct node *node, struct connection *connection)
{
    uint8_t mac[SECRET_MAC_SIZE];

    secret_sign(&node->options, SECRET_OWN, connection->dialed ? "dialer" : "acceptor",
                after_nonces(node, connection, buf_bytes(&connection->own_hello)), mac);
    peers_send_frame(node, connection, WIRE_PROOF, (struct bytes){mac, sizeof(mac)});
}

void hello_mask_key(struct node *node, const struct connection *connection, bool sends,
                    uint8_t key[16])
{
    uint8_t pad[SECRET_MAC_SIZE];

    ASSERT(connection->established);
    secret_sign(&node->options, sends ? SECRET_OWN : connection->secret,
                sends == connection->dialed ? "key of dialer" : "key of acceptor",
                after_nonces(node, connection, (struct bytes){NULL, 0}), pad);
    for (size_t i = 0; i < 16; i++) {
        key[i] ^= pad[i];
    }
}

static void note_text(char *out, size_t capacity, struct bytes text)
{
    size_t size = MIN(text.size, capacity - 1);

    if (size > 0) {
        memcpy(out, text.data, size);
    }
    out[size] = '\0';
}

static void note_member(struct node *node, uint16_t index, const struct hello *hello)
{
    struct node_member *member = &node->members[index];

    if (!id_is_chosen(node, member)) {
        memcpy(member->id, hello->node_id.data, NODE_ID_SIZE);
        member->id_known = true;
    }
    member->boot = hello->boot;
    member->alive_ns = member->rival = 0;
    member->actor = hello->actor;
    member->phase = (enum phase)hello->phase;
    for (unsigned i = 0; i < 3; i++) {
        note_text(member->advertise[i], sizeof(member->advertise[i]), hello->advertise[i]);
    }
    note_text(member->cluster_ip, sizeof(member->cluster_ip), hello->cluster_ip);
    member->refused[0] = '\0';
    node->view_dirty = true;
}

/* It is of a cluster with our own beginning, and not of ours: it may know us from before. */
static bool may_know_us(const struct node *node, const struct connection *connection,
                        const struct hello *hello)
{
    return !connection->dialed && known_may_be(node) && hello->phase == PHASE_SERVING &&
           hello->cluster_id.size == 16 && memcmp(hello->genesis.data, node->genesis, 16) == 0 &&
           bytes_equal(hello->cluster_name, bytes_of(node->options.cluster_name)) &&
           !bytes_equal(hello->node_name, bytes_of(node->options.node_name));
}

void hello_on_hello(struct node *node, struct connection *connection, const struct frame *frame)
{
    struct bytes body = frame->body;
    struct hello hello;
    uint16_t index = MEMBER_NONE;

    if (!tag_is_valid(node, "hello", body, frame->request)) {
        refuse_unauthenticated(node, connection);
        return;
    }
    if (connection->hello_heard || !get_hello(node, body, &hello)) {
        node->strangers++;
        peers_close(node, connection, true);
        return;
    }
    memcpy(connection->their_nonce, hello.nonce.data, 16);
    const char *problem = hello_problem(node, connection, &hello, &index);
    connection->anew = problem != NULL && may_know_us(node, connection, &hello);
    if (problem != NULL && !connection->anew) {
        refuse(node, connection, problem);
        return;
    }
    if (!connection->anew && gone_is_knock(node, connection, index) &&
        !twin_may_be(node, index, hello.run_id)) {
        peers_close(node, connection, true);
        return;
    }
    connection->hello_heard = true;
    connection->member = connection->anew ? MEMBER_NONE : index;
    if (!connection->dialed) {
        hello_send(node, connection);
        send_proof(node, connection);
    }
    /* Believed only once the proof has come. */
    buf_clear(&connection->in_hello);
    buf_put_bytes(&connection->in_hello, body);
}

/* It says less than it had told us, or than another process with its identity has told others: what
 * that one's store epoch ended counts no more, and nobody would listen to this one. */
static bool has_forgotten(const struct node *node, uint16_t index, const struct recall *said)
{
    const struct recall *recall = &node->members[index].recall;

    COVERAGE_MARK(hello_with_stale_store_epoch,
                  !recall_forgot(recall, said) && recall->known && said->run_id != 0 &&
                      said->epoch < quorum_store_epoch(node->quorum, index));
    return recall_forgot(recall, said) ||
           (recall->known && said->run_id != 0 && !MUTANT(rollback_undetected) &&
            said->epoch < quorum_store_epoch(node->quorum, index));
}

static void establish(struct node *node, struct connection *connection)
{
    struct hello hello;

    bool sound = get_hello(node, buf_bytes(&connection->in_hello), &hello);
    ASSERT(sound);
    if (connection->anew) {
        if (known_may_be(node)) { /* Else another member has told us meanwhile who we are. */
            known_begin_anew(node, connection->address, hello.node_name, hello.advertise[0]);
        }
        peers_close(node, connection, true);
        return;
    }
    struct node_member *member = &node->members[connection->member];
    if (member->status == MEMBER_GONE) {
        gone_tell(node, connection);
        return;
    }
    connection->run_id = hello.run_id;
    (void)snprintf(connection->listens, sizeof(connection->listens), "%.*s",
                   (int)hello.advertise[2].size, hello.advertise[2].data);
    if (twin_is_kept_out(node, connection, gone_is_knock(node, connection, connection->member))) {
        return;
    }
    bool empty = hello.phase == PHASE_EMPTY;
    const struct recall said = {.epoch = (uint32_t)hello.epoch,
                                .boot = hello.boot,
                                .run_id = hello.run_id,
                                .commit = hello.recovered};
    if (!empty && has_forgotten(node, connection->member, &said)) {
        recall_send_forgot(node, connection);
        peers_close(node, connection, true);
        return;
    }
    if (member->connection != NULL) {
        /* Its other connection is half dead, or it started again. */
        peers_close(node, member->connection, true);
    }
    note_member(node, connection->member, &hello);
    if (!empty) {
        recall_note(node, connection->member, &said, hello.durable);
        quorum_on_store_epoch(node->quorum, node->now, connection->member, said.epoch);
        node->topology.look = true; /* The configuration has to name its store epoch. */
    }
    connection->established = true;
    connection->in.size_max = peers_frame_size_max(node);
    buf_release(&connection->own_hello);
    buf_release(&connection->in_hello);
    member->connection = connection;
    if (connection->own_ip[0] != '\0') {
        memcpy(node->own_ip, connection->own_ip, sizeof(node->own_ip));
    }
    member->dialing = member->unreachable = member->unreached_told = false;
    member->ended = false;
    member->backoff_ms = PEER_BACKOFF_MIN_MS;
    connection->heard_ns = node->now.ns;
    node_log(node, LOG_INFO, "connected with %s at %s", member->ring.name, connection->address);
    if (hello.configuration < node->topology.known.number) {
        topology_tell(node, connection); /* Before FORM, which is about its members. */
    }
    recall_ping(node, connection);
    peers_set_live(node, connection->member);
    detect_on_connected(node, connection);
    form_step(node);
}

void hello_on_proof(struct node *node, struct connection *connection, struct bytes body)
{
    if (!connection->hello_heard || connection->established || body.size != SECRET_MAC_SIZE) {
        peers_close(node, connection, true);
        return;
    }
    connection->secret =
        secret_verify(&node->options, connection->dialed ? "acceptor" : "dialer",
                      after_nonces(node, connection, buf_bytes(&connection->in_hello)), body);
    if (connection->secret == SECRET_UNKNOWN) {
        refuse_unauthenticated(node, connection);
        return;
    }
    if (connection->dialed) {
        send_proof(node, connection);
    }
    establish(node, connection);
}

void hello_on_refused(struct node *node, struct connection *connection, const struct frame *frame)
{
    bool is_authentic =
        connection->hello_sent &&
        tag_is_valid(node, "refused", after_nonce(node, connection->nonce, frame->body),
                     frame->request);
    char text[160];

    if (connection->member == MEMBER_NONE || (!is_authentic && !connection->dialed)) {
        peers_close(node, connection, true);
        return;
    }
    struct node_member *member = &node->members[connection->member];
    note_text(text, sizeof(text), is_authentic ? frame->body : bytes_of(WRONG_SECRET));
    if (strcmp(member->refused, text) != 0) {
        memcpy(member->refused, text, sizeof(text));
        if (is_authentic) {
            node_log(node, LOG_WARNING, "%s refused us: %s", member->ring.name, text);
        } else {
            node_log(node, LOG_WARNING,
                     "the process at %s, the address of %s, refused us without proving that it "
                     "knows the secret: check that secret-file is the same on both",
                     connection->address, member->ring.name);
        }
    }
    peers_close(node, connection, true);
}
