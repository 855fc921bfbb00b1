/* tests/mutants/list.h - the known bugs that test programs can switch on (base/mutant.h).
 *
 * Each entry gives the name of a mutant, the number of the guarantee that it breaks
 * (docs/reference/contract.md; 0: a property without a number), and the guard that it disables. */
#pragma once

/* Mutants that the simulator or a transcript must kill (tests/sim/mutants.c). */
#define MUTANT_LIST(X)                                                                             \
    /* Reads and writes at the coordinator. */                                                     \
    X(no_write_back, 2, "a read waits until W replicas hold the value that it returns")            \
    X(write_back_needs_only_r, 2,                                                                  \
      "a read needs W agreeing replicas, not R, to skip the write-back")                           \
    X(pairwise, 2, "a read queries a dot again if some replica did not report on it")              \
    X(read_asks_again_without_bound, 0, "a replica's second response reports on every dot")        \
    X(ack_twice, 1, "a repeated acknowledgement from one replica counts once")                     \
    X(stale_response_accepted, 2, "a response to a finished request is dropped")                   \
    X(request_ids_restart, 2, "request ids start at a random value after a restart")               \
    X(notfound_wins, 2, "a replica that never saw a write does not cancel it")                     \
    X(forward_lost_means_failed, 17, "a forwarded write without a result returns -UNCERTAIN")      \
    X(timeout_means_failed, 17, "a write that times out returns -UNCERTAIN")                       \
    X(w_ignored, 1, "a write waits for W acknowledgements")                                        \
    X(blind_set, 2, "SET runs the query phase before it writes")                                   \
    X(blind_del, 2, "DEL runs the query phase before it writes")                                   \
    X(low_timestamp, 2, "a write gets a timestamp above the versions that it replaces")            \
    X(ties_by_arrival, 2, "the dot breaks a tie between equal timestamps")                         \
    X(no_horizon, 16, "a transaction outranks the plain writes that are seconds older")            \
    X(absent_delete_leaves_nothing, 16,                                                            \
      "a delete of nothing leaves a tombstone if a replica is away")                               \
    X(paused_write_applied, 16, "a write is not applied after a long pause")                       \
    X(slow_conflict_moves_cutoff, 16, "a slow conflict extends no job past its cut-off")           \
    X(return_moves_cutoff, 16, "a job that returns from a peer keeps its cut-off")                 \
    X(commit_ignores_cutoff, 16, "a commit is not proposed after the cut-off of a job")            \
    X(write_ignores_cutoff, 16, "a plain write gets no rank after the cut-off of its client")      \
    X(job_ignores_cutoff, 16, "a transaction ends at the cut-off of its client")                   \
    X(hlc_stands_still, 16, "a hybrid clock that is ahead of the wall clock keeps advancing")      \
    X(hlc_not_advanced, 2, "the HLC advances past every timestamp that is applied")                \
    X(hlc_reset_on_restart, 2, "a restart restores the HLC")                                       \
    X(unsynced_reads, 1, "a read response waits until the data in it is durable")                  \
    X(ack_unsynced, 1, "a replica acknowledges a write only after the sync")                       \
    X(disk_space_not_rechecked, 17, "free disk space is checked again after the query phase")      \
    X(not_found_on_error, 1, "a disk read error is not treated as a missing key")                  \
    X(lost_load_waiter, 1, "every operation that waits for a disk read is resumed")                \
    X(read_ahead_replaces_read, 0, "a transaction reads the keys that it has looked up together")  \
    X(hedge_unbounded, 1, "hedged requests are limited by a budget")                               \
    X(slow_replica_selected, 15, "replica selection avoids slow and unresponsive replicas")        \
    X(bulk_acks_outranked, 2, "a replica acknowledges a batch only if it outranks all versions")   \
    X(bulk_overwrites_live_write, 1, "a batch reads its keys again if one of them has changed")    \
    X(backlog_answer_unsynced, 0, "a member answers a bulk load only after its sync")              \
    /* Regional quorums. */                                                                        \
    X(region_counts_any_replica, 2, "a regional quorum counts only the replicas of its region")    \
    X(region_of_coordinator, 2, "a forwarded request keeps the region of its client")              \
    X(region_forwards_anywhere, 15, "a regional request is forwarded within its region")           \
    X(region_flush_any_quorum, 5, "a flush reaches a majority of the client's region")             \
    X(region_expiry_by_quorum, 11, "all regions are queried before expired counters go")           \
    X(region_recovers_by_majority, 2, "after recover, a regional read asks all survivors")         \
    X(region_ready_needs_global, 0, "a node with a regional quorum is ready")                      \
    X(region_not_preferred, 15, "a request is forwarded to a replica of the client's region")      \
    X(region_quorum_too_large, 0, "any two of three regions have a global quorum")                 \
    X(region_quorum_too_small, 1, "no region has a global quorum by itself")                       \
    X(region_counts_late, 2, "the replicas of a new region count from the start of the move")      \
    X(recover_reads_majority, 1, "after recover, a global read asks all survivors")                \
    X(catch_up_refuses_reads, 0, "a replica whose missed writes were truncated still serves")      \
    /* Convergent collections; see also MUTANT_CONVERGENT_LIST. */                                 \
    X(convergent_empty_is_tombstone, 1, "removing the last element spares concurrent adds")        \
    X(convergent_empty_kept, 0, "a compaction removes an empty collection")                        \
    X(convergent_ttl_series_forgotten, 1, "an extended TTL does not end at its former time")       \
    /* Stored scripts and functions. */                                                            \
    X(script_lease_endless, 0, "a node reads a script again when the lease of its copy has ended") \
    X(script_change_not_delayed, 0, "a removal of code waits for the leases of the nodes")         \
    X(functions_not_refreshed, 0, "a node keeps its list of functions current without calls")      \
    X(script_fails_its_job, 18, "commands that have failed with a script run again without it")    \
    /* Pipelines. */                                                                               \
    X(pipeline_ignores_order, 3, "a command waits for the earlier ones that it cannot join")       \
    X(pipeline_runs_plain, 3,                                                                      \
      "the plain commands of a pipeline run as transactions of its stream")                        \
    X(postponed_call_overtaken, 3, "no request starts before the calls that were postponed")       \
    X(half_keeps_all_keys, 18, "each half of a pipeline declares only its own keys")               \
    X(write_fails_its_readers, 18, "the readers of a batch run again without its refused writes")  \
    X(key_fails_its_pipeline, 18, "only the commands that need an unavailable key fail")           \
    X(disputed_expiry_is_conflict, 0, "a transaction on a disputed expiry holds up no other")      \
    /* Scans. */                                                                                   \
    X(scan_ahead_ignores_writes, 5, "a write outdates the keys that a scan has read ahead")        \
    X(scan_ahead_ignores_flush, 5, "a flush outdates the keys that a scan has read ahead")         \
    X(scan_ahead_ignores_expiry, 5, "a key that a scan has read ahead is checked for expiry")      \
    X(scan_batch_ignores_end, 5, "a batch of a scan ends with its shortest page")                  \
    X(scan_trusts_one_replica, 5, "a key that only some replicas list is read with a quorum")      \
    /* The change stream. */                                                                       \
    X(changes_gap_ignored, 0, "a consumer whose writes are in no log gets the partition whole")    \
    X(changes_not_relayed, 0, "repeated reads succeed if only the consumer's node has a quorum")   \
    X(changes_flush_ignored, 0, "a flush in the log resets the database for a consumer")           \
    X(sibling_expiry_unannounced, 0, "a sibling that takes over is reported despite a failure")    \
    X(changes_listed_anywhere, 0, "a cursor gives up the dots that the listing replica lacks")     \
    X(log_hold_ignored, 0, "a cursor keeps the entries that it lacks in the dot log")              \
    /* Incremental backups. */                                                                     \
    X(increment_trusts_log, 0, "a partition is read whole if the logs lack an entry")              \
    X(snapshot_needs_all_replicas, 0, "a snapshot can be taken while a replica is down")           \
    X(backup_needs_all_sources, 0, "a backup continues while the other sources are a quorum")      \
    X(increment_keeps_lost_write, 0, "a partition is read whole if a write is lost")               \
    X(increment_ignores_locks, 0, "an increment has the committed writes that are locked")         \
    X(cursor_lists_no_keys, 0, "a key with a write outside the cursor is read again")              \
    /* Forwarding. */                                                                              \
    X(copy_gets_new_rank, 18, "all copies of a forwarded write have one rank")                     \
    X(uncertain_set_is_repeated, 2, "a SET whose commit is uncertain makes no plain write")        \
    X(set_commit_outlasts_timeouts, 18, "a SET that tries a commit ends within two timeouts")      \
    X(round_not_relayed, 18, "a replica reaches the others through the node that forwards")        \
    X(recovery_not_relayed, 18, "a voter without a quorum recovers through a third member")        \
    X(unreachable_voter_awaited, 18, "an attempt gives up a voter behind a cut link")              \
    X(slow_quorum_is_missing, 18, "a job whose quorum is only slow is tried again")                \
    X(hung_node_coordinates, 0, "a node whose disk hangs passes its requests on")                  \
    X(slow_disk_is_prompt, 0, "a disk is judged by the request timeout")                           \
    X(slow_replica_refuses_writes, 0, "a withdrawn replica stores what it can sync in time")       \
    X(all_hung_nodes_withdraw, 0, "a node withdraws only if a partner has a better disk")          \
    X(cut_link_not_reported, 0, "a member reports the partners that it cannot reach")              \
    X(hung_voter_awaited, 18, "an attempt with a spare voter does not wait for a hung one")        \
    X(stalled_replica_read, 18, "a transaction reads at a replica that takes repairs")             \
    X(attempt_never_patient, 18, "an attempt waits for a voter that the last one lacked")          \
    X(useless_reservation_kept, 18, "a useless reservation lets transactions pass")                \
    X(full_replica_scanned, 18, "a transaction scans at replicas that take repairs")               \
    X(peer_refuses_for_space, 18, "a peer that lacks disk space returns the job")                  \
    X(minority_reason_reported, 18, "the refusal of a voter that is not needed is no error")       \
    X(hung_voter_always_asked, 18, "a voter that confirms no outcomes is no longer asked")         \
    X(standby_counts_as_yes, 3, "a voter that a read has not asked counts in no quorum")           \
    X(standby_never_asked, 18, "a read turns to the other voters if one of its quorum fails")      \
    X(window_ignored, 0, "a large frame waits for the window of its link")                         \
    X(transit_ignored, 0, "a request waits for as long as its message is in transit")              \
    X(stalled_upload_awaited_again, 18, "a write waits only once for frozen replicas")             \
    X(commit_progress_not_reported, 18, "a request waits for a commit that makes progress")        \
    X(read_value_enlarges_commit, 0, "a value that is only read does not split a commit")          \
    X(old_ack_counts, 7, "a replica that may be rebuilding loses its acknowledgement")             \
    X(full_queue_drops_responses, 18, "a response waits for room in a full peer queue")            \
    X(late_copy, 18, "a copy of a forwarded write is not issued below the horizon")                \
    X(message_follows_nothing, 19, "a vote names the last publications of the written keys")       \
    X(receipt_follows_nothing, 19, "a message from a receipt waits for unknown predecessors")      \
    X(message_not_held, 19, "a message waits for those that it follows")                           \
    X(late_message_passed_over, 19, "a message is awaited while its transaction is in flight")     \
    X(publish_not_awaited, 19, "PUBLISH replies after the other nodes have delivered the message") \
    X(lost_message_untold, 19, "a subscriber that misses a message is disconnected")               \
    X(users_never_expire, 0, "a node in a minority stops relying on its users")                    \
    X(users_answer_renews, 0, "only the answer to a recent PING confirms the users")               \
    X(users_base_outdated, 0, "a change of users begins with the newest catalog of a majority")    \
    X(users_late_store_counts, 0, "a member confirms no change after a higher ballot")             \
    X(subscriber_lease_endless, 19, "a message is discarded only under a lease")                   \
    X(kept_message_overtaken, 19, "the messages kept for a member precede any later one")          \
    X(double_coordination, 17, "a node that forwards a write does not also coordinate it")         \
    X(slow_coordinator_selected, 15, "transactions are not forwarded to a very slow replica")      \
    X(forward_loop, 17, "a replica coordinates a forwarded request itself")                        \
    X(forward_age_ignored, 17, "a forwarded write is dropped after its timeout")                   \
    X(forward_lag_ignored, 17, "the age of a forwarded write uses the measured link delay")        \
    X(forward_to_stopping, 17, "requests are not forwarded to a node that is shutting down")       \
    /* Client connections and session guarantees. */                                               \
    X(reply_out_of_order, 17, "replies are sent in the order of the commands")                     \
    X(coalesce_first_only, 2, "every coalesced command contributes to the write")                  \
    X(session_guarantee_off, 12, "a read returns nothing older than its session has seen")         \
    X(session_counts_unchecked, 12, "a read includes the increments its session saw")              \
    X(session_queries_all, 12, "a session queries only as many replicas as it needs")              \
    X(stop_spins, 1, "no timer is due while the clean-shutdown record is being synced")            \
    /* Collections. */                                                                             \
    X(page_version_unchecked, 0, "a page must have the version that its parent names")             \
    X(page_mismatch_trusted, 0, "a page is validated before it is reported as corrupt")            \
    X(page_not_removed, 0, "a page that leaves its tree is deleted")                               \
    X(page_patch_keeps_removed, 0, "a leaf that has lost an element is written, and not patched")  \
    X(page_patched_before_upgrade, 0, "no page gets a patch below feature level 4")                \
    X(page_descriptor_kept, 0, "RENAME rewrites the descriptor")                                   \
    X(page_copy_shared, 0, "COPY gives the new key its own pages")                                 \
    X(due_only_for_new_keys, 0, "every stored expiry time has an entry in the due index")          \
    X(field_due_not_moved, 0, "the entry of a hash in the due index follows its first field")      \
    X(eviction_ignores_change, 0, "an eviction fails if the key has changed since it was sampled") \
    X(cache_refuses_writes, 0, "a write gets -OOM only if no key may be evicted")                  \
    X(eviction_ignores_database, 0, "the policy of a database overrides that of the cluster")      \
    X(eviction_outranks_writes, 0, "an eviction without a transaction loses to any later write")   \
    X(field_expiry_no_retry, 0, "a replica repeats an expiry of fields that has not succeeded")    \
    X(page_gc_no_queue, 0, "a head that is dropped leads to its pages within seconds")             \
    /* MSET. */                                                                                    \
    X(mset_partial_ok, 17, "MSET returns OK only if every key was written")                        \
    /* Causal writes and siblings. */                                                              \
    X(one_sibling_copied, 4, "RENAME, COPY, MOVE and DUMP refuse a key with several siblings")     \
    X(read_siblings_deleted, 4, "a transaction that has read one sibling cannot delete all")       \
    X(causal_write_removes_plain, 4, "a causal write keeps a plain value that it has not seen")    \
    X(plain_write_spares_siblings, 5,                                                              \
      "a plain write removes older causal values that it has not seen")                            \
    X(floor_not_inherited, 5,                                                                      \
      "a causal write inherits the floors of the versions that it has seen")                       \
    X(causal_write_trusts_clock, 4, "a causal write learns the clocks of a majority first")        \
    X(causal_write_checks_own_copy, 4, "a causal write looks for a collection on a majority")      \
    X(causal_write_ignores_locks, 4, "the query of a causal write waits for locks")                \
    X(late_causal_write_counts, 4, "a causal write that a transaction has skipped is uncertain")   \
    X(ttl_update_copies_sibling, 4, "a TTL update of a causal value writes a mark")                \
    X(txn_ttl_rewrites_value, 4, "a transaction that changes only a TTL leaves contexts valid")    \
    X(txn_ttl_forgets_first_rank, 4, "a plain value keeps its first rank when its TTL changes")    \
    X(ttl_update_escapes_floor, 4, "a floor ends the TTL updates of the value that it covers")     \
    X(sibling_expires_alone, 4, "only a request to all replicas deletes an expired causal value")  \
    X(mark_outlives_value, 6, "a replica drops the marks of a value that was replaced")            \
    X(expiry_removes_siblings, 4, "the expiry of a causal value leaves the older siblings")        \
    X(sibling_merge, 4, "causal siblings are kept whatever their timestamps")                      \
    X(context_not_bound, 4, "a context is valid only for the key that it was read from")           \
    X(context_unchecked, 4, "a context must have a valid MAC")                                     \
    X(no_context_replaces_all, 4, "RF.SET without a context replaces nothing")                     \
    X(context_ignored, 4, "RF.SET replaces the versions that its context names")                   \
    X(context_omits_sibling, 4, "a context covers every sibling that RF.GET has returned")         \
    /* Counters. */                                                                                \
    X(counter_outlives_delete, 11, "a delete ends all older increments, seen or not")              \
    X(counter_new_timestamp, 11, "an increment keeps the timestamp of the counter")                \
    X(counter_absorbs_others, 11, "an increment extends only its own actor's sum")                 \
    X(counter_reuses_old_sum, 11, "a new actor does not extend its node's earlier sum")            \
    X(counter_adds_old_sums, 11, "only the newest sum of each actor counts")                       \
    X(compacted_dots_dropped, 11, "a write replaces the dots that counter compaction merged")      \
    X(counter_compacted_early, 11, "counter compaction waits until all replicas hold the sums")    \
    /* TTLs and wall clocks. */                                                                    \
    X(ttl_not_reported, 2, "PTTL reports the TTL that a key has")                                  \
    X(ttl_update_own_dot, 2, "a TTL update is ordered by the dot of the original write")           \
    X(ttl_update_new_timestamp, 2, "a TTL update keeps the timestamp of the value")                \
    X(ttl_update_without_value, 2, "a TTL update applies only where the value is known")           \
    X(ttl_update_omits_counts, 2, "a TTL update replicates the counter sums that it has read")     \
    X(expiry_local, 1, "every replica stores the same absolute expiry time")                       \
    X(expiry_lost, 1, "read repair copies the expiry time of a version")                           \
    X(counter_ttl_below_hlc, 13, "a counter's TTL ends it even if the HLC is past the expiry")     \
    X(skew_from_own_clock, 13, "clock skew is measured against the cluster median")                \
    X(expiry_by_own_clock, 13, "a node whose clock is ahead does not expire keys early")           \
    X(skew_not_announced, 13, "a node tells all members of a skewed clock")                        \
    X(silence_not_announced, 18, "a node tells all members of a silent one")                       \
    X(quiet_link_suspected, 18, "a member stays live while its link is quiet")                     \
    X(skewed_clock_used, 13, "a node with a skewed clock uses the cluster time")                   \
    X(clock_jump_trusted, 13, "a forward jump of the cluster time is adopted after a delay")       \
    X(clock_jump_passed_on, 13, "only a confirmed time is stored and sent to peers")               \
    X(clock_jump_ends_old_ttls, 13, "a TTL from before a jump ends by the confirmed time")         \
    X(expiry_time_not_sent, 5, "read requests and responses carry the sender's time")              \
    X(expiry_time_ignored, 5, "a later time reported by a peer applies to expiry")                 \
    X(expiry_not_rechecked, 5, "a read restarts if the value expired during the query")            \
    X(expiry_small_quorum, 5, "a read of a value about to expire queries more replicas")           \
    X(retry_ignores_field_expiry, 5, "every attempt must precede the expiry of its fields")        \
    X(moved_fields_unchecked, 5, "RENAME, MOVE and COPY depend on the TTLs of all fields")         \
    X(watch_ignores_field_expiry, 5, "the expiry of a field is a change for WATCH")                \
    X(no_lead, 0, "a batch that keeps meeting expiries runs ahead of the clock")                   \
    X(lead_not_awaited, 5, "a transaction that runs ahead commits only at its time")               \
    X(startup_uses_own_clock, 13, "a starting node removes keys by the time that it has stored")   \
    /* Version vectors, read repair and anti-entropy. */                                           \
    X(replaced_dots_added, 1, "replaced dots stay out of the version vector")                      \
    X(residual_lost, 1, "a replaced dot is remembered until its write arrives")                    \
    X(read_repair_adds_dots, 1, "read repair does not add dots to the version vector")             \
    X(repair_drops_tombstone, 5, "read repair keeps a tombstone that other replicas collected")    \
    X(read_repair_takes_orphans, 5, "read repair does not resolve orphaned writes")                \
    X(read_repair_overwrites, 1, "read repair merges with the stored versions")                    \
    X(lost_exchange_not_retried, 6, "lost anti-entropy requests free their slots")                 \
    X(partial_state_adds_dots, 1, "only a complete response merges the version vector")            \
    X(merge_keeps_obsolete, 5, "anti-entropy drops versions that the sender replaced")             \
    X(range_tombstone_dropped, 5, "anti-entropy keeps range tombstones the sender lacks")          \
    X(digest_incomplete, 6, "digests are 64 bits wide and are resent after a reconnect")           \
    X(orphans_unresolved, 6, "the writes of a failed coordinator reach all replicas")              \
    X(orphans_not_recorded, 7, "a version outside all version vectors is added to one")            \
    /* Tombstone GC, log truncation and startup. */                                                \
    X(no_tombstone, 5, "DEL stores a tombstone")                                                   \
    X(gc_without_all_reports, 5, "tombstone GC needs a report from every replica")                 \
    X(gc_before_covered, 5, "tombstone GC waits until the local vector covers all reports")        \
    X(gc_unsynced_report, 1, "a replica reports only durable version vectors")                     \
    X(log_delete_early, 1, "log truncation waits until every replica has the entries")             \
    X(archive_deleted_early, 1, "the log archive is kept for a replica that has not reported")     \
    X(truncated_log_sent, 4, "a log that lacks one missed write supplies none")                    \
    X(replaced_not_logged, 4, "a log entry names the missed writes that it has replaced")          \
    X(reports_ignored, 1, "a new report from a replica triggers log truncation")                   \
    X(checkpoint_missing, 1, "log truncation first checkpoints the version vector")                \
    X(recovered_vector_too_high, 1, "a recovered version vector has only stored dots")             \
    X(no_log_after_restart, 1, "a restart reloads the dot log")                                    \
    /* Actors and actor GC. */                                                                     \
    X(reuse_actor, 1, "a node takes a new actor after an unclean shutdown")                        \
    X(dot_counter_restarts, 1, "a clean restart continues the actor's dot counters")               \
    X(shared_marker_ignored, 1, "a killed node keeps its actor only if no commit was lost")        \
    X(actor_kept_without_peers, 7, "a node keeps its actor only if all peers responded")           \
    X(actor_kept_before_check, 7, "a node keeps its actor only after peers accept its hello")      \
    X(actor_gc_missing_replica, 7, "actor GC needs the agreement of every member")                 \
    X(actor_gc_with_orphans, 7, "actor GC waits until orphaned writes are resolved")               \
    X(actor_gc_with_hints, 7, "actor GC waits until all hints are delivered")                      \
    X(actor_gc_keeps_writing, 7, "a node takes a new actor when actor GC begins")                  \
    X(actor_gc_during_transfer, 7, "a replica defers actor GC during a partition transfer")        \
    /* Hinted handoff. */                                                                          \
    X(hint_acked_unsynced, 9, "a fallback acknowledges a hint only after the sync")                \
    X(hint_dropped_before_ack, 9, "a hint is kept until its target acknowledges it")               \
    X(hint_lost_on_restart, 9, "a restart reloads the stored hints")                               \
    X(hint_never_delivered, 9, "hints are delivered when their target is reachable")               \
    X(hint_for_removed_node, 9, "a hint for a former replica goes to a current one")               \
    X(hint_overwrites, 9, "a delivered hint merges with the stored versions")                      \
    X(hint_before_durable, 9, "a hint is sent only after the coordinator's own sync")              \
    X(hint_merge_loses_dot, 9, "a hint merged into a later one keeps its dot")                     \
    X(first_fallbacks_missing, 9, "the first configuration has fallbacks too")                     \
    X(no_hint_wait_after_loss, 5, "a vnode that has discarded its dot set waits for hints")        \
    X(no_hint_wait_after_move, 5, "a vnode waits for hints after a change of replicas")            \
    X(hint_wait_not_reported, 5, "all replicas keep their tombstones while one waits for hints")   \
    X(hint_wait_not_stored, 5, "the wait for hints survives a restart")                            \
    X(hint_wait_skips_absent, 5, "the wait for hints includes the members that are down")          \
    X(hint_answer_omits_hints, 5, "a member names the partitions for which it stores hints")       \
    X(hint_answer_too_soon, 5, "a member names a partition until its last hint has spread")        \
    X(stale_hints_delivered, 5, "the hints of a stale store are dropped")                          \
    X(leave_drops_hints, 9, "a member leaves only after it has delivered its hints")               \
    X(spare_hints_fill_store, 9, "spare hints leave room for those that a quorum needs")           \
    X(hint_counts_in_strict, 9, "fallbacks count only in a sloppy quorum")                         \
    X(delete_leaves_no_hint, 9, "a delete counts a fallback only if it stores a hint there")       \
    /* Partition transfer. */                                                                      \
    X(catch_up_acks_writes, 6, "a vnode that may have lost data acknowledges no write")            \
    X(catch_up_serves_reads, 6, "a vnode that may have lost data serves no request")               \
    X(chunk_omits_range_tombstones, 6, "the sender's range tombstones are stored before its keys") \
    X(repair_ignores_cursor, 6, "a read restores no version that the transfer found replaced")     \
    X(chunk_live_vector, 6, "a chunk carries the version vector from before its scan")             \
    X(chunk_early_vector, 6, "the version vector is merged only after the last chunk")             \
    X(chunk_discarded_vector, 6, "a chunk is void if a rebuild began during its scan")             \
    X(transfer_skips_differing_slot, 6, "a transfer skips only slots whose digests are equal")     \
    X(drain_ignores_orphans, 6, "a leaving member reports the dots that it only stores")           \
    X(digest_omits_tombstones, 6, "the digest of a slot includes its tombstones")                  \
    X(transfer_overwrites_live_write, 6, "a transfer reads a key again that a client has written") \
    X(read_overtakes_transfer, 6, "a disk read waits for a transfer's write of the key")           \
    X(transfer_skips_local_keys, 5, "a transfer also merges keys that the sender lacks")           \
    X(residual_not_pinned, 4, "a sender keeps the residual dots that it had at the first chunk")   \
    X(pins_not_stored, 4, "a sender keeps its pinned dots through a restart")                      \
    X(new_sender_resumes, 4, "a transfer from another sender begins at the first key")             \
    X(corrupt_sender_ignored, 4,                                                                   \
      "a rebuild drops the siblings that a corrupt source has replaced")                           \
    X(corrupt_copy_merged_once, 4, "a corrupt copy is merged again after the other sources")       \
    X(unreadable_range_ignored, 1,                                                                 \
      "a partial copy counts only if others have supplied its writes")                             \
    X(set_aside_trusts_peers, 7, "a store stays if no other replica can read one of its slots")    \
    X(set_aside_ignores_dots, 7, "a store stays until an intact replica has all its writes")       \
    X(set_aside_concurrent, 7, "only one store is set aside at a time")                            \
    X(stale_store_merged, 5, "a disk that returns after its replacement revives no key")           \
    X(stale_store_one_pass, 6, "the rebuild of that disk fetches what its writes had outranked")   \
    X(transfer_applies_late_write, 5, "a late write that the transfer covered is dropped")         \
    X(transfer_cursor_early, 6, "the transfer cursor is stored only after its keys")               \
    X(transfer_overtakes_read, 6, "a transfer waits for a disk read of the same key")              \
    X(transfer_skips_unreadable, 6, "a transfer does not skip an unreadable record")               \
    X(transfer_trusts_disk, 6, "the sender of a transfer checks for silently lost records")        \
    X(transfer_waits_for_lost, 6, "a transfer does not wait for dots that are lost")               \
    /* Changes of the replica set. */                                                              \
    X(copy_from_any_region, 0, "a new or rebuilt copy meets every majority of its own region")     \
    X(removed_region_ignored, 0, "the replicas that stay meet every majority of a removed region") \
    X(only_n_compared, 0, "the replicas that stay catch up if the count of a region changes")      \
    X(handoff_from_one_replica, 2, "a new replica copies from enough old replicas")                \
    X(handoff_unfenced, 2, "a transfer source must know the joint epoch")                          \
    X(handoff_skips_orphans, 2, "a new replica also copies versions outside the vector")           \
    X(no_joint, 2, "requests during a handoff need quorums of the old and the new replicas")       \
    X(joint_reads_old, 2, "reads during a handoff need R of the new replicas too")                 \
    X(joint_writes_old, 2, "writes during a handoff need W of the new replicas too")               \
    X(no_fence, 2, "requests from an older epoch are rejected")                                    \
    X(no_drain, 2, "a leaving replica keeps its data until the new replicas have copied it")       \
    X(gc_during_handoff, 2, "tombstone GC pauses while a replica is leaving")                      \
    X(return_reuses_dots, 2, "a returning replica continues after the last dot that it issued")    \
    X(dropped_log_returns, 2, "a restart skips the log entries of a dropped partition")            \
    X(restored_replica_skips_transfer, 14, "a restored node copies partitions new to it")          \
    X(handoff_drops_abandoned, 6, "a new replica keeps records its only source has lost")          \
    /* Membership. */                                                                              \
    X(vote_any_ballot, 14, "a Paxos acceptor rejects ballots below its promise")                   \
    X(vote_half, 14, "a Paxos majority is more than half of the acceptors")                        \
    X(proposal_own_value, 14, "a Paxos proposer adopts the highest accepted value")                \
    X(proposal_ballot_reused, 14, "Paxos ballots of different processes are distinct")             \
    X(accepted_not_persisted, 14, "a Paxos acceptor persists the ballot that it accepted")         \
    X(power_loss_ends_votes, 14, "a majority that has lost only unsynced commits still votes")     \
    X(configuration_not_persisted, 14, "a node persists its newest configuration")                 \
    X(removed_with_data, 14, "a member is removed only when it holds no partition")                \
    X(cut_over_early, 14, "a handoff ends only when all new replicas have caught up")              \
    X(full_disk_assigned, 14, "a partition is assigned only to nodes with free disk space")        \
    X(cancel_not_reverted, 14, "a cancelled handoff restores the old replicas")                    \
    X(moves_overlap, 14, "a partition has at most one handoff at a time")                          \
    X(leaver_dropped, 14, "a leaving replica is released only after its data is copied")           \
    X(recover_ignores_survivors, 14, "forced reconfiguration keeps the surviving replicas")        \
    X(split_any_meeting_counts, 14, "members that return together after recover stop")             \
    X(split_survivor_believed, 14, "a returned member does not count a survivor's run as its own") \
    X(split_returned_starts, 14, "a returned member that knows of recover never serves")           \
    X(founds_without_wait, 14, "an empty node listens for its cluster before it creates one")      \
    X(split_router_believed, 14, "a router does not vouch for a returned member")                  \
    X(split_not_passed_on, 14, "a restarted member stays with a running majority")                 \
    X(split_stops_before_peers, 14, "a starting member hears its own side before it stops")        \
    X(split_not_stored, 14, "a majority that outlived recover can restart as a whole")             \
    X(split_record_outlasts, 14, "a split that has ended does not excuse a later return")          \
    X(split_minority_serves, 14, "a member that recover dropped needs a majority")                 \
    X(split_router_follows, 14, "a router stays with a majority that recover dropped")             \
    /* The queue of commits, after model/commit_queue_model.py. */                                 \
    X(sync_covers_closed, 1, "a sync covers only the commits that were written before it")         \
    X(reports_unwritten, 1, "a commit is reported only once it is written")                        \
    X(reports_unsynced, 1, "no report overtakes a commit that must be synced")                     \
    X(scan_overtakes_write, 0, "a scan waits until the closed commits are written")                \
    X(actor_follows_written, 1, "a killed node keeps its actor only if it wrote all commits")      \
    X(rebuild_follows_closed, 0, "a kill before a write causes no rebuild")                        \
    X(unnoted_write_rebuilds, 0, "a kill between a write and its note causes no rebuild")          \
    X(full_queue_takes_writes, 0, "a node refuses writes while its queue of commits is full")      \
    /* Nodes that lost data, and duplicate node ids. */                                            \
    X(commit_marker_ignored, 7, "startup compares the store with the commit marker")               \
    X(commit_marker_before_sync, 7, "the commit marker is written only after the sync")            \
    X(rollback_undetected, 7, "peers detect a node that restarts from an older copy")              \
    X(data_loss_keeps_actor, 7, "a node that lost data takes a new actor")                         \
    X(data_loss_serves, 7, "a node that lost data joins no quorum until it is rebuilt")            \
    X(rebuild_from_one_replica, 7, "a node that lost data copies from enough replicas")            \
    X(store_epoch_not_persisted, 7, "the store epochs of members are persisted")                   \
    X(stale_epoch_ack, 7, "acknowledgements from an older store epoch do not count")               \
    X(clone_accepted, 7, "two processes with the same node id are detected")                       \
    X(duplicate_one_rejected, 7, "both processes with a duplicate node id are rejected")           \
    X(original_displaced, 7, "a clone cannot replace an original that was recently alive")         \
    X(duplicate_not_rebuilt, 7, "a node that was rejected as a duplicate is rebuilt")              \
    /* Corruption and silent loss. */                                                              \
    X(checksum_ignored, 6, "every record's checksum is verified when the record is read")          \
    X(scrub_checks_nothing, 6, "the scrub reports corrupt records and checksum mismatches")        \
    X(journal_omits_stored_dots, 1, "the journal keeps the dots that only records name")           \
    X(replayed_page_not_written, 1, "a checkpoint includes what a start has replayed")             \
    X(recovered_keys_dropped, 1, "a start visits the keys that the journal names")                 \
    X(recount_ignores_writes, 1, "the disk scan follows writes behind its position")               \
    X(mismatch_not_recorded, 1, "a loss that the disk scan has found survives a restart")          \
    X(comparison_ignored, 6, "a replica that differs from the majority is rebuilt")                \
    X(flush_skips_corrupt, 6, "a range tombstone also applies to a corrupt record")                \
    X(silent_loss_as_delete, 6, "a missing version needs a replacement to count as deleted")       \
    X(earlier_sum_explains, 6, "only a later sum of an actor explains a missing one")              \
    X(dispute_not_settled, 6, "a further replica tells a lost record from an outdated one")        \
    X(applied_version_explains, 6, "a write that a holder has applied explains no denial")         \
    X(outdated_holder_believed, 6, "a holder that has lost a later version refutes nothing")       \
    X(outdated_sender_believed, 6, "anti-entropy asks another replica about a doubtful key")       \
    X(read_trusts_one_disk, 6, "each queried replica compares the record from its disk")           \
    X(silent_loss_not_repaired, 6, "a silent loss that a read detects starts a comparison")        \
    X(not_found_unconfirmed, 6, "with R = 1, a second replica confirms that a key is missing")     \
    X(unsynced_copy_read, 1, "only a committed version is read before its sync")                   \
    X(undo_ignores_vectors, 5, "an undo omits a version that another replica had seen replaced")   \
    X(undo_ignores_overtaking, 5, "an undo reports what an overtaken copy may have lost")          \
    X(pull_drops_tombstone, 5, "a tombstone stays while a pull lists the writes that it deletes")  \
    X(flush_ignores_locks, 5, "one copy does not undo a flush that has met a transaction")         \
    X(undo_trusts_any_copy, 5, "an undo needs copies with all deleted writes, or a quorum")        \
    X(undo_ignores_record, 0, "an undo reports a flushed partition of which no copy is left")      \
    X(undo_vector_saved_late, 5, "a flush is kept before anti-entropy adds the dots of its key")   \
    X(fill_counts_early_refusal, 1, "a filling replica counts only after the old replicas")        \
    X(fill_loads_unrecorded, 0, "a fill loads nothing before its meta record is durable")          \
    X(fill_survives_restart, 0, "a start drops the records of an unfinished fill")                 \
    X(fill_sends_unsynced, 1, "a fill sends only a snapshot that is durable")                      \
    X(fill_trusts_disk, 1, "a fill compares its records with the sender's checksum")               \
    X(fill_skips_due_entries, 0, "a fill schedules the visits that its records need")              \
    X(fill_loses_due_entries, 0, "a visit waits for the end of the fill")                          \
    X(fill_ignores_locks, 1, "a join begins after the attempts that had votes during its fill")    \
    X(fill_ignores_store_lag, 0, "a fill waits while its store is behind")                         \
    X(drop_forgets_undo, 0, "a kept flush gets its entries before its partition is dropped")       \
    X(drop_failure_ignored, 0, "a drop that has failed is repeated")                               \
    X(drop_keeps_cache, 0, "the cache forgets the records of a dropped partition")                 \
    X(undo_forgets_unreadable, 0, "a kept flush has an entry for an unreadable record")            \
    X(undo_ignores_implied, 0, "a replica keeps a flush from its first implied tombstone on")      \
    X(undo_ignores_late_commit, 0, "an undo has the transactions that commit below the flush")     \
    X(undo_lacks_payload, 0, "a flush sets a separate payload aside")                              \
    X(payload_hash_ignored, 6, "a separate payload must have the hash in its metadata")            \
    X(payload_not_deleted, 0, "a separate payload is deleted with its version")                    \
    X(change_overtakes_payload, 1, "metadata does not change while its payload is read")           \
    X(range_of_any_version, 3, "a range belongs to the version that is validated")                 \
    X(kept_value_is_any, 3, "a change of the TTL keeps the value that was read")                   \
    X(kept_value_not_copied, 3, "a kept value is logged when it leaves its record")                \
    X(kept_value_not_recovered, 3, "a restart restores the kept values from the log")              \
    X(kept_value_not_compared, 6, "a dot names the kept value that its issuer has stored")         \
    X(write_digest_not_compared, 6, "a write skips its read only if the slot digests are equal")   \
    X(write_digest_unconfirmed, 6, "a write describes a record only if two digests agree")         \
    X(siblings_not_listed, 6, "a causal write lists the siblings that it leaves in place")         \
    X(siblings_not_queried, 6, "a causal write on an empty key checks for lost siblings")          \
    X(missed_write_suspected, 18, "a replica that has missed a write casts no suspicion")          \
    X(listed_version_forgotten, 18, "a version that a query lists explains a denial")              \
    X(sibling_query_gives_up, 18, "a causal write waits for a second replica")                     \
    X(empty_record_drops_siblings, 6, "a sender's empty record removes no siblings")               \
    X(suspect_replica_trusted, 6, "a replica that may have lost records cannot drop siblings")     \
    X(ttl_hides_lost_counter, 6, "a TTL explains only the missing counters that it has ended")     \
    X(new_actor_hides_lost_counter, 6, "only a compacted sum replaces an earlier actor's")         \
    X(rebuild_concurrent, 6, "the replicas of a partition are rebuilt one at a time")              \
    X(rebuild_without_flush, 6, "a corrupt replica sends its unique writes before the rebuild")    \
    X(rebuild_claims_lost_dots, 6, "a rebuild aims only for the dots that all replicas have")      \
    X(rebuild_drops_vector, 6, "a rebuild keeps the dots that all replicas have")                  \
    X(rebuild_deadlock, 6, "a corrupt replica can be the source of another one's rebuild")         \
    X(rebuild_waits_for_removed, 6, "a rebuild does not wait for a removed replica")               \
    X(repair_from_first_leaver, 6, "a quarantined key waits for all leaving replicas")             \
    /* The simulator itself. */                                                                    \
    X(tracking_forgets_recent, 0, "a replica reports a change between a read and its tracking")    \
    X(tracking_ignores_loss, 0, "clients drop their caches when a feed breaks")                    \
    X(tracking_stays_idle, 0, "a feed that has keys is pinged")                                    \
    X(tracking_renews_blindly, 0, "a renewal counts only if all requests have arrived")            \
    X(tracking_announces_early, 0, "BCAST announces a write only when quorum reads see it")        \
    X(tracking_overtakes_reply, 0, "an invalidation follows the reply that it invalidates")        \
    X(range_watch_ignores_writes, 3, "a key that is created or deleted breaks a range watch")      \
    X(range_watch_ignores_locks, 3, "a range watch is not confirmed beside a rival's lock")        \
    X(flush_takes_no_lock, 3, "no transaction commits during a flush")                             \
    X(watch_misses_flushed_key, 3, "WATCH notices a key that is created and flushed")              \
    X(dbsize_counts_unsynced, 0, "DBSIZE waits until what it counts is durable")                   \
    X(dbsize_ignores_refusal, 0, "DBSIZE asks another replica after a refusal")                    \
    X(drain_omits_log, 0, "a leaving replica hands over its log entries")                          \
    X(set_aside_breaks_quorum, 0, "a corrupt store stays while quorums need it")                   \
    X(full_replica_read, 0, "a transaction reads at a replica that has disk space")                \
    X(changes_list_incomplete, 0, "a list of consumers needs every member that was asked")         \
    X(rebuild_waits_for_any_record, 0, "a rebuild waits only for records that it has lost")        \
    X(lost_keys_not_stored, 0, "a rebuild knows its lost records after a restart")                 \
    X(seed_ignored, 0, "a node's random numbers depend only on the seed of the run")

