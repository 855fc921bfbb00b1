/* node/io/server.c - the turn first, then effects, then what starts and stops. */
#include "node/io/server.h"

#include "node/cli/join.h"
#include "node/io/ballast.h"
#include "node/io/client.h"
#include "node/io/config_file.h"
#include "node/io/datadir.h"
#include "node/io/disk.h"
#include "node/io/http.h"
#include "node/io/log.h"
#include "node/io/loop.h"
#include "node/io/memory_budget.h"
#include "node/io/peer.h"
#include "node/io/process.h"
#include "node/io/udp.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

enum {
    ROUNDS_MAX = 8,               /* Of one turn; then the sockets are looked at again. */
    LOOK_BYTES = 4 * 1024 * 1024, /* Written between two looks at the free space, */
    LOOK_PART = 16,               /* or this part of disk-reserve. */
    INSISTS_MS = 1000,            /* A second signal this much later means: at once. */
};

struct server {
    const struct options *options;
    struct log log;
    struct loop loop;
    struct client_set clients;
    struct peer_set peers;
    struct udp udp;
    struct http http;
    struct store store;
    struct disk disk;
    struct ration ration;
    const char *damage; /* Found while loading: an empty store must take this one's place. */
    struct buf joined;  /* The configuration that a cluster has taken us in with. */
    struct node *node;
    uv_signal_t signals[2];
    uv_timer_t second, stop_cap;
    uint64_t deadline_ns;
    bool is_stepping;
    bool has_stepped;        /* Since the last EVENT_BATCH_END. */
    uint64_t unlooked_bytes; /* Written since the last look at the disk's free space. */
    uint64_t signal_ns;      /* When the first one asked for a stop. */
    bool is_stopping;        /* EVENT_STOP was sent. */
    bool is_stopped;         /* EFFECT_STOPPED came: the core is not stepped any more. */
    bool begins_anew;        /* It stops because of its store, and starts at once: */
    char joins[128];         /* with the cluster that knows it, by way of this member. */
};

/* --- the turn --------------------------------------------------------------------------------- */

static enum err peers_listen(struct server *server)
{
    enum err err = peer_set_listen(&server->peers);

    return err == OK && server->peers.is_listening
               ? udp_listen(&server->udp, server->options->peer_listen)
               : err;
}

/* Other nodes of this machine may have the address that a store of one node does not need. */
static void peers_on_listen(struct server *server, bool if_free)
{
    bool can = !if_free || loop_is_free(&server->loop, server->options->peer_listen);

    loop_event_later(&server->loop, EVENT_PEER_LISTEN, 1)->event.peer_listen.err =
        can ? peers_listen(server) : ERR_NOT_FOUND;
}

static void on_damaged(struct server *server, const struct effect_disk_corrupt *effect)
{
    if (effect->stop_first) {
        server->begins_anew = store_condemn(server->options->data_dir, effect->what) == 0;
    } else {
        server->damage = effect->what;
    }
}

static void carry_out_disk(struct server *server, const struct effect *effect)
{
    switch (effect->type) {
    case EFFECT_DISK_READ:
        disk_read(&server->disk, effect->disk_read.id, effect->disk_read.family,
                  effect->disk_read.key);
        break;
    case EFFECT_DISK_SCAN:
        disk_scan(&server->disk, effect->disk_scan.id, &effect->disk_scan.range);
        break;
    case EFFECT_DISK_PUT:
        server->unlooked_bytes += effect->disk_put.key.size + effect->disk_put.value.size;
        disk_put(&server->disk, &effect->disk_put);
        break;
    case EFFECT_DISK_DELETE:
        disk_delete(&server->disk, effect->disk_delete.family, effect->disk_delete.key);
        break;
    case EFFECT_DISK_COMMIT:
        disk_commit(&server->disk, effect->disk_commit.sequence, effect->disk_commit.commit_marker);
        break;
    default:
        ASSERT(false);
    }
}

