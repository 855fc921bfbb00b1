#include "node/snapshot/snapshots.h"

#include "keyspace/maintenance.h"
#include "node/cluster/view_cache.h"
#include "txn/commit/log.h"

enum {
    LEASE_DIVISOR = 4,
    IDLE_MS = 60 * 1000,
    CHECK_MS = 250, /* Between two searches for closed connections. */
    BATCH_MS = 4000,
    OUTPUT_DIVISOR = 4, /* A batch leaves room for others below client-output-max-bytes. */
    /* A unit of the throttle pays for this many keys or kilobytes, since nothing is written. */
    READS_PER_UNIT = 4,
    STEP_UNITS_MAX = 512,
    UNPACED_STEP_UNITS = 32,
    STEP_BYTES_MAX = 256 * 1024,
    KILOBYTE = 1024,
};

/* The ids of disk requests: this number plus the index of the slot. */
static const uint64_t FIRST_ID = UINT64_MAX - STORAGE_SNAPSHOTS_MAX + 1;

static uint32_t number_of(const struct snapshots *snapshots, const struct snapshot_slot *snapshot)
{
    return 1 + (uint32_t)(snapshot - snapshots->slots);
}

static void reply(struct callback waiter, struct bytes body)
{
    callback_run(&waiter, &(struct encoded_reply){.body = body});
}

static void refuse(struct callback waiter, const char *error)
{
    callback_run(&waiter, &(struct encoded_reply){.error = error});
}

/* -- Taking and releasing. */

static void release(struct snapshots *snapshots, struct snapshot_slot *snapshot)
{
    ASSERT(snapshot->state >= SNAPSHOT_HOLDING);
    ASSERT(!snapshot->is_reading);
    node_env_effect(snapshots->env, EFFECT_DISK_SNAPSHOT)->disk_snapshot =
        (struct effect_disk_snapshot){.number = number_of(snapshots, snapshot), .is_held = false};
    *snapshot = (struct snapshot_slot){0};
    snapshots->count--;
}

