/* quorum/record/dotset.c - a set of dots, stored as intervals per actor. */
#include "quorum/record/dotset.h"

#include "base/hash.h"

#include <string.h>

void dotset_init(struct dotset *set)
{
    *set = (struct dotset){0};
}

void dotset_release(struct dotset *set)
{
    mem_free(set->intervals);
    dotset_init(set);
}

static void dotset_grow(struct dotset *set, uint32_t capacity)
{
    ASSERT(set->count <= set->capacity);
    if (capacity > set->capacity) {
        uint32_t wanted = MAX(capacity, set->capacity * 2);
        set->intervals = mem_resize(set->intervals, wanted * sizeof(set->intervals[0]));
        set->capacity = wanted;
    }
}

void dotset_copy(struct dotset *to, const struct dotset *from)
{
    ASSERT(to != from);
    dotset_grow(to, from->count);
    if (from->count > 0) {
        memcpy(to->intervals, from->intervals, from->count * sizeof(from->intervals[0]));
    }
    to->count = from->count;
}

/* Return the index of the first interval that does not end before `dot`. */
static uint32_t dotset_search(const struct dotset *set, struct dot dot)
{
    uint32_t low = 0, high = set->count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        struct dot last = {set->intervals[middle].actor, set->intervals[middle].last};
        if (dot_compare(last, dot) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Return true if interval `at`, as found by dotset_search, contains `dot`. */
static bool lists(const struct dotset *set, uint32_t at, struct dot dot)
{
    return at < set->count && set->intervals[at].actor == dot.actor &&
           set->intervals[at].first <= dot.counter;
}

unsigned dotset_closed(const struct dotset *set)
{
    return set->count > 0 && set->intervals[0].actor == 0 ? (unsigned)set->intervals[0].last : 0;
}

static bool is_closed(const struct dotset *set, uint64_t actor)
{
    return actor != 0 && actor_generation(actor) < dotset_closed(set);
}

/* No write has actor 0, but a damaged record or a faulty peer can name it. Every set contains such
 * a dot, so that it is never added, which would close generations. */
static bool is_reserved(struct dot dot)
{
    return dot.actor == 0 && dot.counter > 0;
}

bool dotset_has(const struct dotset *set, struct dot dot)
{
    return is_reserved(dot) || is_closed(set, dot.actor) ||
           lists(set, dotset_search(set, dot), dot);
}

/* Replace the intervals [from, to) with `one`. */
static void dotset_splice(struct dotset *set, uint32_t from, uint32_t to,
                          struct dotset_interval one)
{
    ASSERT(from <= to);
    ASSERT(to <= set->count);
    dotset_grow(set, set->count + 1);
    ASSERT(set->count < set->capacity);
    memmove(&set->intervals[from + 1], &set->intervals[to],
            (set->count - to) * sizeof(set->intervals[0]));
    set->intervals[from] = one;
    set->count = set->count + 1 - (to - from);
}

void dotset_close(struct dotset *set, unsigned generation)
{
    uint32_t kept = 0;

    ASSERT(generation <= ACTOR_GENERATION_MAX);
    if (generation <= dotset_closed(set)) {
        return;
    }
    for (uint32_t i = 0; i < set->count; i++) {
        uint64_t actor = set->intervals[i].actor;
        if (actor != 0 && actor_generation(actor) >= generation) {
            set->intervals[kept++] = set->intervals[i];
        }
    }
    set->count = kept;
    dotset_splice(set, 0, 0, (struct dotset_interval){0, 1, generation});
    ASSERT(dotset_closed(set) == generation);
}

void dotset_add_interval(struct dotset *set, struct dotset_interval interval)
{
    ASSERT(interval.first > 0);
    ASSERT(interval.first <= interval.last);
    ASSERT(interval.last <= DOT_COUNTER_MAX);
    if (interval.actor == 0) {
        dotset_close(set, (unsigned)interval.last);
        return;
    }
    if (is_closed(set, interval.actor)) {
        return;
    }

    /* Merge all intervals that overlap or adjoin the new one. */
    uint32_t from = dotset_search(set, (struct dot){interval.actor, interval.first - 1});
    uint32_t to = from;
    while (to < set->count && set->intervals[to].actor == interval.actor &&
           set->intervals[to].first - 1 <= interval.last) {
        interval.first = MIN(interval.first, set->intervals[to].first);
        interval.last = MAX(interval.last, set->intervals[to].last);
        to++;
    }
    ASSERT(from == 0 || set->intervals[from - 1].actor != interval.actor ||
           set->intervals[from - 1].last + 1 < interval.first);
    dotset_splice(set, from, to, interval);
}

bool dotset_add(struct dotset *set, struct dot dot)
{
    uint32_t at = dotset_search(set, dot);
    struct dotset_interval *interval = at < set->count ? &set->intervals[at] : NULL;

    ASSERT(dot.counter > 0);
    ASSERT(dot.counter <= DOT_COUNTER_MAX);
    if (lists(set, at, dot) || is_closed(set, dot.actor) || is_reserved(dot)) {
        return false;
    }
    if (at > 0) { /* The common case: the next counter of an actor without gaps. */
        struct dotset_interval *before = &set->intervals[at - 1];
        bool touches = before->actor == dot.actor && before->last + 1 == dot.counter;
        bool joins =
            interval != NULL && interval->actor == dot.actor && interval->first == dot.counter + 1;
        if (touches && !joins) {
            before->last = dot.counter;
            return true;
        }
    }
    dotset_add_interval(set, (struct dotset_interval){dot.actor, dot.counter, dot.counter});
    return true;
}

void dotset_remove(struct dotset *set, struct dot dot)
{
    uint32_t at = dotset_search(set, dot);

    if (!lists(set, at, dot)) {
        return;
    }
    struct dotset_interval whole = set->intervals[at];
    ASSERT(dot.counter <= whole.last);
    if (whole.last == dot.counter && whole.first < dot.counter) { /* The common case. */
        set->intervals[at].last--;
        return;
    }
    set->count--;
    memmove(&set->intervals[at], &set->intervals[at + 1],
            (set->count - at) * sizeof(set->intervals[0]));
    if (whole.first < dot.counter) {
        dotset_add_interval(set, (struct dotset_interval){dot.actor, whole.first, dot.counter - 1});
    }
    if (dot.counter < whole.last) {
        dotset_add_interval(set, (struct dotset_interval){dot.actor, dot.counter + 1, whole.last});
    }
}

void dotset_join(struct dotset *set, const struct dotset *other)
{
    for (uint32_t i = 0; i < other->count; i++) {
        dotset_add_interval(set, other->intervals[i]);
    }
}

/* Add to `both` the intervals of `set` whose actors are closed in `other`. */
static void add_closed(struct dotset *both, const struct dotset *set, const struct dotset *other)
{
    for (uint32_t i = 0; i < set->count && dotset_closed(other) > 0; i++) {
        if (is_closed(other, set->intervals[i].actor)) {
            dotset_add_interval(both, set->intervals[i]);
        }
    }
}

void dotset_intersect(struct dotset *set, const struct dotset *other)
{
    struct dotset both;
    uint32_t i = 0, j = 0;

    dotset_init(&both);
    add_closed(&both, set, other);
    add_closed(&both, other, set);
    while (i < set->count && j < other->count) {
        const struct dotset_interval *a = &set->intervals[i], *b = &other->intervals[j];
        if (a->actor == b->actor && MAX(a->first, b->first) <= MIN(a->last, b->last)) {
            dotset_add_interval(&both, (struct dotset_interval){a->actor, MAX(a->first, b->first),
                                                                MIN(a->last, b->last)});
        }
        bool first_ends =
            dot_compare((struct dot){a->actor, a->last}, (struct dot){b->actor, b->last}) <= 0;
        i += first_ends;
        j += !first_ends;
    }
    ASSERT(dotset_closed(&both) == MIN(dotset_closed(set), dotset_closed(other)));
    dotset_release(set);
    *set = both;
}

void dotset_subtract(struct dotset *set, const struct dotset *other)
{
    struct dotset rest;

    dotset_init(&rest);
    for (uint32_t i = 0; i < set->count; i++) {
        struct dotset_interval own = set->intervals[i];
        if (own.actor == 0 || is_closed(other, own.actor)) {
            continue;
        }
        for (uint32_t j = dotset_search(other, (struct dot){own.actor, own.first});
             j < other->count && other->intervals[j].actor == own.actor &&
             other->intervals[j].first <= own.last;
             j++) {
            const struct dotset_interval *theirs = &other->intervals[j];
            if (own.first < theirs->first) {
                dotset_add_interval(
                    &rest, (struct dotset_interval){own.actor, own.first, theirs->first - 1});
            }
            own.first = theirs->last + 1;
        }
        if (own.first <= own.last) {
            dotset_add_interval(&rest, own);
        }
    }
    dotset_release(set);
    *set = rest;
}

uint64_t dotset_missing_count(const struct dotset *set, const struct dotset *other)
{
    uint64_t missing = 0;
    uint32_t j = 0;

    for (uint32_t i = 0; i < set->count; i++) {
        struct dotset_interval own = set->intervals[i];
        uint64_t next = own.first; /* The lowest counter that has not been compared yet. */
        ASSERT(own.first <= own.last);
        if (is_closed(other, own.actor)) {
            continue;
        }
        while (j < other->count &&
               dot_compare((struct dot){other->intervals[j].actor, other->intervals[j].last},
                           (struct dot){own.actor, own.first}) < 0) {
            j++;
        }
        for (uint32_t k = j; k < other->count && next <= own.last; k++) {
            const struct dotset_interval *theirs = &other->intervals[k];
            if (theirs->actor != own.actor || theirs->first > own.last) {
                break;
            }
            missing += theirs->first > next ? theirs->first - next : 0;
            next = MAX(next, theirs->last + 1);
        }
        missing += next <= own.last ? own.last - next + 1 : 0;
    }
    return missing;
}

bool dotset_covers(const struct dotset *set, const struct dotset *other)
{
    uint32_t i = 0;

    for (uint32_t j = 0; j < other->count; j++) {
        const struct dotset_interval *theirs = &other->intervals[j];
        if (is_closed(set, theirs->actor)) {
            continue;
        }
        while (i < set->count &&
               dot_compare((struct dot){set->intervals[i].actor, set->intervals[i].last},
                           (struct dot){theirs->actor, theirs->last}) < 0) {
            i++;
        }
        if (i == set->count || set->intervals[i].actor != theirs->actor ||
            set->intervals[i].first > theirs->first) {
            return false;
        }
    }
    return true;
}

bool dotset_equal(const struct dotset *a, const struct dotset *b)
{
    return a->count == b->count &&
           (a->count == 0 ||
            memcmp(a->intervals, b->intervals, a->count * sizeof(a->intervals[0])) == 0);
}

bool dotset_equal_before(const struct dotset *a, const struct dotset *b, unsigned generation)
{
    uint32_t i = 0, j = 0;

    for (;; i++, j++) {
        while (i < a->count && actor_generation(a->intervals[i].actor) >= generation) {
            i++;
        }
        while (j < b->count && actor_generation(b->intervals[j].actor) >= generation) {
            j++;
        }
        if (i == a->count || j == b->count) {
            return i == a->count && j == b->count;
        }
        if (memcmp(&a->intervals[i], &b->intervals[j], sizeof(a->intervals[i])) != 0) {
            return false;
        }
    }
}

uint64_t dotset_last(const struct dotset *set, uint64_t actor)
{
    uint32_t at = dotset_search(set, (struct dot){actor, UINT64_MAX});

    /* No interval reaches UINT64_MAX, so `at` is just past the actor's last interval. */
    return at > 0 && set->intervals[at - 1].actor == actor ? set->intervals[at - 1].last : 0;
}

uint64_t dotset_digest(const struct dotset *set)
{
    struct buf buf;

    buf_init(&buf, SIZE_MAX);
    dotset_encode(set, &buf);
    uint64_t digest = hash_xxh3(buf_bytes(&buf));
    buf_release(&buf);
    return digest;
}

static void remember_actor(struct actor_table *table, uint64_t actor)
{
    if (table != NULL && table->count < ARRAY_COUNT(table->actors)) {
        table->actors[table->count++] = actor;
    }
}

/* Here and below, `table` is NULL for the canonical encoding. */
static void put_actor(struct actor_table *table, uint64_t actor, struct buf *out)
{
    if (table != NULL) {
        for (uint8_t i = 0; i < table->count; i++) {
            if (table->actors[i] == actor) {
                buf_put_u8(out, (uint8_t)(i + 1));
                return;
            }
        }
        buf_put_u8(out, 0);
    }
    buf_put_be64(out, actor);
    remember_actor(table, actor);
}

static uint64_t get_actor(struct actor_table *table, struct reader *in)
{
    uint8_t number = table != NULL ? reader_u8(in) : 0;

    if (number > 0) {
        in->failed = in->failed || number > table->count;
        return in->failed ? 0 : table->actors[number - 1];
    }
    uint64_t actor = reader_be64(in);
    remember_actor(table, actor);
    return actor;
}

void dotset_encode(const struct dotset *set, struct buf *out)
{
    dotset_pack(set, NULL, out);
}

void dotset_pack(const struct dotset *set, struct actor_table *table, struct buf *out)
{
    uint32_t actors = 0;

    for (uint32_t i = 0; i < set->count; i++) {
        actors += i == 0 || set->intervals[i].actor != set->intervals[i - 1].actor;
    }
    buf_put_varint(out, actors);
    for (uint32_t i = 0; i < set->count;) {
        uint64_t actor = set->intervals[i].actor, end = 0;
        uint32_t until = i;
        while (until < set->count && set->intervals[until].actor == actor) {
            until++;
        }
        put_actor(table, actor, out);
        buf_put_varint(out, until - i);
        for (; i < until; i++) {
            ASSERT(set->intervals[i].first > end);
            buf_put_varint(out, set->intervals[i].first - end - 1);
            buf_put_varint(out, set->intervals[i].last - set->intervals[i].first);
            end = set->intervals[i].last;
        }
    }
}

/* Decode the intervals of one actor. Return false if they are not canonical. */
static bool dotset_decode_actor(struct dotset *set, struct reader *in, uint64_t actor,
                                uint32_t intervals_max)
{
    uint64_t intervals = reader_varint(in), end = 0;

    ASSERT(set->count <= intervals_max);
    if (intervals == 0 || intervals > intervals_max - set->count || is_closed(set, actor)) {
        return false;
    }
    for (uint64_t i = 0; i < intervals; i++) {
        uint64_t gap = reader_varint(in), length = reader_varint(in);
        uint64_t left = DOT_COUNTER_MAX - end;
        bool adjacent = i > 0 && gap == 0;
        if (in->failed || adjacent || gap >= left || length > left - gap - 1) {
            return false;
        }
        dotset_grow(set, set->count + 1);
        set->intervals[set->count++] =
            (struct dotset_interval){actor, end + gap + 1, end + gap + 1 + length};
        end = end + gap + 1 + length;
        ASSERT(end <= DOT_COUNTER_MAX);
    }
    if (actor == 0) { /* The closed generations. */
        return intervals == 1 && set->intervals[0].first == 1 && end <= ACTOR_GENERATION_MAX;
    }
    return true;
}

enum err dotset_decode(struct dotset *set, struct reader *in, uint32_t intervals_max)
{
    return dotset_unpack(set, NULL, in, intervals_max);
}

enum err dotset_unpack(struct dotset *set, struct actor_table *table, struct reader *in,
                       uint32_t intervals_max)
{
    uint64_t actors = reader_varint(in), actor_before = 0;

    set->count = 0;
    for (uint64_t i = 0; i < actors; i++) {
        uint64_t actor = get_actor(table, in);
        bool ordered = i == 0 || actor > actor_before;
        if (in->failed || !ordered || !dotset_decode_actor(set, in, actor, intervals_max)) {
            set->count = 0;
            return ERR_MALFORMED;
        }
        actor_before = actor;
    }
    if (in->failed) {
        set->count = 0;
        return ERR_MALFORMED;
    }
    return OK;
}
