/* quorum/transfer.c - full sync: the side that lacks pulls an owner's keys, chunk by chunk.
 *
 *      idle --SYNC_ASK{behind the cursor}--> asking --SYNC_CHUNK--> scanning (our own keys of the
 *      same range) --> joining (every key of both) --> cursor and keys durable --> idle, or the end
 *
 * model/partition_model.py: a chunk is judged by its own clock. Each key of the range is joined,
 * ours too where the sender does not list them. The clock that joins at the end is the intersection
 * of all chunks' clocks; until then its dots count as known for keys up to the cursor
 * (syncing_covers), and whatever changes in the range while it is joined is joined once more. The
 * cursor goes into the last batch of its keys, once the others are durable, so that kill -9 of
 * either side, or a power failure, repeats one chunk. */
#include "quorum/state.h"

#include "ring/slot.h"

#include <string.h>

enum {
    ACTIVE_MAX = 4,         /* Partitions at once. */
    STEP_MS = 50,           /* Between looks while something is SYNCING. */
    ASK_TIMEOUT_MS = 10000, /* A throttled sender answers late; then it is asked again. */
    UNREADABLE_MS = 1000, /* After our own side could not be read, the chunk is asked for again. */
    REFUSED_MS = 2000,    /* One that refused is asked again after that. */
    TOLD_MS = 10000,      /* Between lines of progress. */
    ALONE_MS = 1000,      /* Without an operation for so long there are no clients. */
    OWN_KEYS_TIMES = 4,   /* The keys of a chunk. */
    OWN_BYTES_MAX = 4 * 1024 * 1024,
};

void transfer_chunk_release(struct transfer *transfer)
{
    if (transfer->chunk != NULL) {
        arena_release(&transfer->arena);
        mem_free(transfer->keys);
    }
    transfer->chunk = NULL;
    transfer->keys = NULL;
    transfer->keys_count = transfer->keys_capacity = transfer->at = transfer->chunk_at = 0;
    transfer->scanning = transfer->scan_waits = transfer->rests = false;
}

struct transfer *transfer_of(struct quorum *quorum, uint64_t ask)
{
    return map_get(&quorum->syncs, ask);
}

static void ask(struct quorum *quorum, struct transfer *transfer)
{
    (void)map_remove(&quorum->syncs, transfer->ask);
    transfer->ask = SYNC_ID | ++quorum->sync_next;
    (void)map_set(&quorum->syncs, transfer->ask, transfer);
    transfer->asking = true;
    transfer->asked_ns = quorum->now.ns;
    quorum->stats.sync_chunks_again += transfer->again;
    transfer->again = true;
    struct message message = {
        .type = MESSAGE_SYNC_ASK,
        .partition = transfer->partition,
        .request = transfer->ask,
        .key = buf_bytes(&transfer->cursor),
        .store_epoch = quorum->members[quorum->options.self].epoch,
        .truncated = syncing_forgot(quorum, transfer->partition),
    };
    send_message(quorum, transfer->sender, &message);
}

static void transfer_done(struct quorum *quorum, struct transfer *transfer)
{
    uint16_t partition = transfer->partition;

    moving_joined(quorum, transfer);
    syncing_end(quorum, partition);
    store_checkpoint(quorum, partition);
    sweep_look_again(quorum, partition); /* Residual dots that the clock covers now. */
}

/* Our own keys of the chunk's range. Keys that change from here on are noted. */
static void scan_own(struct quorum *quorum, struct transfer *transfer)
{
    const struct quorum_io *io = &quorum->options.io;
    uint32_t partitions = quorum->options.partitions_count;
    uint32_t first = slot_partition_first(transfer->partition, partitions);
    uint32_t end = first + SLOTS_COUNT / partitions;
    struct bytes from = key_at_slot(&quorum->step, first), to = {NULL, 0};
    uint8_t *next = arena_alloc_zero(&quorum->step, transfer->cursor.size + 1);

    if (transfer->cursor.size > 0) {
        memcpy(next, transfer->cursor.data, transfer->cursor.size);
        from = (struct bytes){next, transfer->cursor.size + 1};
    }
    if (!transfer->chunk->complete) {
        uint8_t *behind = arena_alloc_zero(&quorum->step, transfer->chunk->key.size + 1);
        memcpy(behind, transfer->chunk->key.data, transfer->chunk->key.size);
        to = (struct bytes){behind, transfer->chunk->key.size + 1};
    } else if (end < SLOTS_COUNT) {
        to = key_at_slot(&quorum->step, end);
    }
    transfer->scanning = true;
    transfer->scan_waits = false;
    /* The question's number is the scan's: questions and scans of ours never meet. */
    io->scan(io->context, transfer->ask, from, to,
             OWN_KEYS_TIMES * quorum->options.transfer_chunk_keys, OWN_BYTES_MAX);
}

