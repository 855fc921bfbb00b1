#include "gossip/table.h"

#include "base/mutant.h"
#include "base/time_units.h"

enum { EXPIRES_PER_PERIOD = 5 }; /* Maximum scans of the suspects per probe period. */

void table_init(struct table *table, uint16_t capacity, uint16_t self, uint32_t probe_ms,
                void (*changed)(void *context, uint16_t member), void *context)
{
    ASSERT(self < capacity);
    *table = (struct table){
        .records = mem_alloc_zero(capacity, sizeof(table->records[0])),
        .capacity = capacity,
        .self = self,
        .suspects = mem_alloc(capacity * sizeof(table->suspects[0])),
        .probe_ms = probe_ms,
        .expire_ns = UINT64_MAX,
        .changed = changed,
        .context = context,
    };
    broadcast_init(&table->broadcast, capacity);
}

void table_release(struct table *table)
{
    broadcast_release(&table->broadcast);
    mem_free(table->suspects);
    mem_free(table->records);
    table->records = NULL;
}

static bool is_active(const struct rumor *rumor)
{
    return rumor->state == RUMOR_ALIVE || rumor->state == RUMOR_SUSPECT;
}

bool table_is_active(const struct table *table, uint16_t member)
{
    ASSERT(member < table->capacity);
    return table->records[member].is_member && is_active(&table->records[member].rumor);
}

void table_add(struct table *table, uint64_t now_ns, uint16_t member, uint64_t incarnation)
{
    ASSERT(member < table->capacity);
    ASSERT(!table->records[member].is_member);
    table->records[member] = (struct table_record){
        .rumor = {.member = member, .incarnation = incarnation},
        .since_ns = now_ns,
        .is_member = true,
    };
    table->members_count++;
    table->active_count++;
    if (member == table->self) {
        broadcast_add(&table->broadcast, member);
    }
}

static void unsuspect(struct table *table, uint16_t member)
{
    for (unsigned i = 0; i < table->suspects_count; i++) {
        if (table->suspects[i] == member) {
            table->suspects[i] = table->suspects[--table->suspects_count];
            return;
        }
    }
}

void table_remove(struct table *table, uint16_t member)
{
    ASSERT(member < table->capacity);
    ASSERT(member != table->self);
    struct table_record *record = &table->records[member];
    if (!record->is_member) {
        return;
    }
    table->active_count = (uint16_t)(table->active_count - is_active(&record->rumor));
    table->members_count--;
    broadcast_remove(&table->broadcast, member);
    unsuspect(table, member);
    *record = (struct table_record){0};
}

/* Return when a suspect is to be declared dead, or UINT64_MAX while it has too few accusers. */
static uint64_t deadline_ns(const struct table *table, const struct table_record *record)
{
    ASSERT(record->rumor.state == RUMOR_SUSPECT);
    if (record->rumor.accusers_count < timing_accusers_needed(table->active_count)) {
        return UINT64_MAX;
    }
    return record->since_ns + NS_PER_MS * timing_suspicion_ms(table->probe_ms, table->active_count,
                                                              record->rumor.accusers_count);
}

static uint64_t scan_interval_ns(const struct table *table)
{
    return table->probe_ms * NS_PER_MS / EXPIRES_PER_PERIOD;
}

/* Update the counts, timers and broadcast queue after the member's rumor changed from `before`. */
static void note_change(struct table *table, uint64_t now_ns, uint16_t member,
                        const struct rumor *before)
{
    struct table_record *record = &table->records[member];
    const struct rumor *rumor = &record->rumor;
    bool same_state = rumor->state == before->state;

    ASSERT(member != table->self);
    ASSERT(record->is_member);
    broadcast_add(&table->broadcast, member);
    if (!same_state ||
        (rumor->state == RUMOR_SUSPECT && rumor->incarnation != before->incarnation)) {
        record->since_ns = now_ns;
    }
    if (!same_state) {
        table->active_count =
            (uint16_t)(table->active_count + is_active(rumor) - is_active(before));
        if (before->state == RUMOR_SUSPECT) {
            unsuspect(table, member);
        }
        if (rumor->state == RUMOR_SUSPECT) {
            ASSERT(table->suspects_count < table->capacity);
            table->suspects[table->suspects_count++] = member;
        }
        /* The accusers needed depend on the number of active members. */
        if (table->suspects_count > 0) {
            table->expire_ns = MIN(table->expire_ns, now_ns + scan_interval_ns(table));
        }
    }
    if (rumor->state == RUMOR_SUSPECT) {
        table->expire_ns = MIN(table->expire_ns, deadline_ns(table, record));
    }
    bool notify = !same_state || rumor->accusers_count != before->accusers_count;
    if (notify && table->changed != NULL) {
        table->changed(table->context, member);
    }
}

