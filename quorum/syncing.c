/* quorum/syncing.c - vnodes that count in no quorum until they have caught up.
 *
 *      READY --dots in no live owner's log any more--> TRUNCATED --full sync ended--> READY
 *      READY --the node cannot prove its memory--> AMNESIAC --joined enough owners--> READY
 *      READY --a record is not what it was--> DAMAGED --joined enough owners--> READY
 */
#include "quorum/stamp.h"

#include <string.h>

enum { SYNC_FORMAT = 1, SYNC_INTERVALS_MAX = 65536 };

/* -- SYNCING. */

enum sync_reason quorum_sync_reason(const struct quorum *quorum, uint16_t partition)
{
    const struct transfer *transfer = quorum->partitions[partition].transfer;

    return transfer != NULL ? transfer->reason : SYNC_NONE;
}

bool owner_ready(const struct quorum *quorum, uint16_t partition, unsigned owner)
{
    unsigned count;
    uint16_t member = owners_of(quorum, partition, &count)[owner];

    ASSERT(owner < count);
    if (member == quorum->options.self) {
        return !syncing(quorum, partition);
    }
    return quorum_member_live(quorum, member) &&
           (quorum->partitions[partition].others_syncing >> owner & 1) == 0;
}

/* Return the replica index of `member`, or -1 unless this node is a replica too. Only replicas are
 * told when another one has caught up, so any other node would keep a stale status forever. */
static int peer_replica_index(const struct quorum *quorum, uint16_t partition, uint16_t member)
{
    return quorum->holders[partition].self >= 0 ? owner_index(quorum, partition, member) : -1;
}

void syncing_note(struct quorum *quorum, uint16_t partition, uint16_t member, bool on)
{
    int owner = peer_replica_index(quorum, partition, member);

    if (owner >= 0) {
        uint32_t bit = 1U << owner;
        uint32_t *mask = &quorum->partitions[partition].others_syncing;
        bool ended = !on && (*mask & bit) != 0;
        *mask = on ? *mask | bit : *mask & ~bit;
        quorum->partitions[partition].others_forgot &= *mask;
        if (ended) {
            settle_again(quorum);
            scrub_again(quorum);
        }
    }
}

void syncing_note_forgot(struct quorum *quorum, uint16_t partition, uint16_t member)
{
    int owner = peer_replica_index(quorum, partition, member);

    if (owner >= 0) {
        quorum->partitions[partition].others_forgot |= 1U << owner;
    }
}

static struct bytes record_name(struct arena *arena, uint16_t partition)
{
    uint8_t *name = arena_alloc(arena, 3);

    name[0] = 's';
    be16_set(name + 1, partition);
    return (struct bytes){name, 3};
}

/* Those that count in no quorum are counted apart. */
static uint32_t *count_of(struct quorum *quorum, enum sync_reason reason)
{
    return reason < SYNC_DROPPING ? &quorum->syncing_count : &quorum->moving_count;
}

static struct transfer *transfer_new(struct quorum *quorum, uint16_t partition,
                                     enum sync_reason reason)
{
    struct transfer *transfer = mem_alloc_zero(1, sizeof(*transfer));

    transfer->partition = partition;
    transfer->reason = reason;
    transfer->sender = QUORUM_MEMBER_NONE;
    buf_init(&transfer->cursor, SIZE_MAX);
    clock_init(&transfer->clock);
    clock_init(&transfer->goal);
    (*count_of(quorum, reason))++;
    quorum->partitions[partition].transfer = transfer;
    return transfer;
}

static void transfer_free(struct quorum *quorum, struct transfer *transfer)
{
    quorum->partitions[transfer->partition].transfer = NULL;
    buf_release(&transfer->cursor);
    clock_release(&transfer->clock);
    clock_release(&transfer->goal);
    transfer_chunk_release(transfer);
    (void)map_remove(&quorum->syncs, transfer->ask);
    (*count_of(quorum, transfer->reason))--;
    stamp_forget(quorum, transfer->partition);
    mem_free(transfer);
}