/* Mutants of the storage and I/O layers, which the crash tests must kill (tests/crash). */
#define MUTANT_DISK_LIST(X)                                                                        \
    X(disk_ack_unsynced, 1, "a commit is reported as durable only after its sync")                 \
    X(disk_sync_error_ignored, 8, "a failed sync stops the node")                                  \
    X(disk_write_error_ignored, 8, "a failed write stops the node")                                \
    X(disk_full_compaction_fatal, 8, "the node survives a compaction that runs out of space")      \
    X(disk_directory_unsynced, 1, "the parent of a new directory is synced")

/* Mutants of the failure detector, which its unit tests must kill (tests/sim/gossip/mutants.c). */
#define MUTANT_GOSSIP_LIST(X)                                                                      \
    X(gossip_single_report, 10, "two members must report a failure before a node is dead")         \
    X(gossip_no_indirect, 10, "a failed probe is retried through other members")                   \
    X(gossip_no_refutation, 10, "a suspected member refutes the suspicion")                        \
    X(gossip_no_buddy, 10, "a message to a suspected member carries the suspicion")                \
    X(gossip_old_incarnation, 10, "a rumor with an older incarnation is ignored")                  \
    X(gossip_no_retransmit, 10, "a rumor is retransmitted several times")                          \
    X(gossip_dead_not_probed, 10, "dead members are still pinged")                                 \
    X(gossip_pause_ignored, 10, "a process that was paused discards its stale probe")              \
    X(gossip_health_ignored, 10, "a slow node lengthens its timeouts (Lifeguard)")                 \
    X(gossip_any_cluster, 10, "datagrams of other clusters are dropped")                           \
    X(gossip_replay, 10, "replayed datagrams are dropped")                                         \
    X(gossip_address_not_relayed, 10, "a member's new address is learned from others")

