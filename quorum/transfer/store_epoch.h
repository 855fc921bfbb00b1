/* quorum/transfer/store_epoch.h - store epochs: how often each member has lost data. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"
#include "ring/configuration.h"

struct commit;
struct coordinator;
struct env;
struct message;
struct vnode_layer;
struct vnodes;

/* The store epoch of each member, this node included. */
struct store_epochs {
    struct env *env;
    struct commit *commit;
    struct vnodes *vnodes;
    struct coordinator *coordinator;

    uint32_t noted[CONFIGURATION_MEMBERS_MAX]; /* The highest epoch heard from anyone. Durable. */
    /* The highest epoch heard from the member itself. Its messages count only once this has
     * reached `noted`. */
    uint32_t announced[CONFIGURATION_MEMBERS_MAX];
};

/* Initialize all epochs to 0. There is nothing to release. */
void store_epochs_init(struct store_epochs *epochs, struct vnode_layer *layer,
                       struct coordinator *coordinator);
/* What the meta family holds under "e" and a member, under "s" and a partition (be16 each). */
MUST_CHECK enum err store_epoch_recover(struct store_epochs *epochs, uint16_t member,
                                        struct bytes value);
/* A member's store epoch, as its hello says it; our own after a start. It is noted durably. */
void store_epoch_on_hello(struct store_epochs *epochs, uint16_t member, uint32_t epoch);
/* The highest one noted, 0 at first. */
uint32_t store_epoch_of(const struct store_epochs *epochs, uint16_t member);
/* Note a member's store epoch: durable with the open batch, told to everybody at once. */
void store_epoch_raise(struct store_epochs *epochs, uint16_t member, uint32_t epoch);
void store_epochs_send(struct store_epochs *epochs, uint16_t member);
void store_epochs_on_message(struct store_epochs *epochs, uint16_t from,
                             const struct message *message);
/* False: the message is of a store epoch that has passed. */
bool store_epoch_is_current(struct store_epochs *epochs, uint16_t from,
                            const struct message *message);
