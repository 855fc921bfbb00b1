/* quorum/scrub.c - are the replicas the same? Content hashes per slot, compared between owners.
 *
 * Of every slot a sum over its keys of a hash of what is alive: key, dot, timestamp, expiry, kind,
 * value. Tombstones and residual dots are left out: owners collect them at different times. With
 * equal clocks and nothing about to expire all owners have the same sums, and what has no time to
 * live is the same whatever the time; where one owner's differs
 * from what more than half of them agree on, twice, that one is damaged: a record of it vanished,
 * or an old one came back. It knows by comparing itself, and nobody else decides for it.
 *
 * Wall clocks may be minutes apart, and what expires goes first where the clock is ahead. So
 * question and answer say what time it is, and what has expired by the latest of these clocks, or
 * is about to, is not compared. That clock may have been set back since: the hybrid clock, which
 * all hear of and no restart takes back, is never behind the time at which something expired.
 *
 *      READY --a record is unreadable or has changed, or its slot is the odd one out--> DAMAGED -->
 * READY
 *
 * How it is healed, and when: quorum/healing.c. */
#include "quorum/state.h"

#include "base/hash.h"
#include "quorum/damage.h"
#include "ring/slot.h"

#include <string.h>

enum {
    FIRST_MS = 30000,     /* After a start. */
    COMPARE_MS = 1000,    /* Between partitions. */
    AGAIN_MS = 30000,     /* Before one that was alike is looked at again, where there are few. */
    COMPARE_BUSY_MS = 20, /* The same while clients wait for RF.VERIFY. */
    CONFIRM_MS = 5000,    /* Between two looks at a slot that differs. */
    TORN_MS = 10000,      /* Until the others have looked as well: see quorum/damage.h. */
    RETRY_HEAL_MS = 4000, /* Doubled each time, up to half a minute: something may not be mended. */
    RETRY_DOUBLED_MAX = 3,
};

void scrub_init(struct quorum *quorum)
{
    struct scrub *scrub = mem_alloc_zero(1, sizeof(*scrub));

    scrub->sums = mem_alloc_zero(SLOTS_COUNT, sizeof(scrub->sums[0]));
    scrub->written = mem_alloc_zero(SLOTS_COUNT, sizeof(scrub->written[0]));
    scrub->unsure = mem_alloc_zero(SLOTS_COUNT, sizeof(scrub->unsure[0]));
    scrub->suspects = mem_alloc_zero(quorum->options.partitions_count, sizeof(scrub->suspects[0]));
    scrub->verdicts = mem_alloc_zero(SLOTS_COUNT, sizeof(scrub->verdicts[0]));
    quorum->scrub = scrub;
}

void scrub_release(struct quorum *quorum)
{
    struct scrub *scrub = quorum->scrub;

    for (unsigned i = 0; i < QUORUM_OWNERS_MAX; i++) {
        mem_free(scrub->told[i]);
    }
    mem_free(scrub->sums);
    mem_free(scrub->written);
    mem_free(scrub->unsure);
    mem_free(scrub->suspects);
    mem_free(scrub->verdicts);
    mem_free(scrub);
}

/* -- Content. */

struct content scrub_content(struct bytes key, const struct object *object)
{
    struct content content = {0};
    uint64_t name = 0;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind == VERSION_TOMBSTONE || version->kind == VERSION_CLEAR) {
            continue;
        }
        name = name == 0 ? hash_xxh3(key) : name;
        uint64_t parts[6] = {name,
                             version->dot.actor,
                             version->dot.counter,
                             version->timestamp,
                             (uint64_t)version->expiry_ms,
                             (uint64_t)version->kind << 8 | version->flags};
        struct bytes head = {(const uint8_t *)parts, sizeof(parts)};
        uint64_t hash = hash_seeded(version->payload, hash_xxh3(head));
        content.all += hash;
        content.lasting += version->expiry_ms == 0 ? hash : 0;
    }
    return content;
}