/* Mutants of the commit protocol, after those of model/txn_model.py (tests/unit/txn/commit). */
#define MUTANT_TXN_LIST(X)                                                                         \
    X(txn_no_locks, 3, "a voter says no to a key that is locked")                                  \
    X(txn_reads_not_locked, 3, "a key that is only read is locked too")                            \
    X(txn_any_reads_share, 3, "shared locks must have read the same version")                      \
    X(txn_ttl_lock_shared, 3, "a value that expires is locked exclusively")                        \
    X(txn_locks_not_recovered, 3, "a start takes the locks again")                                 \
    X(txn_stale_read_accepted, 3, "a voter holds exactly what was read")                           \
    X(txn_low_rank_accepted, 3, "a new version outranks the voter's record")                       \
    X(txn_fresh_rank, 3, "a version ranks directly above the one that was read")                   \
    X(txn_watch_ignored, 3, "a voter sees that a key was written and deleted")                     \
    X(txn_voter_time_for_absence, 3, "an absence is checked at the time of the attempt")           \
    X(txn_plain_read_not_held, 3, "a voter holds the plain delete that was read")                  \
    X(txn_plain_expiry_is_absence, 3, "a plain delete on one voter is no absence")                 \
    X(txn_late_prepare, 3, "a voter says no to an old PREPARE")                                    \
    X(txn_vote_in_any_epoch, 3, "a voter says no in another epoch")                                \
    X(txn_rebuilding_votes, 3, "a replica that is being rebuilt says no")                          \
    X(txn_loss_ignored, 3, "a voter says no if a named voter has lost data")                       \
    X(txn_min_quorum, 3, "a quorum of voters is max(R, W)")                                        \
    X(txn_quorum_is_fast, 3, "one round needs the yes of every voter")                             \
    X(txn_one_no_aborts, 3, "one no does not abort an attempt")                                    \
    X(txn_accept_below_quorum, 3, "a proposal is chosen by a quorum")                              \
    X(txn_move_never_ends, 3, "a recovery needs no replica set that has ended")                    \
    X(txn_yes_unsynced, 3, "a yes is durable before it is sent")                                   \
    X(txn_promise_unsynced, 3, "a promise is durable before it is sent")                           \
    X(txn_accept_unsynced, 3, "an accepted proposal is durable before the answer")                 \
    X(txn_outcome_unsynced, 3, "an outcome is durable before it is confirmed")                     \
    X(txn_abort_without_round, 3, "an attempt that may commit is aborted by Paxos")                \
    X(txn_inquiry_leaves_vote_open, 3, "a voter says no after a recovery has asked it")            \
    X(txn_promise_ignored, 3, "a voter with a higher ballot accepts nothing")                      \
    X(txn_accepted_ignored, 3, "a recovery adopts the accepted proposal")                          \
    X(txn_recovery_always_aborts, 3, "a recovery commits what all may have voted for")             \
    X(txn_recovery_commits_two_round, 3, "a recovery aborts a two-round attempt")                  \
    X(txn_done_at_quorum, 3, "an attempt is done only when all voters have it")                    \
    X(txn_done_id_forgotten, 3, "a late PREPARE of a done attempt gets a no")                      \
    X(txn_coordinator_not_awaited, 3, "an attempt is not done before its coordinator knows")       \
    X(txn_removed_is_awaited, 3, "nothing waits for a removed voter")                              \
    X(txn_lost_voter_votes, 3, "a voter that has lost its log abstains")                           \
    X(txn_successor_stays_silent, 3, "a new replica answers for the former voters")                \
    X(txn_no_reduced_quorum, 3, "the remaining voters decide without the lost ones")               \
    X(txn_any_survivors_suffice, 3, "the remaining voters first ask the successors")               \
    X(txn_source_no_wait, 3, "the source of a move waits for its locks")                           \
    X(txn_commits_not_handed_over, 3, "a move brings the commits that are not done")               \
    X(txn_former_replica_issues, 3, "a former replica does not apply an old commit")               \
    X(txn_outranked_issued, 3, "no dot is issued for a version that is outranked")                 \
    X(txn_no_recheck, 3, "several absent or plain keys are checked twice")                         \
    X(txn_no_watch, 3, "the second check sees a change of a watched key")                          \
    X(txn_no_own_recheck, 3, "the coordinator checks again after a voter that checks once")        \
    X(txn_own_watch_begins_late, 3, "the coordinator watches before a voter checks once")          \
    X(txn_one_check_takes_time, 3, "a voter that is asked once finds all keys at one instant")     \
    X(txn_no_receipt, 3, "a job that has committed gets its receipt")                              \
    X(txn_receipts_not_handed_over, 3, "a move brings the receipts")                               \
    X(txn_job_from_before_start, 3, "a voter refuses a job that is older than its start")          \
    X(txn_ended_job_accepted, 3, "a voter refuses a job for which nobody waits")                   \
    X(txn_no_pin, 3, "a tombstone stays while its key is locked")                                  \
    X(txn_young_tombstone_collected, 3, "a tombstone stays until new versions outrank it")         \
    X(txn_join_drops_tombstone, 3, "anti-entropy drops no tombstone")                              \
    X(txn_read_no_wait, 3, "a read waits for exclusive locks")                                     \
    X(txn_scan_no_wait, 3, "a scan waits for the locks of written keys")                           \
    X(txn_write_no_wait, 3, "a plain write waits for the locks of its key")                        \
    X(txn_write_passes_shared_lock, 3, "a plain write waits for shared locks too")                 \
    X(txn_vouches_beside_lock, 3, "a locked key does not count as holding a plain write")          \
    X(txn_late_set, 3, "a replica does not acknowledge a SET that a transaction has skipped")      \
    X(txn_late_flush, 3, "a replica acknowledges no flush below its horizon")                      \
    X(txn_late_repair, 3, "a read does not return a value that a transaction has skipped")         \
    X(txn_late_counts_after_move, 3, "a move does not make the refusal of a skipped SET count")    \
    X(txn_late_ignores_lock, 3, "a replica refuses a late write to a locked key")                  \
    X(txn_late_ignores_gc, 3, "a replica refuses a late value that it does not hold")

