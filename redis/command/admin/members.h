/* redis/command/admin/members.h - the RF.* commands that change the membership, the weights or N.
 *
 * A command proposes a change and replies at once. The client repeats it to poll, as the `ringfort`
 * subcommands do. Except for RF.JOIN and RF.RECOVER, the replies are:
 *
 *     null       the members have not agreed yet
 *     integer    agreed; this many partition transfers remain
 *     +PAUSED    agreed, but the transfers are paused
 *     +OK        finished
 *     -TRYAGAIN  a conflicting change must finish first
 *     -LOADING   this node is not serving
 *     -ERR       the change is invalid
 *
 * A final PLAN describes the change without proposing it. A final FOLLOW only reports its
 * progress. FORCE, before either, allows a change that has a risk (change_request_risk). The name
 * of a host stands for all its members. */
#pragma once

#include "redis/session/env.h"

/* RF.JOIN name address rack weight [REPLACE name] [INSTANCES count] [PROOF proof] [OPTIONS list]
 * [VERSION version] [LEVEL feature-level]:
 * add a node, and with INSTANCES the other members of its host. Reply with null until the change is
 * agreed, then with the encoded configuration. An invalid argument, or a proof that does not match
 * the cluster secret, is an error. If the common options in the list differ from the cluster's, the
 * command first stores the cluster's values as CONFIG SET does, and must be repeated after that
 * reply. */
enum run run_rf_join(struct invocation *in);
/* Return true if a request is `RF.JOIN name address rack weight [INSTANCES count] PROOF proof
 * FOLLOW`, and proves that its sender knows the cluster's secret. It needs no login then, because a
 * member that has lost its data has lost the users too. It changes nothing, and gets the
 * configuration only if that already has this member. */
bool members_is_proven_return(const struct invocation *in);
/* RF.LEAVE name [FORCE]: make a node hand off its partitions and leave. FORCE allows fewer than N
 * members to remain. */
enum run run_rf_leave(struct invocation *in);
/* RF.REMOVE name [FORCE]: remove a dead node and re-replicate its partitions. FORCE allows fewer
 * than N members to remain. */
enum run run_rf_remove(struct invocation *in);
/* RF.PAUSE: suspend partition transfers. */
enum run run_rf_pause(struct invocation *in);
/* RF.RESUME: resume partition transfers. */
enum run run_rf_resume(struct invocation *in);
/* RF.FINALIZE: adopt the highest feature level that a member supports. The error names the members
 * that are down or lack it. The integer counts the members that have yet to store it. */
enum run run_rf_finalize(struct invocation *in);
/* RF.CANCEL [FORCE]: cancel the change in progress. Leaving nodes stay, and joining nodes are
 * removed. */
enum run run_rf_cancel(struct invocation *in);
/* RF.REBALANCE [name weight ...]: set weights from 1 to RING_WEIGHT_MAX and redistribute the
 * partitions. RF.REBALANCE RESHAPE: move the partitions to copysets. */
enum run run_rf_rebalance(struct invocation *in);
/* RF.SETN n [r w] | region=count,... [FORCE]: change the replication factor. R and W default to
 * majorities, and must be valid with this node's other options. */
enum run run_rf_setn(struct invocation *in);
/* RF.RECOVER [I-ACCEPT-DATA-LOSS]: force the cluster to continue without permanently lost members,
 * and reply with a report or -ERR. Without the argument, only report what would be lost. */
enum run run_rf_recover(struct invocation *in);
