/* quorum/env/span_tree.h - the spans of one request, and their arrangement as a tree on one clock.
 *
 * Each node times its spans by its own monotonic clock. No message arrives before it was sent, so
 * the messages of a trace bound the difference of two clocks from both sides. The middle of the
 * bounds is used, as in NTP (RFC 5905, section 8). The error is at most half of the shortest round
 * trip, and wall clocks play no part.
 *
 * Spans may come from other members, so nothing is assumed about their ids, parents or times beyond
 * the limits of message_table.h. Pure. */
#pragma once

#include "base/arena.h"
#include "quorum/record/message.h"

struct span {
    uint64_t id, parent;
    int64_t start_ns, end_ns; /* By the clock of `member`. */
    /* Of a span that was reported: the origin's clock at the arrival of the report, minus the
     * member's clock when it sent the report. */
    int64_t report_lag_ns;
    enum span_kind kind;
    uint16_t member; /* The node that has recorded the span. */
    uint16_t peer;   /* SPAN_MESSAGE: the receiver. */
    bool is_open;
    /* `detail` and `error` may be empty. None of the three contains keys or values. */
    char name[SPAN_TEXT_MAX + 1], detail[SPAN_TEXT_MAX + 1], error[SPAN_TEXT_MAX + 1];
    uint16_t above, depth; /* Set by span_tree_arrange: the index of the parent, and of how many. */
};

struct span_tree {
    struct span *spans; /* The first one is the root. */
    uint32_t count;
    uint32_t dropped_count; /* The spans that exceeded a limit. */
};

/* Return true if the trace has the parent of each span but the root. */
bool span_tree_is_connected(const struct span_tree *trace);
/* Return a copy of `trace` in `arena`, in which each span follows its parent, and siblings are in
 * the order of their starts. All times are by the clock of the root's member, from the start of the
 * root until `now_ns`. A message ends with its arrival, which is no span of its own any more. A
 * span whose parent is missing belongs to the root. Members must be below `members_count`. */
struct span_tree span_tree_arrange(const struct span_tree *trace, uint16_t members_count,
                                   int64_t now_ns, struct arena *arena);
/* Set a text of a span to the first SPAN_TEXT_MAX bytes of `text`. */
void span_set_text(char field[SPAN_TEXT_MAX + 1], struct bytes text);
