/* quorum/transfer/send.c - the sending side of partition transfers.
 *
 * Each request becomes a *job*. A job for keys copies the vnode's dot set, scans the next keys,
 * checks them against the slot checksums, waits until all that it has read is durable, and sends
 * one chunk.
 *
 * The receiver deletes a version if the chunk's dot set has its dot and the chunk does not list it.
 * Suppose that `k` is written just after the scan has passed it. A dot set from the end of the scan
 * would make the receiver delete that write (chunk_live_vector in model/partition_model.py). The
 * dot set is therefore copied before the scan starts. An older dot set is safe, because the
 * receiver keeps every version that lies outside it. For the same reason, a chunk with an empty dot
 * set deletes nothing, which is how a damaged sender can still send what it has.
 *
 * A token bucket enforces transfer-bytes-per-second, and the throttle (env/throttle.h) paces the
 * chunks while the node has clients. A request for digests (digest.h) needs no scan and waits for
 * neither. */
#include "quorum/transfer/send.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/env/send.h"
#include "quorum/env/throttle.h"
#include "quorum/replica/missed_writes.h"
#include "quorum/transfer/cursor.h"
#include "quorum/transfer/digest.h"
#include "quorum/transfer/store_epoch.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/quarantine.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

enum { TRANSFER_CHUNK_BYTES = 256 * 1024 };

/* Another member's request for one chunk, from its arrival until the chunk is sent. */
struct send_job {
    uint16_t member, partition;
    uint64_t request;
    struct buf from;          /* The chunk begins after this key; empty: at the first key. */
    uint32_t slot_end;        /* The chunk ends before this slot. 0: the request is for digests. */
    uint32_t units_max;       /* The size that the requester's throttle allows. */
    struct dotset held;       /* The requester needs no values of these dots. */
    struct dotset vector;     /* The chunk's dot set. It is never newer than what the scan sees. */
    struct send_check *check; /* Borrowed; NULL if the request is for digests. */
    bool hands_over;          /* The response has the commits and receipts of the partition. */
    bool awaits_locks;        /* It waits for the locks that the partition had at the request. */
    bool rebuilding;          /* The requester has discarded its own dot set. */
    /* The requester wants what is readable even if a file is corrupt. */
    bool accepts_unreadable_ranges;
    bool vnode_was_reset; /* The local dot set was discarded after the request arrived. */
    bool suspended;       /* The requester cannot be sent anything at the moment. */
    bool awaits_durable;  /* The chunk is built, and waits until its contents are durable. */
    uint64_t scan_id;     /* 0: the scan has not started. */
    uint64_t sequence;    /* The batch that was open when the scan began. */
    uint64_t scan_began_ns;
};

/* Return how many of the scanned entries go into one chunk. The chunk ends at a slot boundary
 * unless its only slot is too large. `more` means that the scan stopped before the partition's
 * end. */
static size_t transfer_chunk_end(const struct transfers *transfers,
                                 const struct quorum_scanned *entries, size_t count, bool more)
{
    size_t end = 0, bytes = 0;

    while (end < count && end < transfers->env->config->transfer_chunk_keys) {
        bytes += entries[end].key.size + entries[end].value.size;
        if (end > 0 && bytes > TRANSFER_CHUNK_BYTES) {
            break;
        }
        end++;
    }
    if (end == count && !more) {
        return count;
    }
    uint16_t next = key_slot(entries[MIN(end, count - 1)].key);
    size_t slot_start = end;
    while (slot_start > 0 && key_slot(entries[slot_start - 1].key) == next) {
        slot_start--;
    }
    return slot_start > 0 ? slot_start : end;
}

/* ---- Checking the chunks against the slot checksums ----
 *
 * The receiver takes a key that a chunk omits for deleted. If the sender's disk has silently lost a
 * record, a transfer would thus spread the loss. A delete updates the slot's checksum in memory,
 * but a silent loss does not. So the sender *recounts* the slots that it reads: it computes their
 * checksums from the records (vnode/summary.h), and refuses to send on a mismatch. A vnode that is
 * known or suspected to be corrupt refuses too.
 *
 * Suppose that a slot needs three chunks, and the lost record belongs in the first. The mismatch
 * would show only with the third, when the receiver has already dropped its own copy of the record.
 * The sender therefore *reads ahead*: it checks such a slot to its end before it sends any of it.
 *
 * A new or wiped receiver needs the same care. It holds the writes that it has received since the
 * transfer began, and once it has dropped a version, it accepts it from no other source. */

/* The check of what one member is sent of one partition. It lasts from one request for digests to
 * the next, or to the last chunk. */
struct send_check {
    struct recount recount;
    uint32_t slot;      /* A request that goes back before this slot begins a new recount. */
    uint32_t ahead_end; /* Nothing is sent until the slots before this one are checked. */
    bool has_mismatch;
    /* A scan has met a corrupt file. The remaining chunks have no dots. */
    bool has_unreadable_range;
};

