/* redis/types/generic/export.h - converts stored records into the items of an RDB file.
 *
 * SYNC, exports, restores and the undo of a flush all pass each record to export_decode, so they
 * agree on what a copy contains.
 *
 * The data types read their pages from the snapshot (struct data_pages), so the conversion is that
 * of DUMP. It proceeds in parts and keeps only the pages of one part, so the memory needed does not
 * depend on the number of elements. Pure. */
#pragma once

#include "keyspace/eviction/marker.h"
#include "quorum/record/key.h"
#include "quorum/record/object.h"
#include "redis/rdb/object.h"

struct exporter;
struct snapshot_reader;

enum export_kind {
    EXPORT_NOTHING, /* The record is deleted, expired or internal. */
    EXPORT_KEY,
    EXPORT_LIBRARY, /* The payload of the value is the code of a function library. */
    EXPORT_MARKER,  /* RESTORE_MARKER_KEY, which a copy reports and leaves out. */
};

struct export_item {
    struct key_parts key;
    struct version value; /* What clients see. */
    bool is_causal;       /* RF.SET has written one of the key's values. */
    bool has_siblings;    /* The key has older values too. */
    /* Those values, for rdb_file_put_siblings. A collection cannot carry them. */
    struct bytes siblings;
};

/* Receives the body of an object in parts. False ends the conversion. */
struct export_sink {
    bool (*append)(void *context, struct bytes part);
    void *context;
};

/* Supplies the pages of one collection, with the contract of snapshot_reader_get. */
struct export_pages {
    bool (*get)(void *context, const struct bytes *keys, unsigned count, struct arena *arena,
                struct object *objects);
    void *context;
};

/* Set `*value` to what clients see of a key at `wall_ms` (Unix ms), with memory from `arena`.
 * Return false if the key does not exist then. */
MUST_CHECK bool export_find_value(const struct object *object, int64_t wall_ms, struct arena *arena,
                                  struct version *value);
/* Return what a record means for a copy as of `wall_ms` (Unix ms). Unless that is EXPORT_NOTHING,
 * `*item` is valid, and points into the record and into memory from `arena`. */
enum export_kind export_decode(struct bytes stored_key, const struct object *object,
                               int64_t wall_ms, struct arena *arena, struct export_item *item);
/* Return whether a value is a hash that has no encoding in the dialect RDB_COMMON. */
bool export_has_field_ttls(const struct version *value);

/* Return the pages of the snapshot that `reader` reads. The reader is borrowed. */
struct export_pages export_pages_of(struct snapshot_reader *reader);
/* Return an exporter that reads from `pages`. It writes the hashes with field TTLs in `dialect`,
 * including the fields that have expired and are still stored. */
struct exporter *exporter_new(struct export_pages pages, enum rdb_dialect dialect);
/* Free an exporter. */
void exporter_free(struct exporter *exporter);
/* Pass the item of an RDB file for the key `name`, with its expiry time and its `value` of any
 * type, to `sink`. Return false if the sink did, if the pages cannot be read, or if a page is
 * missing or malformed. */
MUST_CHECK bool exporter_put_key(struct exporter *exporter, struct bytes name,
                                 const struct version *value, struct export_sink sink);
/* Pass the stored bytes of the VALUE_PAGED_STRING with this `head` to `sink`, in the form
 * RDB_STRING_EXTENTS (redis/rdb/file.h). Holes cost nothing. The result is that of
 * exporter_put_key. */
MUST_CHECK bool exporter_extents(struct exporter *exporter, const struct version *head,
                                 struct export_sink sink);