/* Refute a rumor about this node by moving to a higher incarnation. */
static enum table_effect refute(struct table *table, const struct rumor *received)
{
    struct rumor *own = &table->records[table->self].rumor;
    bool accused = received->state != RUMOR_ALIVE;

    ASSERT(received->member == table->self);
    if (table->left || received->incarnation < own->incarnation ||
        (received->incarnation == own->incarnation && !accused) ||
        received->incarnation >= RUMOR_INCARNATION_MAX || MUTANT(gossip_no_refutation)) {
        return TABLE_UNCHANGED;
    }
    own->incarnation = received->incarnation + 1;
    broadcast_add(&table->broadcast, table->self);
    return TABLE_REFUTED;
}

enum table_effect table_merge(struct table *table, uint64_t now_ns, const struct rumor *received)
{
    if (received->member == ROSTER_NONE || !table->records[received->member].is_member) {
        return TABLE_UNCHANGED;
    }
    struct table_record *record = &table->records[received->member];
    bool self = received->member == table->self;
    if (!rumor_is_plausible(received, record->rumor.incarnation) && !self) {
        return TABLE_UNCHANGED;
    }
    if (self) {
        return refute(table, received);
    }
    struct rumor before = record->rumor;
    struct rumor adjusted = *received;
    if (adjusted.state == RUMOR_DEAD &&
        adjusted.accusers_count < timing_accusers_needed(table->active_count)) {
        /* The sender saw a smaller cluster, which needs fewer accusers. */
        adjusted.state = RUMOR_SUSPECT;
    }
    if (!rumor_merge(&record->rumor, &adjusted)) {
        return TABLE_UNCHANGED;
    }
    note_change(table, now_ns, received->member, &before);
    return TABLE_UPDATED;
}

void table_accuse(struct table *table, uint64_t now_ns, uint16_t member)
{
    struct rumor rumor = {
        .incarnation = table->records[member].rumor.incarnation,
        .member = member,
        .state = RUMOR_SUSPECT,
    };

    ASSERT(member != table->self);
    rumor_add_accuser(&rumor, table->self);
    (void)table_merge(table, now_ns, &rumor);
}

void table_restart_suspicion(struct table *table, uint64_t now_ns, uint16_t member)
{
    struct table_record *record = &table->records[member];

    ASSERT(member != table->self);
    if (record->is_member && record->rumor.state == RUMOR_SUSPECT) {
        record->since_ns = now_ns;
    }
}

void table_expire(struct table *table, uint64_t now_ns)
{
    uint64_t next_ns = UINT64_MAX;

    if (now_ns < table->expire_ns) {
        return;
    }
    table->expire_ns = UINT64_MAX;
    for (unsigned i = 0; i < table->suspects_count; i++) {
        uint16_t member = table->suspects[i];
        struct table_record *record = &table->records[member];
        uint64_t at_ns = deadline_ns(table, record);
        if (at_ns > now_ns) {
            next_ns = MIN(next_ns, at_ns);
            continue;
        }
        struct rumor before = record->rumor;
        record->rumor.state = RUMOR_DEAD;
        note_change(table, now_ns, member, &before);
        i--; /* Another suspect has moved into this position. */
    }
    table->expire_ns =
        next_ns == UINT64_MAX ? next_ns : MAX(next_ns, now_ns + scan_interval_ns(table));
}

void table_extend_suspicions(struct table *table, uint64_t paused_ns)
{
    for (unsigned i = 0; i < table->suspects_count; i++) {
        table->records[table->suspects[i]].since_ns += paused_ns;
    }
    /* Force table_expire to recompute the deadline. */
    table->expire_ns = table->suspects_count > 0 ? 0 : UINT64_MAX;
}

void table_leave(struct table *table, uint64_t now_ns)
{
    struct table_record *own = &table->records[table->self];

    ASSERT(!table->left);
    own->rumor.incarnation++;
    own->rumor.state = RUMOR_LEFT;
    own->since_ns = now_ns;
    table->left = true;
    broadcast_add(&table->broadcast, table->self);
}