void scrub_count(struct quorum *quorum, struct bytes key, struct content content, int sign)
{
    struct content *sum = &quorum->scrub->sums[key_slot(key)];
    uint64_t more = sign > 0 ? content.all : 0 - content.all;

    sum->all += more;
    quorum->scrub->sums_all += more;
    sum->lasting += sign > 0 ? content.lasting : 0 - content.lasting;
}

bool scrub_slot_is_empty(const struct quorum *quorum, struct bytes key)
{
    uint16_t slot = key_slot(key);

    return quorum->scrub->proven && quorum->scrub->sums[slot].all == 0 &&
           !quorum->scrub->unsure[slot];
}

void scrub_ahead(const struct quorum *quorum, struct bytes key)
{
    if (key.size >= 2) {
        mem_ahead(&quorum->scrub->sums[be16_at(key.data) % SLOTS_COUNT], sizeof(struct content));
    }
}

/* What sums_of returns is so long. */
static size_t sums_size(const struct quorum *quorum)
{
    return SLOTS_COUNT / quorum->options.partitions_count * DAMAGE_SLOT_SIZE + DAMAGE_KEYS_SIZE;
}

/* How many keys the partition has; then per slot what can be compared just now, and the sums. By
 * the latest clock of those who compare, something may have expired elsewhere that is still here.
 */
static struct bytes sums_of(struct quorum *quorum, uint16_t partition, int64_t latest_ms)
{
    const struct scrub *scrub = quorum->scrub;
    uint32_t slots = SLOTS_COUNT / quorum->options.partitions_count;
    uint32_t first = slot_partition_first(partition, quorum->options.partitions_count);
    struct key_counts counts;
    uint64_t all = 0;
    uint8_t *bytes = arena_alloc(&quorum->step, sums_size(quorum));
    uint8_t *comparable = arena_alloc(&quorum->step, slots);

    sweep_counts(quorum, partition, &counts);
    for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
        all += counts.keys[d];
    }
    be64_set(bytes, all);

    sweep_comparable(quorum, first, first + slots, latest_ms, comparable);
    for (uint32_t i = 0; i < slots; i++) {
        uint8_t *at = bytes + DAMAGE_KEYS_SIZE + i * DAMAGE_SLOT_SIZE;
        at[0] = scrub->unsure[first + i] ? DAMAGE_NONE : comparable[i];
        be64_set(at + 1, scrub->sums[first + i].all);
        be64_set(at + 9, scrub->sums[first + i].lasting);
    }
    return (struct bytes){bytes, sums_size(quorum)};
}

/* -- Damage. */

void scrub_damage(struct quorum *quorum, uint16_t partition, const char *what)
{
    struct suspect *suspect = &quorum->scrub->suspects[partition];

    if (suspect->damaged || !transfer_has_others(quorum, partition) ||
        quorum_sync_reason(quorum, partition) == SYNC_DAMAGED ||
        owner_index(quorum, partition, quorum->options.self) < 0) {
        return;
    }
    suspect->damaged = true;
    quorum->scrub->damaged_count++;
    scrub_again(quorum);
    quorum->stats.scrub_damaged++;
    quorum_log(quorum, 2,
               "partition %u is damaged here and will be healed from its other owners: %s",
               partition, what);
}

void scrub_unreadable(struct quorum *quorum, struct bytes key)
{
    if (!key_is_placed(key)) {
        return;
    }
    uint16_t partition = partition_of_key(quorum, key);
    if (quorum_sync_reason(quorum, partition) == SYNC_DROPPING ||
        (quorum->holders[partition].self < 0 && !quorum->moves[partition].keeps)) {
        /* It is being deleted, or was: nobody would ever give it up. The first pass misses it. */
        quorum->scrub->content_known = quorum->scrub->content_known && sweep_has_counted(quorum);
        return;
    }
    unreadable_add(quorum, key);
    scrub_damage(quorum, partition, "a record is unreadable");
}

