"""Checks that the transcripts kill mutants (tests/mutants/list.h).

    mutants.py TRANSCRIPTS-MUTANTS DIRECTORY [NAME ...]
    mutants.py --differs TRANSCRIPTS-MUTANTS DIRECTORY NAME

Without names, each mutant in KILLED_BY must fail its own transcript. Each named mutant must fail any
transcript. The transcripts must pass without a mutant. The exit status is 0 if all mutants were killed.

--differs is for the simulator. The exit status is 3 if any transcript fails with the mutant; "" enables none.
"""

import glob
import os
import subprocess
import sys

# Mutants that need one exact order of events, and the transcript that produces it.
KILLED_BY = {
    "log_hold_ignored": "a_cursor_holds_the_log",
    "page_mismatch_trusted": "a_page_that_still_differs_is_validated",
    "changes_gap_ignored": "an_ended_hold_resets_the_consumer",
    "changes_flush_ignored": "a_flush_resets_its_database",
    "changes_listed_anywhere": "a_listing_changes_its_replica",
    "copy_gets_new_rank": "a_forwarded_set_takes_effect_once",
    "round_not_relayed": "replicas_reach_each_other_through_the_client_node",
    "recovery_not_relayed": "voters_recover_through_a_third_node",
    "unreachable_voter_awaited": "a_coordinator_behind_a_cut_link_releases_its_locks",
    "slow_quorum_is_missing": "a_slow_quorum_is_tried_again",
    "hung_node_coordinates": "a_node_with_a_hung_disk_gives_up_its_clients",
    "slow_disk_is_prompt": "a_node_with_a_slow_disk_gives_up_its_clients",
    "slow_replica_refuses_writes": "two_slow_disks_still_form_quorums",
    "all_hung_nodes_withdraw": "nodes_stay_ready_if_all_disks_hang",
    "cut_link_not_reported": "a_cut_link_holds_back_a_restart",
    "hung_voter_awaited": "a_hung_voter_is_not_awaited",
    "full_queue_takes_writes": "a_full_queue_of_commits_delays_pulls",
    "minority_reason_reported": "a_stalled_replica_causes_no_error",
    "hung_voter_always_asked": "entries_for_a_hung_voter_are_bounded",
    "full_queue_drops_responses": "a_full_queue_keeps_the_responses",
    "late_copy": "a_late_copy_of_a_set_revives_no_key",
    "message_follows_nothing": "the_last_event_agrees_with_the_key",
    "receipt_follows_nothing": "a_message_from_a_receipt_keeps_its_place",
    "message_not_held": "the_last_event_agrees_with_the_key",
    "late_message_passed_over": "a_late_message_keeps_its_place",
    "publish_not_awaited": "publish_waits_only_for_near_and_prompt_nodes",
    "tracking_forgets_recent": "a_change_before_the_key_is_tracked",
    "tracking_ignores_loss": "a_lost_link_drops_everything",
    "tracking_stays_idle": "an_idle_feed_is_pinged_once_it_has_a_key",
    "tracking_renews_blindly": "a_renewal_does_not_hide_a_lost_request",
    "tracking_announces_early": "prefixes_are_announced_when_reads_see_the_write",
    "tracking_overtakes_reply": "an_invalidation_waits_for_the_reply",
    "script_lease_endless": "a_change_of_code_reaches_every_node",
    "script_change_not_delayed": "a_change_of_code_reaches_every_node",
    "functions_not_refreshed": "a_function_runs_without_any_of_its_replicas",
    "script_fails_its_job": "a_lost_script_fails_no_other_command",
    "scan_ahead_ignores_writes": "a_write_outdates_the_keys_read_ahead",
    "scan_ahead_ignores_flush": "a_write_outdates_the_keys_read_ahead",
    "scan_ahead_ignores_expiry": "a_write_outdates_the_keys_read_ahead",
    "scan_batch_ignores_end": "a_batch_ends_with_its_shortest_page",
    "scan_trusts_one_replica": "a_filter_when_the_replicas_disagree",
    "region_counts_any_replica": "a_region_without_a_majority_does_not_fall_back",
    "region_of_coordinator": "a_region_without_replicas_uses_the_global_quorum",
    "region_forwards_anywhere": "a_router_forwards_within_its_region",
    "region_flush_any_quorum": "a_flush_reaches_a_majority_of_its_region",
    "region_expiry_by_quorum": "a_counter_survives_while_another_region_extends_its_ttl",
    "region_recovers_by_majority": "a_read_after_recover_asks_all_survivors",
    "region_ready_needs_global": "a_node_that_starts_during_a_split_is_ready",
    "region_not_preferred": "a_request_is_forwarded_within_its_region",
    "region_quorum_too_large": "linearizable_requests_survive_the_loss_of_any_region",
    "region_quorum_too_small": "no_region_has_a_global_quorum_by_itself",
    "region_counts_late": "a_new_region_counts_from_the_start_of_its_move",
    "recover_reads_majority": "a_global_read_after_recover_asks_all_survivors",
    "split_any_meeting_counts": "lost_members_that_return_do_not_serve",
    "split_survivor_believed": "lost_members_that_return_do_not_serve",
    "split_returned_starts": "lost_members_that_return_do_not_serve",
    "split_router_believed": "a_router_does_not_vouch_for_lost_members",
    "split_not_passed_on": "a_majority_restarts_while_it_is_cut_off",
    "split_stops_before_peers": "a_majority_restarts_while_it_is_cut_off",
    "split_not_stored": "a_majority_restarts_while_it_is_cut_off",
    "split_record_outlasts": "a_majority_restarts_while_it_is_cut_off",
    "split_minority_serves": "a_majority_outlives_a_recovery_in_the_minority",
    "split_router_follows": "a_majority_outlives_a_recovery_in_the_minority",
    "convergent_not_trimmed": "a_write_that_its_coordinator_lost_revives_nothing",
    "convergent_flush_not_trimmed": "a_new_replica_gets_no_flushed_element",
    "convergent_floor_spares_strings": "a_write_after_an_expiry_deletes_an_older_string",
    "convergent_counter_drops_floor": "a_counter_revives_no_deleted_string",
    "convergent_floor_not_stored": "a_partition_outlasts_a_ttl",
    "convergent_only_winner_stored": "a_removed_value_uncovers_a_concurrent_one",
    "convergent_writer_claims_all_past": "a_lost_record_removes_no_element",
    "convergent_creation_keeps_ttl": "an_emptied_collection_loses_its_ttl",
    "convergent_ttl_ends_by_wall_clock": "a_ttl_while_the_hybrid_clock_is_ahead",
    "convergent_series_begins_by_hlc": "a_ttl_while_the_hybrid_clock_is_ahead",
    "no_horizon": "an_uncertain_set_undoes_no_later_write",
    "absent_delete_leaves_nothing": "a_delete_of_nothing_outranks_an_uncertain_set",
    "hlc_stands_still": "a_write_settles_after_a_clock_was_ahead",
    "paused_write_applied": "a_write_is_not_applied_after_a_long_pause",
    "slow_conflict_moves_cutoff": "a_slow_write_ends_after_its_sender_is_lost",
    "return_moves_cutoff": "a_returned_write_is_not_started_after_a_long_pause",
    "txn_no_receipt": "a_job_whose_peer_dies_after_the_commit",
    "txn_ended_job_accepted": "a_peer_cannot_commit_a_job_that_has_ended",
    "txn_job_from_before_start": "a_restarted_voter_refuses_an_older_job",
    "txn_receipts_not_handed_over": "a_receipt_moves_with_its_partition",
    "commit_ignores_cutoff": "a_slow_write_ends_after_its_sender_is_lost",
    "bulk_acks_outranked": "a_batch_that_is_outranked_is_not_acknowledged",
    "bulk_overwrites_live_write": "a_write_between_the_scan_and_the_batch",
    "blind_del": "a_delete_beside_an_increment",
    "mset_partial_ok": "mset_partly_unknown",
    "dropped_log_returns": "a_corrupt_record_in_a_partition_being_deleted",
    "recount_ignores_writes": "a_scrub_beside_writes_to_the_same_slot",
    "mismatch_not_recorded": "a_loss_that_the_scrub_found_survives_a_restart",
    "ack_twice": "a_duplicate_ack_counts_once",
    "write_back_needs_only_r": "a_read_needs_w_copies_although_r_is_lower",
    "commit_marker_ignored": "an_older_store_draws_a_new_actor",
    "rollback_undetected": "an_older_copy_draws_a_new_actor",
    "forward_lag_ignored": "a_write_that_has_just_timed_out_is_not_started",
    "ttl_update_omits_counts": "a_getex_returns_an_uncertain_increment",
    "coalesce_first_only": "waiting_commands_share_one_round",
    "ttl_update_new_timestamp": "an_expire_that_ends_after_a_set",
    "replaced_dots_added": "a_replaced_write_is_not_marked_as_applied",
    "hlc_reset_on_restart": "a_restart_goes_on_from_the_time_it_has_known",
    "request_ids_restart": "an_ack_for_an_earlier_run",
    "data_loss_keeps_actor": "an_older_store_draws_a_new_actor",
    "actor_kept_without_peers": "a_start_that_misses_a_peer_draws_a_new_actor",
    "forward_to_stopping": "a_graceful_stop_fails_no_request",
    "actor_gc_missing_replica": "a_hint_delays_actor_gc",
    "actor_gc_with_orphans": "actor_gc_shrinks_the_version_vectors",
    "actor_gc_keeps_writing": "actor_gc_shrinks_the_version_vectors",
    "actor_gc_during_transfer": "actor_gc_shrinks_the_version_vectors",
    "actor_gc_with_hints": "a_hint_delays_actor_gc",
    "actor_kept_before_check": "two_copies_start_at_once",
    "duplicate_not_rebuilt": "a_copy_outlives_the_original",
    "clone_accepted": "a_copy_and_its_original_are_refused",
    "duplicate_one_rejected": "a_copy_and_its_original_are_refused",
    "original_displaced": "a_copy_that_restarts_repeatedly",
    "hint_for_removed_node": "a_hint_for_a_removed_member",
    "stale_epoch_ack": "an_ack_from_a_replica_that_then_loses_its_disk",
    "restored_replica_skips_transfer": "an_older_store_does_not_know_its_partitions",
    "chunk_omits_range_tombstones": "a_flush_reaches_a_replica_before_its_effect",
    "repair_ignores_cursor": "a_read_during_a_transfer_restores_no_sibling",
    "residual_not_pinned": "a_transfer_names_what_its_sender_applies_meanwhile",
    "pins_not_stored": "a_sender_restarts_during_a_transfer_of_siblings",
    "new_sender_resumes": "a_transfer_of_siblings_changes_its_sender",
    "stale_store_merged": "an_old_disk_returns_after_its_replacement",
    "stale_store_one_pass": "an_old_disk_returns_after_its_replacement",
    "corrupt_sender_ignored": "a_replaced_sibling_after_two_rebuilds",
    "unreadable_range_ignored": "a_rebuild_gives_up_no_write_unasked",
    "set_aside_trusts_peers": "a_store_with_the_last_readable_copy_stays",
    "set_aside_ignores_dots": "a_store_stays_while_no_intact_replica_has_its_write",
    "set_aside_concurrent": "two_corrupt_stores_are_set_aside_in_turn",
    "corrupt_copy_merged_once": "a_replaced_sibling_after_two_rebuilds",
    "transfer_applies_late_write": "a_late_causal_write_is_no_sibling",
    "transfer_skips_differing_slot": "each_value_is_sent_once",
    "digest_omits_tombstones": "a_tombstone_alone_makes_a_slot_differ",
    "drain_ignores_orphans": "a_leaving_replica_hands_over_a_repaired_value",
    "transfer_overwrites_live_write": "a_write_between_the_local_scan_and_the_merge",
    "read_overtakes_transfer": "a_read_waits_for_a_copied_key_to_be_durable",
    "transfer_cursor_early": "power_fails_in_a_partition_transfer",
    "orphans_not_recorded": "a_rebuilding_node_shares_a_write_that_only_it_has",
    "counter_compacted_early": "a_sum_that_one_replica_knows_is_not_compacted",
    "compacted_dots_dropped": "a_sum_after_a_compaction_is_self_contained",
    "orphans_unresolved": "a_dead_coordinators_write_reaches_all",
    "repair_drops_tombstone": "a_late_write_meets_a_collected_tombstone",
    "transfer_skips_local_keys": "a_replaced_value_stays_replaced_after_two_rebuilds",
    "transfer_skips_unreadable": "a_corrupt_record_is_restored_by_a_leaving_replica",
    "range_tombstone_dropped": "a_flush_outlives_one_that_was_missed",
    "read_repair_takes_orphans": "a_lost_write_comes_back_by_read_repair",
    "rebuild_without_flush": "a_corrupt_replica_shares_its_writes_before_a_rebuild",
    "rebuild_claims_lost_dots": "a_corrupt_write_that_no_other_replica_has",
    "rebuild_drops_vector": "a_replaced_value_stays_replaced_after_two_rebuilds",
    "transfer_waits_for_lost": "a_transfer_does_not_wait_for_a_discarded_write",
    "flush_skips_corrupt": "a_flush_reaches_a_corrupt_record",
    "rebuild_deadlock": "two_corrupt_replicas_rebuild_each_other",
    "digest_not_compared": "a_replica_with_another_digest_reads_its_record",
    "unsynced_copy_read": "a_commit_beside_an_unsynced_set_is_synced_for_a_read",
    "digest_unsynced": "a_digest_confirms_only_what_is_durable",
    "digest_ignores_flush": "a_digest_confirms_nothing_that_was_flushed",
    "flush_ignores_locks": "one_copy_may_have_missed_a_transaction",
    "undo_ignores_vectors": "an_undo_revives_no_replaced_sibling",
    "pull_drops_tombstone": "a_collected_tombstone_is_no_lost_record",
    "undo_ignores_implied": "a_replica_that_missed_a_flush_can_undo_it",
    "undo_lacks_payload": "an_undo_has_the_payloads",
    "payload_hash_ignored": "a_damaged_payload_is_repaired",
    "kept_value_not_copied": "a_kept_value_outlives_its_record",
    "kept_value_not_recovered": "a_kept_value_outlives_its_record",
    "change_overtakes_payload": "a_write_meets_the_read_of_a_payload",
    "range_of_any_version": "a_range_is_of_the_version_that_was_read",
    "payload_not_deleted": "commands_without_a_value_use_only_the_metadata",
    "kept_value_is_any": "a_stale_voter_keeps_no_value",
    "undo_ignores_late_commit": "an_undo_has_a_transaction_below_the_flush",
    "digest_for_any_record": "a_digest_confirms_no_lost_record",
    "write_digest_not_compared": "a_replica_that_missed_a_write_reads_before_the_next",
    "write_digest_unconfirmed": "an_outdated_record_spoils_no_other_checksum",
    "digest_repeated": "a_replaced_value_returns_from_a_disk",
    "not_found_unconfirmed": "one_replica_does_not_report_a_key_as_missing",
    "handoff_drops_abandoned": "a_record_is_discarded_during_a_handoff",
    "lost_exchange_not_retried": "lost_anti_entropy_requests_are_repeated",
    "siblings_not_listed": "a_sibling_beside_a_silently_lost_one",
    "siblings_not_queried": "a_sibling_written_where_one_was_silently_lost",
    "missed_write_suspected": "a_missed_write_casts_no_suspicion_on_a_replica",
    "listed_version_forgotten": "a_sibling_is_replaced_during_a_read",
    "sibling_query_gives_up": "new_keys_are_written_while_a_replica_fails",
    "replaced_not_logged": "a_log_in_reverse_order_restores_no_sibling",
    "truncated_log_sent": "a_truncated_log_restores_no_sibling",
    "empty_record_drops_siblings": "an_empty_response_removes_no_sibling",
    "silent_loss_not_repaired": "a_read_reports_a_silently_lost_record",
    "silent_loss_as_delete": "a_read_beside_a_silently_lost_record",
    "suspect_replica_trusted": "a_lost_record_beside_replaced_siblings",
    "rebuild_waits_for_removed": "a_corrupt_replica_beside_a_removed_one",
    "repair_from_first_leaver": "a_corrupt_record_waits_for_all_leaving_replicas",
    "earlier_sum_explains": "outdated_records_are_written_at_their_replica",
    "dispute_not_settled": "outdated_records_are_read_at_another_replica",
    "applied_version_explains": "an_outdated_record_of_siblings",
    "outdated_holder_believed": "an_outdated_record_while_a_replica_is_down",
    "outdated_sender_believed": "an_outdated_record_is_not_spread_by_anti_entropy",
    "ttl_hides_lost_counter": "a_silently_lost_counter_beside_a_ttl",
    "counter_ttl_below_hlc": "a_ttl_below_the_hybrid_clock",
    "new_actor_hides_lost_counter": "a_silently_lost_counter_of_an_earlier_run",
    "chunk_discarded_vector": "corruption_while_a_partition_is_sent",
    "expiry_by_own_clock": "a_clock_that_was_set_back",
    "skewed_clock_used": "a_clock_that_is_behind_ends_nothing_early",
    "clock_jump_trusted": "most_clocks_leap_and_are_set_back",
    "clock_jump_passed_on": "all_clocks_are_ahead_after_a_restart",
    "clock_jump_ends_old_ttls": "a_node_rebuilds_while_all_clocks_are_ahead",
    "expiry_time_not_sent": "an_expired_value_is_gone_on_every_node",
    "expiry_time_ignored": "an_expired_value_is_gone_on_every_node",
    "expiry_not_rechecked": "an_expired_value_is_gone_on_every_node",
    "expiry_small_quorum": "a_value_near_expiry_is_checked_with_any_r",
    "retry_ignores_field_expiry": "a_retry_revives_no_expired_field",
    "moved_fields_unchecked": "a_renamed_hash_revives_no_expired_field",
    "watch_ignores_field_expiry": "watch_notices_an_expired_field",
    "no_lead": "transactions_commit_while_fields_keep_expiring",
    "lead_not_awaited": "transactions_commit_while_fields_keep_expiring",
    "startup_uses_own_clock": "a_starting_node_learns_the_time_from_its_peers",
    "session_guarantee_off": "a_session_goes_to_another_node",
    "session_counts_unchecked": "a_session_reads_its_counts",
    "session_queries_all": "a_session_increments_after_a_read",
    "disk_space_not_rechecked": "a_disk_that_is_full_before_a_write_begins",
    "slow_coordinator_selected": "a_slow_first_replica_does_not_slow_transactions",
    "slow_replica_selected": "a_slow_node_does_not_slow_the_others",
    "page_version_unchecked": "a_stale_page_is_read_again",
    "forward_age_ignored": "a_slow_write_ends_after_its_sender_is_lost",
    "gc_during_handoff": "a_delete_while_a_replica_leaves",
    "handoff_from_one_replica": "a_partition_moves",
    "copy_from_any_region": "a_rebuild_meets_every_majority_of_its_region",
    "removed_region_ignored": "a_removed_region_hands_over_its_writes_first",
    "only_n_compared": "replicas_that_stay_catch_up_when_counts_change",
    "handoff_skips_orphans": "a_leaving_replica_hands_over_a_repaired_value",
    "handoff_unfenced": "replicas_that_disagree_on_the_epoch",
    "joint_reads_old": "a_read_waits_for_a_copied_key_to_be_durable",
    "joint_writes_old": "a_write_while_a_partition_moves",
    "no_drain": "a_leaving_replica_hands_over_a_repaired_value",
    "no_fence": "a_scan_while_partitions_move",
    "read_repair_adds_dots": "a_lost_write_comes_back_by_read_repair",
    "rebuild_concurrent": "two_corrupt_replicas_rebuild_each_other",
    "comparison_ignored": "a_lost_value_among_values_that_expire",
    "recovered_keys_dropped": "a_tombstone_is_collected_after_a_restart",
    "return_reuses_dots": "a_former_replica_returns",
    "dbsize_ignores_refusal": "dbsize_passes_over_a_replica_that_is_rebuilt",
    "drain_omits_log": "a_leaving_replica_hands_over_its_log",
    "set_aside_breaks_quorum": "a_corrupt_store_stays_while_quorums_need_it",
    "full_replica_read": "transactions_do_not_read_the_stale_copies_of_a_full_node",
    "changes_list_incomplete": "a_list_omits_no_partition",
    "rebuild_waits_for_any_record": "a_rebuild_waits_only_for_its_own_records",
    "lost_keys_not_stored": "a_restarted_rebuild_waits_only_for_its_own_records",
    "transfer_trusts_disk": "a_transfer_beside_a_silently_lost_record",
}


