/* txn/commit/uploads.c - the uploads of a transaction, which outlast an attempt that conflicts. */
#include "txn/commit/uploads.h"

#include "base/hash.h"
#include "quorum/env/env.h"

struct txn_upload {
    struct upload upload;
    uint8_t digest[32]; /* Of the value. */
};

struct upload *txn_uploads_find(const struct txn_uploads *uploads, uint32_t index)
{
    if (index >= uploads->count || uploads->by_access[index] == NULL) {
        return NULL;
    }
    return &uploads->by_access[index]->upload;
}

bool txn_uploads_resume(struct env *env, struct txn_uploads *uploads, uint32_t index,
                        const struct upload_options *options)
{
    if (txn_uploads_find(uploads, index) == NULL) {
        return false;
    }
    struct txn_upload *kept = uploads->by_access[index];
    uint8_t digest[sizeof(kept->digest)];

    hash_sha256(options->value, digest);
    if (memcmp(digest, kept->digest, sizeof(digest)) == 0) {
        upload_resume(env, &kept->upload, options);
        return true;
    }
    txn_uploads_end(env, uploads, index);
    return false;
}

void txn_uploads_start(struct env *env, struct txn_uploads *uploads, uint32_t index,
                       const struct upload_options *options)
{
    struct txn_upload *added = mem_alloc(sizeof(*added));

    ASSERT(txn_uploads_find(uploads, index) == NULL);
    if (index >= uploads->count) {
        size_t count = MAX((size_t)index + 1, 2 * uploads->count);
        uploads->by_access = mem_resize(uploads->by_access, count * sizeof(struct txn_upload *));
        while (uploads->count < count) {
            uploads->by_access[uploads->count++] = NULL;
        }
    }
    uploads->by_access[index] = added;
    hash_sha256(options->value, added->digest);
    upload_start(env, &added->upload, options);
}

void txn_uploads_end(struct env *env, struct txn_uploads *uploads, uint32_t index)
{
    struct upload *upload = txn_uploads_find(uploads, index);

    if (upload != NULL) {
        upload_end(env, upload);
        mem_free(uploads->by_access[index]);
        uploads->by_access[index] = NULL;
    }
}

void txn_uploads_end_all(struct env *env, struct txn_uploads *uploads)
{
    for (uint32_t i = 0; i < uploads->count; i++) {
        txn_uploads_end(env, uploads, i);
    }
    txn_uploads_release(env, uploads);
}

void txn_uploads_release(struct env *env, struct txn_uploads *uploads)
{
    for (size_t i = 0; i < uploads->count; i++) {
        if (uploads->by_access[i] != NULL) {
            pending_remove(env, &uploads->by_access[i]->upload.pending);
            mem_free(uploads->by_access[i]);
        }
    }
    mem_free(uploads->by_access);
    *uploads = (struct txn_uploads){0};
}
