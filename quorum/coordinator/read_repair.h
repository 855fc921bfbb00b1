/* quorum/coordinator/read_repair.h - read repair: writes the merged versions of a key back to its
 * replicas.
 *
 * In Dynamo (SOSP 2007, section 5), a coordinator updates stale replicas after it has replied. Here
 * the repair is also the write-back of Attiya, Bar-Noy and Dolev (JACM 1995), so a linearizable
 * read waits for it. For example, a write has reached only n1, and a read of n1 and n2 finds it. If
 * that read replied at once, a later read of n2 and n3 would return the older value.
 *
 * The coordinator repairs its own record first. Once that is durable, it sends the surviving
 * versions and the obsolete dots to the other replicas (replica/replica.h). A repair creates no
 * version and issues no dot. Nor does it add a dot to a version vector, because it does not say
 * what each write has replaced. model/quorum_model.py is the specification. */
#pragma once

struct coordinator;
struct query_result;
struct request;

/* Repair the replicas with the merge in `found`, and then reply with the result that the request
 * already holds. A linearizable read replies after W acknowledgements, and any other read as soon
 * as the repair is sent. The request may have ended on return.
 *
 * A linearizable read fails with OUTCOME_NO_QUORUM if fewer than W replicas are ready. If disks are
 * too full for the repair, it tries other replicas or another coordinator, and otherwise fails with
 * OUTCOME_DISK_FULL. It begins again if this replica refuses the repair (vnode/settling.h). */
void read_repair_start(struct coordinator *coordinator, struct request *request,
                       const struct query_result *found);
