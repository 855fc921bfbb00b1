/* cli/backup/losses.h - what the damage of a backup costs a reader, and what the operator can do.
 */
#pragma once

#include "cli/backup/chain.h"
#include "cli/backup/selection.h"

/* It starts zeroed. */
struct losses {
    struct chain_losses unreadable;
    uint64_t keys; /* Those that were named and left out, because their pages are in an unreadable
                      range. */
};

/* Return true if any of the selected data may be lost. */
bool losses_affect(const struct losses *losses, const struct selection *selection);
/* Print which of the selected data of a chain is lost. */
void losses_print(const struct losses *losses, const struct selection *selection,
                  const struct chain *chain, const struct location *location);
/* Find the last snapshot before `top` whose files are intact in the selected partitions, and print
 * the options that restore it. `chain` is that of `top`, or NULL. If `losses` is not NULL, also
 * print the options that fill its slots from that snapshot. This reads about one chain. */
void losses_advise(const struct losses *losses, const struct selection *selection,
                   const struct layers *layers, const struct layer *top, const struct chain *chain);