/* Mutants of the page collector, after those of model/collection_model.py
 * (tests/unit/keyspace/gc/test_page_gc.c). */
#define MUTANT_PAGE_GC_LIST(X)                                                                     \
    X(page_gc_descriptor_unvalidated, 0, "a descriptor is deleted only if it is unchanged")        \
    X(page_gc_head_unvalidated, 0, "the absence of a head is validated")                           \
    X(page_gc_head_not_confirmed, 0,                                                               \
      "a linearizable read confirms the value that replaced a head")                               \
    X(page_gc_expired_head_kept, 0, "an expired head is deleted with its descriptor")              \
    X(page_gc_no_retry, 0, "a reclaim that has failed or was interrupted is repeated")             \
    X(page_gc_jump_ignored, 0, "a head that a clock jump hides keeps its pages")                   \
    X(page_upload_unguarded, 0, "new pages are written only after their descriptor's vote")        \
    X(page_gc_absence_unvalidated, 0, "pages are deleted only if their descriptor is absent")

/* Mutants of convergent collections, after those of model/convergent_model.py. The unit tests
 * test_convergent_replay and test_edit kill them, or a transcript does. */
#define MUTANT_CONVERGENT_LIST(X)                                                                  \
    X(convergent_removal_forgotten, 0, "the join drops an entry that a version has removed")       \
    X(convergent_not_trimmed, 0, "a delete trims older entries out of concurrent versions")        \
    X(convergent_sum_from_any_version, 0, "the join takes a sum from its newest version")          \
    X(convergent_sum_new_timestamp, 0, "an increment keeps the timestamp of its sum")              \
    X(convergent_latest_ttl_wins, 0, "a later TTL does not revive what has expired before it")     \
    X(convergent_flush_not_trimmed, 0, "a flush trims older entries like a DEL")                   \
    X(convergent_floor_spares_strings, 0, "the floor of a collection deletes older strings")       \
    X(convergent_counter_drops_floor, 0, "the floor of a collection outlasts a later counter")     \
    X(convergent_floor_not_stored, 0, "a write stores the floor that an expiry has raised")        \
    X(convergent_write_below_floor, 0, "a write is later than the end of an expired TTL")          \
    X(convergent_only_winner_stored, 0, "a write keeps the values that a later one hides")         \
    X(convergent_included_version_kept, 0, "a version replaces those that it includes")            \
    X(convergent_writer_claims_all_past, 0, "a new writer claims no earlier write of its actor")   \
    X(convergent_creation_keeps_ttl, 0, "an emptied collection loses its TTL")                     \
    X(convergent_ttl_ends_by_wall_clock, 0, "a TTL ends the writes that knew it")                  \
    X(convergent_series_begins_by_hlc, 0, "a series of TTLs begins by the wall clock")             \
    X(convergent_series_ignores_skew, 0, "a slower clock moves the start of a series back")        \
    X(convergent_replica_expires_version, 0, "a replica never expires a collection by itself")     \
    X(convergent_compact_despite_differences, 0, "a compaction needs equal versions")              \
    X(convergent_compact_early, 0, "a compaction queries all replicas")