static void carry_out(struct server *server, const struct effect *effect)
{
    switch (effect->type) {
    case EFFECT_CLIENT_SEND:
    case EFFECT_CLIENT_CLOSE:
    case EFFECT_CLIENT_PAUSE:
        client_set_carry_out(&server->clients, effect);
        break;
    case EFFECT_PEER_LISTEN:
        peers_on_listen(server, effect->peer_listen.only_if_free);
        break;
    case EFFECT_PEER_DIAL:
        peer_set_dial(&server->peers, effect->peer_dial.member, effect->peer_dial.address);
        break;
    case EFFECT_PEER_SEND:
        peer_set_send(&server->peers, effect->peer_send.id, effect->peer_send.bytes);
        break;
    case EFFECT_PEER_UDP:
        udp_send(&server->udp, effect->peer_udp.address, effect->peer_udp.bytes);
        break;
    case EFFECT_PEER_CLOSE:
        if (effect->peer_close.discard_unsent) {
            peer_set_drop(&server->peers, effect->peer_close.id);
        } else {
            peer_set_end(&server->peers, effect->peer_close.id);
        }
        break;
    case EFFECT_HTTP_RESPONSE:
        http_on_page(&server->http, effect->http_response.status, effect->http_response.body);
        break;
    case EFFECT_DISK_READ:
    case EFFECT_DISK_SCAN:
    case EFFECT_DISK_PUT:
    case EFFECT_DISK_DELETE:
    case EFFECT_DISK_COMMIT:
        carry_out_disk(server, effect);
        break;
    case EFFECT_DISK_CORRUPT:
        on_damaged(server, &effect->disk_corrupt);
        break;
    case EFFECT_REJOIN:
        snprintf(server->joins, sizeof(server->joins), "%s", effect->rejoin.address);
        server->begins_anew = true;
        break;
    case EFFECT_LOG:
        if (effect->log.is_state_change) {
            log_change(&server->log, effect->log.level, "%s", effect->log.text);
        } else {
            log_line(&server->log, effect->log.level, "%s", effect->log.text);
        }
        break;
    case EFFECT_STOPPED:
        server->is_stopped = true;
        break;
    case EFFECT_FATAL:
        log_tick(&server->log, true /* all */);
        log_fatal(&server->log, "%s", effect->fatal.text);
    }
}

static void step(struct server *server, struct event *event)
{
    if (server->is_stopped) {
        return;
    }
    ASSERT(!server->is_stepping);
    server->is_stepping = true;
    server->has_stepped = event->type != EVENT_BATCH_END;
    loop_stamp(&server->loop, event);
    struct effects effects;
    node_step(server->node, event, &effects);
    for (size_t i = 0; i < effects.count; i++) {
        carry_out(server, &effects.items[i]);
    }
    server->deadline_ns = effects.deadline_ns;
    server->is_stepping = false;
}

/* Deliver what came up while effects were carried out, which may bring up more. */
static void step_later(struct server *server)
{
    struct event *next;
    while ((next = loop_event_next(&server->loop)) != NULL) {
        struct event event = *next; /* The queue may move. */
        step(server, &event);
    }
}

static void step_all(struct server *server, struct event *event)
{
    step(server, event);
    step_later(server);
}

static void on_event(void *context, struct event *event)
{
    step_all(context, event);
}

static bool timer_is_due(struct server *server)
{
    struct event now = {.type = EVENT_TIMER};
    loop_stamp(&server->loop, &now);
    return server->deadline_ns <= now.now_ns;
}

static void on_stop_cap(uv_timer_t *handle)
{
    struct server *server = handle->data;
    log_fatal(&server->log,
              "the orderly stop takes longer than %d s; exit now, the next start recovers",
              SERVER_STOP_MS / 1000);
}

static void stop_within_cap(struct server *server)
{
    if (uv_is_active((const uv_handle_t *)&server->stop_cap) == 0) {
        uv_timer_start(&server->stop_cap, on_stop_cap, SERVER_STOP_MS, 0);
    }
}

/* Whether the store says which cluster this node belongs to. */
static bool knows_cluster(struct server *server)
{
    struct buf value;
    buf_init(&value, SIZE_MAX);
    enum err err = storage_get(server->store.storage, STORAGE_META,
                               BYTES_LITERAL(NODE_CONFIGURATION_RECORD), STORAGE_TIER_ALL, &value);
    buf_release(&value);
    return err == OK;
}

