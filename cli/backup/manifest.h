/* cli/backup/manifest.h - the file that describes one layer of a backup (layers.h).
 *
 *     manifest    "ringfort-backup 2\n" | Zstandard frame of the body | XXH3-64 of all that
 *     body        id u64 | base u64 | cluster id 16 | hold u64 | time | previous | files | users
 *                 | count | partitions | count | segments | feature level u8 | fields
 *     partition   replaced | cursor
 *     segment     stream | file | offset | size | XXH3-64 of those bytes
 *     field       tag | byte string
 *     summary     id u64 | time | files | size | flags | flushed | databases
 *                 | keys of each of those
 *
 * Numbers without a width are varints, and byte strings have a varint length. A reader refuses a
 * feature level that it does not support. Every field is optional: a reader ignores the tags that
 * it does not know, and release 2.0 ignores all fields.
 *
 * Anyone who knows the public half of a key can encrypt. The last field of an encrypted manifest is
 * therefore a MAC of the file's name and of the preceding bytes of the body, which include a
 * cryptographic digest of each segment. Release 2.0 wrote neither. */
#pragma once

#include "cli/backup/layers.h"
#include "quorum/record/key.h"

enum {
    MANIFEST_CLUSTER_ID_SIZE = 16,
    MANIFEST_DIGEST_SIZE = 16,
    MANIFEST_SUMMARIES_SIZE_MAX = 8192
};

/* The records of a partition form two streams, so that heads can be read before all pages. */
enum manifest_stream { MANIFEST_KEYS, MANIFEST_PAGES, MANIFEST_STREAMS_COUNT };

/* The tags of the optional fields. */
enum manifest_tag {
    MANIFEST_TAG_SUMMARY = 1,
    MANIFEST_TAG_EARLIER_SUMMARIES = 2, /* Those of the layers that were written just before. */
    /* manifest_put writes the next three itself. */
    MANIFEST_TAG_HAS_COPY = 10, /* One byte. The file was written twice (layers.h). */
    MANIFEST_TAG_DIGESTS = 11,  /* Those of the segments, in order. */
    MANIFEST_TAG_MAC = 12,
    /* A byte for each partition: 1 if the layer has records of function libraries in it. */
    MANIFEST_TAG_LIBRARIES = 13,
    MANIFEST_TAG_SETTINGS = 15, /* settings.h */
    MANIFEST_TAGS_COUNT = 20,
};

/* What a layer holds together with those below it. */
struct layer_summary {
    uint64_t id;
    int64_t time_ms;      /* When the snapshot was taken, in Unix ms. */
    uint64_t files_count; /* As in struct manifest. */
    /* The stored bytes of the chain without this manifest, plus 1; 0: unknown. */
    uint64_t chain_size;
    uint16_t flushed;  /* Bit i: database i was flushed since the previous snapshot. */
    bool is_restoring; /* The cluster had the marker of an unfinished restore. */
    bool is_counted;   /* `keys` is known. */
    uint64_t keys[QUORUM_DATABASES];
};

struct manifest_partition {
    /* The databases whose earlier records this layer replaces, as in snapshot_changes_visitor. */
    uint32_t replaced;
    struct bytes cursor; /* Of the last layer that has read the partition. Empty if none has. */
};

/* A part of a stream. The segments of one stream are listed in order. */
struct manifest_segment {
    uint32_t stream; /* partition * MANIFEST_STREAMS_COUNT + enum manifest_stream */
    uint64_t file;   /* The number of a data file of the layer's run. */
    uint64_t offset, size, checksum;
    /* The start of its SHA-256, or zeros if not authenticated. */
    uint8_t digest[MANIFEST_DIGEST_SIZE];
};

struct manifest {
    uint8_t cluster_id[MANIFEST_CLUSTER_ID_SIZE];
    uint64_t hold;        /* Identifies the backup to the cluster. */
    int64_t wall_ms;      /* The time by which its keys expire, in Unix ms. */
    int64_t previous_ms;  /* The TIME of the last complete layer before the run, or 0. */
    uint64_t files_count; /* The data files that the chain had when the layer was written. */
    struct bytes users;   /* The lines of RF.USERS. */
    struct manifest_partition *partitions;
    uint32_t partitions_count;
    struct manifest_segment *segments;
    size_t segments_count;
    uint8_t feature_level;                    /* Of the cluster. */
    struct bytes fields[MANIFEST_TAGS_COUNT]; /* By tag. An absent field is empty. */
    bool is_authenticated, is_from_copy;      /* What manifest_get has found. */
};

/* Set the checksum of a segment from its bytes, and its digest if the layer is encrypted. */
void manifest_segment_seal(struct manifest_segment *segment, const struct layer_name *name,
                           struct bytes frames);
/* Return true if `frames` are the bytes of a segment. */
bool manifest_segment_matches(const struct manifest_segment *segment, struct bytes frames);

/* Store the copy of the manifest of the layer `name`, wait until all files are durable, and begin
 * to store the manifest itself, like location_put. Fail if a reader would refuse its size. */
MUST_CHECK bool manifest_put(struct location *location, const struct layer_name *name,
                             const struct manifest *manifest);
/* Read the manifest of a layer, or else its copy, with memory from `arena`. Print the reason for a
 * failure, and for using the copy. */
MUST_CHECK enum location_result manifest_get(struct location *location, const struct layer *layer,
                                             struct arena *arena, struct manifest *manifest);
/* Check all files that were written for the manifest of a layer. `manifest` is
 * from manifest_get, and the damage that it has not printed is printed. */
MUST_CHECK enum location_result manifest_check_files(struct location *location,
                                                     const struct layer *layer,
                                                     const struct manifest *manifest);
/* Get the summary of a manifest. Return false if it has none. */
MUST_CHECK bool manifest_summary(const struct manifest *manifest, struct layer_summary *summary);
/* Return the encoded summaries of earlier layers, borrowed from a manifest. */
struct bytes manifest_earlier_summaries(const struct manifest *manifest);

/* Append the encoding of a summary. */
void layer_summary_encode(const struct layer_summary *summary, struct buf *out);
/* Read the next summary. Return false at the end, or if it is malformed. */
MUST_CHECK bool layer_summary_decode(struct reader *in, struct layer_summary *summary);
/* Return the sum of the keys in a set of databases. */
uint64_t layer_summary_keys(const struct layer_summary *summary, uint16_t databases);
/* Return true unless the listing shows that the chain of a layer has lost a file, or that the size
 * of one has changed. */
bool layer_summary_matches(const struct layer_summary *summary, const struct layer *layer);