static uint64_t check_id(uint16_t member, uint16_t partition)
{
    return (uint64_t)member << 16 | partition;
}

/* Return the check for a member and a partition, after creating it if there is none. */
static struct send_check *check_of(struct transfers *transfers, uint16_t member, uint16_t partition)
{
    struct send_check *check = map_get(&transfers->sender.checks, check_id(member, partition));

    if (check == NULL) {
        check = mem_alloc(sizeof(*check));
        *check = (struct send_check){.slot = UINT32_MAX};
        recount_init(&check->recount, transfers->summary);
        (void)map_set(&transfers->sender.checks, check_id(member, partition), check);
    }
    return check;
}

static void check_free(struct send_check *check)
{
    if (check != NULL) {
        recount_release(&check->recount);
        mem_free(check);
    }
}

static void check_remove(struct transfers *transfers, uint16_t member, uint16_t partition)
{
    check_free(map_remove(&transfers->sender.checks, check_id(member, partition)));
}

/* Prepare the check for a job's next scan. */
static void check_begin_scan(const struct transfers *transfers, const struct send_job *job)
{
    struct send_check *check = job->check;
    struct bytes from = buf_bytes(&job->from);
    uint32_t slot = transfer_next_slot(transfers->env, job->partition, from);

    if (slot < check->slot || slot > check->recount.checked_slot) {
        recount_begin(&check->recount, slot);
        check->slot = slot;
        check->ahead_end = 0;
    }
    if (bytes_compare(from, buf_bytes(&check->recount.next_key)) >= 0) {
        check->ahead_end = slot + 1; /* The transfer resumes inside the slot. */
    }
    recount_begin_scan(&check->recount);
}

/* Return true if a job's next scan only reads ahead for the check. A chunk with an empty dot set
 * deletes nothing at the receiver, and needs no check. */
static bool reads_ahead(const struct send_job *job)
{
    const struct send_check *check = job->check;

    return check->recount.checked_slot < check->ahead_end && !check->has_mismatch &&
           job->vector.count > 0;
}

/* Add the first `count` entries of a scan to the recount, and compare the slots before `slot_end`,
 * which are now complete, with their checksums. The last entries may already lie in `slot_end`. */
static void check_entries(const struct transfers *transfers, struct send_check *check,
                          const struct quorum_scanned *entries, size_t count, uint32_t slot_end)
{
    struct bytes last = {NULL, 0};

    for (size_t i = 0; i < count; i++) {
        struct object object;
        enum err err =
            object_decode(entries[i].value, entries[i].key, &transfers->env->step, &object);
        (void)recount_record(&check->recount, entries[i].key, err == OK ? &object : NULL);
    }
    if (count > 0 && key_slot(entries[count - 1].key) == slot_end) {
        last = entries[count - 1].key;
    }
    check->has_mismatch |= recount_advance(&check->recount, last, slot_end, RECOUNT_COMPARE) > 0 &&
                           !MUTANT(transfer_trusts_disk);
}

/* Return true if, as far as this node can tell, the scans have returned all that was written in
 * their range. Only then may a chunk's dot set declare other keys deleted. */
static bool check_has_passed(const struct transfers *transfers, const struct send_job *job)
{
    return !job->check->has_mismatch &&
           (health_is_intact(transfers->health, job->partition) || MUTANT(transfer_trusts_disk));
}

/* Check a scan's result, of which the first `end` entries would form the chunk. Return false if
 * more must be read before a chunk is sent. */
static bool check_scan(const struct transfers *transfers, const struct send_job *job,
                       const struct quorum_scanned *entries, size_t end, size_t count, bool more)
{
    struct send_check *check = job->check;
    uint32_t unread = more && count > 0 ? key_slot(entries[count - 1].key) : 0;

    if (job->vector.count == 0) {
        return true;
    }
    if (reads_ahead(job)) {
        check_entries(transfers, check, entries, count, more ? unread : check->ahead_end);
        return false;
    }
    uint32_t slot_end = job->slot_end;
    if (end < count) {
        slot_end = key_slot(entries[end].key);
    } else if (more) {
        slot_end = unread;
    }
    check_entries(transfers, check, entries, end, slot_end);
    uint32_t last_slot = end > 0 ? key_slot(entries[end - 1].key) : check->slot;
    if (end > 0 && last_slot >= check->recount.checked_slot && check_has_passed(transfers, job)) {
        check->ahead_end = last_slot + 1;
        return false;
    }
    check->slot = last_slot;
    return true;
}

/* ---- Serving requests ---- */

enum {
    /* The interval between warnings about a partition without another copy. */
    WARN_INTERVAL_MS = 60000,
    JOBS_MAX = 256,            /* Further requests are refused with REFUSE_BUSY. */
    SCANS_MAX = 2,             /* The concurrent scans. */
    TOKENS_MS = 5,             /* The interval at which tokens are added while a request waits. */
    CHUNKS_PER_SECOND_MIN = 8, /* A low rate limit makes chunks smaller rather than rarer. */
};

