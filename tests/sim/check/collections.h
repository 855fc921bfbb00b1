/* tests/sim/check/collections.h - the workload of lists, sets, hashes, sorted sets and paged
 * strings.
 *
 * The clients work on a pair of keys of one type, alone and inside MULTI: they add, pop, move, trim
 * and read elements, and use DEL, SET, RENAME, COPY, PEXPIRE and FLUSHDB. Elements are large, so a
 * collection spans many pages. The clients go on to a new pair before the history of the current
 * one becomes too hard to check (tests/lib/checkers/collection_history.h). The audit reads every
 * key at the end. pages.h checks the stored records. Other commands change the TTLs of fields
 * in hashes of their own, which due.h checks. */
#pragma once

#include "tests/lib/checkers/collection_history.h"
#include "tests/sim/check/excuses.h"
#include "tests/sim/world/client.h"

enum { COLLECTION_PAIRS_MAX = 64, COLLECTION_FLUSHES_MAX = 3 };

struct collection_pair {
    struct collection_history history;
    unsigned elements_count;
    unsigned element_size_max; /* In bytes. All elements of a string have this size. */
    bool has_large_elements;   /* Some elements are larger still, and have overflow pages. */
    bool audited[COLLECTION_KEYS];
};

struct sim_collections {
    struct arena arena;
    struct collection_pair *pairs[COLLECTION_PAIRS_MAX];
    unsigned pairs_count;
    struct collection_txn flushes[COLLECTION_FLUSHES_MAX]; /* Only their status and times. */
    unsigned flushes_count;
    bool has_audit_error; /* A read of the audit has failed. */
};

/* Initialise without keys. */
void collections_init(struct sim *sim);
/* Free the histories. */
void collections_release(struct sim *sim);
/* Return the database of the collections, which holds no other keys. */
unsigned collections_database(const struct sim *sim);
/* Return the subject that stands for all collections. A page does not name its key, and RENAME and
 * COPY carry its damage to other keys. */
struct subject collections_subject(const struct sim *sim);
/* Return false if the run had a fault after which collections may be damaged. That counts an
 * excuse, so call this only for an anomaly. */
bool collections_are_guaranteed(struct sim *sim);
/* Send a random command or transaction. The client must not be in cluster mode. */
void collections_send(struct sim *sim, struct sim_client *client);
/* Send the audit's read of the next key. Return false if there is nothing to read now. */
bool collections_send_audit(struct sim *sim, struct sim_client *client);
/* Return true if the audit has nothing left to read now. */
bool collections_are_audited(struct sim *sim);
/* Return true if an error reply is the result of a command, and so belongs in the history. */
bool collections_is_result(struct sim *sim, const struct resp_value *reply);
/* Record a result. Return false if the reply is invalid for the command. */
bool collections_on_reply(struct sim *sim, const struct command *command,
                          const struct resp_value *reply);
/* Record that a command was refused, so that nothing was applied. */
void collections_on_refused(struct sim *sim, const struct command *command);
/* Check the histories, and fail the run if needed. */
void collections_check(struct sim *sim);