/* The guards of key notifications. tests/unit/keyspace/notify/test_notify.c kills these mutants. */
#define MUTANT_NOTIFY_LIST(X)                                                                      \
    X(notify_subscribe_once, 0, "SUBSCRIBE is repeated until the replica responds")                \
    X(notify_once, 0, "NOTIFY is repeated until it is acknowledged")                               \
    X(notify_any_ack_counts, 0, "only the current count of changes acknowledges a NOTIFY")         \
    X(notify_old_id_counts, 0, "a NOTIFY of an earlier subscription is ignored")                   \
    X(notify_no_resubscribe, 0, "a node subscribes again at a replica that becomes live")          \
    X(notify_replicas_ignored, 0, "a node subscribes at the new replicas of a partition")

/* Mutants of the reuse of member names and indexes, which tests/sim/scale must kill. */
#define MUTANT_REUSE_LIST(X)                                                                       \
    X(member_known_by_name, 14,                                                                    \
      "a handshake tells a former member from a new one of the same name")                         \
    X(newer_member_told_removed, 14,                                                               \
      "a node with an old configuration does not expel a new member")                              \
    X(former_record_inherited, 14, "a new member does not inherit the boot count of its index")    \
    X(former_epoch_inherited, 14, "a new member does not inherit the store epoch of its index")    \
    X(former_records_loaded, 14, "a restart ignores the stored records of former members")

