/* quorum/moving.c - the owners of partitions change while they serve: model/move_model.py.
 *
 *      joint epoch     a new owner:  SYNC_JOINING, the full states of enough old ones
 *      next epoch      an owner:     SYNC_DRAINING, the full state of each that leaves
 *                      a leaver:     keeps what it has until all owners have said so,
 *                                    then SYNC_DROPPING (leaving.c)
 *
 * Joining and draining vnodes answer and acknowledge: in a joint epoch the old owners know all that
 * counts, and what is joined twice changes nothing. An epoch is durable with the batch that is open
 * when it is learnt, so before any answer that was given under it. */
#include "quorum/hint.h"
#include "quorum/stamp.h"

#include "base/coverage.h"

#include <string.h>

/* -- What is known of the owners. */

/* The new owners first, in order of preference, then the old ones that are none of them. */
static void holders_fill(struct quorum *quorum, uint16_t partition)
{
    const struct owners *owners = &quorum->owners[partition];
    struct holders *holders = &quorum->holders[partition];

    quorum->newest_epoch = MAX(quorum->newest_epoch, owners->epoch);
    *holders = (struct holders){.self = -1};
    for (unsigned i = 0; i < owners->new.count; i++) {
        holders->members[i] = owners->new.members[i];
    }
    holders->count = owners->new.count;
    holders->new = (uint16_t)((1U << holders->count) - 1);
    for (unsigned i = 0; i < owners->old.count; i++) {
        int place = owner_set_index(&owners->new, owners->old.members[i]);
        if (place < 0) {
            place = holders->count++;
            holders->members[place] = owners->old.members[i];
        }
        holders->old |= (uint16_t)(1U << place);
    }
    const struct owner_set *knowing = owners_knowing(owners);
    for (int i = 0; i < holders->count; i++) {
        if (holders->members[i] == quorum->options.self) {
            holders->self = (int8_t)i;
        }
        int place = owner_set_index(knowing, holders->members[i]);
        bool lost = place >= 0 && (owners->lost >> place & 1) != 0 && !MUTANT(lost_awaited);
        holders->lost |= (uint16_t)(lost << i);
    }
}

/* Before any configuration was chosen: the table that every node computes for itself. */
static void owners_from_place(struct quorum *quorum, uint16_t partition)
{
    const struct quorum_options *options = &quorum->options;
    struct owners *owners = &quorum->owners[partition];
    unsigned count;

    owners->epoch = 1;
    owners->new.count = (uint8_t)place_owners_count(options->place);
    memcpy(owners->new.members, place_owners(options->place, partition),
           owners->new.count * sizeof(owners->new.members[0]));
    owner_set_shape(&owners->new, options->n, options->r, options->w);
    const uint16_t *fallbacks = place_fallbacks(options->place, partition, &count);
    owners->fallbacks_count = (uint8_t)count;
    memcpy(owners->fallbacks, fallbacks, count * sizeof(fallbacks[0]));
    ASSERT(owners_are_sound(owners, options->members_count));
}

void quorum_begin_owners(struct quorum *quorum, uint16_t partition, const struct owners *owners)
{
    ASSERT(!quorum->serving);
    ASSERT(owners->epoch == quorum->owners[partition].epoch);
    ASSERT(owners_are_sound(owners, quorum->options.members_count));
    COVERAGE_MARK(start_during_set_n, owners->new.count != quorum->owners[partition].new.count);
    quorum->owners[partition] = *owners;
    holders_fill(quorum, partition);
}

void moving_init(struct quorum *quorum)
{
    uint32_t partitions = quorum->options.partitions_count;

    _Static_assert((int)OWNERS_FALLBACKS_MAX >= (int)PLACE_FALLBACKS_MAX, "all of them fit");
    quorum->holders = mem_alloc_zero(partitions, sizeof(quorum->holders[0]));
    quorum->owners = mem_alloc_zero(partitions, sizeof(quorum->owners[0]));
    quorum->moves = mem_alloc_zero(partitions, sizeof(quorum->moves[0]));
    parking_init(&quorum->fenced);
    quorum->owners_changed = 0U - 64U; /* Long ago. */
    quorum->owners_changes = 1;
    for (uint32_t p = 0; p < partitions; p++) {
        owners_from_place(quorum, (uint16_t)p);
        holders_fill(quorum, (uint16_t)p);
    }
}

