/* quorum/env/span_tree.c - the spans of one request, and their arrangement as a tree on one clock.
 */
#include "quorum/env/span_tree.h"

#include "base/map.h"

#include <stdlib.h>

enum { NONE = UINT16_MAX };

static_assert((int)TRACE_SPANS_MAX < (int)NONE, "the index of a span has 16 bits");

/* No difference of two valid times reaches this, and a sum of both does not overflow. */
static const int64_t UNBOUNDED = 2 * (int64_t)SPAN_TIME_MAX + 1;

void span_set_text(char field[SPAN_TEXT_MAX + 1], struct bytes text)
{
    size_t size = MIN(text.size, (size_t)SPAN_TEXT_MAX);

    if (size > 0) {
        memcpy(field, text.data, size);
    }
    field[size] = '\0';
}

/* Set `parents[i]` to the index of the parent of span i, or to NONE. Return the number of spans
 * without a parent, which includes the root. */
static uint32_t find_parents(const struct span_tree *trace, uint16_t parents[TRACE_SPANS_MAX])
{
    uint32_t missing_count = 0;
    struct map by_id;

    ASSERT(trace->count <= TRACE_SPANS_MAX);
    map_init(&by_id);
    for (uint32_t i = trace->count; i > 0; i--) { /* The first of two equal ids counts. */
        (void)map_set(&by_id, trace->spans[i - 1].id, &trace->spans[i - 1]);
    }
    for (uint32_t i = 0; i < trace->count; i++) {
        const struct span *parent = i > 0 ? map_get(&by_id, trace->spans[i].parent) : NULL;
        parents[i] = parent != NULL ? (uint16_t)(parent - trace->spans) : (uint16_t)NONE;
        missing_count += parent == NULL;
    }
    map_release(&by_id);
    return missing_count;
}

bool span_tree_is_connected(const struct span_tree *trace)
{
    uint16_t parents[TRACE_SPANS_MAX];

    return find_parents(trace, parents) == 1;
}

/* Return the message of which span `index` is the arrival, or NULL. */
static struct span *message_of(const struct span_tree *trace, const uint16_t *parents,
                               uint32_t index)
{
    struct span *parent = parents[index] != NONE ? &trace->spans[parents[index]] : NULL;

    return trace->spans[index].kind == SPAN_ARRIVAL && parent != NULL &&
                   parent->kind == SPAN_MESSAGE
               ? parent
               : NULL;
}

/* -- Clocks. */

/* The bounds on the clock of the root's member minus that of another one. */
struct offset {
    int64_t least_ns, most_ns;
};

/* Apply a message whose arrival was `lag_ns` after its departure, each by the local clock. */
static void constrain(struct offset *from, struct offset *to, int64_t lag_ns)
{
    if (to->most_ns < UNBOUNDED) {
        from->most_ns = MAX(MIN(from->most_ns, to->most_ns + lag_ns), -UNBOUNDED);
    }
    if (from->least_ns > -UNBOUNDED) {
        to->least_ns = MIN(MAX(to->least_ns, from->least_ns - lag_ns), UNBOUNDED);
    }
}

/* Narrow the offsets by all messages. The passes are those of the Bellman-Ford algorithm, and bound
 * a member that the root's member has reached only through others. */
static void apply_messages(const struct span_tree *trace, const uint16_t *parents,
                           struct offset *offsets)
{
    for (unsigned pass = 0; pass < TRACE_HOPS_MAX; pass++) {
        for (uint32_t i = 0; i < trace->count; i++) {
            const struct span *span = &trace->spans[i], *message = message_of(trace, parents, i);
            if (message != NULL) {
                constrain(&offsets[message->member], &offsets[span->member],
                          span->start_ns - message->start_ns);
                offsets[trace->spans[0].member] = (struct offset){0, 0};
            }
        }
    }
}

/* Return the offsets of all members. A report counts only for a member that has sent no response.
 * It takes a shorter way than the request did, which would move the middle of the bounds. */
static struct offset *find_offsets(const struct span_tree *trace, const uint16_t *parents,
                                   uint16_t members_count, struct arena *arena)
{
    struct offset *offsets = ARENA_ARRAY(arena, struct offset, members_count);

    for (uint16_t i = 0; i < members_count; i++) {
        offsets[i] = i == trace->spans[0].member ? (struct offset){0, 0}
                                                 : (struct offset){-UNBOUNDED, UNBOUNDED};
    }
    apply_messages(trace, parents, offsets);
    for (const struct span *span = trace->spans; span < trace->spans + trace->count; span++) {
        if (offsets[span->member].most_ns == UNBOUNDED) {
            offsets[span->member].most_ns = span->report_lag_ns;
        }
    }
    apply_messages(trace, parents, offsets);
    return offsets;
}

