/* cli/backup/layers.h - the snapshots in a location, as the names of its files describe them.
 *
 * A *layer* holds what has changed since its *base*, which is another layer. A layer without a base
 * begins a *chain*. Each *run* of the subcommand reads one snapshot of the cluster, and ends with a
 * complete layer, which can be restored. A long or interrupted run also writes partial layers, with
 * the partitions that it has finished. Only LATEST is ever replaced.
 *
 *     TIME-RUN-NUMBER.data         records (layer_writer.h)
 *     TIME-RUN-STEP-BASE.partial   the manifest of a layer (manifest.h), written after its data
 *     TIME-RUN-STEP-BASE.snapshot  the manifest of a complete layer
 *     TIME-RUN-STEP-BASE.copy      a copy of it, written before it; also .partial-copy
 *     TIME-RUN-STEP.damaged        says that the layer was found damaged; only the name is read
 *     LATEST                       "ringfort-backup 2 LAST EXPIRED CHECKSUM"
 *
 * TIME is that of the snapshot, but is raised above those of all earlier runs (inventory.h). RUN is
 * random. RUN and STEP form the id of a layer, and BASE is an id or zero. The names of data files
 * and manifests end in .age if encrypted.
 *
 * LAST is the time of the latest complete layer, so that its loss is noticed. A run before the time
 * EXPIRED no longer counts, unless a later layer builds on it, so its files can be deleted in any
 * order. On a remote, one writer may expire the base on which another is building. The first lists
 * the files after it has raised EXPIRED, and the second reads EXPIRED after it has added its layer.
 * Hence the first spares the base, or the second fails.
 *
 * Anyone with the public half of a key can plant an encrypted layer. The name of an encrypted copy
 * therefore has -MAC before its suffix, which covers the name of the manifest. With a key, a layer
 * does not count if it is not encrypted, or if it lacks such a copy and is not older than the first
 * that has one.
 *
 * A function that fails prints the reason. */
#pragma once

#include "cli/backup/location.h"

enum { LAYER_NAME_SIZE = 96, LAYER_STEP_BITS = 16, LAYER_TIME_SIZE = 40 };

/* What the name of a manifest says. */
struct layer_name {
    int64_t time_ms; /* Unix ms. */
    uint64_t id, base_id;
    bool is_complete, is_encrypted;
};

struct layer {
    struct layer_name name;
    const char *file;
    const char *copy; /* NULL if there is none, or unless layers->uses_copies. */
    bool lacks_file;  /* Only the copy exists. */
    /* Neither LATEST nor a later layer needs that copy. The snapshot can be restored, but its lack
     * of a manifest proves no damage: a killed writer leaves the same files. */
    bool is_orphan;
    bool needs_mac; /* It is not older than the first authenticated layer. */
    const struct layer *base;
    const struct layer *root; /* The oldest layer of its chain that exists. */
    bool is_damaged;          /* It or a layer below it is marked as damaged. */
    bool is_broken;           /* A layer of its chain is missing. */
    bool is_increment;        /* An earlier layer of its chain is complete. */
    uint64_t size;            /* The bytes stored since the previous complete layer of its chain. */
    /* The sums over the layer and those below it. The sizes are those of the data files. */
    uint64_t depth, files_count, full_size, increments_size;
    uint64_t chain_size;    /* This sum includes the manifests and their copies. */
    uint64_t manifest_size; /* With the copy. */
};

struct layers {
    struct location *location;
    /* A reader sets this before loading. A layer that lacks one of its two files then counts, if a
     * later layer or LATEST refers to it, or if it is a snapshot before LAST. A writer builds only
     * on layers that have both. */
    bool uses_copies;
    size_t ignored_count; /* The layers that the key does not authenticate. */
    struct layer_name last_ignored;
    struct layer *items; /* Oldest first, without those that have expired. */
    size_t count;
    struct location_file *files;
    size_t files_count;
    bool has_latest;         /* LATEST exists and is intact. */
    bool has_expired_layers; /* Their manifests have not been deleted. */
    int64_t last_ms, expired_ms;
    struct arena arena;
};