void scrub_again(struct quorum *quorum)
{
    if (quorum->scrub->damaged_count + quorum->scrub->doubted_count > 0) {
        quorum->scrub->at_ns = MAX(quorum->now.ns, (uint64_t)1);
    }
}

void scrub_on_return(struct quorum *quorum, uint16_t member, bool fresh)
{
    for (uint32_t p = 0; p < quorum->options.partitions_count; p++) {
        if (owner_index(quorum, (uint16_t)p, member) >= 0) {
            quorum->scrub->suspects[p].not_before_ns = 0;
        }
    }
    if (fresh) {
        doubt_on_return(quorum);
    }
    scrub_again(quorum);
}

void scrub_whole(struct quorum *quorum, uint16_t partition)
{
    struct suspect *suspect = &quorum->scrub->suspects[partition];

    suspect->tries = 0;
    suspect->not_before_ns = 0;
    if (!suspect->damaged) {
        absence_unlook(quorum, partition);
    }
    if (suspect->damaged && !transfer_has_others(quorum, partition)) {
        suspect->damaged = false; /* What could not be read was replaced, or given up. */
        quorum->scrub->damaged_count--;
    }
}

void scrub_on_owners(struct quorum *quorum, uint16_t partition)
{
    struct scrub *scrub = quorum->scrub;
    struct suspect *suspect = &scrub->suspects[partition];

    suspect->since_ns = suspect->compared_ns = 0;
    suspect->alike = suspect->lasting_alike = suspect->torn = suspect->undecided = false;
    if (scrub->partition == partition) {
        scrub->request = 0; /* Its answers are of other owners. */
    }
    if (scrub->turn.partition == partition) {
        scrub->turn.request = 0;
    }
    bool owner = quorum->holders[partition].self >= 0;
    if (!owner) {
        absence_unlook(quorum, partition);
    }
    if (suspect->damaged && !owner) {
        suspect->damaged = false;
        scrub->damaged_count--;
    }
    if ((!owner && !quorum->moves[partition].keeps) || !transfer_has_others(quorum, partition)) {
        doubt_end(quorum, partition); /* There is nobody left to ask, or who asks. */
    }
    if (suspect->gave_up && (!owner || transfer_has_others(quorum, partition))) {
        suspect->gave_up = false;
        scrub_damage(quorum, partition, "others have what was given up");
    }
}

void scrub_heals(struct quorum *quorum, uint16_t partition)
{
    struct suspect *suspect = &quorum->scrub->suspects[partition];
    uint64_t wait_ms = (uint64_t)RETRY_HEAL_MS << suspect->tries;
    uint32_t slots = SLOTS_COUNT / quorum->options.partitions_count;

    /* The cache may hold what is on the disk no more: the sums would not follow what is saved. */
    memset(quorum->scrub->unsure + partition * slots, true, slots);

    doubt_end(quorum, partition);
    absence_unlook(quorum, partition);
    if (suspect->damaged) { /* Not when it begins anew. */
        suspect->tries = (uint8_t)MIN(suspect->tries + 1, (int)RETRY_DOUBLED_MAX);
        suspect->not_before_ns = quorum->now.ns + wait_ms * 1000000;
        suspect->damaged = false;
        suspect->since_ns = 0;
        quorum->scrub->damaged_count--;
    }
}

bool quorum_repair(struct quorum *quorum, struct now now, uint16_t partition)
{
    quorum->now = now;
    if (owner_index(quorum, partition, quorum->options.self) < 0) {
        return false;
    }
    if (!transfer_has_others(quorum, partition)) { /* What cannot be read is given up, */
        if (quorum->owners[partition].leaving_count > 0) {
            return false; /* but not while somebody who leaves may have it. */
        }
        if (quorum->depth++ == 0) {
            arena_reset(&quorum->step);
        }
        size_t given_up = unreadable_give_up(quorum, partition);
        quorum->scrub->suspects[partition].gave_up |=
            given_up > 0 && quorum->holders[partition].old != 0;
        quorum->depth--;
        return given_up > 0;
    }
    quorum->scrub->suspects[partition].not_before_ns = 0;
    scrub_damage(quorum, partition, "an operator wants it so");
    return true;
}

