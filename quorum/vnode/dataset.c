/* quorum/vnode/dataset.c - the keys and the logical size of each database, over the cluster. */
#include "quorum/vnode/dataset.h"

#include "base/hash.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"
#include "ring/configuration.h"

enum {
    CHANGED_MS = 100,  /* A change is reported after this time. */
    CHECK_MS = 1000,   /* The interval at which new members and replicas are noticed. */
    REPEAT_MS = 30000, /* An unchanged report is repeated, because a full queue drops messages. */
};

/* -- The table. */

static void set_size(struct dataset *dataset, uint16_t partition, uint8_t database,
                     struct database_size size)
{
    struct database_size *old = &dataset->rows[partition].databases[database];
    struct database_size *total = &dataset->totals.databases[database];

    total->keys += size.keys - old->keys;
    total->expires += size.expires - old->expires;
    total->bytes += size.bytes - old->bytes;
    dataset->totals.bytes += size.bytes - old->bytes;
    *old = size;
}

/* Return true if the replica, which may be -1 for none, is expected to have every key. */
static bool has_all_keys(const struct dataset *dataset, uint16_t partition, int replica)
{
    return replica >= 0 && !replica_is_joining(dataset->env, partition, (unsigned)replica) &&
           replica_is_current(dataset->vnodes, partition, (unsigned)replica);
}

static bool is_local(const struct dataset *dataset, uint16_t partition)
{
    return has_all_keys(dataset, partition, dataset->env->replicas[partition].self);
}

static void read_summary(struct dataset *dataset, uint16_t partition)
{
    struct key_counts counts;

    dataset->rows[partition].is_local = is_local(dataset, partition);
    if (dataset->rows[partition].is_local) {
        summary_counts(dataset->summary, partition, &counts);
        for (uint8_t d = 0; d < QUORUM_DATABASES; d++) {
            set_size(dataset, partition, d,
                     (struct database_size){counts.keys[d], counts.expires[d], counts.bytes[d]});
        }
    }
}

const struct dataset_totals *dataset_totals(struct dataset *dataset)
{
    struct dataset_totals *totals = &dataset->totals;

    for (uint16_t partition; summary_take_changed(dataset->summary, &partition);) {
        read_summary(dataset, partition);
    }
    totals->peak_bytes = MAX(totals->peak_bytes, totals->bytes);
    return totals;
}

void dataset_on_message(struct dataset *dataset, uint16_t from, const struct message *message)
{
    const struct message_dataset *report = &message->dataset;

    (void)from;
    for (uint32_t i = 0; i < report->sizes_count; i++) {
        const struct message_size *size = &report->sizes[i];
        if (size->partition >= dataset->env->options.partitions_count ||
            is_local(dataset, size->partition)) {
            continue;
        }
        if (i == 0 || size->partition != size[-1].partition) {
            dataset->rows[size->partition].is_local = false;
            for (uint8_t d = 0; d < QUORUM_DATABASES; d++) {
                set_size(dataset, size->partition, d, (struct database_size){0});
            }
        }
        set_size(dataset, size->partition, size->database,
                 (struct database_size){size->keys, size->expires, size->bytes});
    }
}

/* -- Reports. */

/* Append the entries of a partition. An empty one has an entry too, which clears its row. */
static void put_row(const struct dataset *dataset, uint16_t partition, struct buf *sizes)
{
    size_t start = sizes->size;

    for (uint8_t d = QUORUM_DATABASES; d-- > 0;) {
        const struct database_size *size = &dataset->rows[partition].databases[d];
        if (size->keys > 0 || (d == 0 && sizes->size == start)) {
            const struct message_size entry = {partition, d, size->keys, size->expires,
                                               size->bytes};
            buf_put(sizes, &entry, sizeof(entry));
        }
    }
}

