/* redis/command/convergent.h - the commands on hashes, sets and sorted sets in a `quorum` database.
 *
 * A read fetches the merged value and runs on the client's node. A write is sent as a program to
 * the key's coordinator, which runs it between its query and its write (OP_EDIT). Both use
 * redis/types/generic/convergent.h. Pure. */
#pragma once

#include "quorum/record/elements.h"
#include "redis/session/env.h"

/* Start a write. Errors: a database that does not have consistency = quorum, several keys, a
 * request above 8 MB, those of the command and of convergent_execute, and those of any write. */
enum run run_edit(struct invocation *in);
/* Run the read in call->args on the value in `result`, reply, and finish the call. */
void convergent_read(struct call *call, const struct op_result *result);
/* Run the program of a write for any node; see quorum_io.edit. */
void convergent_edit(struct clients *clients, const struct edit_input *input, struct arena *arena,
                     struct edit *edit);