/* -- Comparing. */

/* The latest time that a wall clock has shown, as far as we know; SCRUB and SCRUBBED carry it. */
static uint64_t wall_told(const struct quorum *quorum)
{
    return MAX((uint64_t)MAX(quorum->now.wall_ms, (int64_t)0), quorum->hlc >> 16);
}

/* The later one of that and what a peer says. */
static int64_t wall_latest(const struct quorum *quorum, uint64_t told_ms)
{
    return (int64_t)MIN(MAX(wall_told(quorum), told_ms), (uint64_t)INT64_MAX / 2);
}

static void compare_begin(struct quorum *quorum, uint16_t partition)
{
    struct scrub *scrub = quorum->scrub;
    unsigned count;
    const uint16_t *owners = owners_of(quorum, partition, &count);

    scrub->partition = partition;
    scrub->request = SCRUB_ID | ++scrub->request_next;
    scrub->told_mask = 0;
    scrub->asked_ns = quorum->now.ns;
    scrub->latest_ms = wall_latest(quorum, 0);
    scrub->digest = clock_digest(&quorum->partitions[partition].clock);
    scrub->asked_mask = doubt_others(quorum, partition);
    int self = quorum->holders[partition].self;
    unsigned there = (unsigned)__builtin_popcount(scrub->asked_mask);
    bool all = there == count && quorum->holders[partition].old == 0;
    bool some = there > 1 && self >= 0 && (scrub->asked_mask >> self & 1) != 0 &&
                doubt_has(quorum, partition);
    if (!all && !some) {
        scrub->request = 0; /* It is compared when all owners are there. */
        return;
    }
    for (unsigned i = 0; i < count; i++) {
        if (owners[i] != quorum->options.self && (scrub->asked_mask >> i & 1) != 0) {
            struct message ask = {.type = MESSAGE_SCRUB,
                                  .partition = partition,
                                  .request = scrub->request,
                                  .position_end = wall_told(quorum),
                                  .truncated = scrub->suspects[partition].torn};
            send_message(quorum, owners[i], &ask);
        }
    }
}

/* Compare so many partitions at once, if nothing else was asked for. */
static void look_soon(struct quorum *quorum, uint32_t partition, uint32_t count)
{
    struct scrub *scrub = quorum->scrub;

    if (scrub->hurry > 0) {
        return; /* What was asked for before comes first. */
    }
    scrub->next = partition;
    scrub->hurry = count;
    scrub->at_ns = MIN(scrub->at_ns, quorum->now.ns + (uint64_t)COMPARE_BUSY_MS * 1000000);
}

void scrub_soon(struct quorum *quorum, uint32_t partition, uint32_t count)
{
    struct scrub *scrub = quorum->scrub;

    scrub->at_ns = scrub->at_ns == 0 ? UINT64_MAX : scrub->at_ns; /* Not 30 s after the start. */
    look_soon(quorum, partition, MIN(count, quorum->options.partitions_count));
    scrub->at_ns = MIN(scrub->at_ns, quorum->now.ns + (uint64_t)COMPARE_BUSY_MS * 1000000);
}