static void job_release(struct send_job *job)
{
    if (job->check != NULL) {
        recount_cancel_scan(&job->check->recount);
    }
    buf_release(&job->from);
    dotset_release(&job->vector);
    dotset_release(&job->held);
}

/* Set the timer for the jobs that wait. */
static void wake(struct transfers *transfers)
{
    timer_set_by(transfers->env->background, &transfers->timer, transfer_send_at_ns(transfers));
}

/* Discard a job's scan, so that the chunk is read again later. */
static void job_restart(struct transfers *transfers, struct send_job *job)
{
    ASSERT(job->scan_id != 0);
    job->scan_id = 0;
    job->awaits_durable = false;
    job->check = job->slot_end > 0 ? check_of(transfers, job->member, job->partition) : NULL;
    wake(transfers);
}

static void job_remove(struct transfers *transfers, size_t index)
{
    ASSERT(index < transfers->sender.jobs_count);
    job_release(&transfers->sender.jobs[index]);
    for (size_t i = index; i + 1 < transfers->sender.jobs_count; i++) {
        transfers->sender.jobs[i] = transfers->sender.jobs[i + 1];
    }
    transfers->sender.jobs_count--;
}

void transfer_send_release(struct transfers *transfers)
{
    while (transfers->sender.jobs_count > 0) {
        job_remove(transfers, transfers->sender.jobs_count - 1);
    }
    mem_free(transfers->sender.jobs);
    MAP_FOR (i, &transfers->sender.checks) {
        check_free(transfers->sender.checks.slots[i].value);
    }
    map_release(&transfers->sender.checks);
}

static void refuse(struct transfers *transfers, uint16_t to, uint16_t partition, uint64_t request,
                   enum refuse_reason reason)
{
    struct message response = {.type = MESSAGE_REFUSE,
                               .partition = partition,
                               .request = request,
                               .refusal.reason = reason};

    send_message(transfers->env, to, &response);
}

/* Drop a member's earlier requests for a partition. */
static void remove_jobs(struct transfers *transfers, uint16_t member, uint16_t partition)
{
    for (size_t i = transfers->sender.jobs_count; i > 0; i--) {
        const struct send_job *job = &transfers->sender.jobs[i - 1];
        if (job->member == member && job->partition == partition) {
            job_remove(transfers, i - 1);
        }
    }
}

static bool range_is_valid(const struct transfers *transfers, uint16_t partition,
                           const struct message_chunk_request *request)
{
    uint32_t first, end;

    partition_slots(transfers->env, partition, &first, &end);
    return transfer_cursor_is_valid(transfers->env, partition, request->after) &&
           (request->slot_end == 0 ||
            (request->slot_end <= end &&
             request->slot_end > transfer_next_slot(transfers->env, partition, request->after)));
}

static void on_unlocked(void *context, const struct lock_waiter *waiter)
{
    struct transfers *transfers = context;

    for (size_t i = 0; i < transfers->sender.jobs_count; i++) {
        struct send_job *job = &transfers->sender.jobs[i];
        job->awaits_locks &= job->member != waiter->member || job->request != waiter->id;
    }
    transfer_send_step(transfers);
}

/* The requester will vote on transactions in this partition, and must know of all that have
 * committed without it. The response therefore waits until the locks that exist now are released,
 * and then carries the commits and receipts. That is the hand-over of transactions (rule 12 of
 * model/txn_model.py).
 *
 * Later locks need no wait. This node knows the requester's epoch of the partition and its store
 * epoch by now, so it votes only for attempts that take the requester into account. */
static void prepare_hand_over(struct transfers *transfers, struct send_job *job)
{
    const struct lock_filter filter = {.partition = job->partition, .modes = LOCKS_ALL};

    job->hands_over = true;
    job->awaits_locks =
        !MUTANT(txn_source_no_wait) && locks_wait(&transfers->layer->locks, &filter,
                                                  (struct lock_waiter){.on_released = on_unlocked,
                                                                       .context = transfers,
                                                                       .id = job->request,
                                                                       .member = job->member});
}

