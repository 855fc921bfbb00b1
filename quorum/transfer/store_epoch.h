/* quorum/transfer/store_epoch.h - store epochs, which void what a member acknowledged before it
 * lost data.
 *
 * Suppose that n3 acknowledges a write, loses its disk, and is rebuilt from n1 and n2 before the
 * write has reached either. If the coordinator then counted the old acknowledgement of n3 and a new
 * one of n1, the write would succeed with only one copy (amnesia in model/quorum_model.py).
 *
 * A member therefore raises its store epoch whenever it may have lost data. Another replica records
 * the new epoch durably before it sends that member a chunk. It also announces the epoch to all
 * members, on the ordered connections that carry its later responses. So the coordinator learns of
 * the epoch before it gets the acknowledgement of n1, and withdraws that of n3.
 *
 * The index of a removed member can pass to a new member, whose epoch starts at 0 again. An epoch
 * on disk or on the wire therefore comes with `admitted`, which tells the members of one index
 * apart, and is ignored if that does not match:
 *
 *     meta record "e" + member:         epoch u32 | admitted u64
 *     entry of MESSAGE_STORE_EPOCHS:    member u16 | epoch u32 | admitted u64 */
#pragma once

#include "base/bytes.h"
#include "base/err.h"
#include "ring/membership/configuration.h"

struct group_commit;
struct rounds;
struct env;
struct message;
struct vnode_layer;
struct vnodes;

/* The store epoch of each member, this node included. */
struct store_epochs {
    struct env *env;
    struct group_commit *commit;
    struct vnodes *vnodes;
    struct rounds *rounds;

    /* The highest epoch received from the member itself. Its messages count only once this has
     * reached its `store_epoch`. */
    uint32_t announced[CONFIGURATION_MEMBERS_MAX];
};

/* Initialize all epochs to 0. There is nothing to release. */
void store_epochs_init(struct store_epochs *epochs, struct vnode_layer *layer,
                       struct rounds *rounds);
/* Restore a member's epoch (meta key "e" + member). Return ERR_MALFORMED for an invalid record. */
MUST_CHECK enum err store_epoch_recover(struct store_epochs *epochs, uint16_t member,
                                        struct bytes value);
/* Record the epoch from a member's handshake, or this node's own after a start. */
void store_epoch_on_hello(struct store_epochs *epochs, uint16_t member, uint32_t epoch);
/* Return the highest epoch recorded for a member, initially 0. */
uint32_t store_epoch_of(const struct store_epochs *epochs, uint16_t member);
/* Raise a member's epoch; a lower one is ignored. The epoch is written to the open batch and sent
 * to all members, and the member's reports and acknowledgements are withdrawn. */
void store_epoch_raise(struct store_epochs *epochs, uint16_t member, uint32_t epoch);
/* Withdraw the reports and acknowledgements of another member, whose data may be gone. */
void store_epoch_withdraw(struct store_epochs *epochs, uint16_t member);
/* Return to epoch 0 for an index that has passed to a new member. */
void store_epoch_forget(struct store_epochs *epochs, uint16_t member);
/* Send all epochs above 0 to a member. */
void store_epochs_send(struct store_epochs *epochs, uint16_t member);
/* Handle a MESSAGE_STORE_EPOCHS. Entries for unknown members and for this node are ignored. */
void store_epochs_on_message(struct store_epochs *epochs, uint16_t from,
                             const struct message *message);
/* Return false if a message must be dropped, because its sender has not announced its latest
 * epoch. */
bool store_epoch_is_current(struct store_epochs *epochs, uint16_t from,
                            const struct message *message);