/* Convert all times to the root's clock, and end the spans that are still open. */
static void align(struct span_tree *trace, const struct offset *offsets, int64_t now_ns)
{
    int64_t first_ns = MIN(trace->spans[0].start_ns, now_ns);

    for (struct span *span = trace->spans; span < trace->spans + trace->count; span++) {
        struct offset offset = offsets[span->member];
        int64_t shift_ns =
            offset.least_ns > -UNBOUNDED ? (offset.least_ns + offset.most_ns) / 2 : offset.most_ns;
        span->start_ns = MIN(MAX(span->start_ns + shift_ns, first_ns), now_ns);
        span->end_ns =
            span->is_open ? now_ns : MIN(MAX(span->end_ns + shift_ns, span->start_ns), now_ns);
        if (span->is_open) {
            span_set_text(span->error, BYTES_LITERAL("unfinished"));
        } else if (span->kind == SPAN_MESSAGE && trace->dropped_count == 0) {
            span_set_text(span->error, BYTES_LITERAL("no report")); /* Until an arrival is found. */
        }
    }
}

/* -- The tree. */

/* Merge each arrival into its message, and set `above` of the other spans to their parents. */
static void merge_arrivals(struct span_tree *trace, const uint16_t *parents)
{
    for (uint32_t i = 0; i < trace->count; i++) {
        struct span *span = &trace->spans[i], *message = message_of(trace, parents, i);
        uint16_t parent = parents[i];
        if (message != NULL) {
            message->end_ns = MAX(message->start_ns, span->start_ns);
            message->error[0] = '\0';
            span->above = NONE;
        } else if (parent == NONE) {
            span->above = i == 0 ? (uint16_t)NONE : 0;
        } else {
            span->above = message_of(trace, parents, parent) != NULL ? parents[parent] : parent;
        }
    }
}

static int compare_starts(const void *a, const void *b)
{
    const struct span *left = *(const struct span *const *)a;
    const struct span *right = *(const struct span *const *)b;

    if (left->start_ns != right->start_ns) {
        return left->start_ns < right->start_ns ? -1 : 1;
    }
    return (left > right) - (left < right);
}

/* Return the spans in depth-first order. Spans whose parents form a cycle are never reached. */
static struct span_tree flatten(const struct span_tree *trace, struct arena *arena)
{
    const struct span **sorted = ARENA_ARRAY(arena, const struct span *, trace->count);
    uint16_t children[TRACE_SPANS_MAX], siblings[TRACE_SPANS_MAX], positions[TRACE_SPANS_MAX];
    struct span_tree flat = {ARENA_ARRAY(arena, struct span, trace->count), 0,
                             trace->dropped_count};

    for (uint32_t i = 0; i < trace->count; i++) {
        sorted[i] = &trace->spans[i];
        children[i] = NONE;
    }
    qsort(sorted, trace->count, sizeof(*sorted), compare_starts);
    for (uint32_t i = trace->count; i > 0; i--) {
        uint16_t index = (uint16_t)(sorted[i - 1] - trace->spans), above = sorted[i - 1]->above;
        if (above != NONE) {
            siblings[index] = children[above];
            children[above] = index;
        }
    }
    flat.spans[flat.count++] = trace->spans[0];
    flat.spans[0].above = flat.spans[0].depth = positions[0] = 0;
    for (uint16_t at = 0; at != NONE;) {
        uint16_t child = children[at];
        if (child == NONE) {
            at = trace->spans[at].above;
            continue;
        }
        struct span *span = &flat.spans[flat.count];
        children[at] = siblings[child];
        positions[child] = (uint16_t)flat.count++;
        *span = trace->spans[child];
        span->above = positions[at];
        span->depth = (uint16_t)(flat.spans[span->above].depth + 1);
        at = child;
    }
    return flat;
}

struct span_tree span_tree_arrange(const struct span_tree *trace, uint16_t members_count,
                                   int64_t now_ns, struct arena *arena)
{
    uint16_t parents[TRACE_SPANS_MAX];
    struct span_tree copy = *trace;

    ASSERT(trace->count > 0);
    copy.spans = arena_copy(arena, trace->spans, trace->count * sizeof(struct span));
    (void)find_parents(&copy, parents);
    align(&copy, find_offsets(&copy, parents, members_count, arena), now_ns);
    merge_arrivals(&copy, parents);
    return flatten(&copy, arena);
}