void transfer_send_on_request(struct transfers *transfers, uint16_t from,
                              const struct message *request)
{
    struct env *env = transfers->env;
    uint16_t partition = request->partition;

    bool holds = replica_index(env, partition, env->options.self) >= 0 ||
                 transfers->vnodes->handoffs[partition].keeps;
    int replica = replica_index(env, partition, from);
    if (!holds || replica < 0) {
        refuse(transfers, from, partition, request->request, REFUSE_NOT_REPLICA);
        return;
    }
    /* A vnode that is being rebuilt normally refuses. If the requester asks for what is left after
     * a data loss, it can answer safely: its dot set has started empty, so its chunks do not make a
     * lost version look deleted. */
    bool sends_remains =
        request->chunk_request.recovering && vnode_has_lost_data(transfers->vnodes, partition);
    bool refuses = (vnode_is_untrusted(transfers->vnodes, partition) && !sends_remains) ||
                   store_is_hidden(transfers->store, partition);
    transfer_note_waiting(transfers, partition, (unsigned)replica, refuses);
    if (refuses) {
        refuse(transfers, from, partition, request->request, REFUSE_CATCHING_UP);
        return;
    }
    remove_jobs(transfers, from, partition);
    if (transfers->sender.jobs_count >= JOBS_MAX) {
        refuse(transfers, from, partition, request->request, REFUSE_BUSY);
        return;
    }
    if (!range_is_valid(transfers, partition, &request->chunk_request)) {
        return; /* No correct member sends this. */
    }
    /* The requester may have lost data, and its new store epoch must be durable here before it gets
     * any (store_epoch.h). The response waits for all earlier writes, and so for this one. */
    store_epoch_raise(transfers->epochs, from, request->chunk_request.store_epoch);
    if (transfers->sender.jobs_count == transfers->sender.jobs_capacity) {
        transfers->sender.jobs_capacity = MAX((size_t)8, transfers->sender.jobs_capacity * 2);
        transfers->sender.jobs =
            mem_resize(transfers->sender.jobs,
                       transfers->sender.jobs_capacity * sizeof(transfers->sender.jobs[0]));
    }
    uint32_t units_max = request->chunk_request.units_max;
    struct send_job *job = &transfers->sender.jobs[transfers->sender.jobs_count++];
    *job = (struct send_job){.member = from,
                             .partition = partition,
                             .request = request->request,
                             .slot_end = request->chunk_request.slot_end,
                             .units_max = units_max != 0 ? units_max : UINT32_MAX,
                             .rebuilding = request->chunk_request.rebuilding,
                             .accepts_unreadable_ranges = request->chunk_request.accepts_gaps,
                             .suspended = env->members[from].silent};
    buf_init(&job->from, SIZE_MAX);
    if (request->chunk_request.vector != NULL) {
        dotset_copy(&job->held, &request->chunk_request.vector->vector);
    }
    buf_put_bytes(&job->from, request->chunk_request.after);
    if (job->slot_end > 0) {
        job->check = check_of(transfers, from, partition);
    } else {
        check_remove(transfers, from, partition);
    }
    if (job->slot_end == 0 && request->chunk_request.takes_over) {
        prepare_hand_over(transfers, job);
    }
    transfer_send_step(transfers);
}

/* If the job's response begins a copy, keep the dots that are residual now in their records.
 * receiver.h explains why. */
static void pin_residual(const struct transfers *transfers, const struct send_job *job)
{
    struct vnode *vnode = &transfers->vnodes->partitions[job->partition];
    int replica = replica_index(transfers->env, job->partition, job->member);

    if (job->from.size > 0) {
        return;
    }
    vnode_pin_residual(vnode);
    /* The pins are released when all replicas have reported the dots. The last report of a replica
     * that is being rebuilt can be from before it discarded its dot set, so it must not count. */
    if (job->rebuilding && replica >= 0 && vnode->pinned.count > 0) {
        vnode_discard_report(vnode, (unsigned)replica);
    }
}

/* Copy the dot set for a job's chunk, before its scan starts. */
static void job_prepare(const struct transfers *transfers, struct send_job *job)
{
    dotset_copy(&job->vector, &transfers->vnodes->partitions[job->partition].vector);
    pin_residual(transfers, job);
    if (job->check != NULL) {
        check_begin_scan(transfers, job);
        if (job->check->has_unreadable_range) {
            job->vector.count = 0;
        }
    }
}

/* Add the tokens for the time since the last call. */
static void add_tokens(struct transfers *transfers)
{
    struct env *env = transfers->env;
    uint64_t rate = env->config->transfer_bytes_per_second;
    uint64_t elapsed_ns = env->now.ns - MIN(transfers->sender.filled_ns, env->now.ns);

    elapsed_ns = MIN(elapsed_ns, 100000000U);
    transfers->sender.filled_ns = env->now.ns;
    int64_t tokens_max = (int64_t)MAX(rate / 10, (uint64_t)TRANSFER_CHUNK_BYTES);
    transfers->sender.tokens = MIN(
        transfers->sender.tokens + (int64_t)(rate / 1000 * (elapsed_ns / 1000) / 1000), tokens_max);
}

bool transfer_send_begin_scan(struct transfers *transfers, uint64_t *retry_ns)
{
    add_tokens(transfers);
    if (transfers->sender.tokens <= 0) {
        *retry_ns = transfers->env->now.ns + TOKENS_MS * NS_PER_MS;
        return false;
    }
    if (!throttle_permits(transfers->env, &transfers->sender.stream, retry_ns)) {
        return false;
    }
    throttle_begin(transfers->env, &transfers->sender.stream);
    return true;
}