/* The guards against overload, which tests/sim/scale/bursts.c must kill. */
#define MUTANT_OVERLOAD_LIST(X)                                                                    \
    X(client_timeouts_ignored, 0, "a queue whose clients keep giving up is overloaded")            \
    X(growing_queue_ignored, 0, "a slow queue that keeps growing is overloaded")                   \
    X(standing_queue_is_shed, 0, "a queue of a constant length is not overloaded")                 \
    X(shedding_sustains_itself, 0, "shedding ends unless the signs of overload return")            \
    X(window_ignores_client_timeouts, 0, "the window shrinks if admitted clients give up")         \
    X(pipeline_is_refused, 0, "an overload only delays a pipeline")

/* The reports of a slow commit. tests/unit/node/test_slow_commits.c kills these mutants. */
#define MUTANT_WAIT_LIST(X)                                                                        \
    X(commit_progress_not_relayed, 18, "a coordinator tells its voters of progress elsewhere")     \
    X(recovery_is_no_progress, 18, "a request waits for the recovery of a commit")

/* The guards of the feature level. tests/unit/node/test_feature_level.c kills these mutants. */
#define MUTANT_LEVEL_LIST(X)                                                                       \
    X(feature_level_not_awaited, 0, "a level is adopted only after all members have stored it")    \
    X(feature_level_peer_unchecked, 0, "a handshake refuses a program that lacks the level")       \
    X(feature_level_peers_kept, 0, "a node that stores a level disconnects older programs")        \
    X(feature_level_join_unchecked, 0, "a program that lacks the level cannot join")

/* The rules of the queue of commits that the simulator cannot see. It takes no snapshots, and no
 * write is put off beyond a sync. tests/unit/node/env/test_commit_queue.c kills these mutants. */
#define MUTANT_QUEUE_LIST(X)                                                                       \
    X(snapshot_out_of_order, 0, "a snapshot is taken in its place among the commits")              \
    X(scan_wants_no_write, 0, "a scan ends the delay of the writes that it waits for")

enum mutant {
    MUTANT_none,
#define X(name, guarantee, guard) MUTANT_##name,
    MUTANT_LIST(X)
#undef X
        MUTANTS_END, /* The end of MUTANT_LIST. */
#define X(name, guarantee, guard) MUTANT_##name,
    MUTANT_DISK_LIST(X) MUTANT_GOSSIP_LIST(X) MUTANT_TXN_LIST(X) MUTANT_NOTIFY_LIST(X)
        MUTANT_PAGE_GC_LIST(X) MUTANT_REUSE_LIST(X) MUTANT_CONVERGENT_LIST(X) MUTANT_LEVEL_LIST(X)
            MUTANT_OVERLOAD_LIST(X) MUTANT_WAIT_LIST(X) MUTANT_QUEUE_LIST(X)
#undef X
};
