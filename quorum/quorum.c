/* quorum/quorum.c - life cycle, recovery, time and members. */
#include "quorum/count.h"
#include "quorum/hint.h"
#include "quorum/stamp.h"

#include "ring/slot.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

enum { CLOCK_INTERVALS_MAX = 65536 };

/* Most wall clocks have been set ahead: so long they may still be set back. */
static const uint64_t LEAP_NS = 600000000000;

/* Who has just started waits so long for others to say what time it is. */
static const uint64_t HEAR_WALL_NS = 60000000000;

void quorum_reshape(struct quorum *quorum)
{
    const struct quorum_options *options = &quorum->options;

    quorum->n = options->n;
    quorum->r = options->r;
    quorum->w = options->w;
    if (quorum->owners_max < options->n) {
        quorum->n = quorum->owners_max;
        quorum->r = quorum->w = (uint8_t)(quorum->n / 2 + 1);
    }
    ASSERT(quorum->n > 0);
    ASSERT(quorum->n <= QUORUM_OWNERS_MAX);
}

/* Where the numbers of our requests begin. What we asked for in an earlier life may still be
 * answered or acknowledged, over a new connection: no number of ours may be among those. */
static uint64_t first_request(uint64_t seed)
{
    struct prng prng;

    prng_init(&prng, seed ^ 0x6e756d6265727321U);
    return prng_next(&prng) >> 3; /* The upper bits tell lists and full sync. */
}

struct quorum *quorum_new(const struct quorum_options *options)
{
    struct quorum *quorum = mem_alloc_zero(1, sizeof(*quorum));

    quorum->options = *options;
    quorum->owners_max = (uint8_t)MIN(options->members_count, QUORUM_OWNERS_MAX);
    quorum_reshape(quorum);
    arena_init(&quorum->step, 64 * 1024);
    buf_init(&quorum->scratch, SIZE_MAX);
    buf_init(&quorum->segment, SIZE_MAX);
    quorum->partitions = mem_alloc_zero(options->partitions_count, sizeof(struct partition));
    for (uint32_t i = 0; i < options->partitions_count; i++) {
        partition_init(&quorum->partitions[i]);
    }
    quorum->members = mem_alloc_zero(options->members_count, sizeof(struct member));
    moving_init(quorum);
    quorum->yield.first_ms = YIELD_SYNC_MS;
    quorum->yield.most_ms = YIELD_SYNC_MOST_MS;
    cache_init(&quorum->cache, options->cache_bytes, options->hash_seed);
    hedge_init(&quorum->hedges);
    prng_init(&quorum->prng, options->hash_seed ^ 0x9e3779b97f4a7c15U);
    quorum->request_next = MUTANT(numbers_restart) ? 0 : first_request(options->hash_seed);
    quorum->sync_next = quorum->request_next;
    quorum->hlc = options->hlc;
    quorum->sequence = 1;
    segments_init(&quorum->segments);
    map_init(&quorum->requests);
    map_init(&quorum->loads_by_id);
    map_init(&quorum->loads_by_key);
    map_init(&quorum->lists);
    map_init(&quorum->counts);
    map_init(&quorum->stamps);
    map_init(&quorum->syncs);
    heap_init(&quorum->timers);
    quorum->drain_ns = UINT64_MAX;
    list_init(&quorum->requests_free);
    sweep_init(quorum);
    hints_init(quorum);
    scrub_init(quorum);
    patrol_init(quorum);
    map_init(&quorum->unreadable);
    orphans_init(quorum);
    blobs_init(quorum);
    return quorum;
}

static void loads_release(struct quorum *quorum)
{
    MAP_FOR (i, &quorum->loads_by_id) {
        struct load *load = quorum->loads_by_id.slots[i].value;
        for (struct waiter *waiter = load->first; waiter != NULL;) {
            struct waiter *next = waiter->next;
            if (waiter->message != NULL) {
                arena_release(&waiter->arena);
            }
            mem_free(waiter);
            waiter = next;
        }
        mem_free(load);
    }
    map_release(&quorum->loads_by_id);
    map_release(&quorum->loads_by_key);
}