/* Return a number that changes whenever `report` must be sent to `member` again. */
static uint64_t digest_of(const struct dataset *dataset, uint16_t member,
                          const struct message_dataset *report)
{
    const struct env *env = dataset->env;
    uint64_t digest = env->members[member].live_since_ns + env->now.ns / (REPEAT_MS * NS_PER_MS);

    for (uint32_t i = 0; i < report->sizes_count; i++) {
        const struct message_size *size = &report->sizes[i];
        const uint64_t words[] = {(uint64_t)size->partition << 8 | size->database, size->keys,
                                  size->expires, size->bytes};
        digest = hash_seeded((struct bytes){(const uint8_t *)words, sizeof(words)}, digest);
    }
    return digest;
}

/* Report on those of `partitions` that the member cannot count by itself. */
static void report_to(struct dataset *dataset, uint16_t member, const uint16_t *partitions,
                      uint32_t count)
{
    struct buf sizes;

    buf_init(&sizes, SIZE_MAX);
    for (uint32_t i = 0; i < count; i++) {
        int replica = replica_index(dataset->env, partitions[i], member);
        if (!has_all_keys(dataset, partitions[i], replica)) {
            put_row(dataset, partitions[i], &sizes);
        }
    }
    struct message message = {
        .type = MESSAGE_DATASET,
        .dataset = {.sizes = (const void *)sizes.data,
                    .sizes_count = (uint32_t)(sizes.size / sizeof(struct message_size))}};
    uint64_t digest = digest_of(dataset, member, &message.dataset);
    if (sizes.size > 0 && digest != dataset->sent_digests[member]) {
        send_message(dataset->env, member, &message);
    }
    dataset->has_receivers |= sizes.size > 0;
    dataset->sent_digests[member] = digest;
    buf_release(&sizes);
}

static void on_timer(void *context, struct timer *timer)
{
    struct dataset *dataset = context;
    struct env *env = dataset->env;
    uint16_t *reported = ARENA_ARRAY(&env->step, uint16_t, env->options.partitions_count);
    uint32_t count = 0;

    (void)dataset_totals(dataset);
    for (uint32_t i = 0; i < env->options.partitions_count; i++) {
        uint16_t partition = (uint16_t)i;
        if (dataset->rows[partition].is_local != is_local(dataset, partition)) {
            read_summary(dataset, partition);
        }
        if (dataset->rows[partition].is_local && vnode_runs_deletes(dataset->vnodes, partition)) {
            reported[count++] = partition;
        }
    }
    dataset->has_receivers = false;
    for (uint16_t member = 0; member < env->options.members_count; member++) {
        if (member != env->options.self && member_is_live(env, member)) {
            report_to(dataset, member, reported, count);
        }
    }
    timer_set(env->background, timer, env->now.ns + CHECK_MS * NS_PER_MS);
}

static void on_changed(void *context, uint64_t token, const void *result)
{
    struct dataset *dataset = context;
    struct env *env = dataset->env;

    (void)token, (void)result;
    if (dataset->has_receivers) {
        timer_set_by(env->background, &dataset->timer,
                     env->now.ns + members_broadcast_interval_ns(env, CHANGED_MS));
    }
}

void dataset_init(struct dataset *dataset, struct summary *summary)
{
    struct env *env = summary->env;

    *dataset = (struct dataset){
        .env = env,
        .vnodes = summary->vnodes,
        .summary = summary,
        .rows = mem_alloc_zero(env->options.partitions_count, sizeof(struct dataset_row)),
        .totals.bytes = DATASET_EMPTY_BYTES,
        .timer = {.fire = on_timer, .context = dataset, .rank = TIMER_RANK_SWEEP},
        .sent_digests = mem_alloc_zero(CONFIGURATION_MEMBERS_MAX, sizeof(uint64_t)),
    };
    summary_watch(summary, (struct callback){on_changed, dataset, 0});
    timer_set(env->background, &dataset->timer, 0);
}

void dataset_release(struct dataset *dataset)
{
    mem_free(dataset->rows);
    mem_free(dataset->sent_digests);
}