/* An empty directory and a cluster to join: nothing begins before it has taken us in. */
static void join_first(struct server *server)
{
    buf_clear(&server->joined);
    if (server->options->join[0] != '\0' && !knows_cluster(server) &&
        !join_cluster(&server->log, server->options, &server->joined)) {
        log_tick(&server->log, true /* all */);
        log_fatal(&server->log, "without a cluster that takes it in this node cannot start");
    }
}

/* What CONFIG SET changes of clients' limits concerns their streams, too. */
static void node_make(struct server *server)
{
    server->node = node_new(server->options);
    node_set_clock(server->node, uv_hrtime);
    server->clients.options = node_options(server->node);
}

static void node_begin(struct server *server)
{
    uint8_t seed[32];
    uint8_t machine[16];
    ssize_t size = getrandom(seed, sizeof(seed), 0);
    ASSERT(size == (ssize_t)sizeof(seed));
    process_machine(machine);
    struct event event = {
        .type = EVENT_START,
        .start = {.seed = seed,
                  .boot_id = machine,
                  .configuration = buf_bytes(&server->joined),
                  .last_commit = &server->store.last,
                  .commit_marker = server->store.has_anchor ? &server->store.commit_marker : NULL}};
    step_all(server, &event);
}

/* The core has found the store damaged while it loaded it, and has promised nothing yet. */
static void begin_empty(struct server *server)
{
    char why[256];
    snprintf(why, sizeof(why), "%s cannot be read", server->damage);
    server->damage = NULL;
    merger_end(&server->store.merger);
    disk_end(&server->disk);
    if (!store_replace(&server->store, &server->log, server->options, why)) {
        log_tick(&server->log, true /* all */);
        log_fatal(&server->log, "without a store this node cannot start");
    }
    disk_begin(&server->disk, server->store.storage, &server->store.file,
               server->store.last_commit);
    node_free(server->node);
    node_make(server);
    join_first(server);
    node_begin(server);
}

static void stop_orderly(struct server *server)
{
    server->is_stopping = true;
    client_set_unlisten(&server->clients);
    stop_within_cap(server);
    struct event event = {.type = EVENT_STOP};
    step_all(server, &event);
}

/* A timer that is always due must not keep the loop from its sockets: it comes once per turn, and
 * loop_deadline waits a millisecond at least. */
static void on_second(uv_timer_t *handle);

static uint64_t look_bytes(const struct options *options)
{
    uint64_t part = options->disk_reserve_bytes / LOOK_PART;

    return part == 0 ? LOOK_BYTES : MIN(part, (uint64_t)LOOK_BYTES);
}

static void end_batches(struct server *server)
{
    step_later(server);
    if (timer_is_due(server)) {
        struct event event = {.type = EVENT_TIMER};
        step_all(server, &event);
    }
    for (int round = 0; round < ROUNDS_MAX && server->has_stepped; round++) {
        struct event event = {.type = EVENT_BATCH_END};
        step_all(server, &event);
    }
    if (server->has_stepped) { /* Nothing may leave before what it is about is written. */
        struct event event = {.type = EVENT_BATCH_END};
        step(server, &event);
    }
    loop_flush(&server->loop);
    step_later(server);
    if (server->unlooked_bytes > look_bytes(server->options)) {
        on_second(&server->second); /* A second is long for a fast writer on a full disk. */
    }
}

/* Members come first: they are heard before anybody is called silent, pinged in time, and sent the
 * answers and acks that others wait for. */
static void on_slice(void *context)
{
    struct server *server = context;
    peer_set_look(&server->peers);
    end_batches(server);
}

static void on_turn(void *context)
{
    struct server *server = context;
    end_batches(server);
    disk_read_piece(&server->disk);
    if (server->is_stopped) {
        stop_within_cap(server);
        if (disk_is_idle(&server->disk)) {
            loop_stop(&server->loop);
        }
        return;
    }
    if (server->damage != NULL && disk_is_idle(&server->disk)) {
        begin_empty(server);
    }
    if (server->begins_anew && !server->is_stopping) {
        if (server->joins[0] == '\0') {
            log_line(&server->log, LOG_WARNING,
                     "a table file is damaged, and all other members are there: this node begins "
                     "anew with an empty store");
        }
        stop_orderly(server);
    }
    if (server->has_stepped) {
        loop_again(&server->loop);
    }
    loop_deadline(&server->loop, server->deadline_ns);
}