def differing(program, files, mutant):
    """Return the name of the first transcript that fails with `mutant` (None enables none), or None."""
    environment = dict(os.environ, UPDATE="0")
    environment.pop("RINGFORT_MUTANT", None)
    if mutant:
        environment["RINGFORT_MUTANT"] = mutant
        environment[
            "ASAN_OPTIONS"
        ] = "detect_leaks=0:quarantine_size_mb=1:malloc_context_size=0"  # Halves the run time.
    for file in files:
        result = subprocess.run(
            [program, file],
            env=environment,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            timeout=60,
            check=False,
        )
        if result.returncode != 0:
            return os.path.basename(file)[:-4]
    return None


def main():
    program, directory, *names = [word for word in sys.argv[1:] if word != "--differs"]
    every = sorted(glob.glob(os.path.join(directory, "*", "*.txt")))
    paths = {os.path.basename(file)[:-4]: file for file in every}
    if "--differs" in sys.argv:
        own = [paths[KILLED_BY[names[0]]]] if names[0] in KILLED_BY else []
        return 3 if differing(program, own + every, names[0]) else 0
    transcripts = {name: every for name in names} or {
        name: [paths[transcript]] for name, transcript in KILLED_BY.items()
    }
    found = differing(program, sorted({file for files in transcripts.values() for file in files}), None)
    if found:
        print(f"the transcript {found} fails without a mutant")
        return 1
    killed = 0
    for mutant, files in transcripts.items():
        transcript = differing(program, files, mutant)
        print(f"{mutant:32} {'killed by ' + transcript if transcript else 'SURVIVED'}", flush=True)
        killed += transcript is not None
    print(f"COUNT transcript_mutants_killed {killed}")
    return 0 if killed == len(transcripts) else 1


if __name__ == "__main__":
    sys.exit(main())