uint32_t transfer_send_bytes_max(const struct transfers *transfers, uint32_t bytes_max)
{
    uint64_t share = transfers->env->config->transfer_bytes_per_second / CHUNKS_PER_SECOND_MIN;

    return (uint32_t)MIN(share + 1, (uint64_t)bytes_max);
}

void transfer_send_charge(struct transfers *transfers, uint64_t bytes, uint64_t units)
{
    transfers->sender.tokens -= (int64_t)bytes;
    throttle_end(&transfers->sender.stream, units);
    transfers->env->stats.transfer_batches_sent++;
    transfers->env->stats.transfer_bytes_sent += bytes;
}

uint64_t transfer_send_at_ns(const struct transfers *transfers)
{
    for (size_t i = 0; i < transfers->sender.jobs_count; i++) {
        if (transfers->sender.jobs[i].scan_id == 0 && !transfers->sender.jobs[i].suspended &&
            !transfers->sender.jobs[i].awaits_locks) {
            return transfers->sender.retry_ns > transfers->sender.filled_ns
                       ? transfers->sender.retry_ns
                       : transfers->sender.filled_ns + TOKENS_MS * NS_PER_MS;
        }
    }
    return UINT64_MAX;
}

/* If two corrupt replicas refused each other, neither could ever be rebuilt. Return true if this
 * damaged vnode may send the entries with an empty dot set instead. The requester must be in a
 * rebuild, and each unreadable record must already be in quarantine. */
static bool may_send_without_dots(struct transfers *transfers, const struct send_job *job,
                                  const struct quorum_scanned *entries, size_t count)
{
    struct object object;

    if (!job->rebuilding || MUTANT(rebuild_deadlock)) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        if (object_decode(entries[i].value, entries[i].key, &transfers->env->step, &object) != OK &&
            !quarantine_has(transfers->quarantine, entries[i].key)) {
            return false;
        }
    }
    return true;
}

/* Return true if the only known damage consists of unreadable records. The readable ones then lack
 * no version, and the receiver may learn from them what was replaced. */
static bool records_are_current(const struct transfers *transfers, const struct send_job *job)
{
    return !job->check->has_mismatch &&
           !health_may_lack_siblings(transfers->health, job->partition) &&
           transfers->health->partitions[job->partition].since_ns == 0;
}

/* Omit the values whose dots the requester has applied: it holds them, or has replaced them. Return
 * their total size. */
static size_t omit_held_values(const struct send_job *job, struct object *object)
{
    size_t size = 0;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        struct version *version = &object->versions[i];
        if (version->kind == VERSION_VALUE && dotset_has(&job->held, version->dot)) {
            size += version->payload.size;
            version->payload = (struct bytes){NULL, 0};
            version->payload_absent = true;
        }
    }
    return size;
}

/* Decode scanned records into the chunk's keys, and return their size in bytes. Return 0 if a
 * record is unreadable, because the receiver would take a missing key for deleted. A chunk with an
 * empty dot set deletes nothing, so it lists such a key without versions instead. */
static size_t chunk_keys(struct transfers *transfers, const struct send_job *job,
                         const struct quorum_scanned *entries, size_t count, struct message *chunk)
{
    struct env *env = transfers->env;
    struct message_key *keys = ARENA_ARRAY(&env->step, struct message_key, count);
    size_t bytes = 64;

    ASSERT(chunk->chunk.keys_count == 0);
    for (size_t i = 0; i < count; i++) {
        struct object object;
        /* The cached copy of a corrupt record is still valid. */
        if (object_decode(entries[i].value, entries[i].key, &env->step, &object) != OK &&
            !store_peek(transfers->store, entries[i].key, &object, &(uint64_t){0})) {
            env->stats.corrupt_records++;
            if (chunk->chunk.vector->vector.count == 0) {
                keys[chunk->chunk.keys_count++] = (struct message_key){.key = entries[i].key};
                continue;
            }
            return 0;
        }
        range_tombstone_apply(transfers->vnodes, entries[i].key, &object, false);
        size_t omitted = omit_held_values(job, &object);
        bytes += entries[i].key.size + entries[i].value.size - MIN(omitted, entries[i].value.size);
        keys[chunk->chunk.keys_count++] = (struct message_key){
            .key = entries[i].key,
            .versions = object.versions,
            .versions_count = object.versions_count,
            .residual = object.residual,
            .residual_count = object.residual_count,
        };
    }
    chunk->chunk.keys = keys;
    return bytes;
}

