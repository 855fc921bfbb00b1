/* quorum/repair.c - durable clocks, and what they allow to be collected.
 *
 * Every period owners tell each other the durable clocks of shared partitions, where they changed;
 * and a part of the members the digests of what is believed of their clocks, so that no lost
 * message hides a difference for longer than DIGEST_EXCHANGES periods. An idle node thus sends to
 * a few members per period, and not to all. */
#include "quorum/state.h"

enum {
    CLOCKS_PER_MESSAGE = 256,
    CLOCK_ENTRIES_PER_MESSAGE = 16384, /* Some 30 bytes each at most: half of the smallest frame. */
    DIGEST_EXCHANGES = 16, /* Every member is told all digests once in so many exchanges. */
    FORGOT_BIT = 0x8000,   /* Beside a partition: we are filled anew, so nobody else should be. */
    OWNERS_EXCHANGES = 4,  /* All of them, in so many after owners have changed. */
    EXCHANGE_CUT_MIN = 16, /* Partitions: then an exchange is cut into steps; */
    EXCHANGE_PARTS = 4,    /* in each of the first ones it comes to a part of them. */
};

static const uint64_t EXCHANGE_STEP_NS = 1000000;

uint64_t sequence_now(const struct quorum *quorum)
{
    return quorum->sequence - (quorum->batch_open ? 0 : 1);
}

/* What an owner is believed to have said last: its clock, in which epoch, and whether it is
 * SYNCING. */
static uint64_t digest_of(const struct clock *clock, uint64_t epoch, bool syncing)
{
    uint64_t digest = clock_digest(clock) ^ (syncing ? 0x73796e63696e6721U : 0);

    digest ^= (epoch - 1) * 0x9e3779b97f4a7c15U;

    return MUTANT(digest_omits) ? digest & 1 : digest;
}

static void tell_digests(struct quorum *quorum, uint16_t member)
{
    uint32_t partitions = quorum->options.partitions_count;
    /* Clocks told to who did not know the epoch yet are told again soon. */
    bool soon = quorum->exchanges - quorum->owners_changed < OWNERS_EXCHANGES;
    if (!soon && (quorum->exchanges + member) % DIGEST_EXCHANGES != 0) {
        return; /* The turn of others. */
    }
    uint8_t *bytes = arena_alloc(&quorum->step, 10 * (size_t)partitions);
    struct message message = {.type = MESSAGE_CLOCKS, .digests = {bytes, 0}};

    for (uint32_t p = 0; p < partitions; p++) {
        int theirs = owner_index(quorum, (uint16_t)p, member);
        if (theirs < 0 || owner_index(quorum, (uint16_t)p, quorum->options.self) < 0) {
            continue;
        }
        const struct partition *partition = &quorum->partitions[p];
        bool on = (partition->others_syncing >> theirs & 1) != 0;
        uint64_t digest = partition->seen_valid[theirs]
                              ? digest_of(&partition->seen[theirs], partition->epoch, on)
                              : 0; /* We have heard nothing, or may believe it no more. */
        be16_set(bytes + message.digests.size, (uint16_t)p);
        be64_set(bytes + message.digests.size + 2, digest);
        message.digests.size += 10;
        quorum->stats.digests_sent++;
    }
    if (message.digests.size > 0) {
        send_message(quorum, member, &message);
    }
}

/* Where a member believes another clock of us than the one we told it a period ago, it is told
 * again. */
static void compare_digests(struct quorum *quorum, uint16_t from, const struct message *message)
{
    for (size_t i = 0; i + 10 <= message->digests.size; i += 10) {
        uint16_t p = be16_at(message->digests.data + i);
        int theirs = p < quorum->options.partitions_count ? owner_index(quorum, p, from) : -1;
        if (theirs < 0 || owner_index(quorum, p, quorum->options.self) < 0) {
            continue;
        }
        struct partition *partition = &quorum->partitions[p];
        uint64_t said = be64_at(message->digests.data + i + 2);
        bool settled = quorum->exchanges - partition->told_exchange[theirs] > 1;
        if (settled && partition->told[theirs] == partition->clock_version &&
            digest_of(&partition->clock, partition->epoch, syncing(quorum, p)) != said) {
            quorum->stats.digests_differing++;
            partition->told[theirs] = 0;
        }
    }
}

/* All clocks of one message are of one epoch: that of the partition in its header. */
static void clocks_flush(struct quorum *quorum, uint16_t member, struct message *message)
{
    send_when_durable(quorum, member, message,
                      MUTANT(collect_volatile_clock) ? 0 : sequence_now(quorum));
    message->clocks_count = 0;
    message->partitions.size = 0;
}