static void on_second(uv_timer_t *handle)
{
    struct server *server = handle->data;
    log_tick(&server->log, false /* all */);
    http_tick(&server->http);
    struct shell_stats stats = {.syscalls_read = server->loop.syscalls_read,
                                .syscalls_write = server->loop.syscalls_write,
                                .slice_us_max = server->loop.slice_ns_max / 1000};
    process_stats(&stats);
    store_check(&server->store);
    stats.disk_free_bytes = spare_room(server->options);
    if (stats.disk_free_bytes != UINT64_MAX) {
        spare_keep(server->options, stats.disk_free_bytes);
        store_on_room(&server->store, stats.disk_free_bytes);
    }
    storage_stats(server->disk.storage, &stats.storage);
    stats.storage.disk_bytes += atomic_load(&server->disk.files.bytes);
    disk_check(&server->disk, &stats.storage);
    ration_give_back(&server->ration, &stats, server->loop.now_ns);
    stats.syncs = stats.storage.syncs;
    struct event event = {.type = EVENT_STATS, .stats = &stats};
    server->unlooked_bytes = 0;
    step_all(server, &event);
}

/* --- stopping --------------------------------------------------------------------------------- */

static void on_signal(uv_signal_t *handle, int number)
{
    struct server *server = handle->data;
    const char *name = number == SIGINT ? "SIGINT" : "SIGTERM";
    uint64_t now_ns = uv_hrtime();
    if (server->signal_ns != 0 && now_ns - server->signal_ns >= (uint64_t)INSISTS_MS * 1000000) {
        log_fatal(&server->log, "%s again: exit at once, the next start recovers", name);
    }
    if (server->signal_ns != 0) {
        return; /* One wish that came twice: to the process, and to its group. */
    }
    server->signal_ns = now_ns;
    log_line(&server->log, LOG_INFO, "%s: stopping", name);
    server->begins_anew = false; /* Whoever starts it again does. */
    spare_forgo();
    if (!server->is_stopping) {
        stop_orderly(server);
    }
}

static void server_finish(struct server *server)
{
    loop_flush(&server->loop); /* The last replies. */
    merger_end(&server->store.merger);
    disk_close(&server->disk);
    anchor_close(&server->store.file);
    witness_close(server->store.last_commit);
    client_set_close(&server->clients);
    peer_set_close(&server->peers);
    udp_close(&server->udp);
    http_close(&server->http);
    for (size_t i = 0; i < ARRAY_COUNT(server->signals); i++) {
        uv_close((uv_handle_t *)&server->signals[i], NULL);
    }
    uv_close((uv_handle_t *)&server->second, NULL);
    uv_close((uv_handle_t *)&server->stop_cap, NULL);
    loop_release(&server->loop);
    client_set_release(&server->clients);
    peer_set_release(&server->peers);
    node_free(server->node);
    log_tick(&server->log, true /* all */);
    log_line(&server->log, LOG_INFO, "stopped");
}

/* --- starting --------------------------------------------------------------------------------- */

static void log_start(struct server *server)
{
    const struct options *options = server->options;
    bool has_peers = server->peers.is_listening;
    ration_tell(&server->ration, server->options, &server->log);
    log_line(&server->log, LOG_INFO, "ringfort %s, pid %d: clients on %s%s%s%s%s, data in %s",
             RINGFORT_VERSION, (int)getpid(),
             options->client_listen[0] == '\0' ? "no port" : options->client_listen,
             options->cluster_listen[0] == '\0' ? "" : ", cluster clients on ",
             options->cluster_listen, has_peers ? ", peers on " : "",
             has_peers ? options->peer_listen : "", options->data_dir);
    if (options->allow_open == ALLOW_OPEN_YES &&
        (!options_has_password(options) || (has_peers && options->secret_size == 0))) {
        log_line(&server->log, LOG_WARNING,
                 "allow-open yes: whoever reaches the ports of this node can read and write it");
    }
}