static void log_unsendable(struct transfers *transfers, uint16_t partition)
{
    struct env *env = transfers->env;
    uint32_t slots = SLOTS_COUNT / env->options.partitions_count;
    uint32_t first = slot_partition_first(partition, env->options.partitions_count);

    if (placement_has_other_copy(env, partition)) {
        env_log(env, LOG_ERROR,
                "cannot send partition %u: a record is corrupt or missing; another replica must "
                "send it",
                partition);
    } else if (env->now.ns - transfers->sender.warned_ns >= WARN_INTERVAL_MS * NS_PER_MS ||
               transfers->sender.warned_ns == 0) {
        transfers->sender.warned_ns = env->now.ns;
        env_log(env, LOG_ERROR,
                "cannot send partition %u: a record is unreadable, and there is no other copy. "
                "Overwrite or delete that key, or run `ringfort repair --rebuild --slots %u-%u` to "
                "discard the unreadable records",
                partition, first, first + slots - 1);
    }
}

/* Send a chunk whose contents have become durable, unless its request was dropped. */
static void transfer_send_on_durable(void *context, const struct durable_waiter *waiter)
{
    struct transfers *transfers = context;
    uint16_t member = waiter->member;
    struct message *chunk = waiter->message;

    for (size_t i = 0; i < transfers->sender.jobs_count; i++) {
        struct send_job *job = &transfers->sender.jobs[i];
        if (!job->awaits_durable || job->member != member || job->request != chunk->request) {
            continue;
        }
        if (job->suspended) {
            job_restart(transfers, job);
            return;
        }
        send_message(transfers->env, member, chunk);
        job_remove(transfers, i);
        return;
    }
}

static void job_send_when_durable(struct transfers *transfers, struct send_job *job,
                                  struct message *chunk)
{
    struct durable_waiter waiter = {
        .on_durable = transfer_send_on_durable, .context = transfers, .member = job->member};

    ASSERT(!job->awaits_durable);
    /* The copy resumes after a crash, so the pins must survive one. */
    vnode_save_pins(transfers->vnodes, job->partition);
    uint64_t sequence = group_commit_newest(transfers->commit);
    job->awaits_durable = !group_commit_may_reveal(transfers->commit, sequence);
    if (job->awaits_durable) {
        group_commit_wait_with_message(transfers->commit, sequence, waiter, chunk);
    } else {
        send_message(transfers->env, job->member, chunk);
    }
}

/* Set where a chunk ends: at `last`, or with the requested range if that is empty. */
static void set_chunk_end(struct transfers *transfers, const struct send_job *job,
                          struct bytes last, struct message_chunk *chunk)
{
    uint32_t first, end;

    partition_slots(transfers->env, job->partition, &first, &end);
    if (last.size > 0) {
        chunk->last = last;
    } else if (job->slot_end < end) {
        chunk->last = transfer_slot_cursor(transfers->env, job->slot_end - 1);
    } else {
        chunk->complete = true;
    }
}

static struct bytes list_range_tombstones(const struct vnode *vnode, struct arena *arena)
{
    struct buf list;

    buf_init(&list, SIZE_MAX);
    for (uint32_t i = 0; i < vnode->range_tombstones_held; i++) {
        range_tombstone_put(&vnode->range_tombstones[i], &list);
    }
    struct bytes copy = arena_copy_bytes(arena, buf_bytes(&list));
    buf_release(&list);
    return copy;
}

/* Return an empty response to a job, with the dot set `vector`, in the step's arena. */
static struct message job_response(struct transfers *transfers, const struct send_job *job,
                                   const struct message_vector *vector)
{
    return (struct message){
        .type = MESSAGE_CHUNK,
        .partition = job->partition,
        .request = job->request,
        .chunk.vector = vector,
        .chunk.range_tombstones = list_range_tombstones(
            &transfers->vnodes->partitions[job->partition], &transfers->env->step)};
}

/* Suppose that this node is leaving, and a write that was in flight when the epoch changed has
 * reached only this node. Its entry is in no other dot log, and this log is about to be deleted.
 * Consumers of changes and backups would then have to read the whole partition to find the write. A
 * response that may end a drain therefore carries the log entries that the requester lacks. */
static void hand_over_log(struct transfers *transfers, const struct send_job *job,
                          struct message_chunk *chunk)
{
    if (transfers->env->replicas[job->partition].self < 0 &&
        !dotset_covers(&job->held, &chunk->vector->vector)) {
        chunk->logged =
            missed_writes_list(transfers->store, job->partition, &job->held, &chunk->logged_count);
    }
}

/* Send the digests and the dot set, which are both in memory and so describe the same state. */
static void job_send_digests(struct transfers *transfers, struct send_job *job)
{
    uint16_t partition = job->partition;
    struct message_vector vector = {partition, transfers->vnodes->partitions[partition].vector};
    struct message response = job_response(transfers, job, &vector);

    ASSERT(job->slot_end == 0);
    if (job->vnode_was_reset) {
        refuse(transfers, job->member, partition, job->request, REFUSE_CATCHING_UP);
        return;
    }
    job->scan_id = env_next_id(transfers->env);
    pin_residual(transfers, job);
    if (job->hands_over) {
        response.chunk.handed = transfers->votes.hand_over(transfers->votes.voter, partition);
    }
    hand_over_log(transfers, job, &response.chunk);
    response.chunk.digests =
        digest_list(transfers->layer, partition,
                    transfer_next_slot(transfers->env, partition, buf_bytes(&job->from)));
    transfers->env->stats.transfer_bytes_sent += message_keys_bytes(&response);
    job_send_when_durable(transfers, job, &response);
}

