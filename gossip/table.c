#include "gossip/table.h"

#include "base/mutant.h"

enum { EXPIRES_PER_PERIOD = 5 }; /* Maximum scans of the suspects per probe period. */

void table_init(struct table *table, uint16_t capacity, uint16_t self,
                const struct gossip_pace *pace, void (*changed)(void *context, uint16_t member),
                void *context)
{
    ASSERT(self < capacity);
    *table = (struct table){
        .records = mem_alloc_zero(capacity, sizeof(table->records[0])),
        .capacity = capacity,
        .self = self,
        .suspects = mem_alloc(capacity * sizeof(table->suspects[0])),
        .pace = pace,
        .expire_ns = UINT64_MAX,
        .changed = changed,
        .context = context,
    };
    news_init(&table->news, capacity);
}

void table_release(struct table *table)
{
    news_release(&table->news);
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
    table->records[member] = (struct record){
        .rumor = {.member = member, .incarnation = incarnation},
        .since_ns = now_ns,
        .is_member = true,
    };
    table->members_count++;
    table->active_count++;
    if (member == table->self) {
        news_add(&table->news, member);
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
    struct record *record = &table->records[member];
    if (!record->is_member) {
        return;
    }
    table->active_count = (uint16_t)(table->active_count - is_active(&record->rumor));
    table->members_count--;
    news_remove(&table->news, member);
    unsuspect(table, member);
    *record = (struct record){0};
}

/* Return when a suspect is to be declared dead, or UINT64_MAX while it has too few accusers. */
static uint64_t deadline_ns(const struct table *table, const struct record *record)
{
    ASSERT(record->rumor.state == RUMOR_SUSPECT);
    if (record->rumor.words_count < pace_words_needed(table->active_count)) {
        return UINT64_MAX;
    }
    return record->since_ns +
           1000000 * pace_suspicion_ms(table->pace, table->active_count, record->rumor.words_count);
}

static uint64_t pause_ns(const struct table *table)
{
    return table->pace->probe_ms * 1000000ULL / EXPIRES_PER_PERIOD;
}

/* Update the counts, timers and broadcast queue after the member's rumor changed from `before`. */
static void note_change(struct table *table, uint64_t now_ns, uint16_t member,
                        const struct rumor *before)
{
    struct record *record = &table->records[member];
    const struct rumor *rumor = &record->rumor;
    bool same_state = rumor->state == before->state;

    ASSERT(member != table->self);
    ASSERT(record->is_member);
    news_add(&table->news, member);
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
            table->expire_ns = MIN(table->expire_ns, now_ns + pause_ns(table));
        }
    }
    if (rumor->state == RUMOR_SUSPECT) {
        table->expire_ns = MIN(table->expire_ns, deadline_ns(table, record));
    }
    bool told = !same_state || rumor->words_count != before->words_count;
    if (told && table->changed != NULL) {
        table->changed(table->context, member);
    }
}

/* Refute a rumor about this node by moving to a higher incarnation. */
static enum heard refute(struct table *table, const struct rumor *heard)
{
    struct rumor *own = &table->records[table->self].rumor;
    bool accused = heard->state != RUMOR_ALIVE;

    ASSERT(heard->member == table->self);
    if (table->left || heard->incarnation < own->incarnation ||
        (heard->incarnation == own->incarnation && !accused) ||
        heard->incarnation >= RUMOR_INCARNATION_MAX || MUTANT(gossip_no_refutation)) {
        return HEARD_NOTHING;
    }
    own->incarnation = heard->incarnation + 1;
    news_add(&table->news, table->self);
    return HEARD_REFUTED;
}

enum heard table_hear(struct table *table, uint64_t now_ns, const struct rumor *heard)
{
    if (heard->member == ROSTER_NONE || !table->records[heard->member].is_member) {
        return HEARD_NOTHING;
    }
    struct record *record = &table->records[heard->member];
    bool self = heard->member == table->self;
    if (!rumor_is_sane(heard, record->rumor.incarnation) && !self) {
        table->insane++;
        return HEARD_NOTHING;
    }
    if (self) {
        return refute(table, heard);
    }
    struct rumor before = record->rumor;
    struct rumor weighed = *heard;
    if (weighed.state == RUMOR_DEAD &&
        weighed.words_count < pace_words_needed(table->active_count)) {
        /* The sender saw a smaller cluster, which needs fewer accusers. */
        weighed.state = RUMOR_SUSPECT;
    }
    if (!rumor_join(&record->rumor, &weighed)) {
        return HEARD_NOTHING;
    }
    note_change(table, now_ns, heard->member, &before);
    return HEARD_NEWS;
}

void table_accuse(struct table *table, uint64_t now_ns, uint16_t member)
{
    struct rumor rumor = {
        .incarnation = table->records[member].rumor.incarnation,
        .member = member,
        .state = RUMOR_SUSPECT,
    };

    ASSERT(member != table->self);
    rumor_add_word(&rumor, table->self);
    (void)table_hear(table, now_ns, &rumor);
}

void table_vouch(struct table *table, uint64_t now_ns, uint16_t member)
{
    struct record *record = &table->records[member];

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
        struct record *record = &table->records[member];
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
    table->expire_ns = next_ns == UINT64_MAX ? next_ns : MAX(next_ns, now_ns + pause_ns(table));
}

void table_pardon(struct table *table, uint64_t slept_ns)
{
    for (unsigned i = 0; i < table->suspects_count; i++) {
        table->records[table->suspects[i]].since_ns += slept_ns;
    }
    /* Force table_expire to recompute the deadline. */
    table->expire_ns = table->suspects_count > 0 ? 0 : UINT64_MAX;
}

void table_leave(struct table *table, uint64_t now_ns)
{
    struct record *own = &table->records[table->self];

    ASSERT(!table->left);
    own->rumor.incarnation++;
    own->rumor.state = RUMOR_LEFT;
    own->since_ns = now_ns;
    table->left = true;
    news_add(&table->news, table->self);
}