void quorum_free(struct quorum *quorum)
{
    loads_release(quorum);
    durable_release(quorum);
    requests_release(quorum);
    lists_release(quorum);
    counts_release(quorum);
    stamps_release(quorum);
    sweep_release(quorum);
    hints_release(quorum);
    scrub_release(quorum);
    patrol_release(quorum);
    unreadable_release(quorum);
    orphans_release(quorum);
    blobs_release(quorum);
    syncing_release(quorum);
    transfer_send_release(quorum);
    for (uint32_t i = 0; i < quorum->options.partitions_count; i++) {
        partition_release(&quorum->partitions[i]);
    }
    mem_free(quorum->partitions);
    moving_release(quorum);
    mem_free(quorum->members);
    segments_release(&quorum->segments);
    cache_release(&quorum->cache);
    map_release(&quorum->requests);
    map_release(&quorum->syncs);
    heap_release(&quorum->timers);
    buf_release(&quorum->scratch);
    buf_release(&quorum->segment);
    arena_release(&quorum->step);
    mem_free(quorum);
}

enum err quorum_recover_clock(struct quorum *quorum, uint16_t partition, struct bytes value)
{
    struct reader in = reader_of(value);

    if (partition >= quorum->options.partitions_count) {
        return ERR_MALFORMED;
    }
    struct clock *clock = &quorum->partitions[partition].clock;
    enum err err = clock_decode(clock, &in, CLOCK_INTERVALS_MAX);
    if (MUTANT(clock_base_too_high) && err == OK && clock->count > 0) {
        clock->intervals[clock->count - 1].last += 2;
    }
    return err == OK && !reader_done(&in) ? ERR_MALFORMED : err;
}

enum err quorum_recover_log(struct quorum *quorum, struct bytes key, struct bytes value)
{
    struct reader in = reader_of(value);

    if (key.size != 8) {
        return ERR_MALFORMED;
    }
    uint64_t segment = be64_at(key.data);
    while (!in.failed && reader_left(&in) > 0) {
        uint16_t partition = reader_be16(&in);
        struct dot dot = {reader_be64(&in), 0};
        dot.counter = reader_varint(&in);
        uint64_t size = reader_varint(&in);
        struct bytes name = reader_bytes(&in, (size_t)size);
        if (in.failed || partition >= quorum->options.partitions_count || dot.counter == 0 ||
            dot.counter > CLOCK_COUNTER_MAX) {
            return ERR_MALFORMED;
        }
        if (segment <= quorum->moves[partition].log_floor && !MUTANT(dropped_log_returns)) {
            continue; /* What it says was dropped since. */
        }
        (void)clock_add(&quorum->partitions[partition].clock, dot);
        if (!MUTANT(no_log_after_restart)) {
            dotlog_append(&quorum->partitions[partition].log, &quorum->segments, dot, segment,
                          name);
        }
    }
    if (in.failed) {
        return ERR_MALFORMED;
    }
    /* Segments are numbered on over restarts, so that a new one never takes an old one's place. */
    quorum->sequence = MAX(quorum->sequence, segment + 1);
    quorum->durable = quorum->sequence - 1;
    return OK;
}

void quorum_recover_sequence(struct quorum *quorum, uint64_t last)
{
    ASSERT(!quorum->batch_open);
    quorum->sequence = MAX(quorum->sequence, last + 1);
    quorum->durable = quorum->sequence - 1;
}

void quorum_set_identity(struct quorum *quorum, uint64_t actor, uint64_t hlc)
{
    quorum->options.actor = actor;
    hear_hlc(quorum, hlc);
    for (uint32_t i = 0; i < quorum->options.partitions_count && MUTANT(counter_restarts); i++) {
        struct clock *clock = &quorum->partitions[i].clock;
        uint32_t kept = 0;
        for (uint32_t j = 0; j < clock->count; j++) {
            if (clock->intervals[j].actor != actor) {
                clock->intervals[kept++] = clock->intervals[j];
            }
        }
        clock->count = kept;
    }
}

void quorum_put_meta(struct quorum *quorum, struct bytes name, const struct bytes *value)
{
    const struct quorum_io *io = &quorum->options.io;

    io->put(io->context, QUORUM_FAMILY_META, name, value);
    quorum->batch_open = true;
}

