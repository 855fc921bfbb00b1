/* quorum/round/messages.h - builds the writes and read repairs that an owner gives to round_write.
 *
 * Each message is in the round's arena, so it stays valid for as long as the round may send it
 * again. The round itself is not changed. */
#pragma once

#include "quorum/round/round.h"

/* Apply `version`, which has a new dot of this node, to `object` in place of `count` dots. Return
 * the replicated write, which borrows the payload and the dots. The caller stores and logs it. */
struct message *round_issue(const struct round *round, struct object *object,
                            const struct version *version, const struct dot *replaced,
                            uint32_t count);
/* Return a copy of a replicated write of one version without its payload, for the `short_form` of
 * struct round_write. */
struct message *round_short_form(const struct round *round, const struct message *write);
/* Return the description of `local`, this node's current record, for the `previous` of a write that
 * replaces it. Return NULL unless a response to the last query has confirmed its digest. */
const struct message_previous *round_describe(const struct round *round,
                                              const struct object *local);
/* Return a read repair with copies of the versions of `object`. */
struct message *round_repair_message(const struct round *round, const struct object *object);