/* format u8, reason u8, sender u16, count u8 and as many members u16 that were joined, cursor
 * length varint, cursor, clock of the chunks, goal. */
void syncing_store(struct quorum *quorum, const struct transfer *transfer)
{
    struct buf value;

    buf_init(&value, SIZE_MAX);
    buf_put_u8(&value, SYNC_FORMAT);
    buf_put_u8(&value, (uint8_t)transfer->reason);
    buf_put_be16(&value, transfer->sender);
    buf_put_u8(&value, transfer->joined_count);
    for (unsigned i = 0; i < transfer->joined_count; i++) {
        buf_put_be16(&value, transfer->joined[i]);
    }
    buf_put_varint(&value, transfer->cursor.size);
    buf_put_bytes(&value, buf_bytes(&transfer->cursor));
    clock_encode(&transfer->clock, &value);
    clock_encode(&transfer->goal, &value);
    store_put_meta(quorum, record_name(&quorum->step, transfer->partition),
                   arena_copy_bytes(&quorum->step, buf_bytes(&value)));
    buf_release(&value);
}

enum err quorum_recover_sync(struct quorum *quorum, uint16_t partition, struct bytes value)
{
    struct reader in = reader_of(value);

    if (partition >= quorum->options.partitions_count ||
        quorum->partitions[partition].transfer != NULL) {
        return ERR_MALFORMED;
    }
    if (reader_u8(&in) != SYNC_FORMAT) {
        return ERR_UNSUPPORTED;
    }
    uint8_t reason = reader_u8(&in);
    uint16_t sender = reader_be16(&in);
    uint8_t joined = reader_u8(&in);
    if (reason == SYNC_NONE || reason >= SYNC_REASONS || joined > QUORUM_OWNERS_MAX) {
        return ERR_MALFORMED;
    }
    struct transfer *transfer = transfer_new(quorum, partition, (enum sync_reason)reason);
    transfer->sender = sender;
    transfer->joined_count = joined;
    for (unsigned i = 0; i < joined; i++) {
        transfer->joined[i] = reader_be16(&in);
    }
    size_t size = (size_t)reader_varint(&in);
    buf_put_bytes(&transfer->cursor, reader_bytes(&in, size));
    transfer->again = size > 0; /* The chunk behind it may have been on its way. */
    enum err err = in.failed ? ERR_MALFORMED : OK;
    if (err == OK) {
        err = clock_decode(&transfer->clock, &in, SYNC_INTERVALS_MAX);
    }
    if (err == OK) {
        err = clock_decode(&transfer->goal, &in, SYNC_INTERVALS_MAX);
    }
    if (err != OK || !reader_done(&in)) {
        transfer_free(quorum, transfer);
        return ERR_MALFORMED;
    }
    return OK;
}

void syncing_begin(struct quorum *quorum, uint16_t partition, enum sync_reason reason)
{
    struct partition *p = &quorum->partitions[partition];

    ASSERT(reason != SYNC_NONE);
    if (p->transfer != NULL) {
        transfer_free(quorum, p->transfer);
    }
    struct transfer *transfer = transfer_new(quorum, partition, reason);
    quorum->stats.syncs_begun += reason < SYNC_DAMAGED;
    p->clock_version++; /* So that the others are told. */
    syncing_store(quorum, transfer);
    quorum->sync_at_ns = 0;
}

bool syncing_forgot(const struct quorum *quorum, uint16_t partition)
{
    enum sync_reason reason = quorum_sync_reason(quorum, partition);

    return reason == SYNC_AMNESIAC || reason == SYNC_DROPPING ||
           (reason == SYNC_DAMAGED && !quorum->partitions[partition].transfer->telling);
}