/* Initialize an empty list of the layers in `location`, which is borrowed. */
void layers_init(struct layers *layers, struct location *location);
/* Free the list. */
void layers_release(struct layers *layers);
/* Read the list again. All pointers into the previous one become invalid. */
MUST_CHECK bool layers_load(struct layers *layers);
/* Return the file of this name, or NULL. */
const struct location_file *layers_find_file(const struct layers *layers, const char *name);
/* Return true if the location has a file of this name. */
bool layers_have_file(const struct layers *layers, const char *name);
/* Return the name of a file that belongs to no backup of this format, or NULL. */
const char *layers_foreign_file(const struct layers *layers);
/* Return the last complete layer at or before `at_ms`, in Unix ms, or NULL. */
const struct layer *layers_at(const struct layers *layers, int64_t at_ms);
/* Return the layer with this id, or NULL. */
const struct layer *layers_find(const struct layers *layers, uint64_t id);
/* Return the layer that the next one builds on, or NULL: the newest one whose chain no complete
 * chain has superseded. Increments that another writer adds during a full snapshot have later times
 * than that snapshot, and are passed over. */
const struct layer *layers_tip(const struct layers *layers);
/* Return the last snapshot of the chain that takes the place of those that layers_expire would
 * delete, or NULL if it would delete no manifest. The manifests that the list omits count too. */
const struct layer *layers_replacement(const struct layers *layers, int64_t from_ms);
/* Return true if the complete layer of this time is missing, although it has not expired and is not
 * older than all files. */
bool layers_lack(const struct layers *layers, int64_t time_ms);
/* Return true if a run with a time above `after_ms`, and of at most `until_ms`, has left a file. */
bool layers_have_run(const struct layers *layers, int64_t after_ms, int64_t until_ms);
/* Return true if a run of this time has left the copy of a manifest under another key. */
bool layers_have_other_key(const struct layers *layers, int64_t time_ms);
/* Return true if the latest complete layer that was written is missing. */
bool layers_lack_last(const struct layers *layers);

/* Print a warning if layers are ignored. */
void layers_warn(const struct layers *layers);

/* Make an empty location a backup. */
MUST_CHECK bool layers_create(struct layers *layers);
/* Check that the layer `name`, which was just written on a base of the time `base_ms`, has not lost
 * any of the `files_count` data files of its chain to another writer, and record it in LATEST.
 * This loads the list. */
MUST_CHECK bool layers_confirm(struct layers *layers, const struct layer_name *name,
                               int64_t base_ms, uint64_t files_count);
/* Mark a layer as damaged, or remove its mark. A failure is only printed. The list shows the change
 * once it is loaded again. */
void layers_mark(const struct layers *layers, const struct layer *layer, bool is_damaged);
/* Delete the files that no snapshot with a TIME of `from_ms` or later needs. This loads the list.
 */
MUST_CHECK bool layers_expire(struct layers *layers, int64_t from_ms);

/* Write the name of a layer's manifest to `out`, and return it. */
const char *layer_manifest_name(const struct layer_name *name, char out[LAYER_NAME_SIZE]);
/* Write the name of the copy of a layer's manifest to `out`, and return it. The location must have
 * a key if the layer is encrypted. */
const char *layer_copy_name(const struct location *location, const struct layer_name *name,
                            char out[LAYER_NAME_SIZE]);
/* Write the name of a data file of a layer's run to `out`, and return it. */
const char *layer_data_name(const struct layer_name *name, uint64_t number,
                            char out[LAYER_NAME_SIZE]);
/* Write a time in Unix ms to `out` as in 2026-01-31T12:00:00.000Z, and return it. */
const char *layer_format_time(int64_t time_ms, char out[LAYER_TIME_SIZE]);
