/* cli/prepare_upgrade.h - `ringfort prepare-upgrade`, which stops a cluster of release 1.0 in the
 * state that this release can open (node/io/previous_store.h).
 *
 * It pauses the writes of all members, waits until none has an open transaction, and sends them
 * SHUTDOWN. It can use only the commands of release 1.0.0. INFO counts the intents there but not
 * the decisions, so those are read from a snapshot of each store. The pause is a lease, which ends
 * by itself if this process dies. */
#pragma once

/* Return the exit status: 0 if all members were stopped, 1 if not, 2 for bad usage. */
int prepare_upgrade_main(int count, char **arguments);
