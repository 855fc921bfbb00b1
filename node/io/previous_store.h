/* node/io/previous_store.h - checks whether a store of release 1.0 can be opened.
 *
 * Release 1.0 committed transactions with another protocol, which kept intents and decisions among
 * the records. Nothing here can finish such a transaction. All other records mean what they meant,
 * so a store without open transactions needs no conversion. The journal (quorum/vnode/journal.h)
 * names every key that is part of one, so the check does not depend on the amount of data. */
#pragma once

#include "storage/storage.h"

/* Return why a store in NODE_FORMAT_PREVIOUS cannot be opened, as a constant clause about its node,
 * or NULL if it can. Nothing is written. */
const char *previous_store_problem(struct storage *storage);