void moving_release(struct quorum *quorum)
{
    parking_release(&quorum->fenced);
    mem_free(quorum->moves);
    mem_free(quorum->holders);
    mem_free(quorum->owners);
}

const struct owners *quorum_owners(const struct quorum *quorum, uint16_t partition)
{
    ASSERT(partition < quorum->options.partitions_count);
    return &quorum->owners[partition];
}

bool quorum_partition_reachable(const struct quorum *quorum, uint16_t partition)
{
    const struct owners *owners = &quorum->owners[partition];
    const struct holders *holders = &quorum->holders[partition];
    unsigned live = 0, live_old = 0;

    for (unsigned i = 0; i < holders->count; i++) {
        bool ready = owner_ready(quorum, partition, i);
        live += ready && (holders->new >> i & 1) != 0;
        live_old += ready && (holders->old >> i & 1) != 0;
    }
    return live >= MAX(owners->new.r, owners->new.w) &&
           live_old >= MAX(owners->old.r, owners->old.w);
}

/* -- What survives a crash. */

enum { MOVE_FORMAT = 1 };

static void put_members(struct buf *out, const uint16_t *members, unsigned count)
{
    buf_put_u8(out, (uint8_t)count);
    for (unsigned i = 0; i < count; i++) {
        buf_put_be16(out, members[i]);
    }
}

static void put_set(struct buf *out, const struct owner_set *set)
{
    buf_put_u8(out, set->r);
    buf_put_u8(out, set->w);
    put_members(out, set->members, set->count);
}

/* format u8, epoch u64, both sets (r u8, w u8, count u8, members u16), leaving, joined epoch u64,
 * drained, keeps u8, log floor u64, actor and counter of the last dot issued before. */
void moving_store(struct quorum *quorum, uint16_t partition)
{
    const struct owners *owners = &quorum->owners[partition];
    const struct move *move = &quorum->moves[partition];
    uint8_t name[3] = {'o'};
    struct buf value;

    be16_set(name + 1, partition);
    buf_init(&value, SIZE_MAX);
    buf_put_u8(&value, MOVE_FORMAT);
    buf_put_be64(&value, owners->epoch);
    put_set(&value, &owners->old);
    put_set(&value, &owners->new);
    put_members(&value, owners->leaving, owners->leaving_count);
    buf_put_be64(&value, move->joined_epoch);
    put_members(&value, move->drained, move->drained_count);
    buf_put_u8(&value, move->keeps);
    buf_put_be64(&value, move->log_floor);
    buf_put_be64(&value, quorum->partitions[partition].issued.actor);
    buf_put_be64(&value, quorum->partitions[partition].issued.counter);
    store_put_meta(quorum, (struct bytes){name, sizeof(name)}, buf_bytes(&value));
    buf_release(&value);
}

static uint8_t get_members(struct reader *in, uint16_t *members, unsigned count_max)
{
    uint8_t count = reader_u8(in);

    in->failed = in->failed || count > count_max;
    for (unsigned i = 0; i < count && !in->failed; i++) {
        members[i] = reader_be16(in);
    }
    return in->failed ? 0 : count;
}

static void get_set(struct reader *in, struct owner_set *set)
{
    set->r = reader_u8(in);
    set->w = reader_u8(in);
    set->count = get_members(in, set->members, OWNERS_SET_MAX);
}

enum err quorum_recover_owners(struct quorum *quorum, uint16_t index, struct bytes value)
{
    struct reader in = reader_of(value);
    struct owners owners = {0};
    struct move move = {0};