void quorum_serve(struct quorum *quorum, struct now now)
{
    quorum->now = now;
    quorum->serving = true;
    quorum->rested_ns = now.ns;
    quorum->hear_wall_until_ns = quorum->options.members_count > 1 ? now.ns + HEAR_WALL_NS : 0;
    if (quorum->depth++ == 0) {
        arena_reset(&quorum->step);
    }
    hints_drop_damaged(quorum);
    for (uint32_t p = 0; p < quorum->options.partitions_count; p++) {
        stamp_forget(quorum, (uint16_t)p);
        moving_next(quorum, (uint16_t)p);
        absence_on_start(quorum, (uint16_t)p);
        readiness_reset(quorum, (uint16_t)p, false /* wait */);
    }
    quorum->exchange_at_ns = now.ns;
    quorum->depth--;
}

/* -- Messages out. */

void send_message(struct quorum *quorum, uint16_t member, struct message *message)
{
    message->hlc = quorum->hlc;
    if (message->partition < quorum->options.partitions_count) {
        message->epoch = quorum->partitions[message->partition].epoch;
    }
    quorum->options.io.send(quorum->options.io.context, member, message);
}

/* -- Time. */

uint64_t quorum_deadline_ns(const struct quorum *quorum)
{
    uint64_t deadline = UINT64_MAX;
    struct heap_item *first = heap_first(&quorum->timers);

    if (first != NULL) {
        deadline = first->key;
    }
    if (quorum->serving) {
        deadline = MIN(deadline, repair_deadline_ns(quorum));
        deadline = MIN(deadline, sweep_deadline_ns(quorum));
        deadline = MIN(deadline, transfer_deadline_ns(quorum));
        deadline = MIN(deadline, hint_deadline_ns(quorum));
        deadline = MIN(deadline, scrub_deadline_ns(quorum));
        deadline = MIN(deadline, patrol_deadline_ns(quorum));
        deadline = MIN(deadline, blobs_deadline_ns(quorum));
    }
    deadline = MIN(deadline, count_deadline_ns(quorum));
    deadline = MIN(deadline, stamps_deadline_ns(quorum));
    return MIN(deadline, list_deadline_ns(quorum));
}

void quorum_on_timer(struct quorum *quorum, struct now now)
{
    quorum->now = now;
    if (quorum->depth++ == 0) {
        arena_reset(&quorum->step);
    }
    for (struct heap_item *item = heap_first(&quorum->timers); item != NULL && item->key <= now.ns;
         item = heap_first(&quorum->timers)) {
        heap_remove(&quorum->timers, item);
        request_on_timer(quorum, item);
    }
    list_on_timer(quorum);
    count_on_timer(quorum);
    stamps_on_timer(quorum);
    if (quorum->serving && repair_deadline_ns(quorum) <= now.ns) {
        repair_on_timer(quorum);
    }
    if (quorum->serving && sweep_deadline_ns(quorum) <= now.ns) {
        sweep_on_timer(quorum);
    }
    if (quorum->serving && transfer_deadline_ns(quorum) <= now.ns) {
        transfer_on_timer(quorum);
    }
    hint_on_timer(quorum);
    if (quorum->serving && scrub_deadline_ns(quorum) <= now.ns) {
        scrub_on_timer(quorum);
    }
    if (quorum->serving && patrol_deadline_ns(quorum) <= now.ns) {
        patrol_on_timer(quorum);
    }
    if (quorum->serving) {
        blobs_on_timer(quorum);
    }
    quorum->depth--;
}

void quorum_on_sleep(struct quorum *quorum, struct now now, uint64_t slept_ns)
{
    quorum->now = now;
    if (quorum->depth++ == 0) {
        arena_reset(&quorum->step);
    }
    quorum->woke_ns = now.ns;
    request_on_sleep(quorum, slept_ns);
    list_on_sleep(quorum, slept_ns);
    count_on_sleep(quorum, slept_ns);
    stamps_on_sleep(quorum, slept_ns);
    blobs_on_sleep(quorum, slept_ns);
    readiness_on_sleep(quorum, slept_ns);
    quorum->depth--;
}

/* -- Members. */

static void member_changed(struct quorum *quorum, uint16_t member, bool live, bool fresh)
{
    if (fresh) {
        quorum->members[member].lag.known = false; /* It may have another clock: a new machine's. */
    }
    if (live) {
        epochs_tell(quorum, member); /* Before any answer or ack. */
        blobs_on_member(quorum, member, fresh);
        scrub_on_return(quorum, member, fresh);
        readiness_on_live(quorum, member);
    }
    repair_on_member(quorum, member, live);
    request_on_member(quorum, member, live, fresh);
    drain_on_member(quorum);
    list_on_member(quorum, member, live);
    count_on_member(quorum, member, live);
    stamps_on_member(quorum, member, live);
    transfer_on_member(quorum, member, live, fresh);
    hint_on_member(quorum, member, live, fresh);
}