bool transfer_step(struct quorum *quorum, struct transfer *transfer)
{
    const struct partition *partition = &quorum->partitions[transfer->partition];
    uint64_t waited_ns = quorum->now.ns - transfer->asked_ns;

    if (quorum->durable < quorum->moves[transfer->partition].log_floor &&
        !MUTANT(checkpoint_unsynced)) {
        quorum->sync_waits = true; /* A power failure could still bring back the clock. */
        return true;
    }
    if (transfer->reason == SYNC_DROPPING) {
        return leaving_step(quorum, transfer);
    }
    if (transfer->telling) {
        return healing_tell_step(quorum, transfer);
    }
    if (waited_ns > (uint64_t)REFUSED_MS * 1000000) {
        transfer->refused = 0;
    }
    if (transfer->chunk != NULL) {
        if (transfer->scan_waits && !quorum->batch_open) {
            scan_own(quorum, transfer);
        } else if (transfer->rests) {
            transfer_join_more(quorum, transfer);
        }
        return true;
    }
    if (transfer->asking && waited_ns < (uint64_t)ASK_TIMEOUT_MS * 1000000) {
        return true;
    }
    transfer->asking = false;
    bool goal = clock_covers(&partition->clock, &transfer->goal) ||
                (transfer_is_in_step(quorum, transfer->partition) && !MUTANT(sync_waits_for_lost));
    /* Where there is nobody to ask only an operator can say that it is enough. */
    unsigned needed = transfer_joins_needed(quorum, transfer);
    bool enough = needed > 0 && transfer->joined_count >= needed;
    bool ends = transfer->reason == SYNC_TRUNCATED ? goal : enough;
    if (ends && transfer_may_lose(quorum, transfer)) {
        quorum->sync_waits = true;
        return true;
    }
    if (ends) {
        transfer_done(quorum, transfer); /* What was lacking has come by other ways. */
        return false;
    }
    bool moves = transfer->reason == SYNC_JOINING || transfer->reason == SYNC_DRAINING;
    bool room = room_here(quorum, transfer->reason != SYNC_JOINING); /* Of these others have it. */
    if ((moves && quorum->paused) || !room || !transfer_choose_sender(quorum, transfer)) {
        return false;
    }
    if (quorum->now.ns < quorum->joins.until_ns) {
        quorum->sync_at_ns = MIN(quorum->sync_at_ns, quorum->joins.until_ns);
        return true;
    }
    yield_begin(&quorum->yield, &quorum->joins, quorum->now.ns);
    ask(quorum, transfer);
    return true;
}

static void tell_progress(struct quorum *quorum)
{
    uint64_t now_ns = quorum->now.ns;
    uint32_t left = quorum->syncing_count;

    eta_update(&quorum->sync_eta, now_ns, left);
    if (left > 0 && quorum->sync_began_ns == 0) {
        quorum->sync_began_ns = quorum->sync_told_ns = now_ns;
        quorum->sync_bytes_before = quorum->stats.sync_bytes;
        quorum->sync_keys_before = quorum->stats.sync_keys;
        quorum_log(quorum, 1, "full sync begins: %u partitions, which count in no quorum meanwhile",
                   left);
        return;
    }
    if (quorum->sync_began_ns == 0) {
        return;
    }
    uint64_t seconds = (now_ns - quorum->sync_began_ns) / 1000000000;
    uint64_t keys = quorum->stats.sync_keys - quorum->sync_keys_before;
    uint64_t bytes = quorum->stats.sync_bytes - quorum->sync_bytes_before;
    if (left == 0) {
        quorum->sync_began_ns = 0;
        quorum_log(quorum, 1, "full sync ends: %llu keys, %llu bytes in %llu s",
                   (unsigned long long)keys, (unsigned long long)bytes,
                   (unsigned long long)seconds);
    } else if (now_ns - quorum->sync_told_ns > (uint64_t)TOLD_MS * 1000000) {
        uint32_t eta_s = eta_seconds(&quorum->sync_eta, now_ns);
        quorum->sync_told_ns = now_ns;
        quorum_log(quorum, 1, "full sync: %u partitions left, %llu keys, %llu bytes; time left: %s",
                   left, (unsigned long long)keys, (unsigned long long)bytes,
                   eta_s == ETA_UNKNOWN ? "unknown" : arena_printf(&quorum->step, "%u s", eta_s));
    }
}