    if (index >= quorum->options.partitions_count) {
        return ERR_MALFORMED;
    }
    if (reader_u8(&in) != MOVE_FORMAT) {
        return ERR_UNSUPPORTED;
    }
    owners.epoch = reader_be64(&in);
    get_set(&in, &owners.old);
    get_set(&in, &owners.new);
    owners.leaving_count = get_members(&in, owners.leaving, OWNERS_LEAVING_MAX);
    move.joined_epoch = reader_be64(&in);
    move.drained_count = get_members(&in, move.drained, OWNERS_LEAVING_MAX);
    move.keeps = reader_u8(&in) != 0;
    move.log_floor = reader_be64(&in);
    struct dot issued = {reader_be64(&in), 0};
    issued.counter = reader_be64(&in);
    if (!reader_done(&in) || !owners_are_sound(&owners, quorum->options.members_count)) {
        return ERR_MALFORMED;
    }
    quorum->owners[index] = owners; /* Its fallbacks are told anew. */
    quorum->moves[index] = move;
    quorum->partitions[index].epoch = owners.epoch;
    quorum->partitions[index].issued = issued;
    holders_fill(quorum, index);
    return OK;
}

/* -- Joining. */

static bool is_new(const struct quorum *quorum, uint16_t partition)
{
    const struct holders *holders = &quorum->holders[partition];

    return holders->self >= 0 && (holders->new >> holders->self & 1) != 0;
}

static bool is_old(const struct quorum *quorum, uint16_t partition)
{
    const struct holders *holders = &quorum->holders[partition];

    return holders->self >= 0 && (holders->old >> holders->self & 1) != 0;
}

/* Every write quorum of the old owners met one of so many, and every read quorum that can still be
 * filled: so no read of before goes on beside writes of the new owners. Who is one of them joins
 * nobody, unless the sets differ in size, R or W: then it has seen too little as well. */
unsigned moving_joins_needed(const struct quorum *quorum, uint16_t partition)
{
    const struct owner_set *old = &quorum->owners[partition].old;
    const struct owner_set *new = &quorum->owners[partition].new;
    bool alike = old->count == new->count && old->r == new->r && old->w == new->w;

    if (old->count == 0 || !is_new(quorum, partition) || (alike && is_old(quorum, partition))) {
        return 0;
    }
    int lost = __builtin_popcount(quorum->owners[partition].lost);
    int unread = old->count - old->r - lost;
    unsigned most = (unsigned)MAX(old->count - old->w, unread) + 1;
    return MUTANT(sync_one) ? 1 : most - is_old(quorum, partition);
}

static bool must_join(const struct quorum *quorum, uint16_t partition)
{
    return quorum->moves[partition].joined_epoch != quorum->owners[partition].epoch &&
           moving_joins_needed(quorum, partition) > 0;
}

bool moving_joins_anew(const struct quorum *quorum, uint16_t partition)
{
    return quorum->owners[partition].old.count > 0 && !is_old(quorum, partition) &&
           must_join(quorum, partition);
}

void moving_joined(struct quorum *quorum, const struct transfer *transfer)
{
    struct move *move = &quorum->moves[transfer->partition];

    if (quorum->owners[transfer->partition].old.count > 0 && transfer->reason != SYNC_TRUNCATED &&
        transfer->reason != SYNC_DRAINING) {
        move->joined_epoch = quorum->owners[transfer->partition].epoch;
        move->joined_sequence = quorum->sequence;
        moving_store(quorum, transfer->partition);
    }
}

bool quorum_joined(const struct quorum *quorum, uint16_t partition)
{
    return is_new(quorum, partition) && !syncing(quorum, partition) &&
           !must_join(quorum, partition) &&
           quorum->moves[partition].joined_sequence <= quorum->durable;
}

/* -- Draining. */

bool moving_has_drained(const struct quorum *quorum, uint16_t partition, uint16_t leaver)
{
    const struct move *move = &quorum->moves[partition];

    for (unsigned i = 0; i < move->drained_count; i++) {
        if (move->drained[i] == leaver) {
            return true;
        }
    }
    return false;
}

static bool must_drain(const struct quorum *quorum, uint16_t partition)
{
    const struct owners *owners = &quorum->owners[partition];

    for (unsigned i = 0; i < owners->leaving_count; i++) {
        if (!moving_has_drained(quorum, partition, owners->leaving[i])) {
            return true;
        }
    }
    return false;
}