void quorum_on_member(struct quorum *quorum, struct now now, uint16_t member, enum reach reach,
                      bool fresh)
{
    struct member *it = &quorum->members[member];
    bool live = reach == REACH_LIVE, changed = it->live != live;

    quorum->now = now;
    ASSERT(member < quorum->options.members_count);
    if (!changed && it->silent == (reach == REACH_SILENT)) {
        return;
    }
    if (quorum->depth++ == 0) {
        arena_reset(&quorum->step);
    }
    it->live = live;
    it->silent = reach == REACH_SILENT;
    if (changed) {
        member_changed(quorum, member, live, fresh);
    } else if (reach == REACH_GONE) { /* It was silent. */
        transfer_send_on_member(quorum, member, false, false);
    }
    patience_on_member(quorum);
    quorum->depth--;
}

/* -- Small questions. */

void quorum_log(struct quorum *quorum, int level, const char *format, ...)
{
    char text[512];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    quorum->options.io.log(quorum->options.io.context, level, text);
}

uint16_t partition_of_key(const struct quorum *quorum, struct bytes key)
{
    return slot_partition(key_slot(key), quorum->options.partitions_count);
}

void hear_hlc(struct quorum *quorum, uint64_t hlc)
{
    if (!MUTANT(hlc_falls)) {
        quorum->hlc = MAX(quorum->hlc, hlc);
    }
}

void quorum_hear_hlc(struct quorum *quorum, uint64_t hlc)
{
    hear_hlc(quorum, hlc);
}

void quorum_hear_wall(struct quorum *quorum, struct now now, int64_t common_ms)
{
    int64_t told_ms = common_ms - (int64_t)(now.ns / 1000000);
    bool leaps = quorum->common_wall_ms != 0 &&
                 told_ms - quorum->common_wall_ms > quorum->options.max_clock_drift_ms;

    quorum->leapt_ns = !leaps ? 0 : quorum->leapt_ns != 0 ? quorum->leapt_ns : now.ns;
    if (!leaps || now.ns - quorum->leapt_ns >= LEAP_NS || MUTANT(leap_believed)) {
        quorum->common_wall_ms = told_ms;
    }
}

int64_t quorum_wall_ms(const struct quorum *quorum)
{
    int64_t common_ms = quorum->common_wall_ms + (int64_t)(quorum->now.ns / 1000000);
    int64_t ahead_ms = quorum->now.wall_ms - common_ms;
    /* The clock of a machine that comes back may be hours ahead: until others have told, it is
     * 1970, and no value's time is over. */
    bool untold = quorum->common_wall_ms == 0 && quorum->now.ns < quorum->hear_wall_until_ns &&
                  !MUTANT(start_by_own);
    bool far =
        (quorum->common_wall_ms != 0 || untold) && ahead_ms > quorum->options.max_clock_drift_ms;

    return far && !MUTANT(expiry_by_own) ? common_ms : quorum->now.wall_ms;
}

uint64_t quorum_sequence(const struct quorum *quorum)
{
    return quorum->sequence;
}

uint64_t quorum_hlc(const struct quorum *quorum)
{
    return quorum->hlc;
}

bool quorum_member_live(const struct quorum *quorum, uint16_t member)
{
    return member == quorum->options.self || quorum->members[member].live;
}

void quorum_effective(const struct quorum *quorum, uint8_t *n, uint8_t *r, uint8_t *w)
{
    *n = quorum->n;
    *r = quorum->r;
    *w = quorum->w;
}

uint32_t quorum_hoping(const struct quorum *quorum)
{
    return quorum->hoping_count;
}

bool quorum_idle(const struct quorum *quorum)
{
    return quorum->requests.count == 0 && quorum->loads_count == 0 &&
           quorum->durable_waiting == 0 && quorum->lists.count == 0 && quorum->counts.count == 0 &&
           quorum->stamps.count == 0;
}

const struct clock *quorum_clock(const struct quorum *quorum, uint16_t partition)
{
    return &quorum->partitions[partition].clock;
}
