/* cli/import/recopy.h - the keys that may differ from the source and must be copied again.
 *
 * A key gets here if a replicated command came after its expiry
 * (cli/import/replication/expiries.h), if the cluster refused a command on it, or if a command
 * combined it with another such key. One transaction on the source reads the key with DUMP,
 * together with the replication offset. The copy replaces the key exactly when the stream reaches
 * that offset, so no command is lost or applied twice. Until then, the import acknowledges nothing
 * beyond the command that affected the key.
 *
 * The keys form a queue in the order of their offsets. A key that cannot be read is reported. */
#pragma once

#include "cli/import/replication/stream.h"
#include "cli/import/source.h"

struct loader;
struct recopy;

/* Return an empty queue. The arguments are borrowed. */
struct recopy *recopy_new(const struct source *source, struct loader *loader);
/* Report the keys that are left, and free the queue. */
void recopy_free(struct recopy *recopy);

/* Add a key, unless it is in the queue. `offset` is that of the command that has affected it, and
 * `reason` is copied. */
void recopy_add(struct recopy *recopy, struct replicated_key key, uint64_t offset,
                const char *reason);
/* Return whether a key is in the queue. */
bool recopy_has(const struct recopy *recopy, struct replicated_key key);
/* Return the lowest offset that recopy_add was given for a key in the queue, or UINT64_MAX. */
uint64_t recopy_first_offset(const struct recopy *recopy);

/* Read some of the keys from the source, which must have the replication id `id`. This blocks for
 * one round trip. After a broken connection, a later call tries again. */
void recopy_fetch(struct recopy *recopy, const char *id);
/* Return the RESTORE or DEL of the next key that was read at or before `offset`, or false if there
 * is none. The caller applies it and then calls recopy_finish, which frees the arguments. */
MUST_CHECK bool recopy_next(struct recopy *recopy, uint64_t offset, unsigned *database,
                            struct bytes **argv, uint32_t *argc);
/* Remove the first key that recopy_next has returned. If `error` is not NULL, the key is reported.
 */
void recopy_finish(struct recopy *recopy, const char *error);
