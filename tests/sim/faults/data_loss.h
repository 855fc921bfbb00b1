/* tests/sim/faults/data_loss.h - fault: a disk loses synced data while its node is down.
 *
 * No acknowledged write may be lost while fewer than W of its replicas are damaged and enough
 * others remain to rebuild from. The fault therefore damages at most max(1, min(W, R) - 1) nodes at
 * a time, and none if W = 1. A node counts as damaged until it serves under a higher store epoch. A
 * node with an intact disk must never report data loss. */
#pragma once

#include "node/node.h"

struct sim;

enum data_loss {
    DATA_LOSS_TAIL,     /* The last synced commits are lost, and the commit marker remains. */
    DATA_LOSS_ROLLBACK, /* Store and commit marker are rolled back. Only peers can detect this. */
    DATA_LOSS_STORE,    /* The store is lost, and the commit marker remains. */
    DATA_LOSS_MARKER,   /* The commit marker is lost. */
    DATA_LOSS_ALL,      /* The store and the commit marker are lost. */
    DATA_LOSS_KINDS,
};

/* Return whether the run's N, R and W tolerate the loss of a disk. */
bool data_loss_is_possible(const struct sim *sim);
/* Return whether the cluster can tolerate one more damaged disk now. */
bool data_loss_is_tolerable(const struct sim *sim);
/* Kill a random node, damage its disk and schedule its restart. Do nothing if too many nodes are
 * damaged. */
void data_loss_inject(struct sim *sim);
/* Do the same to node `index`, with this kind of damage. */
void data_loss_inject_at(struct sim *sim, unsigned index, enum data_loss kind);
/* Return whether node `index` may have acknowledged commits that are not synced. */
bool data_loss_has_unsynced(const struct sim *sim, unsigned index);
/* Return whether such a node may lose power now. Otherwise only its process is killed. */
bool data_loss_allows_power_loss(const struct sim *sim, unsigned index);
/* Record that such a node has lost power, and with it its shared memory and its unsynced commits.
 * It counts as damaged until it has merged the copies of its peers. */
void data_loss_on_reboot(struct sim *sim, unsigned index);
/* After a disk is damaged, flag each partition that has W damaged replicas, one of them by data
 * loss. That exceeds the guarantee: a replaced sibling may reappear from an older copy. */
void data_loss_update(struct sim *sim);
/* After each step of a node, check that it reports data loss only if its disk lost data, and record
 * when its rebuild is durable. */
void data_loss_check(struct sim *sim, unsigned index);
