/* base/budget.h - one limit on the memory that a node holds for its clients.
 *
 * A running command has a claim, which it resizes as it allocates. A claim that cannot grow is
 * refused, and its command then fails without effect and frees its memory. The buffers of the
 * connections count toward the same limit.
 *
 *     |<------- the largest claim: 3/4 ------->|<- all other claims: 1/4 ->|
 *                                                           |<--- 1/16 --->|
 *
 * The other claims cannot take the part of the largest one, so one of many large commands always
 * finishes. The last sixteenth is only for small claims, so ordinary commands run beside the large
 * ones. Buffers take their room from the large claims. Pure. */
#pragma once

#include "base/base.h"

struct budget {
    const uint64_t *limit; /* Bytes, or 0 for no limit. Borrowed, and may change at any time. */
    uint64_t claimed;      /* The sum of all claims. */
    uint64_t buffers;      /* The buffers of all connections. */
    uint64_t abandoned; /* The requests of closed connections whose commands are still running. */
    uint64_t sending;   /* Output of the current step, which `buffers` does not show yet. */
    const struct budget_claim *largest; /* Among those that have grown since it was last NULL. */
    uint64_t peak;                      /* Of budget_used. */
    uint64_t refusals;
    bool lacks_buffers; /* Buffers have caused a refusal. Their owner clears this flag. */
};

/* A claim must stay at its address until its size is 0 again. */
struct budget_claim {
    struct budget *budget; /* NULL: every size is granted. */
    uint64_t size;
};

enum budget_answer {
    BUDGET_GRANTED,
    BUDGET_BUSY,      /* Others hold the memory, so a later attempt can succeed. */
    BUDGET_TOO_LARGE, /* The size exceeds three quarters of the limit. */
};

/* Set a claim to `size` bytes. A claim can always shrink. A refused claim is unchanged. */
MUST_CHECK enum budget_answer budget_resize(struct budget_claim *claim, uint64_t size);
/* Raise a claim to `size` bytes even beyond the limit, for memory that cannot be refused. */
void budget_force(struct budget_claim *claim, uint64_t size);
/* Return the size beyond which a claim is BUDGET_TOO_LARGE. */
uint64_t budget_claim_max(const struct budget *budget);
/* Return true if a claim of `size` bytes is too large for the part that is kept for small ones. */
bool budget_is_large(uint64_t size);
/* Reduce a claim to at most `size` bytes. */
void budget_shrink(struct budget_claim *claim, uint64_t size);
/* Record that the buffers of one connection have changed from `before` to `after` bytes. */
void budget_count_buffers(struct budget *budget, uint64_t before, uint64_t after);
/* Return true if a connection whose buffers are counted with `own` bytes may collect more input for
 * a command. Input above 1 MB is refused while the other connections hold a quarter of the limit,
 * or three quarters with the claims, so that the commands which have been collected find room to
 * run. Input above 64 KB is refused before the limit is reached, so that no connection must be
 * closed. */
bool budget_admits_input(struct budget *budget, uint64_t own);
/* Return the bytes of all claims and buffers. */
uint64_t budget_used(const struct budget *budget);
/* Return true if connections must be closed: the limit is exceeded, and their buffers hold more
 * than an eighth of it. */
bool budget_is_exceeded(const struct budget *budget);
