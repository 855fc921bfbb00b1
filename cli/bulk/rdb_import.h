/* cli/bulk/rdb_import.h - verifies an RDB file on disk and loads it into a cluster.
 *
 * The file is mapped into memory and its pages are dropped behind the reader, so the memory needed
 * does not depend on the size of the file or of a collection. The file must not be truncated while
 * it is open. Each key replaces the key of the same name, so a load can be repeated.
 *
 * Small keys are sorted into the order in which nodes store them, and are written in batches with
 * RF.BULKWRITE. All others, and those that the cluster declines, take ordinary commands. So do
 * all keys unless the loader has EXISTING_UNUSED, and with EXISTING_KEPT none is replaced. A key
 * with siblings goes to sibling_writer.h. Redis gets only its newest value, which is reported. */
#pragma once

#include "base/bytes.h"

struct loader;
struct rdb_import;

struct rdb_import_counts {
    uint64_t keys;      /* The keys that were sent, including those that the cluster refused. */
    uint64_t expired;   /* The keys that were skipped because they had expired. */
    uint64_t libraries; /* Libraries of functions. */
};

struct rdb_record;

struct rdb_import_options {
    /* The directory in which the keys are sorted; NULL if the file is in the order of slots. */
    const char *temporary_directory;
    /* If not NULL: take a key that has a TTL, even if it has expired, or has field TTLs. */
    void (*on_expiry)(void *context, const struct rdb_record *record);
    void *context;
    /* The file has a few changes of a copy that is in use. Its keys take ordinary commands, and no
     * progress is shown. */
    bool is_increment;
    bool keeps_libraries; /* A library that exists is not replaced. */
    bool is_target_empty; /* None of the keys exists. */
};

/* Return an import without a file, for rdb_import_add. */
struct rdb_import *rdb_import_new(void);
/* Open the regular file `path`. Return NULL with errno set on failure. */
struct rdb_import *rdb_import_open(const char *path);
/* Open the file with the descriptor `file`, which the caller may then close. Return NULL with errno
 * set on failure. */
struct rdb_import *rdb_import_open_descriptor(int file);
/* Unmap the file. NULL is allowed. */
void rdb_import_free(struct rdb_import *import);

/* Check the structure of every value and the checksum. `loader` shows the progress and may be NULL.
 * Return NULL, or a text such as "it is damaged: ...", which the import owns. */
const char *rdb_import_verify(struct rdb_import *import, struct loader *loader);
/* Return true if one of the first `count` keys of a verified file exists in the loader's cluster.
 */
bool rdb_import_has_existing_key(struct rdb_import *import, struct loader *loader, unsigned count);
/* Return the database in which the source's replication stream continues after a verified file. */
uint64_t rdb_import_stream_database(const struct rdb_import *import);
/* Write all keys and libraries, wait for the replies, and add to `counts`. Whatever is unsupported
 * or refused is reported through the loader. Return false if the loader has
 * stopped, which a malformed file also causes. */
MUST_CHECK bool rdb_import_load(struct rdb_import *import, struct loader *loader,
                                const struct rdb_import_options *options,
                                struct rdb_import_counts *counts);

/* Return why the cluster certainly cannot take the key of `record` as it is, or NULL. */
const char *rdb_import_refusal(const struct loader *loader, const struct rdb_record *record);

/* The steps of rdb_import_load, for records from another source. The arguments of rdb_import_begin
 * are borrowed until rdb_import_end, which must follow. False means that the loader has stopped. */
void rdb_import_begin(struct rdb_import *import, struct loader *loader,
                      const struct rdb_import_options *options, struct rdb_import_counts *counts);
MUST_CHECK bool rdb_import_add(struct rdb_import *import, const struct rdb_record *record);
MUST_CHECK bool rdb_import_end(struct rdb_import *import);