/* Release the snapshots that have expired or lost their connection, and set the timer. */
static void release_unused(void *context, struct timer *timer)
{
    struct snapshots *snapshots = context;
    uint64_t next_ns = node_env_after_ns(snapshots->env, CHECK_MS);

    for (unsigned i = 0; i < STORAGE_SNAPSHOTS_MAX; i++) {
        struct snapshot_slot *snapshot = &snapshots->slots[i];
        if (snapshot->state < SNAPSHOT_HOLDING || snapshot->is_reading) {
            continue;
        }
        if (snapshot->until_ns <= snapshots->env->now.ns ||
            ((snapshot->client & SNAPSHOTS_INDIRECT_CLIENT) == 0 &&
             !snapshots->is_client_open(snapshots->context, snapshot->client))) {
            release(snapshots, snapshot);
        } else {
            next_ns = MIN(next_ns, snapshot->until_ns);
        }
    }
    timer_set(snapshots->env->timers, timer, snapshots->count > 0 ? next_ns : UINT64_MAX);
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

static void request_snapshot(struct snapshots *snapshots, uint64_t client, struct callback waiter)
{
    snapshots->timer.fire = release_unused;
    snapshots->timer.context = snapshots;
    release_unused(snapshots, &snapshots->timer);
    unsigned index = find_state(snapshots, SNAPSHOT_FREE);
    unsigned usable = STORAGE_SNAPSHOTS_MAX - ((client & SNAPSHOTS_INDIRECT_CLIENT) != 0);

    if (snapshots->env->state != NODE_SERVING || !view_cache_get(snapshots->view)->serving ||
        view_cache_get(snapshots->view)->users == USERS_STALE) {
        refuse(waiter, "LOADING this node is not serving requests");
    } else if (index >= usable) {
        refuse(waiter, "BUSY too many backups and exports are reading from this node");
    } else {
        snapshots->slots[index] =
            (struct snapshot_slot){.state = SNAPSHOT_REQUESTED, .client = client, .waiter = waiter};
        snapshots->count++;
    }
}

bool snapshots_are_requested(const struct snapshots *snapshots)
{
    return snapshots->count > 0 &&
           find_state(snapshots, SNAPSHOT_REQUESTED) < STORAGE_SNAPSHOTS_MAX;
}

void snapshots_create(struct snapshots *snapshots)
{
    struct node_env *env = snapshots->env;
    struct buf description;

    ASSERT(snapshots_are_requested(snapshots));
    struct snapshot_slot *snapshot = &snapshots->slots[find_state(snapshots, SNAPSHOT_REQUESTED)];
    snapshot->state = SNAPSHOT_HOLDING;
    snapshot->sequence = keyspace_sequence(env->keyspace) - 1;
    snapshot->until_ns = node_env_after_ns(env, env->options.request_timeout_ms / LEASE_DIVISOR);
    timer_set_by(env->timers, &snapshots->timer,
                 MIN(snapshot->until_ns, node_env_after_ns(env, CHECK_MS)));
    node_env_effect(env, EFFECT_DISK_SNAPSHOT)->disk_snapshot =
        (struct effect_disk_snapshot){.number = number_of(snapshots, snapshot), .is_held = true};
    buf_init(&description, SIZE_MAX);
    keyspace_describe_snapshot(env->keyspace, env->now, view_cache_get(snapshots->view)->cluster_id,
                               snapshots->levels->required, &description);
    reply(snapshot->waiter, buf_bytes(&description));
    buf_release(&description);
}

/* -- The barrier. */

void snapshots_on_durable(struct snapshots *snapshots, uint64_t sequence)
{
    snapshots->durable = MAX(snapshots->durable, sequence);
}

uint64_t snapshots_take_durable(struct snapshots *snapshots)
{
    uint64_t durable = snapshots->durable;

    for (unsigned i = 0; i < STORAGE_SNAPSHOTS_MAX && snapshots->count > 0; i++) {
        struct snapshot_slot *snapshot = &snapshots->slots[i];
        if (snapshot->state == SNAPSHOT_HOLDING && snapshots->env->state != NODE_SERVING) {
            release(snapshots, snapshot);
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

static void scan(struct snapshots *snapshots, struct snapshot_slot *snapshot,
                 struct storage_range range)
{
    range.snapshot = number_of(snapshots, snapshot);
    node_env_scan(snapshots->env, FIRST_ID + range.snapshot - 1, &range);
}

/* An increment selects its keys. It must keep up with the writes, each of which has cost far more
 * than its lookup, so it never pauses. */
static bool is_paced(const struct snapshot_batch *batch)
{
    return batch->selection.prefixes.size == 0;
}

/* Read the next part of a batch, or wait for the throttle. A batch that is overdue does not wait,
 * because it must have at least one part. */
static void continue_batch(void *context, struct timer *timer)
{
    struct snapshots *snapshots = context;
    struct snapshot_slot *snapshot = CONTAINER_OF(timer, struct snapshot_slot, step);
    const struct snapshot_batch *batch = &snapshot->batch;
    size_t units = UNPACED_STEP_UNITS;
    uint64_t retry_ns = 0;

    if (is_paced(batch) && snapshots->env->state == NODE_SERVING &&
        snapshots->env->now.ns < snapshot->until_ns) {
        units = keyspace_begin_background_step(snapshots->env->keyspace, snapshots->env->now,
                                               &snapshots->stream, STEP_UNITS_MAX, &retry_ns);
    }
    if (units == 0) {
        timer_set(snapshots->env->timers, timer, retry_ns);
        return;
    }
    snapshot->step_began_ns = snapshots->env->now.ns;
    size_t entries = units * READS_PER_UNIT;
    size_t bytes_left = batch->selection.bytes_max - batch->bytes;
    scan(snapshots, snapshot,
         (struct storage_range){
             .family = STORAGE_DATA,
             .from = buf_bytes(&batch->next),
             .to = {snapshot->arguments.data, snapshot->end_size},
             .prefixes = batch->selection.prefixes,
             .entries_max = MIN(entries, batch->selection.entries_max - batch->entries_count),
             .bytes_max = MIN(MIN(entries * KILOBYTE, (size_t)STEP_BYTES_MAX), bytes_left)});
}

static void start_batch(struct snapshots *snapshots, struct snapshot_slot *snapshot,
                        const struct snapshot_request *request)
{
    struct snapshot_selection selection;
    struct buf *arguments = &snapshot->arguments;

    buf_init(arguments, SIZE_MAX);
    buf_put_bytes(arguments, request->end);
    buf_put_bytes(arguments, request->options);
    snapshot->end_size = request->end.size;
    struct bytes options = {request->options.size > 0 ? arguments->data + request->end.size : NULL,
                            request->options.size};
    if (!snapshot_selection_decode(options, &selection)) {
        buf_release(arguments);
        refuse(snapshot->waiter, "ERR the options of the scan are malformed or exceed a limit");
        return;
    }
    selection.bytes_max =
        (uint32_t)MIN((uint64_t)selection.bytes_max,
                      snapshots->env->options.client_output_max_bytes / OUTPUT_DIVISOR);
    snapshot_batch_init(&snapshot->batch, &selection, request->key);
    snapshot->is_reading = true;
    snapshot->until_ns = node_env_after_ns(snapshots->env, BATCH_MS);
    snapshot->step.fire = continue_batch;
    snapshot->step.context = snapshots;
    continue_batch(snapshots, &snapshot->step);
}

static void start_get(struct snapshots *snapshots, struct snapshot_slot *snapshot, struct bytes key)
{
    struct buf next = arena_buf(&snapshots->env->step, key.size + 1);

    buf_put_bytes(&next, key);
    buf_put_u8(&next, 0);
    snapshot->is_reading = true;
    scan(snapshots, snapshot,
         (struct storage_range){.family = txn_log_is_name(key) ? STORAGE_META : STORAGE_DATA,
                                .from = key,
                                .to = buf_bytes(&next),
                                .entries_max = 1,
                                .bytes_max = 1});
}

void snapshots_on_request(struct snapshots *snapshots, uint64_t client,
                          const struct snapshot_request *request, struct callback waiter)
{
    struct snapshot_slot *snapshot = NULL;

    for (unsigned i = 0; i < STORAGE_SNAPSHOTS_MAX; i++) {
        struct snapshot_slot *slot = &snapshots->slots[i];
        if (slot->state != SNAPSHOT_FREE && slot->client == client) {
            snapshot = slot;
        }
    }
    if (snapshot != NULL && (snapshot->is_reading || snapshot->state == SNAPSHOT_REQUESTED)) {
        refuse(waiter, "ERR this connection's previous snapshot request has not finished");
    } else if (request->action == SNAPSHOT_CREATE) {
        if (snapshot != NULL) {
            release(snapshots, snapshot);
        }
        request_snapshot(snapshots, client, waiter);
    } else if (snapshot == NULL) {
        refuse(waiter, "TRYAGAIN this connection has no snapshot, or it has expired");
    } else if (request->action == SNAPSHOT_RESUME) {
        snapshot->state = SNAPSHOT_OPEN;
        snapshot->until_ns = node_env_after_ns(snapshots->env, IDLE_MS);
        reply(waiter, (struct bytes){NULL, 0});
    } else if (request->action == SNAPSHOT_RELEASE) {
        release(snapshots, snapshot);
        reply(waiter, (struct bytes){NULL, 0});
    } else if (snapshot->state == SNAPSHOT_HOLDING) {
        refuse(waiter, "ERR a snapshot can be read only after RF.SNAPSHOT RESUME");
    } else {
        snapshot->action = request->action;
        snapshot->waiter = waiter;
        if (request->action == SNAPSHOT_GET) {
            start_get(snapshots, snapshot, request->key);
        } else {
            start_batch(snapshots, snapshot, request);
        }
    }
}

static void release_batch(struct snapshot_slot *snapshot)
{
    if (snapshot->is_reading && snapshot->action == SNAPSHOT_SCAN) {
        snapshot_batch_release(&snapshot->batch);
        buf_release(&snapshot->arguments);
    }
}

void snapshots_release(struct snapshots *snapshots)
{
    for (unsigned i = 0; i < STORAGE_SNAPSHOTS_MAX; i++) {
        release_batch(&snapshots->slots[i]);
    }
}

static void end_read(struct snapshots *snapshots, struct snapshot_slot *snapshot,
                     const struct encoded_reply *result)
{
    struct callback waiter = snapshot->waiter;

    ASSERT(snapshot->is_reading);
    release_batch(snapshot);
    snapshot->is_reading = false;
    snapshot->until_ns = node_env_after_ns(snapshots->env, IDLE_MS);
    callback_run(&waiter, result);
}

static void add_to_batch(struct snapshots *snapshots, struct snapshot_slot *snapshot,
                         const struct event_disk_scan *scan, const struct quorum_scanned *entries)
{
    struct snapshot_batch *batch = &snapshot->batch;
    size_t bytes = 0;
    struct buf body;

    for (size_t i = 0; i < scan->entries_count; i++) {
        bytes += entries[i].key.size + entries[i].value.size;
    }
    if (is_paced(batch)) {
        keyspace_end_background_step(snapshots->env->keyspace, snapshots->env->now,
                                     &snapshots->stream, snapshot->step_began_ns,
                                     (scan->entries_count + bytes / KILOBYTE) / READS_PER_UNIT);
    }
    if (!snapshot_batch_add(batch, entries, scan->entries_count, scan->more) &&
        snapshots->env->now.ns < snapshot->until_ns && snapshots->env->state == NODE_SERVING) {
        continue_batch(snapshots, &snapshot->step);
        return;
    }
    buf_init(&body, SIZE_MAX);
    snapshot_batch_encode(batch, &body);
    end_read(snapshots, snapshot, &(struct encoded_reply){.body = buf_bytes(&body)});
    buf_release(&body);
}

bool snapshots_on_scan(struct snapshots *snapshots, const struct event_disk_scan *scan,
                       const struct quorum_scanned *entries)
{
    struct encoded_reply result = {0};

    if (scan->id < FIRST_ID) {
        return false;
    }
    struct snapshot_slot *snapshot = &snapshots->slots[scan->id - FIRST_ID];
    if (scan->err != OK) {
        result.error = "ERR this node cannot read its store; see its log";
    } else if (snapshot->action == SNAPSHOT_SCAN) {
        add_to_batch(snapshots, snapshot, scan, entries);
        return true;
    } else if (scan->entries_count > 0) {
        result.body = entries[0].value;
    }
    end_read(snapshots, snapshot, &result);
    return true;
}
