/* quorum/vnode/checkpoint.h - checkpoints of the summary, and the recovery from them and from the
 * journal.
 *
 * When the journal (journal.h) is full, the commit writes a checkpoint instead of a journal record.
 * It consists of the pages of the summary that have changed (summary.h), and of a first journal
 * record with the keys that only memory knows to need attention: queued tombstones and orphans.
 *
 * The journal names deleted keys, and an idle node would keep them for ever. So a checkpoint that
 * erases the old records is also written within a small part of `deleted-data-max-age-s`.
 *
 * A start adds up the pages and the journal. It leaves those keys to the sweep. None of this
 * depends on the amount of data. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"
#include "base/list.h"
#include "base/map.h"
#include "base/timers.h"

struct vnode_layer;

struct checkpoint {
    struct vnode_layer *layer;
    struct timer timer; /* Calls checkpoint_erase_journal. */

    bool erases;      /* The open batch erases the journal. */
    bool has_ended;   /* The recovery is over, and the node serves. */
    struct list keys; /* Those that the recovery has found. */
    struct map by_hash;
};

/* Initialize the module, which observes the vnodes of `layer` from now on. */
void checkpoint_init(struct checkpoint *checkpoint, struct vnode_layer *layer);
/* Free all memory. */
void checkpoint_release(struct checkpoint *checkpoint);
/* Write the journal record or the checkpoint of the open batch, just before it is closed. */
void checkpoint_on_batch_end(struct checkpoint *checkpoint);
/* Remove the names of deleted keys from the journal by a checkpoint in the open batch. Do nothing
 * if it names no key, or before the node serves. */
void checkpoint_erase_journal(struct checkpoint *checkpoint);

/* Recover a page of the summary. Return ERR_MALFORMED if it is invalid. */
MUST_CHECK enum err checkpoint_recover_page(struct checkpoint *checkpoint, struct bytes record);
/* Replay a record of the journal, after all pages. Return ERR_MALFORMED if it is invalid or an
 * earlier one is missing. */
MUST_CHECK enum err checkpoint_recover_journal(struct checkpoint *checkpoint, uint16_t index,
                                               struct bytes record);
/* End the recovery: add the recovered keys to the due index, in the open batch. */
void checkpoint_serve(struct checkpoint *checkpoint);