static void tell_drained(struct quorum *quorum, uint16_t partition, uint16_t leaver)
{
    struct message message = {.type = MESSAGE_SYNC_ASK, .partition = partition, .complete = true};

    send_when_durable(quorum, leaver, &message, sequence_now(quorum));
}

void moving_drained(struct quorum *quorum, uint16_t partition, uint16_t leaver)
{
    struct move *move = &quorum->moves[partition];

    if (owners_leaves(&quorum->owners[partition], leaver) &&
        !moving_has_drained(quorum, partition, leaver)) {
        move->drained[move->drained_count++] = leaver;
        moving_store(quorum, partition);
        tell_drained(quorum, partition, leaver);
    }
}

bool moving_keeps_tombstones(const struct quorum *quorum, uint16_t partition)
{
    return quorum->owners[partition].leaving_count > 0 && !MUTANT(forget_undrained);
}

void moving_tell(struct quorum *quorum, uint16_t partition)
{
    const struct move *move = &quorum->moves[partition];

    for (unsigned i = 0; i < move->drained_count; i++) {
        if (quorum_member_live(quorum, move->drained[i])) {
            tell_drained(quorum, partition, move->drained[i]);
        }
    }
}

void moving_on_drained(struct quorum *quorum, uint16_t from, uint16_t partition)
{
    const struct holders *holders = &quorum->holders[partition];
    struct move *move = &quorum->moves[partition];
    int owner = owner_index(quorum, partition, from);

    if (owner < 0 || !move->keeps) {
        return;
    }
    move->holders |= (uint16_t)(1U << owner);
    if (move->holders == (holders->new | holders->old)) {
        leaving_begin(quorum, partition);
    }
}

bool quorum_drained(const struct quorum *quorum, uint16_t partition)
{
    const struct move *move = &quorum->moves[partition];

    return quorum->holders[partition].self < 0 && !move->keeps &&
           move->dropped_sequence <= quorum->durable;
}

void moving_next(struct quorum *quorum, uint16_t partition)
{
    if (!quorum->serving || quorum->partitions[partition].transfer != NULL) {
        return;
    }
    if (quorum->holders[partition].self < 0) {
        bool waits = owners_leaves(&quorum->owners[partition], quorum->options.self);
        if (quorum->moves[partition].keeps && (!waits || MUTANT(no_drain))) {
            leaving_begin(quorum, partition); /* Given up: nobody will ask for it any more. */
        }
    } else if (must_join(quorum, partition)) {
        syncing_begin(quorum, partition, SYNC_JOINING);
    } else if (must_drain(quorum, partition)) {
        syncing_begin(quorum, partition, SYNC_DRAINING);
    }
}

/* -- Changes. */

void quorum_set_members(struct quorum *quorum, struct now now, uint16_t members_count)
{
    uint16_t before = quorum->options.members_count;

    quorum->now = now;
    ASSERT(members_count >= before);
    if (members_count > before) {
        hints_set_members(quorum, members_count);
        quorum->members = mem_resize(quorum->members, members_count * sizeof(struct member));
        memset(quorum->members + before, 0, (members_count - before) * sizeof(struct member));
        quorum->options.members_count = members_count;
    }
}

void quorum_set_shape(struct quorum *quorum, uint8_t n, uint8_t r, uint8_t w, uint8_t owners_max)
{
    ASSERT(r <= n);
    ASSERT(w <= n);
    ASSERT(owners_max > 0);
    quorum->owners_max = owners_max;
    quorum->options.n = n;
    quorum->options.r = r;
    quorum->options.w = w;
    quorum_reshape(quorum);
}

uint64_t quorum_newest_epoch(const struct quorum *quorum)
{
    return quorum->newest_epoch;
}

void quorum_set_paused(struct quorum *quorum, bool paused)
{
    if (quorum->paused && !paused) {
        quorum->sync_at_ns = 0; /* Go on at once. */
    }
    quorum->paused = paused;
}