/* Send `end` scanned entries as a chunk, or refuse the request if the range is corrupt. `last` is
 * as for set_chunk_end. */
static void job_send(struct transfers *transfers, struct send_job *job,
                     const struct quorum_scanned *entries, size_t end, struct bytes last)
{
    struct message_vector vector = {.partition = job->partition, .vector = job->vector};
    const struct message_vector withheld = vector;
    struct message chunk = job_response(transfers, job, &vector);

    ASSERT(!job->vnode_was_reset);
    ASSERT(!job->suspended);
    size_t bytes = 0;
    if (vector.vector.count == 0 || check_has_passed(transfers, job)) {
        bytes = chunk_keys(transfers, job, entries, end, &chunk);
    } else {
        vnodes_notify_suspect(transfers->vnodes, job->partition);
    }
    if (bytes == 0 && may_send_without_dots(transfers, job, entries, end)) {
        vector.vector.count = 0;
        chunk.chunk.withheld = records_are_current(transfers, job) ? &withheld : NULL;
        chunk.chunk.keys_count = 0;
        bytes = chunk_keys(transfers, job, entries, end, &chunk);
    }
    if (bytes == 0) {
        if (transfers->vnodes->handoffs[job->partition].keeps) {
            /* A leaving member is never rebuilt, so it would refuse forever. It discards its dot
             * set and its unreadable records instead, and answers the next request with what
             * remains. */
            transfer_discard_vnode(transfers, job->partition);
        }
        log_unsendable(transfers, job->partition);
        refuse(transfers, job->member, job->partition, job->request, REFUSE_UNREADABLE);
        return;
    }
    chunk.chunk.has_gap = job->check->has_unreadable_range;
    set_chunk_end(transfers, job, last, &chunk.chunk);
    if (chunk.chunk.complete) {
        hand_over_log(transfers, job, &chunk.chunk);
        job->check = NULL;
        check_remove(transfers, job->member, job->partition);
    }
    transfer_send_charge(transfers, bytes, chunk.chunk.keys_count + bytes / 1024);
    /* The scan may have seen writes that are not durable yet. */
    job_send_when_durable(transfers, job, &chunk);
}

/* Check a scan's result and respond. Return false if the job needs another scan first. */
static bool job_respond(struct transfers *transfers, struct send_job *job,
                        const struct quorum_scanned *entries, size_t count, bool more)
{
    size_t end = transfer_chunk_end(transfers, entries, count, more), bytes = 0;

    if (check_scan(transfers, job, entries, end, count, more)) {
        bool is_all = !more && end == count;
        job_send(transfers, job, entries, end,
                 is_all ? (struct bytes){NULL, 0} : entries[end - 1].key);
        return true;
    }
    for (size_t i = 0; i < count; i++) {
        bytes += entries[i].key.size + entries[i].value.size;
    }
    throttle_end(&transfers->sender.stream, count + bytes / 1024);
    return false;
}

/* The scan has met an unreadable range. Respond with the records before it, in a chunk that ends
 * after it and has no dots.
 *
 * Return false, without a response, if this is the first such range. That scan was prepared with a
 * dot set, and may only have read ahead, so the job needs another one. */
static bool job_respond_in_part(struct transfers *transfers, struct send_job *job,
                                const struct quorum_scanned *entries, size_t count, bool more)
{
    if (!job->check->has_unreadable_range) {
        job->check->has_unreadable_range = true;
        return false;
    }
    struct bytes last = range_scan_take_unreadable(transfers->env, &entries, &count, more);
    size_t end = transfer_chunk_end(transfers, entries, count, false /* more */);
    job_send(transfers, job, entries, end, end < count ? entries[end - 1].key : last);
    return true;
}

static void report_failed_scan(struct transfers *transfers, uint16_t partition, enum err err)
{
    if (!transfers->health->file_corrupt) {
        env_log(transfers->env, LOG_ERROR,
                "cannot read partition %u to send it to another replica: %s", partition,
                err_text(err));
    }
    if (transfers->vnodes->handoffs[partition].keeps) {
        /* The scrub does not read the copy of a leaving member, and would not find the damage. */
        vnodes_notify_scan_failed(transfers->vnodes, err);
    } else {
        vnodes_notify_suspect(transfers->vnodes, partition);
    }
}

