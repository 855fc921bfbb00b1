/* txn/commit/uploads.h - the uploads of a transaction, which outlast an attempt that conflicts.
 *
 * On a slow link, a PREPARE with a large value would hold up all other messages. The coordinator
 * therefore first sends the value to the replicas as an *upload* (quorum/env/upload.h), and the
 * PREPARE only names it.
 *
 * An upload can take so long that another client writes one of the keys meanwhile, and the attempt
 * fails with a conflict. The next attempt usually writes the same values, so the uploads are kept
 * for it. It finds the values at the replicas, and is as short as that of a small transaction. A
 * value is recognized by the index of its access and its SHA-256. */
#pragma once

#include "quorum/env/upload.h"

/* A struct that is all zero is an empty set. */
struct txn_uploads {
    struct txn_upload **by_access; /* An element is NULL if its value travels in its part. */
    size_t count;
};

/* Return the upload of access `index`, or NULL. The set owns it. */
struct upload *txn_uploads_find(const struct txn_uploads *uploads, uint32_t index);
/* If access `index` has an upload of this value, do as upload_resume and return true.
 * Otherwise end any upload that it has, and return false. */
bool txn_uploads_resume(struct env *env, struct txn_uploads *uploads, uint32_t index,
                        const struct upload_options *options);
/* Do as upload_start for access `index`, which must have no upload. */
void txn_uploads_start(struct env *env, struct txn_uploads *uploads, uint32_t index,
                       const struct upload_options *options);
/* End the upload of access `index`, if it has one. */
void txn_uploads_end(struct env *env, struct txn_uploads *uploads, uint32_t index);
/* End all uploads, and leave an empty set. */
void txn_uploads_end_all(struct env *env, struct txn_uploads *uploads);
/* Free all uploads without a message to the replicas, and leave an empty set. */
void txn_uploads_release(struct env *env, struct txn_uploads *uploads);
