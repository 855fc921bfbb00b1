#include "node/snapshots.h"

#include "node/wiring.h"
#include "quorum/maintenance.h"
#include "quorum/txn/log.h"

enum {
    LEASE_DIVISOR = 4,
    IDLE_MS = 60 * 1000,
    CHECK_MS = 250, /* Between two searches for closed connections. */
    BATCH_ENTRIES_MAX = 2048,
    BATCH_BYTES_MAX = 256 * 1024,
};

/* The ids of disk requests: this number plus the index of the slot. */
static const uint64_t FIRST_ID = UINT64_MAX - STORAGE_SNAPSHOTS_MAX + 1;

static uint32_t number_of(const struct node *node, const struct snapshot_slot *snapshot)
{
    return 1 + (uint32_t)(snapshot - node->snapshots.slots);
}

static void reply(struct callback waiter, struct bytes body)
{
    callback_run(&waiter, &(struct snapshot_reply){.body = body});
}

static void refuse(struct callback waiter, const char *error)
{
    callback_run(&waiter, &(struct snapshot_reply){.error = error});
}

/* -- Taking and releasing. */

static void release(struct node *node, struct snapshot_slot *snapshot)
{
    ASSERT(snapshot->state >= SNAPSHOT_HOLDING);
    ASSERT(!snapshot->is_reading);
    node_env_effect(&node->env, EFFECT_DISK_SNAPSHOT)->disk_snapshot =
        (struct effect_disk_snapshot){.number = number_of(node, snapshot), .is_held = false};
    *snapshot = (struct snapshot_slot){0};
    node->snapshots.count--;
}

/* Release the snapshots that have expired or lost their connection, and set the timer. */
static void release_unused(void *context, struct timer *timer)
{
    struct node *node = context;
    uint64_t next_ns = node_env_after_ns(&node->env, CHECK_MS);

    for (unsigned i = 0; i < STORAGE_SNAPSHOTS_MAX; i++) {
        struct snapshot_slot *snapshot = &node->snapshots.slots[i];
        if (snapshot->state < SNAPSHOT_HOLDING || snapshot->is_reading) {
            continue;
        }
        if (snapshot->until_ns <= node->env.now.ns ||
            !clients_is_open(node->clients, snapshot->client)) {
            release(node, snapshot);
        } else {
            next_ns = MIN(next_ns, snapshot->until_ns);
        }
    }
    timer_set(node->env.timers, timer, node->snapshots.count > 0 ? next_ns : UINT64_MAX);
}

/* Return the index of the first slot in `state`, or STORAGE_SNAPSHOTS_MAX. */
static unsigned find_state(const struct snapshots *snapshots, enum snapshot_state state)
{
    unsigned i = 0;

    while (i < STORAGE_SNAPSHOTS_MAX && snapshots->slots[i].state != state) {
        i++;
    }
    return i;
}

static void request_snapshot(struct node *node, uint64_t client, struct callback waiter)
{
    node->snapshots.timer.fire = release_unused;
    node->snapshots.timer.context = node;
    release_unused(node, &node->snapshots.timer);
    unsigned index = find_state(&node->snapshots, SNAPSHOT_FREE);

    if (node->env.state != NODE_SERVING || !view_cache_get(&node->view)->serving) {
        refuse(waiter, "LOADING this node is not serving requests");
    } else if (index == STORAGE_SNAPSHOTS_MAX) {
        refuse(waiter, "BUSY too many backups and exports are reading from this node");
    } else {
        node->snapshots.slots[index] =
            (struct snapshot_slot){.state = SNAPSHOT_REQUESTED, .client = client, .waiter = waiter};
        node->snapshots.count++;
    }
}

bool snapshots_are_requested(const struct snapshots *snapshots)
{
    return snapshots->count > 0 &&
           find_state(snapshots, SNAPSHOT_REQUESTED) < STORAGE_SNAPSHOTS_MAX;
}

void snapshots_create(struct node *node)
{
    struct snapshots *snapshots = &node->snapshots;
    struct node_env *env = &node->env;
    struct buf description;

    ASSERT(snapshots_are_requested(snapshots));
    struct snapshot_slot *snapshot = &snapshots->slots[find_state(snapshots, SNAPSHOT_REQUESTED)];
    snapshot->state = SNAPSHOT_HOLDING;
    snapshot->sequence = quorum_sequence(env->quorum) - 1;
    snapshot->until_ns = node_env_after_ns(env, env->options.request_timeout_ms / LEASE_DIVISOR);
    timer_set_by(env->timers, &snapshots->timer,
                 MIN(snapshot->until_ns, node_env_after_ns(env, CHECK_MS)));
    node_env_effect(env, EFFECT_DISK_SNAPSHOT)->disk_snapshot =
        (struct effect_disk_snapshot){.number = number_of(node, snapshot), .is_held = true};
    buf_init(&description, SIZE_MAX);
    quorum_describe_snapshot(env->quorum, env->now, view_cache_get(&node->view)->cluster_id,
                             &description);
    reply(snapshot->waiter, buf_bytes(&description));
    buf_release(&description);
}

