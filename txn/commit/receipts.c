/* txn/commit/receipts.c - the replies of the forwarded jobs that have committed. */
#include "txn/commit/receipts.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/key.h"
#include "quorum/vnode/vnodes.h"

enum {
    CHECK_MS = 1000,
    BUDGET_DIVISOR = 16, /* Receipts take a quarter of the room that small claims have. */
};

struct receipt {
    struct txn_log_slot slot;
    struct list link; /* In the `receipts` of its origin. */
    struct budget_claim claim;
    uint8_t key[KEY_JOB_SIZE];
    uint64_t end;
    struct bytes reply; /* Follows the struct. */
};

/* What is known of the jobs of one member. */
struct origin {
    uint64_t floor;
    struct list receipts; /* By ascending stamp. */
};

static struct bytes key_of(const struct receipt *receipt)
{
    return (struct bytes){receipt->key, sizeof(receipt->key)};
}

static struct receipt *receipt_at(struct list *link)
{
    return CONTAINER_OF(link, struct receipt, link);
}

static uint64_t id_of(struct bytes key)
{
    return attempt_id_key((struct attempt_id){key_job_origin(key), key_job_stamp(key)});
}

static struct origin *origin_of(struct txn_receipts *receipts, struct bytes key)
{
    struct origin *origin = map_get(&receipts->origins, key_job_origin(key));

    if (origin == NULL) {
        origin = mem_alloc_zero(1, sizeof(*origin));
        list_init(&origin->receipts);
        (void)map_set(&receipts->origins, key_job_origin(key), origin);
    }
    return origin;
}

static struct bytes write_receipt(const struct txn_log_slot *slot, struct buf *out)
{
    const struct receipt *receipt = CONTAINER_OF(slot, const struct receipt, slot);

    buf_put_u8(out, TXN_LOG_RECEIPT);
    buf_put_bytes(out, key_of(receipt));
    buf_put_be64(out, receipt->end);
    return receipt->reply;
}

/* Return the receipt of a job, after adding it if there is none. The job has committed, so its
 * receipt is kept even if memory is short. Its memory is still counted, so that later attempts are
 * refused sooner. */
static struct receipt *insert(struct txn_receipts *receipts, struct bytes key, uint64_t end,
                              struct bytes reply)
{
    struct env *env = receipts->env;

    ASSERT(key_is_job(key));
    struct receipt *receipt = map_get(&receipts->by_key, id_of(key));
    if (receipt != NULL) {
        return receipt;
    }
    receipt = mem_alloc(sizeof(*receipt) + reply.size);
    *receipt = (struct receipt){.slot.write = write_receipt,
                                .claim.budget = env->options.budget,
                                .end = end,
                                .reply = {(const uint8_t *)(receipt + 1), reply.size}};
    memcpy(receipt->key, key.data, sizeof(receipt->key));
    if (reply.size > 0) {
        memcpy(receipt + 1, reply.data, reply.size);
    }
    budget_force(&receipt->claim, sizeof(*receipt) + reply.size);
    struct list *all = &origin_of(receipts, key)->receipts, *next = all;
    while (next->prev != all &&
           key_job_stamp(key_of(receipt_at(next->prev))) > key_job_stamp(key)) {
        next = next->prev;
    }
    list_insert_before(next, &receipt->link);
    (void)map_set(&receipts->by_key, id_of(key), receipt);
    receipts->count++;
    receipts->size += receipt->claim.size;
    timer_set_by(env->background, &receipts->timer, env->now.ns + CHECK_MS * NS_PER_MS);
    return receipt;
}

static void receipt_free(struct txn_receipts *receipts, struct receipt *receipt)
{
    ASSERT(receipts->count > 0);
    ASSERT(receipts->size >= receipt->claim.size);
    txn_log_drop(receipts->log, &receipt->slot);
    receipts->size -= receipt->claim.size;
    budget_shrink(&receipt->claim, 0);
    struct receipt *removed = map_remove(&receipts->by_key, id_of(key_of(receipt)));
    ASSERT(removed == receipt);
    list_remove(&receipt->link);
    receipts->count--;
    mem_free(receipt);
}

/* Drop the oldest receipts for which the origin no longer waits. */
static void prune(struct txn_receipts *receipts, struct origin *origin)
{
    while (!list_empty(&origin->receipts)) {
        struct receipt *oldest = receipt_at(origin->receipts.next);
        if (key_job_stamp(key_of(oldest)) >= origin->floor && oldest->end >= receipts->env->hlc) {
            return;
        }
        receipt_free(receipts, oldest);
    }
}

static void on_timer(void *context, struct timer *timer)
{
    struct txn_receipts *receipts = context;
    struct env *env = receipts->env;

    (void)hlc_next(env, 0);
    MAP_FOR (i, &receipts->origins) {
        prune(receipts, receipts->origins.slots[i].value);
    }
    if (receipts->count > 0) {
        timer_set(env->background, timer, env->now.ns + CHECK_MS * NS_PER_MS);
    }
}

/* Return false if the receipts have reached their limit. That can happen when one slow job holds
 * back the floor of its origin, so that all later receipts are kept. A job with an empty receipt,
 * such as a repeated one that has written nothing, is admitted even then. */