static void transfer_send_on_scan(void *context, uint64_t id, enum err err,
                                  const struct quorum_scanned *entries, size_t count, bool more)
{
    struct transfers *transfers = context;

    err = range_scan_omit_malformed(transfers->env, err, &entries, &count, more);
    for (size_t i = 0; i < transfers->sender.jobs_count; i++) {
        struct send_job *job = &transfers->sender.jobs[i];
        if (job->scan_id != id) {
            continue;
        }
        throttle_charge(transfers->env, job->scan_began_ns);
        if (job->suspended) {
            job_restart(transfers, job);
            return;
        }
        bool sends_readable = err == ERR_CORRUPT && job->accepts_unreadable_ranges;
        if (err != OK && !job->check->has_unreadable_range) {
            report_failed_scan(transfers, job->partition, err);
        }
        if (err != OK && !sends_readable) {
            refuse(transfers, job->member, job->partition, job->request, REFUSE_UNREADABLE);
        } else if (count > 0 && key_has_slot(entries[0].key) &&
                   range_tombstone_changed(transfers->vnodes, entries[0].key, job->sequence)) {
            /* A range tombstone may have been collected since the scan began. The scan would then
             * return keys that the flush has deleted, with nothing left to say so. */
            job_restart(transfers, job);
            return;
        } else if (job->vnode_was_reset) {
            refuse(transfers, job->member, job->partition, job->request, REFUSE_CATCHING_UP);
        } else if (sends_readable ? !job_respond_in_part(transfers, job, entries, count, more)
                                  : !job_respond(transfers, job, entries, count, more)) {
            job_restart(transfers, job);
            transfer_send_step(transfers);
            return;
        }
        if (!job->awaits_durable) {
            job_remove(transfers, i);
        }
        transfer_send_step(transfers);
        return;
    }
}

static void job_scan(struct transfers *transfers, struct send_job *job)
{
    struct env *env = transfers->env;
    uint32_t slot_end = reads_ahead(job) ? job->check->ahead_end : job->slot_end;
    struct scan_range range =
        transfer_range(transfers->env, job->partition, buf_bytes(&job->from), slot_end);

    ASSERT(job->scan_id == 0);
    ASSERT(job->slot_end > 0);
    job->scan_id = env_next_id(transfers->env);
    job->scan_began_ns = env->now.ns;
    job->sequence = transfers->commit->sequence;
    if (reads_ahead(job)) {
        range.from = buf_bytes(&job->check->recount.next_key);
    }
    transfer_limit_range(transfers->env, &range, job->units_max,
                         transfer_send_bytes_max(transfers, TRANSFER_CHUNK_BYTES));
    range.entries_max++; /* One more key shows whether the last slot ends. */
    range_scan_to_unreadable(
        env, (struct scan_waiter){transfer_send_on_scan, transfers, job->scan_id}, range);
}

/* Respond to all waiting requests for digests. */
static void answer_comparisons(struct transfers *transfers)
{
    for (size_t i = 0; i < transfers->sender.jobs_count;) {
        struct send_job *job = &transfers->sender.jobs[i];
        bool due = job->slot_end == 0 && job->scan_id == 0 && !job->suspended && !job->awaits_locks;
        if (due) {
            job_send_digests(transfers, job);
        }
        if (due && !job->awaits_durable) {
            job_remove(transfers, i);
        } else {
            i++;
        }
    }
}

static void start_scans(struct transfers *transfers)
{
    unsigned scans = 0;

    for (size_t i = 0; i < transfers->sender.jobs_count; i++) {
        scans +=
            transfers->sender.jobs[i].scan_id != 0 && !transfers->sender.jobs[i].awaits_durable;
    }
    for (size_t i = 0; i < transfers->sender.jobs_count && scans < SCANS_MAX; i++) {
        struct send_job *job = &transfers->sender.jobs[i];
        if (job->scan_id != 0 || job->suspended || job->awaits_locks) {
            continue;
        }
        if (!transfer_send_begin_scan(transfers, &transfers->sender.retry_ns)) {
            return;
        }
        job_prepare(transfers, job);
        job_scan(transfers, job);
        scans++;
    }
}

void transfer_send_step(struct transfers *transfers)
{
    if (transfers->sender.jobs_count == 0) {
        return;
    }
    add_tokens(transfers);
    answer_comparisons(transfers);
    start_scans(transfers);
    wake(transfers);
}

void transfer_send_on_member(struct transfers *transfers, uint16_t member, bool live, bool fresh)
{
    bool gone = !live && !transfers->env->members[member].silent;

    for (size_t i = transfers->sender.jobs_count; i > 0; i--) {
        struct send_job *job = &transfers->sender.jobs[i - 1];
        if (job->member != member) {
            continue;
        }
        if (gone || (fresh && job->suspended)) {
            job_remove(transfers, i - 1);
        } else {
            job->suspended = !live;
            wake(transfers);
        }
    }
}

void transfer_send_on_reset(struct transfers *transfers, uint16_t partition)
{
    for (size_t i = 0; i < transfers->sender.jobs_count; i++) {
        struct send_job *job = &transfers->sender.jobs[i];
        job->vnode_was_reset = (job->vnode_was_reset || job->partition == partition) &&
                               !MUTANT(chunk_discarded_vector);
    }
}