/* -- The barrier. */

void snapshots_on_durable(struct snapshots *snapshots, uint64_t sequence)
{
    snapshots->durable = MAX(snapshots->durable, sequence);
}

uint64_t snapshots_take_durable(struct node *node)
{
    struct snapshots *snapshots = &node->snapshots;
    uint64_t durable = snapshots->durable;

    for (unsigned i = 0; i < STORAGE_SNAPSHOTS_MAX && snapshots->count > 0; i++) {
        struct snapshot_slot *snapshot = &snapshots->slots[i];
        if (snapshot->state == SNAPSHOT_HOLDING && node->env.state != NODE_SERVING) {
            release(node, snapshot);
        } else if (snapshot->state == SNAPSHOT_HOLDING) {
            durable = MIN(durable, snapshot->sequence);
        }
    }
    if (durable <= snapshots->delivered) {
        return 0;
    }
    snapshots->delivered = durable;
    return durable;
}

/* -- Reading. */

static void start_read(struct node *node, struct snapshot_slot *snapshot,
                       const struct snapshot_request *request)
{
    struct node_env *env = &node->env;
    uint64_t id = FIRST_ID + number_of(node, snapshot) - 1;
    struct storage_range range = {.family = STORAGE_DATA,
                                  .snapshot = number_of(node, snapshot),
                                  .from = request->key,
                                  .to = request->end,
                                  .entries_max = BATCH_ENTRIES_MAX,
                                  .bytes_max = BATCH_BYTES_MAX};

    snapshot->is_reading = true;
    if (request->action == SNAPSHOT_GET) {
        struct buf next = arena_buf(&env->step, request->key.size + 1);
        buf_put_bytes(&next, request->key);
        buf_put_u8(&next, 0);
        range.to = buf_bytes(&next);
        range.family = txn_log_is_name(request->key) ? STORAGE_META : STORAGE_DATA;
    }
    node_env_scan(env, id, &range);
}

void snapshots_on_request(struct node *node, uint64_t client,
                          const struct snapshot_request *request, struct callback waiter)
{
    struct snapshot_slot *snapshot = NULL;

    for (unsigned i = 0; i < STORAGE_SNAPSHOTS_MAX; i++) {
        struct snapshot_slot *slot = &node->snapshots.slots[i];
        snapshot = slot->state != SNAPSHOT_FREE && slot->client == client ? slot : snapshot;
    }
    if (snapshot != NULL && (snapshot->is_reading || snapshot->state == SNAPSHOT_REQUESTED)) {
        refuse(waiter, "ERR this connection's previous snapshot request has not finished");
    } else if (request->action == SNAPSHOT_CREATE) {
        if (snapshot != NULL) {
            release(node, snapshot);
        }
        request_snapshot(node, client, waiter);
    } else if (snapshot == NULL) {
        refuse(waiter, "TRYAGAIN this connection has no snapshot, or it has expired");
    } else if (request->action == SNAPSHOT_RESUME) {
        snapshot->state = SNAPSHOT_OPEN;
        snapshot->until_ns = node_env_after_ns(&node->env, IDLE_MS);
        reply(waiter, (struct bytes){NULL, 0});
    } else if (snapshot->state == SNAPSHOT_HOLDING) {
        refuse(waiter, "ERR a snapshot can be read only after RF.SNAPSHOT RESUME");
    } else {
        snapshot->action = request->action;
        snapshot->waiter = waiter;
        start_read(node, snapshot, request);
    }
}

static const struct snapshot_slot *end_read(struct node *node, uint64_t id)
{
    struct snapshot_slot *snapshot = &node->snapshots.slots[id - FIRST_ID];

    ASSERT(snapshot->is_reading);
    snapshot->is_reading = false;
    snapshot->until_ns = node_env_after_ns(&node->env, IDLE_MS);
    return snapshot;
}

bool snapshots_on_scan(struct node *node, const struct event_disk_scan *scan,
                       const struct quorum_scanned *entries)
{
    if (scan->id < FIRST_ID) {
        return false;
    }
    const struct snapshot_slot *snapshot = end_read(node, scan->id);
    if (scan->err != OK) {
        refuse(snapshot->waiter, "ERR this node cannot read its store; see its log");
    } else if (snapshot->action == SNAPSHOT_GET) {
        reply(snapshot->waiter,
              scan->entries_count > 0 ? entries[0].value : (struct bytes){NULL, 0});
    } else {
        struct buf batch;
        buf_init(&batch, SIZE_MAX);
        snapshot_batch_encode(entries, scan->entries_count, scan->more, &batch);
        reply(snapshot->waiter, buf_bytes(&batch));
        buf_release(&batch);
    }
    return true;
}
