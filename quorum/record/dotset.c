#include "quorum/record/dotset.h"

#include "base/hash.h"

#include <string.h>

void dotset_init(struct dotset *clock)
{
    *clock = (struct dotset){0};
}

void dotset_release(struct dotset *clock)
{
    mem_free(clock->intervals);
    dotset_init(clock);
}

static void dotset_grow(struct dotset *clock, uint32_t capacity)
{
    if (capacity > clock->capacity) {
        uint32_t wanted = MAX(capacity, clock->capacity * 2);
        clock->intervals = mem_resize(clock->intervals, wanted * sizeof(clock->intervals[0]));
        clock->capacity = wanted;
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

/* The first interval that does not end before `dot`. */
static uint32_t dotset_search(const struct dotset *clock, struct dot dot)
{
    uint32_t low = 0, high = clock->count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        struct dot last = {clock->intervals[middle].actor, clock->intervals[middle].last};
        if (dot_compare(last, dot) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* The dot is in the interval at `at`, which dotset_search has found. */
static bool lists(const struct dotset *clock, uint32_t at, struct dot dot)
{
    return at < clock->count && clock->intervals[at].actor == dot.actor &&
           clock->intervals[at].first <= dot.counter;
}

unsigned dotset_closed(const struct dotset *clock)
{
    return clock->count > 0 && clock->intervals[0].actor == 0 ? (unsigned)clock->intervals[0].last
                                                              : 0;
}

static bool is_closed(const struct dotset *clock, uint64_t actor)
{
    return actor != 0 && actor_generation(actor) < dotset_closed(clock);
}

bool dotset_has(const struct dotset *clock, struct dot dot)
{
    return is_closed(clock, dot.actor) || lists(clock, dotset_search(clock, dot), dot);
}

/* Replace intervals [from, to) by `one`. */
static void dotset_splice(struct dotset *clock, uint32_t from, uint32_t to,
                          struct dotset_interval one)
{
    ASSERT(from <= to);
    ASSERT(to <= clock->count);
    dotset_grow(clock, clock->count + 1);
    memmove(&clock->intervals[from + 1], &clock->intervals[to],
            (clock->count - to) * sizeof(clock->intervals[0]));
    clock->intervals[from] = one;
    clock->count = clock->count + 1 - (to - from);
}

void dotset_close(struct dotset *clock, unsigned generation)
{
    uint32_t kept = 0;

    ASSERT(generation <= ACTOR_GENERATION_MAX);
    if (generation <= dotset_closed(clock)) {
        return;
    }
    for (uint32_t i = 0; i < clock->count; i++) {
        uint64_t actor = clock->intervals[i].actor;
        if (actor != 0 && actor_generation(actor) >= generation) {
            clock->intervals[kept++] = clock->intervals[i];
        }
    }
    clock->count = kept;
    dotset_splice(clock, 0, 0, (struct dotset_interval){0, 1, generation});
}

void dotset_add_interval(struct dotset *clock, struct dotset_interval interval)
{
    ASSERT(interval.first > 0);
    ASSERT(interval.first <= interval.last);
    ASSERT(interval.last <= DOT_COUNTER_MAX);
    if (interval.actor == 0) {
        dotset_close(clock, (unsigned)interval.last);
        return;
    }
    if (is_closed(clock, interval.actor)) {
        return;
    }

    /* Everything that overlaps or touches the new interval becomes one with it. */
    uint32_t from = dotset_search(clock, (struct dot){interval.actor, interval.first - 1});
    uint32_t to = from;
    while (to < clock->count && clock->intervals[to].actor == interval.actor &&
           clock->intervals[to].first - 1 <= interval.last) {
        interval.first = MIN(interval.first, clock->intervals[to].first);
        interval.last = MAX(interval.last, clock->intervals[to].last);
        to++;
    }
    dotset_splice(clock, from, to, interval);
}

bool dotset_add(struct dotset *clock, struct dot dot)
{
    uint32_t at = dotset_search(clock, dot);
    struct dotset_interval *interval = at < clock->count ? &clock->intervals[at] : NULL;

    ASSERT(dot.counter > 0);
    ASSERT(dot.counter <= DOT_COUNTER_MAX);
    if (lists(clock, at, dot) || is_closed(clock, dot.actor)) {
        return false;
    }
    if (at > 0) { /* The common case: the next counter of an actor without gaps. */
        struct dotset_interval *before = &clock->intervals[at - 1];
        bool touches = before->actor == dot.actor && before->last + 1 == dot.counter;
        bool joins =
            interval != NULL && interval->actor == dot.actor && interval->first == dot.counter + 1;
        if (touches && !joins) {
            before->last = dot.counter;
            return true;
        }
    }
    dotset_add_interval(clock, (struct dotset_interval){dot.actor, dot.counter, dot.counter});
    return true;
}

void dotset_remove(struct dotset *clock, struct dot dot)
{
    uint32_t at = dotset_search(clock, dot);

    if (!lists(clock, at, dot)) {
        return;
    }
    struct dotset_interval whole = clock->intervals[at];
    if (whole.last == dot.counter && whole.first < dot.counter) { /* The common case. */
        clock->intervals[at].last--;
        return;
    }
    clock->count--;
    memmove(&clock->intervals[at], &clock->intervals[at + 1],
            (clock->count - at) * sizeof(clock->intervals[0]));
    if (whole.first < dot.counter) {
        dotset_add_interval(clock,
                            (struct dotset_interval){dot.actor, whole.first, dot.counter - 1});
    }
    if (dot.counter < whole.last) {
        dotset_add_interval(clock,
                            (struct dotset_interval){dot.actor, dot.counter + 1, whole.last});
    }
}

void dotset_join(struct dotset *clock, const struct dotset *other)
{
    for (uint32_t i = 0; i < other->count; i++) {
        dotset_add_interval(clock, other->intervals[i]);
    }
}

/* What `clock` lists, and `other` holds without listing it. */
static void add_closed(struct dotset *both, const struct dotset *clock, const struct dotset *other)
{
    for (uint32_t i = 0; i < clock->count && dotset_closed(other) > 0; i++) {
        if (is_closed(other, clock->intervals[i].actor)) {
            dotset_add_interval(both, clock->intervals[i]);
        }
    }
}

void dotset_intersect(struct dotset *clock, const struct dotset *other)
{
    struct dotset both;
    uint32_t i = 0, j = 0;

    dotset_init(&both);
    add_closed(&both, clock, other);
    add_closed(&both, other, clock);
    while (i < clock->count && j < other->count) {
        const struct dotset_interval *a = &clock->intervals[i], *b = &other->intervals[j];
        if (a->actor == b->actor && MAX(a->first, b->first) <= MIN(a->last, b->last)) {
            dotset_add_interval(&both, (struct dotset_interval){a->actor, MAX(a->first, b->first),
                                                                MIN(a->last, b->last)});
        }
        bool first_ends =
            dot_compare((struct dot){a->actor, a->last}, (struct dot){b->actor, b->last}) <= 0;
        i += first_ends;
        j += !first_ends;
    }
    dotset_release(clock);
    *clock = both;
}

uint64_t dotset_missing_count(const struct dotset *clock, const struct dotset *other)
{
    uint64_t missing = 0;
    uint32_t j = 0;

    for (uint32_t i = 0; i < clock->count; i++) {
        struct dotset_interval own = clock->intervals[i];
        uint64_t next = own.first; /* The lowest counter not yet looked at. */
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

bool dotset_covers(const struct dotset *clock, const struct dotset *other)
{
    uint32_t i = 0;

    for (uint32_t j = 0; j < other->count; j++) {
        const struct dotset_interval *theirs = &other->intervals[j];
        if (is_closed(clock, theirs->actor)) {
            continue;
        }
        while (i < clock->count &&
               dot_compare((struct dot){clock->intervals[i].actor, clock->intervals[i].last},
                           (struct dot){theirs->actor, theirs->last}) < 0) {
            i++;
        }
        if (i == clock->count || clock->intervals[i].actor != theirs->actor ||
            clock->intervals[i].first > theirs->first) {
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

uint64_t dotset_last(const struct dotset *clock, uint64_t actor)
{
    uint32_t at = dotset_search(clock, (struct dot){actor, UINT64_MAX});

    /* `at` is the first interval behind the actor's: none reaches the last number there is. */
    return at > 0 && clock->intervals[at - 1].actor == actor ? clock->intervals[at - 1].last : 0;
}

uint64_t dotset_digest(const struct dotset *clock)
{
    struct buf buf;

    buf_init(&buf, SIZE_MAX);
    dotset_encode(clock, &buf);
    uint64_t digest = hash_xxh3(buf_bytes(&buf));
    buf_release(&buf);
    return digest;
}

void dotset_encode(const struct dotset *clock, struct buf *out)
{
    uint32_t actors = 0;

    for (uint32_t i = 0; i < clock->count; i++) {
        actors += i == 0 || clock->intervals[i].actor != clock->intervals[i - 1].actor;
    }
    buf_put_varint(out, actors);
    for (uint32_t i = 0; i < clock->count;) {
        uint64_t actor = clock->intervals[i].actor, end = 0;
        uint32_t until = i;
        while (until < clock->count && clock->intervals[until].actor == actor) {
            until++;
        }
        buf_put_be64(out, actor);
        buf_put_varint(out, until - i);
        for (; i < until; i++) {
            buf_put_varint(out, clock->intervals[i].first - end - 1);
            buf_put_varint(out, clock->intervals[i].last - clock->intervals[i].first);
            end = clock->intervals[i].last;
        }
    }
}

/* Decode the intervals of one actor. Return false for what dotset_encode would not have written. */
static bool dotset_decode_actor(struct dotset *clock, struct reader *in, uint64_t actor,
                                uint32_t intervals_max)
{
    uint64_t intervals = reader_varint(in), end = 0;

    if (intervals == 0 || intervals > intervals_max - clock->count || is_closed(clock, actor)) {
        return false;
    }
    for (uint64_t i = 0; i < intervals; i++) {
        uint64_t gap = reader_varint(in), length = reader_varint(in);
        uint64_t room = DOT_COUNTER_MAX - end;
        bool adjacent = i > 0 && gap == 0;
        if (in->failed || adjacent || gap >= room || length > room - gap - 1) {
            return false;
        }
        dotset_grow(clock, clock->count + 1);
        clock->intervals[clock->count++] =
            (struct dotset_interval){actor, end + gap + 1, end + gap + 1 + length};
        end = end + gap + 1 + length;
        ASSERT(end <= DOT_COUNTER_MAX);
    }
    if (actor == 0) { /* The generations before one. */
        return intervals == 1 && clock->intervals[0].first == 1 && end <= ACTOR_GENERATION_MAX;
    }
    return true;
}

enum err dotset_decode(struct dotset *clock, struct reader *in, uint32_t intervals_max)
{
    uint64_t actors = reader_varint(in), actor_before = 0;

    clock->count = 0;
    for (uint64_t i = 0; i < actors; i++) {
        uint64_t actor = reader_be64(in);
        bool ordered = i == 0 || actor > actor_before;
        if (in->failed || !ordered || !dotset_decode_actor(clock, in, actor, intervals_max)) {
            clock->count = 0;
            return ERR_MALFORMED;
        }
        actor_before = actor;
    }
    if (in->failed) {
        clock->count = 0;
        return ERR_MALFORMED;
    }
    return OK;
}