void syncing_begin_telling(struct quorum *quorum, uint16_t partition)
{
    struct partition *p = &quorum->partitions[partition];
    struct clock lacking;

    clock_init(&lacking);
    if (p->transfer != NULL) {
        clock_copy(&lacking, &p->transfer->goal); /* Of a TRUNCATED one. */
        transfer_free(quorum, p->transfer);
    }
    struct transfer *transfer = transfer_new(quorum, partition, SYNC_DAMAGED);
    transfer->telling = true;
    transfer->asked_ns = quorum->now.ns;
    clock_copy(&transfer->goal, &p->clock);
    clock_copy(&transfer->clock, &lacking);
    clock_release(&lacking);
    p->clock_version++;
    quorum->sync_at_ns = 0;
}

/* It is again what it was before: READY, or TRUNCATED. */
static void stop_telling(struct quorum *quorum, uint16_t partition)
{
    struct partition *p = &quorum->partitions[partition];
    struct clock lacking;

    clock_init(&lacking);
    clock_copy(&lacking, &p->transfer->clock);
    transfer_free(quorum, p->transfer);
    p->clock_version++;
    quorum->stats.scrub_called_off++;
    if (lacking.count > 0) {
        syncing_begin(quorum, partition, SYNC_TRUNCATED);
        clock_join(&p->transfer->goal, &lacking);
        syncing_store(quorum, p->transfer);
    }
    clock_release(&lacking);
}

void syncing_call_off(struct quorum *quorum, uint16_t partition)
{
    ASSERT(quorum->partitions[partition].transfer->telling);
    stop_telling(quorum, partition);
    moving_next(quorum, partition);
}

void syncing_end(struct quorum *quorum, uint16_t partition)
{
    struct partition *p = &quorum->partitions[partition];

    ASSERT(p->transfer != NULL);
    enum sync_reason reason = p->transfer->reason;
    if (reason == SYNC_DAMAGED) {
        clock_join(&p->clock, &p->transfer->goal); /* What all had applied. */
        quorum->stats.scrub_healed++;
        scrub_again(quorum);
        quorum->exchange_at_ns = quorum->now.ns; /* Another owner's copy may be waiting. */
        patrol_look(quorum, partition);          /* Is all readable that was written anew? */
    }
    transfer_free(quorum, p->transfer);
    p->clock_version++;
    p->truncated_by = 0;
    if (sync_is_silent(reason) && reason != SYNC_DROPPING) {
        /* The other replicas have yet to learn that this vnode counts again. */
        readiness_reset(quorum, partition, true /* wait */);
    }
    quorum->stats.syncs_ended += reason < SYNC_DAMAGED;
    quorum_put_meta(quorum, record_name(&quorum->step, partition), NULL);
    settle_again(quorum);
    moving_next(quorum, partition);
}

void syncing_on_owners(struct quorum *quorum, uint16_t index)
{
    struct partition *partition = &quorum->partitions[index];

    if (partition->transfer != NULL && partition->transfer->telling) {
        stop_telling(quorum, index);
    }
    struct transfer *transfer = partition->transfer;
    if (transfer == NULL || transfer->reason == SYNC_DROPPING) {
        return;
    }
    if (sync_is_silent(transfer->reason) && quorum->holders[index].self >= 0) {
        transfer_chunk_release(transfer);
        transfer->asking = transfer->again = false;
        transfer->joined_count = 0;
        transfer->sender = QUORUM_MEMBER_NONE;
        transfer->refused = 0;
        transfer->clock.count = 0;
        buf_clear(&transfer->cursor);
        syncing_store(quorum, transfer);
        return;
    }
    transfer_free(quorum, transfer);
    partition->clock_version++;
    quorum_put_meta(quorum, record_name(&quorum->step, index), NULL);
}

bool syncing_covers(const struct quorum *quorum, uint16_t partition, struct bytes key,
                    struct dot dot)
{
    const struct transfer *transfer = quorum->partitions[partition].transfer;

    return transfer != NULL && transfer->cursor.size > 0 && !MUTANT(sync_late_delta) &&
           bytes_compare(key, buf_bytes(&transfer->cursor)) <= 0 &&
           clock_has(&transfer->clock, dot);
}