static bool has_room(const struct txn_receipts *receipts, const struct attempt_item *job)
{
    const struct budget *budget = receipts->env->options.budget;

    return job->version.payload.size == 0 || budget == NULL || *budget->limit == 0 ||
           receipts->size <= *budget->limit / BUDGET_DIVISOR;
}

bool txn_receipts_admit(struct txn_receipts *receipts, const struct attempt_item *job,
                        const struct bytes **reply)
{
    struct env *env = receipts->env;
    struct origin *origin = origin_of(receipts, job->key);

    origin->floor = MAX(origin->floor, MIN(job->job.floor, key_job_stamp(job->key)));
    prune(receipts, origin);
    const struct receipt *receipt = map_get(&receipts->by_key, id_of(job->key));
    *reply = NULL;
    if (receipt != NULL && !MUTANT(txn_no_receipt)) {
        /* Were it not logged, the job could commit again after a restart. */
        ASSERT(receipt->slot.segment != NULL);
        *reply = &receipt->reply;
        return false;
    }
    /* A job without a receipt may still have committed, if its receipt has been dropped. Admitting
     * it would apply its writes twice. */
    bool may_be_forgotten = job->job.sent < receipts->since_hlc[partition_of_key(env, job->key)];
    bool has_ended = key_job_stamp(job->key) < origin->floor || job->job.end < env->hlc;
    return has_room(receipts, job) && !(may_be_forgotten && !MUTANT(txn_job_from_before_start)) &&
           !(has_ended && !MUTANT(txn_ended_job_accepted));
}

void txn_receipts_add(struct txn_receipts *receipts, const struct attempt_item *job)
{
    ASSERT(job->writes);
    txn_log_put(receipts->log,
                &insert(receipts, job->key, job->job.end, job->version.payload)->slot);
}

void txn_receipts_hand_over(const struct txn_receipts *receipts, uint16_t partition,
                            struct buf *out)
{
    /* The order must not depend on the hash table. */
    for (uint16_t member = 0; receipts->count > 0 && member < CONFIGURATION_MEMBERS_MAX; member++) {
        const struct origin *origin = map_get(&receipts->origins, member);
        if (origin == NULL) {
            continue;
        }
        LIST_FOR (link, &origin->receipts) {
            const struct receipt *receipt = receipt_at(link);
            if (partition_of_key(receipts->env, key_of(receipt)) == partition) {
                buf_put_varint(out, 1 + KEY_JOB_SIZE + sizeof(uint64_t) + receipt->reply.size);
                buf_put_bytes(out, write_receipt(&receipt->slot, out));
            }
        }
    }
}

bool txn_receipts_take(struct txn_receipts *receipts, struct reader *in, size_t logged_size)
{
    struct bytes key = reader_bytes(in, KEY_JOB_SIZE);
    uint64_t end = reader_be64(in);
    struct key_parts parts;

    if (in->failed || !key_is_job(key) || key_decode(key, &parts) != OK) {
        return false;
    }
    struct receipt *receipt = insert(receipts, key, end, reader_bytes(in, reader_left(in)));
    if (logged_size > 0) {
        txn_log_recover_slot(receipts->log, &receipt->slot, logged_size);
    } else if (receipt->slot.segment == NULL) {
        txn_log_put(receipts->log, &receipt->slot);
    }
    return true;
}

/* This node has started, or has copied the partition. Floors are kept only in memory, so it does
 * not know which receipts have been dropped. It must therefore refuse the jobs that were sent
 * before now. */
static void on_rebuilt(void *context, uint16_t partition)
{
    struct txn_receipts *receipts = context;

    receipts->since_hlc[partition] = receipts->env->hlc;
}

void txn_receipts_serve(struct txn_receipts *receipts)
{
    for (uint32_t i = 0; i < receipts->env->options.partitions_count; i++) {
        on_rebuilt(receipts, (uint16_t)i);
    }
}

void txn_receipts_init(struct txn_receipts *receipts, struct vnodes *vnodes, struct txn_log *log)
{
    *receipts = (struct txn_receipts){
        .env = vnodes->env,
        .log = log,
        .since_hlc = mem_alloc_zero(vnodes->env->options.partitions_count, sizeof(uint64_t)),
        .timer = {.fire = on_timer, .context = receipts, .rank = TIMER_RANK_RECOVERY}};
    map_init(&receipts->by_key);
    map_init(&receipts->origins);
    vnodes_observe(vnodes, (struct vnode_observer){.context = receipts, .on_rebuilt = on_rebuilt});
}

void txn_receipts_clear(struct txn_receipts *receipts)
{
    MAP_FOR (i, &receipts->origins) {
        struct origin *origin = receipts->origins.slots[i].value;
        while (!list_empty(&origin->receipts)) {
            receipt_free(receipts, receipt_at(origin->receipts.next));
        }
    }
    ASSERT(receipts->count == 0);
    ASSERT(receipts->size == 0);
}

void txn_receipts_release(struct txn_receipts *receipts)
{
    txn_receipts_clear(receipts);
    MAP_FOR (i, &receipts->origins) {
        mem_free(receipts->origins.slots[i].value);
    }
    map_release(&receipts->origins);
    map_release(&receipts->by_key);
    mem_free(receipts->since_hlc);
}