/* Chunks are sent or joined. */
static bool transfer_is_on(const struct quorum *quorum)
{
    return quorum->jobs_count + quorum->syncing_count + quorum->moving_count > 0;
}

bool quorum_is_late(const struct quorum *quorum)
{
    /* Where no client waits nobody needs to be spared. */
    return quorum->yield.requests > 0 && yield_is_late(&quorum->yield, quorum->now.ns);
}

static uint64_t work_at_ns(const struct quorum *quorum)
{
    uint64_t at_ns = transfer_send_at_ns(quorum);

    if (quorum->syncing_count + quorum->moving_count > 0 || quorum->sync_began_ns != 0) {
        at_ns = MIN(at_ns, quorum->sync_at_ns);
    }
    return at_ns;
}

uint64_t transfer_deadline_ns(const struct quorum *quorum)
{
    uint64_t at_ns = work_at_ns(quorum);

    bool beats = transfer_is_on(quorum) || quorum->yield.at_ns != 0; /* Once more when it ends. */
    return beats ? MIN(at_ns, quorum->yield.at_ns) : at_ns;
}

void transfer_on_timer(struct quorum *quorum)
{
    uint32_t partitions = quorum->options.partitions_count, active = 0;

    if (!transfer_is_on(quorum)) {
        yield_end(&quorum->yield, quorum->now.ns);
    } else if (quorum->yield.at_ns <= quorum->now.ns) {
        yield_beat(&quorum->yield, quorum->now.ns, quorum->requests.count);
        quorum->yield.alone = quorum->now.ns - quorum->asked_ns >= (uint64_t)ALONE_MS * 1000000;
    }
    if (work_at_ns(quorum) > quorum->now.ns) {
        return; /* It was only the beat. */
    }
    transfer_send_step(quorum);
    if (quorum->sync_at_ns > quorum->now.ns) {
        return;
    }
    quorum->sync_at_ns = quorum->now.ns + (uint64_t)STEP_MS * 1000000;
    for (uint32_t i = 0; i < partitions && quorum->syncing_count + quorum->moving_count > 0; i++) {
        uint32_t p = (quorum->sync_cursor + i) % partitions;
        struct transfer *transfer = quorum->partitions[p].transfer;
        if (transfer != NULL && transfer_step(quorum, transfer) && ++active == ACTIVE_MAX) {
            break;
        }
    }
    tell_progress(quorum);
}

void transfer_on_member(struct quorum *quorum, uint16_t member, bool live, bool fresh)
{
    transfer_send_on_member(quorum, member, live, fresh);
    if (live) {
        quorum->sync_at_ns = 0;
        return;
    }
    for (uint32_t p = 0; p < quorum->options.partitions_count; p++) {
        struct transfer *transfer = quorum->partitions[p].transfer;
        if (transfer != NULL && transfer->sender == member && transfer->chunk == NULL) {
            transfer->asking = false;
        }
    }
}

void transfer_on_refuse(struct quorum *quorum, uint16_t from, const struct message *refuse)
{
    struct transfer *transfer = transfer_of(quorum, refuse->request);
    unsigned count;

    if (transfer == NULL || !transfer->asking || transfer->sender != from) {
        return;
    }
    const uint16_t *sources = transfer_sources(quorum, transfer, &count);
    transfer->asking = false;
    for (unsigned i = 0; i < count; i++) {
        transfer->refused |= (uint32_t)(sources[i] == from) << i;
    }
    if (refuse->reason != REFUSE_BUSY) {
        transfer_drop_sender(transfer); /* Else two amnesiacs would wait for each other for ever. */
    }
}

