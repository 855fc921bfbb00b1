/* cli/import/applier.h - applies the source's replication stream to the cluster, exactly once.
 *
 * Consecutive units of the stream form a batch, which is one transaction with an idempotency token.
 * Only one batch is in flight, so the commands take effect in the source's order, and a MULTI of
 * the source stays atomic. If the cluster refuses a batch as a whole, for example because of its
 * size, the commands are applied one at a time. Flushes and changes of functions always are. */
#pragma once

#include "cli/import/source_link.h"

struct expiries;
struct applier;
struct loader;

struct applier_options {
    const struct source *source;
    struct source_link *link;
    struct loader *loader;
    struct expiries *expiries; /* It holds the keys of the snapshot. */
    uint64_t database;         /* The database that is selected where the stream begins. */
};

/* Start after the link's snapshot, which must have been loaded. The pointers are borrowed. */
struct applier *applier_new(const struct applier_options *options);
/* Report the keys that are still known to differ from the source, and free the applier. */
void applier_free(struct applier *applier);

/* Apply one batch of what the link has received. Acknowledge it, unless the loader has ever
 * reported a key or command, which an acknowledgement would claim that the cluster has. Return
 * false if there was nothing to do. A command that makes it impossible to continue stops the
 * loader.
 */
bool applier_step(struct applier *applier);
/* Return the replication offset up to which the cluster equals the source, except for the keys that
 * have been reported. */
uint64_t applier_offset(const struct applier *applier);
/* Return the number of the stream's commands that have been applied. */
uint64_t applier_commands_count(const struct applier *applier);