static void server_start(struct server *server)
{
    static const int numbers[] = {SIGTERM, SIGINT};
    uv_loop_t *uv = &server->loop.uv;
    log_start(server);
    join_first(server); /* Until then a signal just ends the process: nothing has begun. */
    for (size_t i = 0; i < ARRAY_COUNT(numbers); i++) {
        uv_signal_init(uv, &server->signals[i]);
        server->signals[i].data = server;
        uv_signal_start(&server->signals[i], on_signal, numbers[i]);
    }
    uv_timer_init(uv, &server->second);
    uv_timer_init(uv, &server->stop_cap);
    server->second.data = server->stop_cap.data = server;
    uv_timer_start(&server->second, on_second, 0, 1000);
    node_begin(server);
}

/* A cluster knows this node, which has nothing yet: it takes it in. */
static int join_again(const struct server *server, struct options *options)
{
    snprintf(options->join, sizeof(options->join), "%s", server->joins);
    options->members_count = 0; /* They have changed. */
    return SERVER_AGAIN;
}

int server_run(struct options *options)
{
    umask(077);
    signal(SIGPIPE, SIG_IGN);
    /* As Redis: it comes when a terminal is closed, and from the kernel to all of a process group
     * that has lost its parent while one of them is stopped. */
    signal(SIGHUP, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN); /* A limit of file sizes is told as any failed write is. */
    struct server *server = mem_alloc_zero(1, sizeof(*server));
    server->options = options;
    server->deadline_ns = UINT64_MAX;
    ration_fit(&server->ration, options);
    log_init(&server->log, options);
    unsigned open_max = process_fit_files(&server->log, options);
    if (open_max == 0) {
        mem_free(server);
        return 1;
    }
    spare_wait(&server->log, options); /* Before clients can connect to what does not answer. */
    struct loop *loop = &server->loop;
    loop_init(loop, (struct loop_owner){server, on_event, on_turn, on_slice});
    client_set_init(&server->clients, loop, &server->log, options, open_max);
    peer_set_init(&server->peers, loop, &server->log, options,
                  4 * OPTIONS_MEMBERS_MAX /* Dialed, accepted, and those being replaced. */ +
                      PEER_UNAUTHENTICATED_MAX + 16 /* Being closed. */);
    udp_init(&server->udp, loop, &server->log, &server->peers.resolver);
    http_init(&server->http, loop, &server->log);
    buf_init(&server->joined, SIZE_MAX);
    /* A taken port stops the start before the store is touched. A store of one node that names no
     * members has no peers, unless it says that it has been taken in. */
    bool has_peers = options->members_count > 0 || options->join[0] != '\0';
    int status = 1;
    if (client_set_listen(&server->clients) == OK && (!has_peers || peers_listen(server) == OK) &&
        http_listen(&server->http, options->http_listen) == OK &&
        store_open(&server->store, &server->log, options) &&
        (has_peers || !knows_cluster(server) || peers_listen(server) == OK)) {
        disk_init(&server->disk, loop, &server->log, options, server->store.storage,
                  &server->store.file, server->store.last_commit);
        node_make(server);
        server_start(server);
        loop_run(loop);
        server_finish(server);
        status = !server->begins_anew       ? 0
                 : server->joins[0] != '\0' ? join_again(server, options)
                                            : SERVER_AGAIN;
    } else {
        client_set_close(&server->clients);
        peer_set_close(&server->peers);
        udp_close(&server->udp);
        http_close(&server->http);
        loop_release(loop);
        if (server->store.is_full) {
            spare_try_again();
        }
    }
    buf_release(&server->joined);
    mem_free(server);
    return status;
}

int server_main(int count, char **arguments)
{
    struct options *options = mem_alloc(sizeof(*options));
    struct buf words;
    buf_init(&words, 4096);
    options_init(options);
    enum err err = config_arguments(options, count, arguments, &words);
    if (err == OK) {
        err = config_finish(options, &words);
    }
    int status = 2;
    if (err == OK) {
        spare_fit(options);
        do {
            status = server_run(options);
        } while (status == SERVER_AGAIN);
    } else {
        fprintf(stderr, "ringfort server: %.*s\n", (int)words.size, (const char *)words.data);
    }
    buf_release(&words);
    mem_free(options);
    return status;
}