/* -- A chunk comes. */

/* In order, behind the cursor, all of this partition, the last one at the end: nothing else can be
 * joined. */
static bool chunk_is_sound(const struct quorum *quorum, const struct transfer *transfer,
                           const struct message *chunk)
{
    struct bytes before = buf_bytes(&transfer->cursor);

    for (uint32_t i = 0; i < chunk->keys_count; i++) {
        if (bytes_compare(chunk->keys[i].key, before) <= 0 ||
            partition_of_key(quorum, chunk->keys[i].key) != transfer->partition) {
            return false;
        }
        before = chunk->keys[i].key;
    }
    return chunk->complete || (chunk->keys_count > 0 && bytes_equal(chunk->key, before));
}

void transfer_on_chunk(struct quorum *quorum, uint16_t from, const struct message *chunk)
{
    struct transfer *transfer = quorum->partitions[chunk->partition].transfer;

    if (transfer == NULL || !transfer->asking || transfer->ask != chunk->request ||
        transfer->sender != from || !chunk_is_sound(quorum, transfer, chunk)) {
        return;
    }
    transfer->asking = false;
    arena_init(&transfer->arena, 16 * 1024);
    transfer->chunk = message_copy(chunk, &transfer->arena);
    transfer->cut = transfer->chunk->complete ? (struct bytes){NULL, 0} : transfer->chunk->key;
    quorum->stats.sync_chunks++;
    uint64_t bytes = message_keys_bytes(chunk);
    quorum->joins.work = chunk->keys_count + bytes / 1024;
    quorum->stats.sync_bytes += bytes;
    quorum->stats.sync_bytes_of[transfer->reason] += bytes;
    if (MUTANT(sync_cursor_early)) {
        struct buf real = transfer->cursor;
        buf_init(&transfer->cursor, SIZE_MAX);
        buf_put_bytes(&transfer->cursor, transfer->cut);
        syncing_store(quorum, transfer);
        buf_release(&transfer->cursor);
        transfer->cursor = real;
    }
    if (quorum->batch_open) {
        transfer->scan_waits = true; /* The scan must see all that we hold. */
        transfer->scanning = true;
    } else {
        scan_own(quorum, transfer);
    }
}

void transfer_on_turn(struct quorum *quorum)
{
    transfer_send_turn(quorum);
    if (quorum->syncing_count + quorum->moving_count == 0) {
        return;
    }
    for (uint32_t p = 0; p < quorum->options.partitions_count; p++) {
        struct transfer *transfer = quorum->partitions[p].transfer;
        if (transfer != NULL && transfer->scan_waits) {
            quorum->sync_at_ns = 0;
        }
    }
}

void transfer_ask_later(struct quorum *quorum, struct transfer *transfer)
{
    transfer_chunk_release(transfer);
    transfer->asked_ns = quorum->now.ns - (uint64_t)(ASK_TIMEOUT_MS - UNREADABLE_MS) * 1000000;
    transfer->asking = true; /* Until that has timed out. */
}

bool transfer_on_scan(struct quorum *quorum, uint64_t id, enum err err,
                      const struct quorum_scanned *entries, size_t count, bool more)
{
    if ((id & SYNC_ID) == 0) {
        return false;
    }
    if (transfer_send_on_scan(quorum, id, err, entries, count, more)) {
        return true;
    }
    struct transfer *transfer = transfer_of(quorum, id);
    if (transfer != NULL && transfer->reason == SYNC_DROPPING && transfer->scanning) {
        leaving_on_scan(quorum, transfer, err, entries, count, more);
        return true;
    }
    if (transfer == NULL || transfer->chunk == NULL || !transfer->scanning) {
        return true;
    }
    if (err != OK) {
        quorum_log(quorum, 3, "full sync of partition %u cannot read what is here: %s",
                   transfer->partition, err_text(err));
        transfer_ask_later(quorum, transfer);
        return true;
    }
    transfer->scanning = false;
    if (more && count > 0) {
        transfer->cut = arena_copy_bytes(&transfer->arena, entries[count - 1].key);
    }
    transfer_join(quorum, transfer, entries, count);
    return true;
}
