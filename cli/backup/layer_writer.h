/* cli/backup/layer_writer.h - stores the records of one snapshot as the layers of a run.
 *
 *     data file   segments
 *     segment     Zstandard frames, each of whole entries in the order of their keys
 *     entry       size varint | stored key | size varint | record, or nothing if it was deleted
 *
 * A record is that of quorum/record/object.h, with zero for its checksum. The segment's checksum
 * covers it, and a hash would not compress.
 *
 * Several partitions are written at once. A stream that has grown to some MB becomes a file, and
 * the rests of all streams of one kind share a file. A reader that takes the partitions in order
 * therefore needs few files of a layer at a time. A function that fails prints the reason. */
#pragma once

#include "cli/backup/manifest.h"
#include "quorum/record/object.h"

struct layer_writer;

struct layer_writer_options {
    struct location *location;
    struct layer_name name; /* Of the run's first layer. */
    /* The fields that the layers of the run share, and the cursors and the number of files of the
     * base. All of it is copied, except the bytes of `users` and `fields`. */
    const struct manifest *manifest;
    size_t file_size; /* The size in bytes at which a file is stored. */
    /* If not NULL, each commit stores this summary as it is then, with the layer's id and sizes. */
    const struct layer_summary *summary;
    uint64_t base_size; /* The `chain_size` of the base. */
};

/* Return a writer that has stored nothing yet. */
struct layer_writer *layer_writer_new(const struct layer_writer_options *options);
/* Free a writer, and discard what it has not committed. */
void layer_writer_free(struct layer_writer *writer);

/* Begin a partition, at most once. `replaced` is as in snapshot_changes_visitor. */
void layer_writer_begin(struct layer_writer *writer, uint16_t partition, uint32_t replaced);
/* Add the next record of a partition. An object without versions deletes the key. */
MUST_CHECK bool layer_writer_add(struct layer_writer *writer, uint16_t partition, struct bytes key,
                                 const struct object *object);
/* End a partition. The cursor is copied. */
MUST_CHECK bool layer_writer_end(struct layer_writer *writer, uint16_t partition,
                                 struct bytes cursor);
/* Durably store the partitions that have ended since the last call, as a layer. `is_complete` says
 * that all have ended. A partial layer without any partition is not stored. */
MUST_CHECK bool layer_writer_commit(struct layer_writer *writer, bool is_complete);

/* Return the name of the complete layer, after it has been committed. */
const struct layer_name *layer_writer_name(const struct layer_writer *writer);
/* Return the cursors, and the number of files, of the layer that is being written. */
const struct manifest *layer_writer_manifest(const struct layer_writer *writer);
