/* redis/info/figures.h - the figures of one node at one moment, with one row for each.
 *
 * The rows have the forms of quorum/env/counters.h, which declares the figures of the quorum.
 * figures_take() evaluates the SAMPLED rows, whose type may also be TEXT. Two more forms have no
 * field, and name the source of their values instead:
 *
 *   VARYING(name, source, type, metric, labels, help)  A metric whose label values vary.
 *   PER_MEMBER(name, source, section, help)            The INFO fields name0, name1, and so on.
 *
 * Nothing here runs on the path of a request. Pure. */
#pragma once

#include "base/time_units.h"
#include "redis/info/alerts.h"
#include "redis/session/env.h"

/* The value of a figure that is not known at the moment. INFO shows 0, and /metrics no sample. */
#define FIGURE_UNKNOWN UINT64_MAX

/* clang-format off */
#define NODE_METRICS(SAMPLED, MEMBER, FAMILY, TITLE, VARYING, PER_MEMBER) \
    TITLE("Node") \
    SAMPLED(ringfort_version, RINGFORT_VERSION, TEXT, RINGFORT, NULL, \
        "The version of the program.") \
    SAMPLED(cluster_name, view->cluster_name, TEXT, RINGFORT, NULL, "The name of the cluster.") \
    SAMPLED(node_name, self->name, TEXT, RINGFORT, NULL, "The name of the node.") \
    SAMPLED(node_id, self->id, TEXT, RINGFORT, NULL, "The id of the node.") \
    VARYING(build, SOURCE_BUILD, GAUGE, "ringfort_build_info", "version, compiler", \
        "Always 1. The labels identify the build.") \
    VARYING(node, SOURCE_NODE, GAUGE, "ringfort_node_info", "cluster, node", \
        "Always 1. The labels identify the node.") \
    SAMPLED(boot_count, view->members_count > 0 ? self->boot : FIGURE_UNKNOWN, COUNTER, RINGFORT, \
        "ringfort_starts_total", "Starts of the node since its data directory was created.") \
    SAMPLED(actor, actor_text(clients), TEXT, RINGFORT, NULL, "The current actor id.") \
    SAMPLED(store_epoch, view->identity.store_epoch, GAUGE, RINGFORT, NULL, \
        "The store epoch of the node.") \
    SAMPLED(ready, alerts_why_not_ready(clients) == NULL, GAUGE, RINGFORT, "ringfort_ready", \
        "1 if the node serves, has caught up, and has a quorum for each of its partitions.") \
    SAMPLED(serving, view->ready, GAUGE, RINGFORT, "ringfort_serving", \
        "1 if the node serves requests.") \
    SAMPLED(waiting, view->waiting == NULL ? "" : view->waiting, TEXT, RINGFORT, NULL, \
        "Why the node does not serve requests.") \
    SAMPLED(rebuilding, view->rebuilding, GAUGE, RINGFORT, "ringfort_rebuilding", \
        "1 while the node copies its data from other replicas after data loss.") \
    SAMPLED(alerts, alerts_count(figures->alert_list, ALERT_KINDS_COUNT), GAUGE, RINGFORT, NULL, \
        "Active alerts.") \
    VARYING(alerts, SOURCE_ALERTS, GAUGE, "ringfort_alert", "kind", \
        "Active alerts of this kind, as ringfort status shows them.") \
    SAMPLED(uptime_ms, (clients->now.ns - clients->started_ns) / NS_PER_MS, GAUGE, NONE, \
        "ringfort_uptime_seconds", "Time since the node started.") \
    SAMPLED(certificate_expiry_ms, known_if_positive(shell->certificate_expiry_ms), GAUGE, NONE, \
        "ringfort_certificate_expiry_timestamp_seconds", \
        "Unix time at which the TLS certificate, one of its chain, or the last authority of " \
        "tls-ca-cert-file expires. Absent without TLS.") \
    SAMPLED(backup_age_ms, age_ms(clients, view->backup_ms, FIGURE_UNKNOWN), GAUGE, NONE, \
        "ringfort_backup_age_seconds", \
        "Time since the snapshot of the cluster's latest complete backup. Absent before the " \
        "first.") \
    SAMPLED(event_loop_stall_us, shell->slice_us_max, GAUGE, NONE, \
        "ringfort_event_loop_stall_max_seconds", \
        "Longest time since the start for which the event loop served no connection.") \
    SAMPLED(event_loop_stall_ms_max, shell->slice_us_max / 1000, GAUGE, RINGFORT, NULL, \
        "Longest time for which the event loop was unresponsive.") \
    MEMBER(event_loop_step_us, shell.steps, HISTOGRAM, NONE, \
        "ringfort_event_loop_step_duration_seconds", \
        "Duration of the steps of the event loop, during which other requests wait.") \
    SAMPLED(syscalls_read, shell->syscalls_read, COUNTER, RINGFORT, NULL, "Read system calls.") \
    SAMPLED(syscalls_write, shell->syscalls_write, COUNTER, RINGFORT, NULL, "Write system calls.") \
    FAMILY(GAUGE, "ringfort_memory_bytes", \
        "Memory in use by the server's heap, which includes the record cache, and by RocksDB.") \
    SAMPLED(heap_bytes, heap_bytes(shell), GAUGE, NONE, "area=heap", NULL) \
    SAMPLED(storage_memory_bytes, shell->storage.memory_bytes, GAUGE, NONE, "area=storage", NULL) \
    FAMILY(GAUGE, "ringfort_client_memory_bytes", \
        "Memory that counts toward maxmemory-clients: running commands, and the buffers of " \
        "connections.") \
    SAMPLED(client_memory_commands, clients->io.budget->claimed, GAUGE, RINGFORT, "use=commands", \
        "Bytes of the memory budget that running commands hold.") \
    SAMPLED(client_memory_buffers, clients->io.budget->buffers, GAUGE, RINGFORT, "use=buffers", \
        "Bytes of the memory budget that connections hold.") \
    SAMPLED(client_memory_max, clients->options->clients_max_bytes, GAUGE, RINGFORT, \
        "ringfort_client_memory_max_bytes", \
        "The memory budget, which is the option maxmemory-clients. 0 means no limit.") \
    SAMPLED(client_memory_peak, clients->io.budget->peak, GAUGE, RINGFORT, NULL, \
        "The highest use of the memory budget.") \
    SAMPLED(client_memory_refusals, clients->io.budget->refusals, COUNTER, RINGFORT, \
        "ringfort_client_memory_refusals_total", \
        "Requests for memory that were refused because of maxmemory-clients.") \
    SAMPLED(cpu_us, shell->cpu_user_us + shell->cpu_system_us, COUNTER, NONE, \
        "process_cpu_seconds_total", "User and system CPU time.") \
    SAMPLED(resident_bytes, shell->resident_bytes, GAUGE, NONE, "process_resident_memory_bytes", \
        "Resident set size.") \
    \
    TITLE("Requests") \
    FAMILY(HISTOGRAM, "ringfort_request_duration_seconds", \
        "Time from the arrival of a command until its reply, without the time for which it " \
        "blocks on a key. The class transaction is EXEC, scripts and functions.") \
    MEMBER(read_us, clients.durations[REQUEST_CLASS_READ], HISTOGRAM, NONE, "class=read", NULL) \
    MEMBER(write_us, clients.durations[REQUEST_CLASS_WRITE], HISTOGRAM, NONE, "class=write", NULL) \
    MEMBER(transaction_us, clients.durations[REQUEST_CLASS_TRANSACTION], HISTOGRAM, NONE, \
        "class=transaction", NULL) \
    MEMBER(other_us, clients.durations[REQUEST_CLASS_OTHER], HISTOGRAM, NONE, "class=other", NULL) \
    FAMILY(COUNTER, "ringfort_request_phase_seconds_total", \
        "The durations of all requests, divided as in SLOWLOG.") \
    MEMBER(queue_us, clients.waits_us[WAIT_QUEUE], COUNTER, NONE, "phase=queue", NULL) \
    MEMBER(replica_us, clients.waits_us[WAIT_REPLICA], COUNTER, NONE, "phase=replica", NULL) \
    MEMBER(disk_us, clients.waits_us[WAIT_DISK], COUNTER, NONE, "phase=disk", NULL) \
    MEMBER(execution_us, clients.waits_us[WAIT_EXECUTION], COUNTER, NONE, "phase=execution", NULL) \
    FAMILY(COUNTER, "ringfort_request_errors_total", \
        "Error replies by prefix. The kind redirect is MOVED and ASK, and auth is NOAUTH, " \
        "WRONGPASS and NOPERM.") \
    MEMBER(tryagain, errors.by_kind[ERROR_KIND_TRYAGAIN], COUNTER, NONE, "kind=tryagain", NULL) \
    MEMBER(uncertain, errors.by_kind[ERROR_KIND_UNCERTAIN], COUNTER, NONE, "kind=uncertain", NULL) \
    MEMBER(busy, errors.by_kind[ERROR_KIND_BUSY], COUNTER, NONE, "kind=busy", NULL) \
    MEMBER(misconf, errors.by_kind[ERROR_KIND_MISCONF], COUNTER, NONE, "kind=misconf", NULL) \
    MEMBER(loading, errors.by_kind[ERROR_KIND_LOADING], COUNTER, NONE, "kind=loading", NULL) \
    MEMBER(clusterdown, errors.by_kind[ERROR_KIND_CLUSTERDOWN], COUNTER, NONE, "kind=clusterdown", \
        NULL) \
    MEMBER(redirect, errors.by_kind[ERROR_KIND_REDIRECT], COUNTER, NONE, "kind=redirect", NULL) \
    MEMBER(auth, errors.by_kind[ERROR_KIND_AUTH], COUNTER, NONE, "kind=auth", NULL) \
    MEMBER(other, errors.by_kind[ERROR_KIND_OTHER], COUNTER, NONE, "kind=other", NULL) \
    VARYING(calls, SOURCE_COMMAND_CALLS, COUNTER, "ringfort_command_calls_total", "command", \
        "Commands executed, including those within transactions and scripts.") \
    VARYING(duration_us, SOURCE_COMMAND_DURATION, COUNTER, \
        "ringfort_command_duration_seconds_total", "command", \
        "Time from the start of each command until its reply.") \
    VARYING(failed, SOURCE_COMMAND_FAILED, COUNTER, "ringfort_command_failed_total", "command", \
        "Commands that ran and replied with an error.") \
    VARYING(rejected, SOURCE_COMMAND_REJECTED, COUNTER, "ringfort_command_rejected_total", \
        "command", "Commands that were refused before they ran.") \
    SAMPLED(traces_written, shell->traces_written, COUNTER, RINGFORT, \
        "ringfort_traces_written_total", "Traces that were written to the trace file.") \
    SAMPLED(traces_dropped, shell->traces_dropped, COUNTER, RINGFORT, \
        "ringfort_traces_dropped_total", \
        "Traces that were not written, because the disk was too slow or has failed.") \
    FAMILY(COUNTER, "ringfort_key_lookups_total", "Lookups of keys by commands.") \
    MEMBER(hits, clients.hits, COUNTER, NONE, "result=hit", NULL) \
    MEMBER(misses, clients.misses, COUNTER, NONE, "result=miss", NULL) \
    SAMPLED(admission_limit, admission_window(clients), GAUGE, RINGFORT, \
        "ringfort_admission_limit", \
        "Operations that admission control currently allows in flight.") \
    MEMBER(requests_shed, clients.shed, COUNTER, RINGFORT, "ringfort_requests_shed_total", \
        "Requests that were refused because of overload, or dropped because their client had " \
        "left the queue.") \
    MEMBER(commands_cut_off, clients.cut_off, COUNTER, RINGFORT, \
        "ringfort_commands_cut_off_total", \
        "Commands that were not applied because their client had closed its connection, and its " \
        "cut-off had passed.") \
    \
    TITLE("Clients") \
    SAMPLED(connections, sessions_count(clients), GAUGE, NONE, "ringfort_client_connections", \
        "Open client connections.") \
    SAMPLED(connections_max, clients->options->max_clients, GAUGE, NONE, \
        "ringfort_client_connections_limit", "The most client connections that the node accepts.") \
    SAMPLED(clients_queued, admission_queued_count(clients), GAUGE, RINGFORT, \
        "ringfort_client_connections_queued", \
        "Client connections that are waiting for admission.") \
    MEMBER(accepted, clients.connections, COUNTER, NONE, \
        "ringfort_client_connections_accepted_total", "Client connections accepted.") \
    MEMBER(rejected, clients.connections_rejected, COUNTER, NONE, \
        "ringfort_client_connections_rejected_total", "Client connections refused at the limit.") \
    MEMBER(evicted, clients.evicted, COUNTER, NONE, "ringfort_client_connections_evicted_total", \
        "Client connections closed to free memory.") \
    FAMILY(COUNTER, "ringfort_client_bytes_total", "Traffic with clients.") \
    MEMBER(in_bytes, clients.in_bytes, COUNTER, NONE, "direction=received", NULL) \
    MEMBER(out_bytes, clients.out_bytes, COUNTER, NONE, "direction=sent", NULL) \
    SAMPLED(pubsub_published, clients->pubsub->published, COUNTER, RINGFORT, \
        "ringfort_pubsub_published_total", "Messages published on this node.") \
    SAMPLED(pubsub_delivered, clients->pubsub->delivered, COUNTER, RINGFORT, \
        "ringfort_pubsub_delivered_total", "Messages delivered to subscribers on this node.") \
    SAMPLED(pubsub_messages_passed_over, view->messages_passed_over, COUNTER, RINGFORT, \
        "ringfort_pubsub_passed_over_total", "Messages for which later ones have waited in vain.") \
    \
    TITLE("Users") \
    PER_MEMBER(user, SOURCE_USER_REQUESTS, USERS, \
        "One field per user that has sent requests: its name, its requests, the microseconds " \
        "for which they ran and were queued, and the bytes received and sent. The sums cover " \
        "all nodes, since this node started.") \
    VARYING(requests, SOURCE_USER_REQUESTS, COUNTER, "ringfort_cluster_user_requests_total", \
        "user", "Requests of the user at all nodes. Do not add up these metrics over the nodes.") \
    VARYING(run_us, SOURCE_USER_RUN, COUNTER, "ringfort_cluster_user_request_seconds_total", \
        "user", "Time from the start of each of those requests until its reply.") \
    VARYING(queued_us, SOURCE_USER_QUEUED, COUNTER, "ringfort_cluster_user_queued_seconds_total", \
        "user", "Time from the arrival of each of those requests until its start.") \
    VARYING(received, SOURCE_USER_RECEIVED, COUNTER, \
        "ringfort_cluster_user_received_bytes_total", "user", "Bytes of those requests.") \
    VARYING(sent, SOURCE_USER_SENT, COUNTER, "ringfort_cluster_user_sent_bytes_total", "user", \
        "Bytes of replies and messages that all nodes have sent to the user.") \
    \
    TITLE("Keys and storage") \
    VARYING(keys, SOURCE_KEYS, GAUGE, "ringfort_keys", "db", \
        "Keys of which this node is a replica. Empty databases other than 0 are omitted.") \
    VARYING(keys_expiring, SOURCE_KEYS_EXPIRING, GAUGE, "ringfort_keys_expiring", "db", \
        "Keys with a TTL of which this node is a replica.") \
    VARYING(database_keys, SOURCE_DATABASE_KEYS, GAUGE, "ringfort_database_keys", "db", \
        "Keys in the whole cluster. Every node reports the same figure.") \
    VARYING(database_bytes, SOURCE_DATABASE_BYTES, GAUGE, "ringfort_database_bytes", "db", \
        "Logical size of those keys and their values, without replicas and compression.") \
    PER_MEMBER(database, SOURCE_DATABASE_KEYS, DATABASES, \
        "One field per database that has keys: its keys, those with a TTL, and their logical " \
        "size in bytes, in the whole cluster, with its own limit and its eviction " \
        "policy.") \
    SAMPLED(maxmemory_bytes, clients->options->maxmemory, GAUGE, NONE, "ringfort_maxmemory_bytes", \
        "Limit of the logical size of all databases together; 0: none.") \
    SAMPLED(disk_bytes, shell->storage.disk_bytes, GAUGE, RINGFORT, NULL, \
        "Size of the data on disk.") \
    SAMPLED(disk_used_bytes, shell->storage.disk_bytes + shell->storage.unflushed_bytes, GAUGE, \
        NONE, "ringfort_disk_used_bytes", \
        "Size of the table files, blob files and unflushed data.") \
    SAMPLED(disk_free_bytes, shell->process_id != 0 ? shell->disk_free_bytes : FIGURE_UNKNOWN, \
        GAUGE, RINGFORT, "ringfort_disk_free_bytes", \
        "Free space on the file system of the data directory.") \
    SAMPLED(disk_reserve_bytes, clients->options->disk_reserve_bytes, GAUGE, RINGFORT, \
        "ringfort_disk_reserve_bytes", \
        "The effective disk-reserve. With less free space, commands that add data are refused.") \
    SAMPLED(disk_space_level, DISK_SPACE_NAMES[view->disk_space], TEXT, RINGFORT, NULL, \
        "One of ok, low (commands that add data are refused), critical (in all scripts too) and " \
        "full (nothing is stored).") \
    SAMPLED(disk_shortfall_bytes, self->missing, GAUGE, RINGFORT, NULL, \
        "Additional space needed for incoming partitions.") \
    SAMPLED(fsyncs, shell->syncs, COUNTER, RINGFORT, NULL, "Syncs of the write-ahead log.") \
    MEMBER(fsync_us, shell.fsyncs, HISTOGRAM, NONE, "ringfort_fsync_duration_seconds", \
        "Duration of the syncs of the write-ahead log.") \
    SAMPLED(storage_gets, shell->storage.gets, COUNTER, RINGFORT, NULL, "Lookups in RocksDB.") \
    SAMPLED(storage_gets_from_disk, shell->storage.gets_missed_memory, COUNTER, RINGFORT, NULL, \
        "Lookups that RocksDB could not answer from memory.") \
    SAMPLED(storage_puts, shell->storage.puts, COUNTER, RINGFORT, NULL, \
        "Records written to RocksDB.") \
    SAMPLED(storage_deletes, shell->storage.deletes, COUNTER, RINGFORT, NULL, \
        "Records deleted from RocksDB.") \
    SAMPLED(storage_commits, shell->storage.commits, COUNTER, RINGFORT, NULL, \
        "Batches written to RocksDB.") \
    SAMPLED(storage_commit_bytes, shell->storage.commit_bytes, COUNTER, RINGFORT, \
        "ringfort_storage_written_bytes_total", "Size of the batches written to RocksDB.") \
    SAMPLED(storage_background_errors, shell->storage.background_errors, COUNTER, RINGFORT, \
        "ringfort_storage_errors_total", \
        "Background errors of RocksDB, including compactions that ran out of space.") \
    SAMPLED(storage_write_stopped, shell->storage.write_stopped, GAUGE, RINGFORT, NULL, \
        "1 while RocksDB has stopped writes for longer than a request can wait.") \
    SAMPLED(storage_write_delayed_rate, shell->storage.write_delayed_rate, GAUGE, RINGFORT, NULL, \
        "The bytes per second to which RocksDB limits writes, or 0 without a stall.") \
    SAMPLED(write_stalled, view->is_write_stalled, GAUGE, NONE, "ringfort_storage_write_stalled", \
        "1 while writes are delayed or stopped because compaction is behind.") \
    SAMPLED(commit_queue_full, view->is_commit_queue_full, GAUGE, NONE, \
        "ringfort_commit_queue_full", \
        "1 while writes are refused because too many wait for the disk.") \
    SAMPLED(compaction_debt_bytes, shell->storage.compaction_debt_bytes, GAUGE, NONE, \
        "ringfort_compaction_debt_bytes", \
        "RocksDB's estimate of the data that compaction has yet to rewrite.") \
    SAMPLED(compactions_running, shell->storage.compactions_running, GAUGE, NONE, \
        "ringfort_compactions_running", "Compactions in progress.") \
    SAMPLED(storage_level0_files, shell->storage.level0_files, GAUGE, RINGFORT, NULL, \
        "Flushed files of records that await compaction. Writes slow down at 32.") \
    \
    TITLE("Partitions") \
    SAMPLED(n, view->n, GAUGE, RINGFORT, "ringfort_replication_factor", "The effective N.") \
    SAMPLED(r, view->r, GAUGE, RINGFORT, NULL, "The effective R.") \
    SAMPLED(w, view->w, GAUGE, RINGFORT, NULL, "The effective W.") \
    MEMBER(cluster_partitions, cluster_partitions, GAUGE, NONE, "ringfort_partitions", \
        "Partitions of the cluster.") \
    MEMBER(under_replicated, partitions_under_replicated, GAUGE, NONE, \
        "ringfort_partitions_under_replicated", \
        "Partitions of the cluster with a replica that is down, unresponsive or catching up.") \
    MEMBER(unavailable, partitions_unavailable, GAUGE, NONE, "ringfort_partitions_unavailable", \
        "Partitions of the cluster that have no quorum for the default R and W.") \
    SAMPLED(partitions_without_quorum, view->lost, GAUGE, RINGFORT, NULL, \
        "Partitions of the cluster that have no quorum.") \
    SAMPLED(partitions_moving, view->moving, GAUGE, RINGFORT, "ringfort_partitions_moving", \
        "Partitions of the cluster that are being handed off.") \
    SAMPLED(partitions, view->partitions_count, GAUGE, RINGFORT, "ringfort_partitions_local", \
        "Partitions of which this node is a replica.") \
    SAMPLED(partitions_reachable, view->partitions_reachable, GAUGE, RINGFORT, NULL, \
        "Local partitions that have a quorum.") \
    SAMPLED(partitions_behind, view->partitions_behind, GAUGE, RINGFORT, \
        "ringfort_partitions_behind", \
        "Local partitions that have not caught up with the other replicas.") \
    \
    TITLE("Catching up") \
    SAMPLED(copies_left, view->copies_left, GAUGE, RINGFORT, "ringfort_handoff_copies_remaining", \
        "Partition replicas that the current membership change has yet to create.") \
    SAMPLED(copies_eta_ms, eta_ms(view->copies_eta_s), GAUGE, NONE, \
        "ringfort_handoff_remaining_seconds", \
        "Estimated time until the current membership change has created all replicas. Absent " \
        "without an estimate.") \
    SAMPLED(catch_up_eta_ms, eta_ms(figures->quorum.sync_eta_s), GAUGE, NONE, \
        "ringfort_catch_up_remaining_seconds", \
        "Estimated time until no local vnode is in a transfer after log truncation, data loss " \
        "or corruption. Absent without an estimate.") \
    SAMPLED(sync_eta_s, catch_up_eta_text(clients, &figures->quorum), TEXT, REPAIR, NULL, \
        "Estimated seconds until all vnodes have caught up or joined, or unknown.") \
    FAMILY(GAUGE, "ringfort_repair_backlog_writes", \
        "Writes that this node lacks (local), and writes that other replicas lacked in their " \
        "last report (peers). Recent writes count until the next report.") \
    MEMBER(local, replicas.writes_missing, GAUGE, NONE, "replica=local", NULL) \
    MEMBER(peers, replicas.writes_missing_at_peers, GAUGE, NONE, "replica=peers", NULL) \
    SAMPLED(scrub_period_ms, (uint64_t)clients->options->scrub_period_s * 1000, GAUGE, NONE, \
        "ringfort_scrub_period_seconds", "The configured scrub-period-s.") \
    SAMPLED(hints_bytes_max, clients->options->hint_bytes_max, GAUGE, HINTS, \
        "ringfort_hints_limit_bytes", \
        "The size of the pending hints at which further hints are rejected.") \
    SAMPLED(hints_oldest_age_ms, age_ms(clients, figures->quorum.hints_oldest_ms, 0), GAUGE, \
        HINTS, "ringfort_hints_oldest_age_seconds", "Age of the oldest pending hint, or 0.") \
    \
    TITLE("Members and peers") \
    SAMPLED(members, view->present_count, GAUGE, RINGFORT, "ringfort_members", \
        "Members of the cluster.") \
    SAMPLED(members_live, format_live_count(view), GAUGE, RINGFORT, "ringfort_members_live", \
        "Members that respond to this node, including itself.") \
    PER_MEMBER(member, SOURCE_MEMBER_STATE, RINGFORT, \
        "One field per member: its name, its state and the time in that state.") \
    SAMPLED(region, region_name(clients, self->rack), TEXT, RINGFORT, NULL, \
        "The region of this node.") \
    PER_MEMBER(region, SOURCE_REGION_MEMBERS, RINGFORT, \
        "One field per region: its name, its members, those that are live, the writes that it " \
        "has yet to confirm and their age, and the bytes sent to it in all and in reports.") \
    VARYING(members, SOURCE_REGION_MEMBERS, GAUGE, "ringfort_region_members", "region", \
        "Members in the region.") \
    VARYING(live, SOURCE_REGION_LIVE, GAUGE, "ringfort_region_members_live", "region", \
        "Members in the region that respond to this node.") \
    VARYING(lag_writes, SOURCE_REGION_LAG_WRITES, GAUGE, "ringfort_region_lag_writes", "region", \
        "Writes in this node's partitions that the region has yet to confirm. Recent writes " \
        "count until its next report.") \
    VARYING(lag_ms, SOURCE_REGION_LAG_AGE, GAUGE, "ringfort_region_lag_seconds", "region", \
        "How far the region is behind: the round trip to it while it keeps up, and otherwise an " \
        "upper bound of the age of the oldest write that it has yet to confirm.") \
    VARYING(sent, SOURCE_REGION_BYTES, COUNTER, "ringfort_region_sent_bytes_total", "region", \
        "Bytes sent to the members in the region.") \
    VARYING(reports, SOURCE_REGION_REPORTS, COUNTER, "ringfort_region_report_bytes_total", \
        "region", "Bytes of version vector reports sent to the members in the region.") \
    SAMPLED(can_change, view->can_agree, GAUGE, NONE, "ringfort_membership_can_change", \
        "1 if enough members can vote on a membership change.") \
    SAMPLED(configuration, view->configuration, GAUGE, RINGFORT, "ringfort_configuration_number", \
        "The number of the cluster configuration in effect.") \
    SAMPLED(feature_level, feature_level_in_use(view->agreed->feature_level), GAUGE, RINGFORT, \
        "ringfort_feature_level", "The feature level that the cluster has adopted.") \
    SAMPLED(feature_level_supported, self->feature_level, GAUGE, RINGFORT, \
        "ringfort_feature_level_supported", "The highest feature level that this node supports.") \
    VARYING(live, SOURCE_MEMBER_LIVE, GAUGE, "ringfort_member_live", "member", \
        "1 if the member responds to this node.") \
    VARYING(state, SOURCE_MEMBER_STATE, GAUGE, "ringfort_member_state", "member, state", \
        "1 for the state in which this node sees the member.") \
    VARYING(gossip, SOURCE_MEMBER_GOSSIP, GAUGE, "ringfort_member_gossip", "member", \
        "The member's state in gossip: 0 alive, 1 suspect, 2 dead, 3 stopped.") \
    VARYING(ahead_ms, SOURCE_MEMBER_CLOCK, GAUGE, "ringfort_member_clock_ahead_seconds", "member", \
        "Offset of the member's clock from the median of the cluster.") \
    VARYING(ping_us, SOURCE_MEMBER_PING, GAUGE, "ringfort_member_round_trip_seconds", "member", \
        "Round trip of the last heartbeat. Absent unless the member is a live peer.") \
    FAMILY(COUNTER, "ringfort_peer_messages_total", "Messages on peer links.") \
    SAMPLED(peer_messages_received, view->peer_messages_received, COUNTER, RINGFORT, \
        "direction=received", "Messages received from peers.") \
    SAMPLED(peer_messages_sent, view->peer_messages_sent, COUNTER, RINGFORT, "direction=sent", \
        "Messages sent to peers.") \
    FAMILY(COUNTER, "ringfort_peer_bytes_total", "Traffic on peer links.") \
    SAMPLED(peer_bytes_received, view->peer_bytes_received, COUNTER, RINGFORT, \
        "direction=received", "Bytes received from peers.") \
    SAMPLED(peer_bytes_sent, view->peer_bytes_sent, COUNTER, RINGFORT, "direction=sent", \
        "Bytes sent to peers.") \
    FAMILY(COUNTER, "ringfort_peer_messages_dropped_total", \
        "Messages not sent because the peer was disconnected or its queue was full.") \
    SAMPLED(peer_writes_dropped, view->peer_writes_dropped, COUNTER, RINGFORT, "kind=write", \
        "Replicated writes not sent because the peer was disconnected or its queue was full.") \
    SAMPLED(peer_publishes_dropped, view->peer_publishes_dropped, COUNTER, RINGFORT, \
        "kind=publish", "Published messages not sent to a peer.") \
    SAMPLED(gossip_probe_ms, clients->options->gossip_probe_ms, GAUGE, GOSSIP, NULL, \
        "The probe period.") \
    SAMPLED(gossip_local_health, view->gossip.health, GAUGE, GOSSIP, NULL, \
        "0 normally, and up to 8 while this node misses responses.") \
    SAMPLED(gossip_probes, view->gossip.probes, COUNTER, GOSSIP, "ringfort_gossip_probes_total", \
        "Gossip probes sent.") \
    SAMPLED(gossip_probes_failed, view->gossip.probes_failed, COUNTER, GOSSIP, \
        "ringfort_gossip_probes_failed_total", "Gossip probes without a response.") \
    SAMPLED(gossip_refutations, view->gossip.refutations, COUNTER, GOSSIP, NULL, \
        "Suspicions that this node has refuted.") \
    SAMPLED(gossip_local_pauses, view->gossip.pauses, COUNTER, GOSSIP, NULL, \
        "Times that this process was paused for longer than the probe period.") \
    SAMPLED(gossip_sent, view->gossip.sent, COUNTER, GOSSIP, NULL, "Datagrams sent.") \
    SAMPLED(gossip_sent_bytes, view->gossip.bytes_sent, COUNTER, GOSSIP, NULL, \
        "Size of the datagrams sent.") \
    SAMPLED(gossip_received, view->gossip.received, COUNTER, GOSSIP, NULL, "Datagrams received.") \
    SAMPLED(gossip_received_bytes, view->gossip.bytes_received, COUNTER, GOSSIP, NULL, \
        "Size of the datagrams received.") \
    SAMPLED(gossip_rejected, view->gossip.refused, COUNTER, GOSSIP, \
        "ringfort_gossip_rejected_total", \
        "Gossip datagrams that were malformed or failed authentication.") \
    SAMPLED(gossip_replayed, view->gossip.replayed, COUNTER, GOSSIP, NULL, \
        "Datagrams that were replayed.") \
    PER_MEMBER(gossip_member, SOURCE_MEMBER_GOSSIP, GOSSIP, \
        "One field per member: its name, its state (alive, suspect, dead or stopped), the time " \
        "in that state, and the members that reported it.")