void scrub_on_ask(struct quorum *quorum, uint16_t from, const struct message *ask)
{
    struct message answer = {
        .type = MESSAGE_SCRUBBED, .partition = ask->partition, .request = ask->request};

    if (ask->complete) {
        healing_on_ask(quorum, from, ask);
        return;
    }
    if (owner_index(quorum, ask->partition, quorum->options.self) < 0) {
        answer.reason = REFUSE_NOT_OWNER;
    } else if (quorum->partitions[ask->partition].transfer != NULL) {
        answer.reason = REFUSE_SYNCING;
    } else {
        if (ask->truncated && !quorum->scrub->suspects[ask->partition].torn) {
            look_soon(quorum, ask->partition, 1); /* Who is damaged must know before one heals. */
        }
        answer.position = clock_digest(&quorum->partitions[ask->partition].clock);
        answer.position_end = wall_told(quorum);
        answer.counts = sums_of(quorum, ask->partition, wall_latest(quorum, ask->position_end));
    }
    send_message(quorum, from, &answer);
}

/* Look at every slot and note what is to be said of it. Return false when all that can be compared
 * is the same; else who is damaged is in `damage`. */
static bool compare_slots(struct quorum *quorum, unsigned count, struct damage *damage)
{
    struct scrub *scrub = quorum->scrub;
    uint32_t slots = SLOTS_COUNT / quorum->options.partitions_count;
    uint32_t first = slot_partition_first(scrub->partition, quorum->options.partitions_count);
    bool alike = true, lasting = true, differs = false;

    damage_init(damage, scrub->told, count);
    for (uint32_t slot = 0; slot < slots; slot++) {
        enum verdict verdict = damage_look(damage, slot);
        scrub->verdicts[first + slot] = (uint8_t)verdict;
        alike = alike && verdict == VERDICT_SAME;
        lasting = lasting && (verdict == VERDICT_SAME || verdict == VERDICT_LASTING);
        differs = differs || verdict == VERDICT_DIFFERS;
    }
    scrub->suspects[scrub->partition].alike = alike;
    scrub->suspects[scrub->partition].lasting_alike = lasting;
    return differs;
}

static void note_told(struct scrub *scrub, unsigned owner, struct bytes sums)
{
    scrub->told[owner] = mem_resize(scrub->told[owner], sums.size);
    memcpy(scrub->told[owner], sums.data, sums.size);
    scrub->told_mask |= 1U << owner;
}

/* Some owners are away. Whoever has applied the same as a doubted copy holds the same, or that one
 * lacks something. Of the others this says nothing. */
static void compare_some(struct quorum *quorum, unsigned count, unsigned self)
{
    struct scrub *scrub = quorum->scrub;
    uint32_t slots = SLOTS_COUNT / quorum->options.partitions_count;
    uint8_t *told[QUORUM_OWNERS_MAX];
    unsigned there = 0, own = 0;
    bool alike = true, differs = false;
    struct damage damage;

    for (unsigned i = 0; i < count; i++) {
        own = i == self ? there : own;
        if ((scrub->asked_mask >> i & 1) != 0) {
            told[there++] = scrub->told[i];
        }
    }
    damage_init(&damage, told, there);
    for (uint32_t slot = 0; slot < slots; slot++) {
        enum verdict verdict = damage_look(&damage, slot);
        alike = alike && verdict == VERDICT_SAME;
        differs = differs || verdict == VERDICT_DIFFERS;
    }
    if (alike) {
        doubt_end(quorum, scrub->partition);
    } else if (differs && (there == 2 || damage_has(&damage, own))) {
        scrub_damage(quorum, scrub->partition, "a record has vanished from it");
    }
}