void syncing_release(struct quorum *quorum)
{
    for (uint32_t i = 0; i < quorum->options.partitions_count; i++) {
        if (quorum->partitions[i].transfer != NULL) {
            transfer_free(quorum, quorum->partitions[i].transfer);
        }
    }
}

/* -- Amnesia. */

/* The clock may claim dots whose keys are gone, and the log with it. */
void syncing_forget_clock(struct quorum *quorum, uint16_t index)
{
    struct partition *partition = &quorum->partitions[index];

    clock_release(&partition->clock);
    transfer_send_forget(quorum, index);
    dotlog_clear(&partition->log, &quorum->segments);
    for (unsigned i = 0; i < PARTITION_OWNERS_MAX; i++) {
        partition_unsee(partition, i);
    }
    partition->clock_version++;
    store_checkpoint(quorum, index);
}

void syncing_begin_again(struct quorum *quorum, uint16_t partition)
{
    if (quorum_sync_reason(quorum, partition) == SYNC_AMNESIAC) {
        syncing_forget_clock(quorum, partition);
        syncing_begin(quorum, partition, SYNC_AMNESIAC);
        (void)unreadable_give_up(quorum, partition);
        return;
    }
    healing_forget(quorum, partition);
}

void quorum_set_amnesiac(struct quorum *quorum, struct now now, uint32_t epoch)
{
    uint16_t self = quorum->options.self;

    quorum->now = now;
    ASSERT(epoch > quorum->members[self].epoch);
    if (quorum->depth++ == 0) {
        arena_reset(&quorum->step);
    }
    request_on_amnesia(quorum);
    for (uint32_t p = 0; p < quorum->options.partitions_count; p++) {
        quorum->partitions[p].others_syncing = quorum->partitions[p].others_forgot = 0;
    }
    buf_clear(&quorum->segment); /* Log entries of writes that are forgotten with the clock. */
    for (uint32_t p = 0; p < quorum->options.partitions_count; p++) {
        bool owner = owner_index(quorum, (uint16_t)p, self) >= 0;
        quorum->moves[p].joined_epoch = 0;
        if (quorum_sync_reason(quorum, (uint16_t)p) == SYNC_DROPPING) {
            continue;
        }
        if (owner || quorum->moves[p].keeps) {
            syncing_forget_clock(quorum, (uint16_t)p);
        }
        if (owner) {
            syncing_begin(quorum, (uint16_t)p, SYNC_AMNESIAC);
        }
    }
    /* No entry of the old log may come back into a clock at the next start. */
    collect_segments(quorum, SIZE_MAX);
    collect_segments(quorum, SIZE_MAX); /* The first pass may have begun in the middle. */
    epochs_note(quorum, self, epoch);
    quorum->depth--;
}

void quorum_accept_loss(struct quorum *quorum, struct now now)
{
    quorum->now = now;
    if (quorum->depth++ == 0) {
        arena_reset(&quorum->step);
    }
    for (uint32_t p = 0; p < quorum->options.partitions_count; p++) {
        if (quorum_sync_reason(quorum, (uint16_t)p) == SYNC_AMNESIAC) {
            syncing_end(quorum, (uint16_t)p);
        }
    }
    quorum->depth--;
}

bool quorum_is_amnesiac(const struct quorum *quorum)
{
    for (uint32_t p = 0; p < quorum->options.partitions_count; p++) {
        if (quorum_sync_reason(quorum, (uint16_t)p) == SYNC_AMNESIAC) {
            return true;
        }
    }
    return false;
}

void quorum_member_epoch(struct quorum *quorum, struct now now, uint16_t member, uint32_t epoch)
{
    ASSERT(member < quorum->options.members_count);
    quorum->now = now;
    if (quorum->depth++ == 0) {
        arena_reset(&quorum->step);
    }
    quorum->members[member].epoch_heard = MAX(quorum->members[member].epoch_heard, epoch);
    epochs_note(quorum, member, epoch);
    quorum->depth--;
}