static void tell_clocks(struct quorum *quorum, uint16_t member)
{
    struct message_clock *clocks =
        ARENA_ARRAY(&quorum->step, struct message_clock, CLOCKS_PER_MESSAGE);
    struct message message = {.type = MESSAGE_CLOCKS, .clocks = clocks};
    uint32_t entries = 0;
    uint8_t *flagged = arena_alloc(&quorum->step, 2 * (size_t)CLOCKS_PER_MESSAGE);

    message.partitions.data = flagged;

    for (uint32_t p = 0; p < quorum->options.partitions_count; p++) {
        struct partition *partition = &quorum->partitions[p];
        int theirs = owner_index(quorum, (uint16_t)p, member);
        int ours = owner_index(quorum, (uint16_t)p, quorum->options.self);
        if (theirs < 0 || ours < 0 || partition->told[theirs] == partition->clock_version) {
            continue;
        }
        bool full = message.clocks_count == CLOCKS_PER_MESSAGE ||
                    entries + partition->clock.count > CLOCK_ENTRIES_PER_MESSAGE;
        if (message.clocks_count > 0 &&
            (full || quorum->partitions[message.partition].epoch != partition->epoch)) {
            clocks_flush(quorum, member, &message);
            entries = 0;
        }
        entries += partition->clock.count;
        message.partition = message.clocks_count == 0 ? (uint16_t)p : message.partition;
        partition->told[theirs] = partition->clock_version;
        partition->told_exchange[theirs] = quorum->exchanges;
        clocks[message.clocks_count++] = (struct message_clock){(uint16_t)p, partition->clock};
        if (syncing(quorum, (uint16_t)p)) {
            /* Also while it only tells: no other copy may begin to be healed beside it. */
            bool heals = quorum_sync_reason(quorum, (uint16_t)p) == SYNC_DAMAGED;
            uint32_t forgot = heals || syncing_forgot(quorum, (uint16_t)p) ? FORGOT_BIT : 0;
            be16_set(flagged + message.partitions.size, (uint16_t)(p | forgot));
            message.partitions.size += 2;
        }
        quorum->stats.clocks_sent++;
    }
    if (message.clocks_count > 0) {
        clocks_flush(quorum, member, &message);
    }
}

static void note_syncing(struct quorum *quorum, uint16_t from, const struct message *message)
{
    for (size_t i = 0; i + 2 <= message->partitions.size; i += 2) {
        uint16_t told = be16_at(message->partitions.data + i);
        uint16_t partition = told & (uint16_t)~FORGOT_BIT;
        if (partition < quorum->options.partitions_count) {
            syncing_note(quorum, partition, from, true);
            if ((told & FORGOT_BIT) != 0) {
                syncing_note_forgot(quorum, partition, from);
            }
        }
    }
}

void repair_on_clocks(struct quorum *quorum, uint16_t from, const struct message *message)
{
    for (uint32_t i = 0; i < message->clocks_count; i++) {
        const struct message_clock *told = &message->clocks[i];
        if (told->partition >= quorum->options.partitions_count) {
            continue;
        }
        int owner = owner_index(quorum, told->partition, from);
        uint64_t epoch = quorum->partitions[told->partition].epoch;
        if (message->epoch > epoch) {
            fence_behind(quorum, from, told->partition, message->epoch);
        } else if (message->epoch == epoch && owner >= 0) { /* It counts for one set of owners. */
            readiness_update(quorum, told->partition); /* Under load the new report is ahead. */
            partition_seen(&quorum->partitions[told->partition], (unsigned)owner, &told->clock);
            syncing_note(quorum, told->partition, from, false);
        }
    }
    note_syncing(quorum, from, message);
    compare_digests(quorum, from, message);
}

/* No partition may eat the budgets of those behind it: where one is used up the next exchange
 * begins, or elsewhere each time. */
static void exchange_partition(struct quorum *quorum, uint16_t index)
{
    struct exchange *exchange = &quorum->exchange;
    struct partition *partition = &quorum->partitions[index];
    int self = owner_index(quorum, index, quorum->options.self);
    unsigned owners_count;

    (void)owners_of(quorum, index, &owners_count);
    if (self < 0) {
        return;
    }
    if (exchange->log_left > 0) {
        exchange->log_left -= MIN(exchange->log_left, collect_log(quorum, index));
        exchange->next = exchange->log_left == 0 ? index + 1U : exchange->next;
    }
    if (quorum->owners[index].leaving_count > 0 &&
        (quorum->exchanges + index) % DIGEST_EXCHANGES == 0) {
        moving_tell(quorum, index);
    }
    if (partition->tombstones_due && exchange->tombstones_left > 0 &&
        !moving_keeps_tombstones(quorum, index) &&
        partition_may_forget(partition, owners_count, (unsigned)self)) {
        exchange->tombstones_left -= collect_tombstones(quorum, index, exchange->tombstones_left);
    }
    missing_note(quorum, index);
    readiness_update(quorum, index);
    if (partition->checkpoint_due && !MUTANT(checkpoint_missing)) {
        store_checkpoint(quorum, index);
    }
}