/* All have answered, with our clock. */
static void compare_end(struct quorum *quorum, unsigned count, unsigned self)
{
    struct scrub *scrub = quorum->scrub;
    struct suspect *suspect = &scrub->suspects[scrub->partition];
    struct damage damage;

    note_told(scrub, self, sums_of(quorum, scrub->partition, scrub->latest_ms));
    if ((unsigned)__builtin_popcount(scrub->asked_mask) < count ||
        quorum->holders[scrub->partition].old != 0) {
        compare_some(quorum, count, self);
        return;
    }
    bool differs = compare_slots(quorum, count, &damage);

    suspect->compared_ns = quorum->now.ns;
    quorum->stats.scrub_compared++;
    quorum->stats.scrub_differing += differs;
    if (differs) {
        orphans_note(quorum, scrub->partition);
    } else {
        suspect->tries = 0;
    }
    uint64_t waited_ns = quorum->now.ns - suspect->since_ns;
    suspect->torn = damage_is_torn(&damage);
    suspect->undecided = differs && count == 2;
    if (suspect->alike) {
        doubt_end(quorum, scrub->partition);
    }
    bool odd = damage_has(&damage, self) && !suspect->torn;
    if (suspect->doubted && (odd || (differs && count == 2)) && !MUTANT(sums_ignored)) {
        /* It was to be expected. Of two owners, too, this is the damaged one. */
        scrub_damage(quorum, scrub->partition, "a record has vanished from it");
    } else if (!damage_has(&damage, self) || MUTANT(sums_ignored)) {
        suspect->since_ns = 0;
    } else if (suspect->since_ns == 0) {
        suspect->since_ns = suspect->looked_ns = quorum->now.ns;
    } else if (!suspect->torn && waited_ns >= (uint64_t)CONFIRM_MS * 1000000) {
        scrub_damage(quorum, scrub->partition, "the other owners agree on other contents");
    } else if (suspect->torn && waited_ns >= (uint64_t)TORN_MS * 1000000 &&
               damage_first(&damage) == self) {
        scrub_damage(quorum, scrub->partition,
                     "too few owners agree on its contents, and this copy has fewest keys");
    }
}

void scrub_on_told(struct quorum *quorum, uint16_t from, const struct message *told)
{
    struct scrub *scrub = quorum->scrub;
    unsigned count;

    if (healing_on_answer(quorum, from, told) || told->request != scrub->request ||
        told->partition != scrub->partition) {
        return;
    }
    (void)owners_of(quorum, told->partition, &count);
    int owner = owner_index(quorum, told->partition, from);
    int self = owner_index(quorum, told->partition, quorum->options.self);
    if (owner < 0 || owner == self || self < 0 || told->reason != 0 ||
        told->position != scrub->digest || told->counts.size != sums_size(quorum) ||
        quorum->partitions[told->partition].transfer != NULL) {
        scrub->request = 0; /* Not comparable now: another time. */
        return;
    }
    note_told(scrub, (unsigned)owner, told->counts);
    scrub->told_mask |= 1U << self;
    scrub->latest_ms = MAX(scrub->latest_ms, wall_latest(quorum, told->position_end));
    if (scrub->told_mask == scrub->asked_mask) {
        scrub->request = 0;
        /* What was written meanwhile makes it another time. */
        if (clock_digest(&quorum->partitions[told->partition].clock) == scrub->digest) {
            compare_end(quorum, count, (unsigned)self);
        }
    }
}

/* -- Time. */

/* What was suspected waits for a second look; else the next of our partitions. */
static void compare_next(struct quorum *quorum)
{
    struct scrub *scrub = quorum->scrub;
    uint32_t partitions = quorum->options.partitions_count;

    for (uint32_t i = 0; i < partitions; i++) {
        uint32_t p = (scrub->next + i) % partitions;
        const struct suspect *suspect = &scrub->suspects[p];
        if (suspect->since_ns != 0 && !suspect->damaged &&
            quorum->now.ns - suspect->looked_ns >= (uint64_t)CONFIRM_MS * 1000000) {
            scrub->suspects[p].looked_ns = quorum->now.ns;
            compare_begin(quorum, (uint16_t)p);
            return;
        }
    }
    for (uint32_t i = 0; i < partitions; i++) {
        uint32_t p = scrub->next;
        const struct suspect *suspect = &scrub->suspects[p];
        bool due = scrub->hurry > 0 || !suspect->alike ||
                   quorum->now.ns - suspect->compared_ns >= (uint64_t)AGAIN_MS * 1000000;
        scrub->next = (p + 1) % partitions;
        scrub->hurry -= scrub->hurry > 0;
        if (due && owner_index(quorum, (uint16_t)p, quorum->options.self) >= 0) {
            compare_begin(quorum, (uint16_t)p);
            return;
        }
    }
}

