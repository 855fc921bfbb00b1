/* redis/command/paged_reads.h - remembers which reads of collections have needed pages.
 *
 * A read such as HGET first gets the key's record from a quorum. If that is the head of a large
 * collection, the result is discarded, and the command runs again as a transaction (read.h). The
 * next reads with the same user, command and key therefore begin as transactions. Both ways give
 * the same reply, so a wrong guess costs only time.
 *
 * The table has a fixed limit, and holds only hashes. Each user has entries of its own, so the time
 * of a read does not show what other users have read. Pure. */
#pragma once

#include "base/bytes.h"

struct command;
struct paged_reads;

struct paged_read {
    struct bytes user;
    const struct command *command;
    uint8_t database;
    struct bytes key;
};

enum {
    /* After so many guesses, a read looks at the head again, because a collection can shrink. */
    PAGED_READ_GUESSES = 64,
    /* The table holds at least this many of the latest entries, and at most twice as many. */
    PAGED_READS_KEPT = 8192,
};

/* Return an empty table. `seed` must be unknown to clients. */
struct paged_reads *paged_reads_new(uint64_t seed);
/* Free the table. */
void paged_reads_free(struct paged_reads *reads);
/* Record that `read` has needed pages. */
void paged_reads_note(struct paged_reads *reads, const struct paged_read *read);
/* Return true if `read` will probably need pages. That uses up one of its guesses. */
bool paged_reads_guess(struct paged_reads *reads, const struct paged_read *read);
