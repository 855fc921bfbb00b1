/* cli/backup/converter.h - turns stored records into the values that clients see, in RDB's form.
 *
 * The value of a large collection is in scratch space (scratch.h). */
#pragma once

#include "client/progress.h"
#include "redis/rdb/file.h"
#include "redis/types/generic/export.h"

struct collection_id;
struct converter;

/* A key or a function library. */
struct value {
    /* One, or the siblings from the oldest to the newest. The last also lists the others. */
    const struct rdb_record *records;
    uint32_t count;
    bool is_causal; /* The records are strings that RF.SET has written. */
};

/* What a copy lacks besides corrupt collections. Each case has been printed. */
struct value_omissions {
    uint64_t siblings_count; /* The keys whose older siblings were left out. */
    bool has_marker;         /* A restore into the cluster had not finished. */
};

/* Receives values. */
struct value_reader {
    /* Return true if the key should be converted and taken. NULL selects all keys. */
    bool (*wants)(void *context, uint64_t database, struct bytes key);
    /* Take a value, which is valid during the call. False ends the reading. NULL takes nothing. */
    bool (*take)(void *context, const struct value *value);
    void *context;
    bool takes_extents;        /* A large string may have the form RDB_STRING_EXTENTS. */
    enum rdb_dialect dialect;  /* Of hashes with field TTLs; not RDB_COMMON. */
    struct progress *progress; /* It is cleared before each message. */
    /* The results. */
    uint64_t keys, libraries;
    uint64_t corrupt_keys; /* The collections that were printed and left out. */
    struct value_omissions omissions;
};

/* All pointers are borrowed. */
struct converter_options {
    const char *subcommand; /* Its name, for messages. */
    struct export_pages pages;
    int64_t wall_ms; /* What has expired at this time, in Unix ms, is left out. */
    struct value_reader *reader;
    /* If not NULL, this function takes each head that has pages, with the context of `pages`. Its
     * owner passes the head to converter_put_head later. False ends the conversion. */
    bool (*defer)(void *context, struct bytes key, const struct version *head,
                  const struct collection_id *id);
    /* If not NULL, this function takes the place of exporter_put_key, for heads in an old format.
     */
    bool (*put_key)(struct export_pages pages, struct bytes name, const struct version *head,
                    struct export_sink sink);
};

/* Return a converter. */
struct converter *converter_new(const struct converter_options *options);
/* Free a converter. */
void converter_free(struct converter *converter);
/* Pass the value of a stored key to the reader, if it has one. Return false if the reader or the
 * supplier of pages did, or after printing an error. */
MUST_CHECK bool converter_put(struct converter *converter, struct bytes key,
                              const struct object *object);
/* Do the same for a head that was deferred. */
MUST_CHECK bool converter_put_head(struct converter *converter, struct bytes key,
                                   const struct version *head);

/* Count a value, and pass it to the reader. */
MUST_CHECK bool value_reader_take(struct value_reader *reader, const struct value *value);
/* Print what is missing, and return true, if anything is. */
bool value_omissions_report(const char *subcommand, struct value_omissions omissions);
/* Clear the progress line, and print a remark about a key. */
void value_report(const char *subcommand, struct progress *progress, uint64_t database,
                  struct bytes key, const char *text);