void scrub_on_timer(struct quorum *quorum)
{
    struct scrub *scrub = quorum->scrub;
    bool doubts = scrub->doubted_count > 0 && scrub->hurry == 0;
    uint32_t doubted = doubts ? doubt_next(quorum) : UINT32_MAX;
    uint64_t wait_ms = scrub->hurry > 0 || doubted != UINT32_MAX ? COMPARE_BUSY_MS : COMPARE_MS;

    if (scrub->at_ns == 0) {
        scrub->at_ns = quorum->now.ns + (uint64_t)FIRST_MS * 1000000;
        return;
    }
    scrub->at_ns = quorum->now.ns + wait_ms * 1000000;
    if (quorum->n == 1) {
        scrub->hurry = 0; /* There is nobody to compare with. */
        return;
    }
    doubt_on_timer(quorum);
    healing_next(quorum);
    orphans_step(quorum);
    if (scrub->request != 0 && quorum->now.ns - scrub->asked_ns < (uint64_t)COMPARE_MS * 1000000) {
        return; /* Answers are on their way. */
    }
    if (doubted != UINT32_MAX) {
        scrub->next = (doubted + 1) % quorum->options.partitions_count;
        compare_begin(quorum, (uint16_t)doubted);
        return;
    }
    compare_next(quorum);
}

uint64_t scrub_deadline_ns(const struct quorum *quorum)
{
    return quorum->scrub->at_ns;
}

/* -- Verdicts, for people. */

void quorum_verify(struct quorum *quorum, struct now now, uint32_t first, uint32_t last,
                   struct verify_result *out)
{
    struct scrub *scrub = quorum->scrub;
    uint32_t partitions = quorum->options.partitions_count;

    ASSERT(first <= last && last < SLOTS_COUNT);
    quorum->now = now;
    *out = (struct verify_result){0};
    for (uint32_t p = slot_partition((uint16_t)first, partitions);
         p <= slot_partition((uint16_t)last, partitions); p++) {
        if (owner_index(quorum, (uint16_t)p, quorum->options.self) >= 0) {
            out->reading += patrol_is_due(quorum, (uint16_t)p);
            out->damaged += scrub->suspects[p].damaged || syncing(quorum, (uint16_t)p);
            out->unread_ms = MAX(out->unread_ms, patrol_unread_ms(quorum, (uint16_t)p));
        }
    }
    for (uint32_t slot = first; slot <= last; slot++) {
        uint16_t p = slot_partition((uint16_t)slot, partitions);
        const struct suspect *suspect = &scrub->suspects[p];
        uint64_t age_ns = now.ns - suspect->compared_ns;
        if (owner_index(quorum, p, quorum->options.self) < 0) {
            out->elsewhere++;
            continue;
        }
        if (!transfer_has_others(quorum, p) && quorum->unreadable.count == 0) {
            out->identical++; /* There is no other copy. */
            continue;
        }
        if (suspect->compared_ns == 0 || scrub->verdicts[slot] == VERDICT_UNKNOWN ||
            scrub->verdicts[slot] == VERDICT_LASTING) {
            out->unknown++;
            continue;
        }
        out->oldest_ms = MAX(out->oldest_ms, age_ns / 1000000);
        if (scrub->verdicts[slot] == VERDICT_SAME) {
            out->identical++;
        } else if (out->differing++ < VERIFY_SLOTS_MAX) {
            out->slots[out->differing - 1] = (uint16_t)slot;
        }
    }
    uint32_t next = slot_partition((uint16_t)first, partitions);
    look_soon(quorum, next, slot_partition((uint16_t)last, partitions) - next + 1U);
}
