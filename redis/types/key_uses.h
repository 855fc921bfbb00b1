/* redis/types/key_uses.h - which keys a command uses, for eviction and OBJECT IDLETIME.
 *
 * As in Redis, a command uses each key that it finds or writes, however it has learned the name.
 * The exceptions are the reads that only describe a key, such as EXISTS and TTL. A script uses what
 * the commands that it calls use.
 *
 * A program collects its uses, and reports them with its last result (effects.h). The client's node
 * then records them once, however often the program was executed. Each use is a u64 with the
 * position, the database (4 bits) and the kind (3 bits). A KEY_USE_RESTORE is followed by its idle
 * time (u32) and its frequency (u8). Pure. */
#pragma once

#include "redis/types/data.h"

/* Return the use that `command` makes of a key that it finds, which may be KEY_USE_NONE. */
enum key_use_kind key_uses_kind_of(const struct command *command);
/* Return a use of the encoded key. */
struct key_use key_uses_make(struct bytes key, enum key_use_kind kind);
/* Return the use of the encoded key by the RESTORE request `argv`. An invalid option is ignored, as
 * is the one that the policy of the database does not keep. */
struct key_use key_uses_of_restore(const struct options *options, struct bytes key,
                                   const struct bytes *argv, uint32_t argc);
/* Note a use by the running command. Do nothing outside a program. */
void key_uses_add(struct data_context *context, struct key_use use);
/* Return `access` of the encoded key as the uses of the program so far will have changed it, except
 * that the frequency does not grow. */
struct key_access key_uses_foresee(struct data_call *call, struct bytes key,
                                   struct key_access access);
/* Return the encoded uses of the program, in context->scratch. */
struct bytes key_uses_encode(struct data_context *context);
/* Read the next use. Return false at the end, or if the use is malformed. */
bool key_uses_next(struct reader *in, struct key_use *use);
