#include "quorum/readiness.h"

#include "quorum/state.h"

enum {
    REPORT_MARGIN_MS = 500, /* A report is synced to disk and delivered within this time. */
    LONG_PAUSE_MS = 1000,   /* Peers may stop sending writes to a node that pauses this long. */
};

void readiness_reset(struct quorum *quorum, uint16_t partition, bool wait)
{
    const struct holders *holders = &quorum->holders[partition];
    uint64_t wait_ms = wait ? quorum->options.clock_exchange_ms + REPORT_MARGIN_MS : 0;

    quorum->partitions[partition].readiness = (struct readiness){
        .behind = holders->self >= 0 && holders->count > 1,
        .not_before_ns = quorum->now.ns + wait_ms * 1000000,
    };
}

void readiness_update(struct quorum *quorum, uint16_t index)
{
    struct partition *partition = &quorum->partitions[index];
    struct readiness *readiness = &partition->readiness;
    const struct holders *holders = &quorum->holders[index];
    bool covers_all = true;

    if (!readiness->behind || quorum->now.ns < readiness->not_before_ns) {
        return;
    }
    if (holders->self < 0 || owner_is_newcomer(quorum, index, (unsigned)holders->self)) {
        readiness->behind = false; /* The old replicas serve until the handoff has finished. */
        return;
    }
    for (unsigned i = 0; i < holders->count; i++) {
        if ((int)i == holders->self || !owner_ready(quorum, index, i)) {
            continue;
        }
        if (partition->seen_valid[i] && clock_covers(&partition->clock, &partition->seen[i])) {
            readiness->covered |= 1U << i;
        }
        covers_all = covers_all && (readiness->covered >> i & 1) != 0;
    }
    readiness->behind = !covers_all || !quorum_partition_reachable(quorum, index);
}

void readiness_on_live(struct quorum *quorum, uint16_t member)
{
    for (uint32_t p = 0; p < quorum->options.partitions_count; p++) {
        const struct holders *holders = &quorum->holders[p];
        int returned = owner_index(quorum, (uint16_t)p, member);
        unsigned live_before = 0;
        for (int i = 0; i < holders->count; i++) {
            live_before += i == holders->self ||
                           (i != returned && quorum_member_live(quorum, holders->members[i]));
        }
        if (returned >= 0 && 2 * live_before <= holders->count) {
            readiness_reset(quorum, (uint16_t)p, quorum->partitions[p].seen_valid[returned]);
        }
    }
}

void readiness_on_sleep(struct quorum *quorum, uint64_t slept_ns)
{
    if (slept_ns < (uint64_t)LONG_PAUSE_MS * 1000000) {
        return;
    }
    for (uint32_t p = 0; p < quorum->options.partitions_count; p++) {
        readiness_reset(quorum, (uint16_t)p, true /* wait */);
    }
}

bool quorum_partition_behind(struct quorum *quorum, uint16_t partition)
{
    /* Cleanup after a handoff is not catching up, even if the partition is already coming back. */
    bool cleans_up = quorum_sync_reason(quorum, partition) == SYNC_DROPPING;

    readiness_update(quorum, partition);
    return quorum->holders[partition].self >= 0 && !cleans_up &&
           (syncing(quorum, partition) || quorum->partitions[partition].readiness.behind);
}