/* Members only ever go from `leaving` within one epoch, whatever order the news come in. */
static void leaving_shrink(struct quorum *quorum, uint16_t partition, const struct owners *told)
{
    struct owners *known = &quorum->owners[partition];
    uint8_t kept = 0;

    for (unsigned i = 0; i < known->leaving_count; i++) {
        if (owners_leaves(told, known->leaving[i])) {
            known->leaving[kept++] = known->leaving[i];
        }
    }
    if (kept == known->leaving_count) {
        return;
    }
    known->leaving_count = kept;
    quorum->partitions[partition].tombstones_due = true;
    moving_store(quorum, partition);
    struct transfer *transfer = quorum->partitions[partition].transfer;
    if (transfer != NULL && transfer->reason == SYNC_DRAINING) {
        syncing_on_owners(quorum, partition);
    }
    moving_next(quorum, partition);
}

/* Nobody owns a partition alone before it has said, durably, that it has joined the old owners. So
 * who knows nothing of that, and whose disk has lost something before, has lost that, too. */
static bool has_forgotten(const struct quorum *quorum, uint16_t partition,
                          const struct holders *before)
{
    return quorum_epoch_of(quorum, quorum->options.self) > 0 && before->self < 0 &&
           is_new(quorum, partition) && quorum->owners[partition].old.count == 0 &&
           !MUTANT(owner_unawares);
}

static void owners_change(struct quorum *quorum, uint16_t index, const struct owners *owners)
{
    struct partition *partition = &quorum->partitions[index];
    struct move *move = &quorum->moves[index];
    struct holders before = quorum->holders[index];

    quorum->owners[index] = *owners;
    partition->epoch = owners->epoch;
    holders_fill(quorum, index);
    for (unsigned i = 0; i < PARTITION_OWNERS_MAX; i++) {
        partition_unsee(partition, i); /* Reports count for one set of owners. */
        partition->seen_missing_since_ns[i] = 0;
    }
    partition->others_syncing = partition->others_forgot = 0;
    partition->truncated_by = partition->reports_changed = partition->readiness.covered = 0;
    partition->tombstones_due = true;
    dotlog_look_again(&partition->log);
    move->drained_count = 0;
    move->holders = 0;
    bool had = before.self >= 0 && quorum_sync_reason(quorum, index) != SYNC_DROPPING;
    move->keeps = quorum->holders[index].self < 0 && (had || move->keeps);
    quorum->owners_changed = quorum->exchanges;
    quorum->owners_changes++;
    quorum->exchange_at_ns = MIN(quorum->exchange_at_ns, quorum->now.ns);
    if (before.self < 0) { /* What went from others had been here, too, as long as we own it. */
        stamp_forget(quorum, index);
    }
    syncing_on_owners(quorum, index);
    unreadable_on_owners(quorum, index);
    if (has_forgotten(quorum, index, &before)) {
        syncing_forget_clock(quorum, index);
        syncing_begin(quorum, index, SYNC_AMNESIAC);
    }
    scrub_on_owners(quorum, index);
    settle_again(quorum);
    moving_store(quorum, index);
    moving_next(quorum, index);
    follow_owners(quorum, index, &before);
    fence_open(quorum, index);
}

void quorum_set_owners(struct quorum *quorum, struct now now, uint16_t partition,
                       const struct owners *owners)
{
    struct owners *known = &quorum->owners[partition];

    quorum->now = now;
    ASSERT(partition < quorum->options.partitions_count);
    ASSERT(owners_are_sound(owners, quorum->options.members_count));
    if (quorum->depth++ == 0) {
        arena_reset(&quorum->step);
    }
    if (owners->epoch > known->epoch) {
        owners_change(quorum, partition, owners);
    } else if (owners->epoch == known->epoch) {
        leaving_shrink(quorum, partition, owners);
        known->fallbacks_count = owners->fallbacks_count;
        memcpy(known->fallbacks, owners->fallbacks, sizeof(known->fallbacks));
        if (known->lost != owners->lost) {
            known->lost = owners->lost;
            holders_fill(quorum, partition);
            /* Who was being filled when it died will not be whole any more. */
            quorum->partitions[partition].others_forgot &= ~quorum->holders[partition].lost;
        }
    }
    quorum->depth--;
}