static void exchange_begin(struct quorum *quorum)
{
    struct exchange *exchange = &quorum->exchange;
    uint32_t start = exchange->next % quorum->options.partitions_count;

    quorum->exchange_at_ns = quorum->now.ns + (uint64_t)quorum->options.clock_exchange_ms * 1000000;
    quorum->exchanges++;
    *exchange = (struct exchange){
        .start = start,
        .next = start + 61,
        .log_left = COLLECT_LOG_BYTES,
        .tombstones_left = COLLECT_TOMBSTONES,
        .is_cut = quorum->options.partitions_count >= EXCHANGE_CUT_MIN &&
                  quorum->sequence != exchange->sequence,
        .sequence = quorum->sequence,
        .checkpointed = quorum->checkpointed <= quorum->durable || MUTANT(checkpoint_unsynced),
    };
    quorum->segments.unsynced = MUTANT(checkpoint_unsynced) ? UINT64_MAX : quorum->durable + 1;
    folds_forget(quorum);
}

/* The n-th part of all partitions. */
static void exchange_part(struct quorum *quorum, unsigned n, unsigned parts)
{
    uint32_t count = quorum->options.partitions_count;

    for (uint32_t i = n * count / parts; i < (n + 1) * count / parts; i++) {
        exchange_partition(quorum, (uint16_t)((quorum->exchange.start + i) % count));
    }
    /* No segment goes before the checkpoint that stands for it: that is in this batch, or was in
     * one before the last exchange ended, which is durable. */
    if (n == 0 && quorum->exchange.checkpointed) {
        collect_segments(quorum, COLLECT_SEGMENTS);
    }
}

/* Return false when there is no member from this one on. */
static bool exchange_tell(struct quorum *quorum, unsigned member)
{
    while (member < quorum->options.members_count &&
           (member == quorum->options.self || !quorum_member_live(quorum, (uint16_t)member))) {
        member++;
        quorum->exchange.step++;
    }
    if (member < quorum->options.members_count) {
        tell_clocks(quorum, (uint16_t)member);
        tell_digests(quorum, (uint16_t)member);
    }
    return member + 1U < quorum->options.members_count;
}

/* All at once holds up small requests for a millisecond, where there are many partitions and they
 * are written to. Else it is short, and an idle node wakes up once. */
void repair_on_timer(struct quorum *quorum)
{
    struct exchange *exchange = &quorum->exchange;
    bool more = true;

    do {
        if (exchange->step == 0) {
            exchange_begin(quorum);
        }
        unsigned parts = exchange->is_cut ? EXCHANGE_PARTS : 1;
        unsigned step = exchange->step++;
        if (step < parts) {
            exchange_part(quorum, step, parts);
        } else if (step == parts) {
            missing_ask(quorum);
            settle_exchange(quorum);
        } else {
            more = exchange_tell(quorum, step - parts - 1);
        }
    } while (more && !exchange->is_cut);
    exchange->step = more ? exchange->step : 0;
    exchange->at_ns = quorum->now.ns + EXCHANGE_STEP_NS;
}

uint64_t repair_deadline_ns(const struct quorum *quorum)
{
    return quorum->exchange.step != 0 ? quorum->exchange.at_ns : quorum->exchange_at_ns;
}

void repair_on_member(struct quorum *quorum, uint16_t member, bool live)
{
    settle_again(quorum);
    /* What it told us was durable and stays true; but it may have missed what we told it. */
    for (uint32_t p = 0; p < quorum->options.partitions_count; p++) {
        int owner = owner_index(quorum, (uint16_t)p, member);
        if (owner >= 0 && !MUTANT(digest_omits)) {
            quorum->partitions[p].told[owner] = 0;
        }
    }
    for (uint32_t p = 0; p < quorum->options.partitions_count && live; p++) {
        if (quorum->owners[p].leaving_count > 0) {
            moving_tell(quorum, (uint16_t)p); /* It may have forgotten who said so. */
        }
    }
    if (live && quorum->serving) {
        quorum->exchange_at_ns = quorum->now.ns;
    }
}