/* clang-format on */

#define FIGURE_TYPE_COUNTER uint64_t
#define FIGURE_TYPE_GAUGE uint64_t
#define FIGURE_TYPE_TEXT const char *
#define FIGURE_FIELD(name, value, type, ...) FIGURE_TYPE_##type name;

/* One region that has members, as this node sees it. */
struct region_figures {
    const char *name;
    bool is_own;
    uint64_t members, members_live;
    uint64_t lag_writes, lag_ms; /* See quorum/anti_entropy/region_lag.h. */
    uint64_t bytes_sent, report_bytes_sent;
};

struct figures {
    NODE_METRICS(FIGURE_FIELD, METRIC_SKIP, METRIC_SKIP, METRIC_SKIP, METRIC_SKIP, METRIC_SKIP)
    const struct cluster_view *view;
    const struct alert *alert_list;
    const struct partition_state *partition_states; /* cluster_partitions entries. */
    uint64_t cluster_partitions, partitions_under_replicated, partitions_unavailable;
    const struct region_figures *regions; /* In the order of their first members. */
    unsigned regions_count;
    struct clients_stats clients;
    struct reply_errors errors;
    struct quorum_stats quorum;
    struct replica_stats replicas;
    struct dataset_totals dataset;
    struct shell_stats shell; /* The shell refreshes these once a second. */
};

/* Return the current figures, at a cost proportional to the number of partitions. The result lives
 * in the arena of `clients`, until the event ends. The function works while the node is not
 * serving. */
const struct figures *figures_take(struct clients *clients);
/* Return NULL if this node is safe to restart: it is ready, every partition in the cluster has
 * all its replicas, and the replicas that remain without this host are a quorum, can store, and
 * reach each other. This node's own hung disk is no obstacle. Otherwise return the reason, which
 * lives in the arena of `clients`. If waiting cannot end it, set `*needs_outage` unless that is
 * NULL. */
const char *figures_why_no_restart(struct clients *clients, bool *needs_outage);
