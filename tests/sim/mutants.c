#include "tests/sim/mutants.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/mutant.h"
#include "tests/mutants/list.h"
#include "tests/sim/options.h"
#include "tests/sim/transcripts.h"
#include "tests/sim/trial.h"

#ifndef RINGFORT_MUTANTS

int mutants_run(char **argv, const struct sim_arguments *arguments)
{
    char path[4096];
    ssize_t size = readlink("/proc/self/exe", path, sizeof(path) - 16);
    (void)arguments;
    if (size > 0) {
        memcpy(path + size, "-mutants", sizeof("-mutants"));
        (void)execv(path, argv);
        perror(path);
    }
    return 2;
}

#else

enum mutant mutant_on = MUTANT_none;

/* Most mutants need a few seeds, and the rarest ones a few hundred. */
enum { BASELINE_RUNS = 20, RUNS_MAX_DEFAULT = 5000, PROGRESS_S = 10 };

/* The tables end with the last mutant of convergent collections. Rows of other lists have no name.
 */
#define X(mutant, guarantee, guard) [MUTANT_##mutant] = 1,
enum { TABLE_ROWS = sizeof((char[]){MUTANT_CONVERGENT_LIST(X)}) };
#undef X
#define TABLE_SIZE (TABLE_ROWS + 0U)

static const struct {
    const char *name, *guard;
} MUTANTS[TABLE_SIZE] = {[MUTANT_none] = {"none", "no mutant"},
#define X(mutant, guarantee, guard) [MUTANT_##mutant] = {#mutant, guard},
                         MUTANT_LIST(X) MUTANT_TXN_LIST(X) MUTANT_CONVERGENT_LIST(X)
#undef X
};

/* The fault profile of each mutant that random runs expose too rarely. */
static const enum profile PROFILES[TABLE_SIZE] = {
    [MUTANT_no_horizon] = PROFILE_SETTLING,
    [MUTANT_causal_write_removes_plain] = PROFILE_MIXED,
    [MUTANT_plain_write_spares_siblings] = PROFILE_MIXED,
    [MUTANT_ttl_update_copies_sibling] = PROFILE_MIXED,
    [MUTANT_txn_ttl_rewrites_value] = PROFILE_MIXED,
    [MUTANT_txn_ttl_forgets_first_rank] = PROFILE_MIXED,
    [MUTANT_ttl_update_escapes_floor] = PROFILE_MIXED,
    [MUTANT_sibling_expires_alone] = PROFILE_MIXED,
    [MUTANT_write_ignores_cutoff] = PROFILE_ABANDONED,
    [MUTANT_job_ignores_cutoff] = PROFILE_ABANDONED,
    [MUTANT_stop_spins] = PROFILE_BYSTANDERS,
    [MUTANT_founds_without_wait] = PROFILE_FOUNDING,
    [MUTANT_slow_disk_is_prompt] = PROFILE_HUNG_DISK,
    [MUTANT_round_not_relayed] = PROFILE_BRIDGE,
    [MUTANT_region_counts_any_replica] = PROFILE_REGIONS,
    [MUTANT_region_not_preferred] = PROFILE_REGIONS,
    [MUTANT_region_quorum_too_large] = PROFILE_REGIONS,
    [MUTANT_catch_up_refuses_reads] = PROFILE_REGIONS,
    [MUTANT_convergent_empty_is_tombstone] = PROFILE_REGIONS,
    [MUTANT_convergent_ttl_series_forgotten] = PROFILE_REGIONS,
    [MUTANT_convergent_removal_forgotten] = PROFILE_REGIONS,
    [MUTANT_convergent_not_trimmed] = PROFILE_REGIONS,
    [MUTANT_convergent_sum_from_any_version] = PROFILE_REGIONS,
    [MUTANT_convergent_sum_new_timestamp] = PROFILE_REGIONS,
    [MUTANT_convergent_latest_ttl_wins] = PROFILE_REGIONS,
    [MUTANT_convergent_compact_early] = PROFILE_REGIONS,
    [MUTANT_convergent_empty_kept] = PROFILE_CONVERGENT,
    [MUTANT_convergent_floor_not_stored] = PROFILE_CONVERGENT,
    [MUTANT_convergent_included_version_kept] = PROFILE_CONVERGENT,
    [MUTANT_convergent_replica_expires_version] = PROFILE_CONVERGENT,
    [MUTANT_tracking_forgets_recent] = PROFILE_CACHES,
    [MUTANT_tracking_ignores_loss] = PROFILE_CACHES,
    [MUTANT_tracking_stays_idle] = PROFILE_CACHES,
    [MUTANT_tracking_renews_blindly] = PROFILE_CACHES,
    [MUTANT_tracking_announces_early] = PROFILE_CACHES,
    [MUTANT_tracking_overtakes_reply] = PROFILE_CACHES,
    [MUTANT_absent_delete_leaves_nothing] = PROFILE_SETTLING,
    [MUTANT_changes_gap_ignored] = PROFILE_CHANGES,
    [MUTANT_changes_flush_ignored] = PROFILE_CHANGES,
    [MUTANT_changes_not_relayed] = PROFILE_RETRIES,
    [MUTANT_snapshot_needs_all_replicas] = PROFILE_RETRIES,
    [MUTANT_scan_ahead_ignores_writes] = PROFILE_SCANS,
    [MUTANT_scan_ahead_ignores_flush] = PROFILE_SCANS,
    [MUTANT_scan_batch_ignores_end] = PROFILE_SCANS,
    [MUTANT_scan_trusts_one_replica] = PROFILE_SCANS,
    [MUTANT_range_watch_ignores_writes] = PROFILE_SCANS,
    [MUTANT_range_watch_ignores_locks] = PROFILE_SCANS,
    [MUTANT_flush_takes_no_lock] = PROFILE_SCANS,
    [MUTANT_undo_ignores_overtaking] = PROFILE_UNDO,
    [MUTANT_undo_trusts_any_copy] = PROFILE_UNDO,
    [MUTANT_undo_vector_saved_late] = PROFILE_UNDO,
    [MUTANT_drop_forgets_undo] = PROFILE_UNDO,
    [MUTANT_undo_ignores_record] = PROFILE_UNDO,
    [MUTANT_message_follows_nothing] = PROFILE_BYSTANDERS,
    [MUTANT_skew_not_announced] = PROFILE_QUIET,
    [MUTANT_silence_not_announced] = PROFILE_QUIET,
    [MUTANT_quiet_link_suspected] = PROFILE_QUIET,
    [MUTANT_message_not_held] = PROFILE_BYSTANDERS,
    [MUTANT_late_message_passed_over] = PROFILE_BYSTANDERS,
    [MUTANT_publish_not_awaited] = PROFILE_BYSTANDERS,
    [MUTANT_kept_message_overtaken] = PROFILE_BYSTANDERS,
    [MUTANT_subscriber_lease_endless] = PROFILE_BYSTANDERS,
    [MUTANT_window_ignored] = PROFILE_LARGE_VALUES,
    [MUTANT_commit_progress_not_reported] = PROFILE_SLOW_COMMITS,
    [MUTANT_transit_ignored] = PROFILE_LARGE_VALUES,
    [MUTANT_read_asks_again_without_bound] = PROFILE_HOT_KEYS,
    [MUTANT_ack_twice] = PROFILE_RESEND,
    [MUTANT_configuration_not_persisted] = PROFILE_MEMBERS,
    [MUTANT_power_loss_ends_votes] = PROFILE_UNSYNCED,
    [MUTANT_cancel_not_reverted] = PROFILE_MEMBERS,
    [MUTANT_moves_overlap] = PROFILE_MEMBERS,
    [MUTANT_pairwise] = PROFILE_HOLES,
    [MUTANT_coalesce_first_only] = PROFILE_PIPELINE,
    [MUTANT_pipeline_ignores_order] = PROFILE_PIPELINE,
    [MUTANT_pipeline_runs_plain] = PROFILE_PIPELINE,
    [MUTANT_handoff_from_one_replica] = PROFILE_HANDOFF,
    [MUTANT_handoff_unfenced] = PROFILE_HANDOFF,
    [MUTANT_no_joint] = PROFILE_HANDOFF,
    [MUTANT_no_drain] = PROFILE_HANDOFF,
    [MUTANT_drop_keeps_cache] = PROFILE_HANDOFF,
    [MUTANT_drop_failure_ignored] = PROFILE_HANDOFF,
    [MUTANT_no_fence] = PROFILE_HANDOFF,
    [MUTANT_fill_survives_restart] = PROFILE_FILLS,
    [MUTANT_fill_skips_due_entries] = PROFILE_FILLS,
    [MUTANT_joint_reads_old] = PROFILE_HANDOFF,
    [MUTANT_joint_writes_old] = PROFILE_HANDOFF,
    [MUTANT_gc_during_handoff] = PROFILE_HANDOFF,
    [MUTANT_handoff_skips_orphans] = PROFILE_HANDOFF,
    [MUTANT_return_reuses_dots] = PROFILE_HANDOFF,
    [MUTANT_dropped_log_returns] = PROFILE_HANDOFF,
    [MUTANT_ties_by_arrival] = PROFILE_TIES,
    [MUTANT_blind_del] = PROFILE_DELETES,
    [MUTANT_no_tombstone] = PROFILE_DELETES,
    [MUTANT_gc_before_covered] = PROFILE_LOGS,
    [MUTANT_residual_lost] = PROFILE_DELETES,
    [MUTANT_catch_up_acks_writes] = PROFILE_CORRUPTION,
    [MUTANT_catch_up_serves_reads] = PROFILE_CORRUPTION,
    [MUTANT_chunk_live_vector] = PROFILE_LOGS,
    [MUTANT_chunk_early_vector] = PROFILE_LOGS,
    [MUTANT_transfer_skips_local_keys] = PROFILE_STALE_DISK,
    [MUTANT_transfer_applies_late_write] = PROFILE_LOGS,
    [MUTANT_residual_not_pinned] = PROFILE_TRANSFERS,
    [MUTANT_transfer_cursor_early] = PROFILE_LOGS,
    [MUTANT_transfer_overtakes_read] = PROFILE_LOGS,
    [MUTANT_digest_incomplete] = PROFILE_VERSION_VECTORS,
    [MUTANT_reuse_actor] = PROFILE_CRASH,
    [MUTANT_actor_gc_missing_replica] = PROFILE_ACTOR_GC,
    [MUTANT_actor_gc_with_orphans] = PROFILE_ACTOR_GC,
    [MUTANT_actor_gc_with_hints] = PROFILE_ACTOR_GC,
    [MUTANT_actor_gc_keeps_writing] = PROFILE_ACTOR_GC,
    [MUTANT_actor_gc_during_transfer] = PROFILE_ACTOR_GC,
    [MUTANT_sync_covers_closed] = PROFILE_UNWRITTEN,
    [MUTANT_reports_unwritten] = PROFILE_UNWRITTEN,
    [MUTANT_reports_unsynced] = PROFILE_BLACKOUT,
    [MUTANT_scan_overtakes_write] = PROFILE_UNWRITTEN,
    [MUTANT_actor_follows_written] = PROFILE_UNWRITTEN,
    [MUTANT_rebuild_follows_closed] = PROFILE_UNWRITTEN,
    [MUTANT_unnoted_write_rebuilds] = PROFILE_UNWRITTEN,
    [MUTANT_shared_marker_ignored] = PROFILE_CRASH,
    [MUTANT_ack_unsynced] = PROFILE_CRASH,
    [MUTANT_unsynced_reads] = PROFILE_BLACKOUT,
    [MUTANT_gc_unsynced_report] = PROFILE_BLACKOUT,
    [MUTANT_not_found_on_error] = PROFILE_UNREADABLE,
    [MUTANT_request_ids_restart] = PROFILE_RESTART,
    [MUTANT_expiry_lost] = PROFILE_EXPIRY,
    [MUTANT_hint_acked_unsynced] = PROFILE_SLOPPY,
    [MUTANT_hint_dropped_before_ack] = PROFILE_SLOPPY,
    [MUTANT_hint_lost_on_restart] = PROFILE_SLOPPY,
    [MUTANT_hint_never_delivered] = PROFILE_SLOPPY,
    [MUTANT_hint_overwrites] = PROFILE_SLOPPY,
    [MUTANT_hint_before_durable] = PROFILE_SLOPPY,
    [MUTANT_hint_merge_loses_dot] = PROFILE_SLOPPY,
    [MUTANT_no_hint_wait_after_loss] = PROFILE_LATE_HINTS,
    [MUTANT_hint_wait_not_reported] = PROFILE_LATE_HINTS,
    [MUTANT_hint_wait_skips_absent] = PROFILE_LATE_HINTS,
    [MUTANT_hint_counts_in_strict] = PROFILE_STRICT,
    [MUTANT_delete_leaves_no_hint] = PROFILE_SLOPPY,
    [MUTANT_orphans_not_recorded] = PROFILE_DATA_LOSS,
    [MUTANT_commit_marker_ignored] = PROFILE_DATA_LOSS,
    [MUTANT_rollback_undetected] = PROFILE_DATA_LOSS,
    [MUTANT_data_loss_keeps_actor] = PROFILE_DATA_LOSS,
    [MUTANT_data_loss_serves] = PROFILE_DATA_LOSS,
    [MUTANT_rebuild_from_one_replica] = PROFILE_DATA_LOSS,
    [MUTANT_store_epoch_not_persisted] = PROFILE_DATA_LOSS,
    [MUTANT_stale_epoch_ack] = PROFILE_DATA_LOSS,
    [MUTANT_actor_kept_without_peers] = PROFILE_DATA_LOSS,
    [MUTANT_transfer_skips_unreadable] = PROFILE_REBUILD_ERRORS,
    [MUTANT_rebuild_without_flush] = PROFILE_CORRUPTION,
    [MUTANT_rebuild_claims_lost_dots] = PROFILE_CORRUPTION,
    [MUTANT_rebuild_drops_vector] = PROFILE_CORRUPTION,
    [MUTANT_chunk_discarded_vector] = PROFILE_CORRUPTION,
    [MUTANT_checksum_ignored] = PROFILE_UNREADABLE,
    [MUTANT_earlier_sum_explains] = PROFILE_OUTDATED,
    [MUTANT_write_digest_not_compared] = PROFILE_OVERWRITES,
    [MUTANT_comparison_ignored] = PROFILE_SILENT_LOSS,
    [MUTANT_silent_loss_as_delete] = PROFILE_SILENT_LOSS,
    [MUTANT_siblings_not_listed] = PROFILE_SILENT_LOSS,
    [MUTANT_siblings_not_queried] = PROFILE_SILENT_LOSS,
    [MUTANT_empty_record_drops_siblings] = PROFILE_SILENT_LOSS,
    [MUTANT_commit_marker_before_sync] = PROFILE_BLACKOUT,
    [MUTANT_counter_outlives_delete] = PROFILE_COUNTERS,
    [MUTANT_counter_new_timestamp] = PROFILE_COUNTERS,
    [MUTANT_counter_absorbs_others] = PROFILE_COUNTERS,
    [MUTANT_counter_reuses_old_sum] = PROFILE_COUNTERS,
    [MUTANT_counter_adds_old_sums] = PROFILE_COUNTERS,
    [MUTANT_page_version_unchecked] = PROFILE_COLLECTIONS,
    [MUTANT_page_mismatch_trusted] = PROFILE_COLLECTIONS,
    [MUTANT_page_not_removed] = PROFILE_COLLECTIONS,
    [MUTANT_page_patch_keeps_removed] = PROFILE_COLLECTIONS,
    [MUTANT_page_descriptor_kept] = PROFILE_COLLECTIONS,
    [MUTANT_page_copy_shared] = PROFILE_COLLECTIONS,
    [MUTANT_due_only_for_new_keys] = PROFILE_EXPIRY,
    [MUTANT_field_due_not_moved] = PROFILE_COLLECTIONS,
    [MUTANT_field_expiry_no_retry] = PROFILE_COLLECTIONS,
    [MUTANT_eviction_ignores_change] = PROFILE_EVICTIONS,
    [MUTANT_eviction_ignores_database] = PROFILE_EVICTIONS,
    [MUTANT_cache_refuses_writes] = PROFILE_EVICTIONS,
    [MUTANT_eviction_outranks_writes] = PROFILE_EVICTIONS,
    [MUTANT_page_gc_no_queue] = PROFILE_COLLECTIONS,
    [MUTANT_range_tombstone_dropped] = PROFILE_FLUSHES,
    [MUTANT_users_never_expire] = PROFILE_USERS,
    [MUTANT_users_base_outdated] = PROFILE_USERS,
    [MUTANT_read_trusts_one_disk] = PROFILE_OUTDATED,
    [MUTANT_fill_ignores_store_lag] = PROFILE_FILLS,
    [MUTANT_context_omits_sibling] = PROFILE_SIBLINGS,
    [MUTANT_page_patched_before_upgrade] = PROFILE_UPGRADE,
    [MUTANT_read_ahead_replaces_read] = PROFILE_TRANSACTIONS,
    [MUTANT_standby_counts_as_yes] = PROFILE_RECOVERY,
    [MUTANT_txn_read_no_wait] = PROFILE_RECOVERY,
    [MUTANT_txn_no_locks] = PROFILE_RECOVERY,
    [MUTANT_txn_accepted_ignored] = PROFILE_BALLOTS,
};

/* Mutants that a transcript kills. The transcripts run before any seed. */
static const bool HAS_TRANSCRIPT[TABLE_SIZE] = {
    [MUTANT_old_ack_counts] = true,
    [MUTANT_read_siblings_deleted] = true,
    [MUTANT_watch_misses_flushed_key] = true,
    [MUTANT_dbsize_counts_unsynced] = true,
    [MUTANT_one_sibling_copied] = true,
    [MUTANT_mark_outlives_value] = true,
    [MUTANT_expiry_removes_siblings] = true,
    [MUTANT_causal_write_trusts_clock] = true,
    [MUTANT_causal_write_checks_own_copy] = true,
    [MUTANT_causal_write_ignores_locks] = true,
    [MUTANT_late_causal_write_counts] = true,
    [MUTANT_floor_not_inherited] = true,
    [MUTANT_full_queue_takes_writes] = true,
    [MUTANT_tracking_stays_idle] = true,
    [MUTANT_lost_message_untold] = true,
    [MUTANT_users_answer_renews] = true,
    [MUTANT_users_late_store_counts] = true,
    [MUTANT_page_mismatch_trusted] = true,
    [MUTANT_tracking_announces_early] = true,
    [MUTANT_region_not_preferred] = true,
    [MUTANT_residual_not_pinned] = true,
    [MUTANT_tracking_renews_blindly] = true,
    [MUTANT_log_hold_ignored] = true,
    [MUTANT_changes_listed_anywhere] = true,
    [MUTANT_copy_gets_new_rank] = true,
    [MUTANT_uncertain_set_is_repeated] = true,
    [MUTANT_recovery_not_relayed] = true,
    [MUTANT_recover_ignores_survivors] = true,
    [MUTANT_unreachable_voter_awaited] = true,
    [MUTANT_slow_quorum_is_missing] = true,
    [MUTANT_hung_node_coordinates] = true,
    [MUTANT_slow_replica_refuses_writes] = true,
    [MUTANT_all_hung_nodes_withdraw] = true,
    [MUTANT_cut_link_not_reported] = true,
    [MUTANT_hung_voter_awaited] = true,
    [MUTANT_stalled_replica_read] = true,
    [MUTANT_attempt_never_patient] = true,
    [MUTANT_useless_reservation_kept] = true,
    [MUTANT_full_replica_scanned] = true,
    [MUTANT_peer_refuses_for_space] = true,
    [MUTANT_minority_reason_reported] = true,
    [MUTANT_hung_voter_always_asked] = true,
    [MUTANT_full_queue_drops_responses] = true,
    [MUTANT_late_copy] = true,
    [MUTANT_range_tombstone_dropped] = true,
    [MUTANT_transfer_skips_local_keys] = true,
    [MUTANT_transfer_skips_unreadable] = true,
    [MUTANT_receipt_follows_nothing] = true,
    [MUTANT_script_lease_endless] = true,
    [MUTANT_script_change_not_delayed] = true,
    [MUTANT_functions_not_refreshed] = true,
    [MUTANT_script_fails_its_job] = true,
    [MUTANT_postponed_call_overtaken] = true,
    [MUTANT_key_fails_its_pipeline] = true,
    [MUTANT_half_keeps_all_keys] = true,
    [MUTANT_write_fails_its_readers] = true,
    [MUTANT_disputed_expiry_is_conflict] = true,
    [MUTANT_region_counts_any_replica] = true,
    [MUTANT_region_of_coordinator] = true,
    [MUTANT_region_forwards_anywhere] = true,
    [MUTANT_region_flush_any_quorum] = true,
    [MUTANT_flush_ignores_locks] = true,
    [MUTANT_missed_write_suspected] = true,
    [MUTANT_undo_ignores_vectors] = true,
    [MUTANT_fill_counts_early_refusal] = true,
    [MUTANT_fill_loads_unrecorded] = true,
    [MUTANT_fill_survives_restart] = true,
    [MUTANT_fill_sends_unsynced] = true,
    [MUTANT_fill_trusts_disk] = true,
    [MUTANT_fill_skips_due_entries] = true,
    [MUTANT_fill_loses_due_entries] = true,
    [MUTANT_fill_ignores_locks] = true,
    [MUTANT_drop_forgets_undo] = true,
    [MUTANT_pull_drops_tombstone] = true,
    [MUTANT_undo_ignores_implied] = true,
    [MUTANT_undo_forgets_unreadable] = true,
    [MUTANT_undo_ignores_late_commit] = true,
    [MUTANT_payload_hash_ignored] = true,
    [MUTANT_undo_lacks_payload] = true,
    [MUTANT_kept_value_is_any] = true,
    [MUTANT_kept_value_not_copied] = true,
    [MUTANT_change_overtakes_payload] = true,
    [MUTANT_range_of_any_version] = true,
    [MUTANT_kept_value_not_recovered] = true,
    [MUTANT_kept_value_not_compared] = true,
    [MUTANT_region_expiry_by_quorum] = true,
    [MUTANT_region_recovers_by_majority] = true,
    [MUTANT_region_ready_needs_global] = true,
    [MUTANT_region_quorum_too_small] = true,
    [MUTANT_region_counts_late] = true,
    [MUTANT_recover_reads_majority] = true,
    [MUTANT_split_any_meeting_counts] = true,
    [MUTANT_split_survivor_believed] = true,
    [MUTANT_split_returned_starts] = true,
    [MUTANT_split_router_believed] = true,
    [MUTANT_split_not_passed_on] = true,
    [MUTANT_split_stops_before_peers] = true,
    [MUTANT_split_not_stored] = true,
    [MUTANT_split_record_outlasts] = true,
    [MUTANT_split_minority_serves] = true,
    [MUTANT_split_router_follows] = true,
    [MUTANT_convergent_not_trimmed] = true,
    [MUTANT_convergent_flush_not_trimmed] = true,
    [MUTANT_convergent_floor_spares_strings] = true,
    [MUTANT_convergent_counter_drops_floor] = true,
    [MUTANT_convergent_floor_not_stored] = true,
    [MUTANT_convergent_only_winner_stored] = true,
    [MUTANT_convergent_writer_claims_all_past] = true,
    [MUTANT_convergent_creation_keeps_ttl] = true,
    [MUTANT_convergent_ttl_ends_by_wall_clock] = true,
    [MUTANT_convergent_series_begins_by_hlc] = true,
    [MUTANT_scan_ahead_ignores_flush] = true,
    [MUTANT_scan_ahead_ignores_expiry] = true,
    [MUTANT_scan_batch_ignores_end] = true,
    [MUTANT_scan_trusts_one_replica] = true,
    [MUTANT_blind_del] = true,
    [MUTANT_mset_partial_ok] = true,
    [MUTANT_dropped_log_returns] = true,
    [MUTANT_ack_twice] = true,
    [MUTANT_write_back_needs_only_r] = true,
    [MUTANT_commit_marker_ignored] = true,
    [MUTANT_rollback_undetected] = true,
    [MUTANT_forward_age_ignored] = true,
    [MUTANT_forward_lag_ignored] = true,
    [MUTANT_actor_gc_missing_replica] = true,
    [MUTANT_actor_gc_with_orphans] = true,
    [MUTANT_actor_gc_keeps_writing] = true,
    [MUTANT_actor_gc_during_transfer] = true,
    [MUTANT_actor_gc_with_hints] = true,
    [MUTANT_coalesce_first_only] = true,
    [MUTANT_ttl_update_new_timestamp] = true,
    [MUTANT_replaced_dots_added] = true,
    [MUTANT_hlc_reset_on_restart] = true,
    [MUTANT_recount_ignores_writes] = true,
    [MUTANT_mismatch_not_recorded] = true,
    [MUTANT_request_ids_restart] = true,
    [MUTANT_data_loss_keeps_actor] = true,
    [MUTANT_actor_kept_without_peers] = true,
    [MUTANT_disk_space_not_rechecked] = true,
    [MUTANT_clone_accepted] = true,
    [MUTANT_actor_kept_before_check] = true,
    [MUTANT_duplicate_not_rebuilt] = true,
    [MUTANT_duplicate_one_rejected] = true,
    [MUTANT_original_displaced] = true,
    [MUTANT_hint_for_removed_node] = true,
    [MUTANT_no_hint_wait_after_move] = true,
    [MUTANT_hint_wait_not_stored] = true,
    [MUTANT_hint_answer_omits_hints] = true,
    [MUTANT_hint_answer_too_soon] = true,
    [MUTANT_stale_hints_delivered] = true,
    [MUTANT_leave_drops_hints] = true,
    [MUTANT_spare_hints_fill_store] = true,
    [MUTANT_forward_to_stopping] = true,
    [MUTANT_stale_epoch_ack] = true,
    [MUTANT_transfer_applies_late_write] = true,
    [MUTANT_pins_not_stored] = true,
    [MUTANT_new_sender_resumes] = true,
    [MUTANT_corrupt_sender_ignored] = true,
    [MUTANT_stale_store_merged] = true,
    [MUTANT_stale_store_one_pass] = true,
    [MUTANT_corrupt_copy_merged_once] = true,
    [MUTANT_unreadable_range_ignored] = true,
    [MUTANT_set_aside_trusts_peers] = true,
    [MUTANT_set_aside_ignores_dots] = true,
    [MUTANT_set_aside_concurrent] = true,
    [MUTANT_transfer_cursor_early] = true,
    [MUTANT_orphans_not_recorded] = true,
    [MUTANT_orphans_unresolved] = true,
    [MUTANT_counter_compacted_early] = true,
    [MUTANT_compacted_dots_dropped] = true,
    [MUTANT_ttl_update_omits_counts] = true,
    [MUTANT_flush_skips_corrupt] = true,
    [MUTANT_session_guarantee_off] = true,
    [MUTANT_session_counts_unchecked] = true,
    [MUTANT_session_queries_all] = true,
    [MUTANT_rebuild_without_flush] = true,
    [MUTANT_rebuild_claims_lost_dots] = true,
    [MUTANT_dbsize_ignores_refusal] = true,
    [MUTANT_drain_omits_log] = true,
    [MUTANT_set_aside_breaks_quorum] = true,
    [MUTANT_full_replica_read] = true,
    [MUTANT_changes_list_incomplete] = true,
    [MUTANT_rebuild_waits_for_any_record] = true,
    [MUTANT_lost_keys_not_stored] = true,
    [MUTANT_rebuild_drops_vector] = true,
    [MUTANT_recovered_keys_dropped] = true,
    [MUTANT_comparison_ignored] = true,
    [MUTANT_transfer_waits_for_lost] = true,
    [MUTANT_rebuild_deadlock] = true,
    [MUTANT_rebuild_concurrent] = true,
    [MUTANT_transfer_trusts_disk] = true,
    [MUTANT_chunk_discarded_vector] = true,
    [MUTANT_slow_coordinator_selected] = true,
    [MUTANT_slow_replica_selected] = true,
    [MUTANT_repair_drops_tombstone] = true,
    [MUTANT_read_repair_takes_orphans] = true,
    [MUTANT_restored_replica_skips_transfer] = true,
    [MUTANT_handoff_from_one_replica] = true,
    [MUTANT_copy_from_any_region] = true,
    [MUTANT_removed_region_ignored] = true,
    [MUTANT_only_n_compared] = true,
    [MUTANT_joint_writes_old] = true,
    [MUTANT_handoff_unfenced] = true,
    [MUTANT_no_drain] = true,
    [MUTANT_no_fence] = true,
    [MUTANT_joint_reads_old] = true,
    [MUTANT_gc_during_handoff] = true,
    [MUTANT_handoff_skips_orphans] = true,
    [MUTANT_return_reuses_dots] = true,
    [MUTANT_new_actor_hides_lost_counter] = true,
    [MUTANT_ttl_hides_lost_counter] = true,
    [MUTANT_counter_ttl_below_hlc] = true,
    [MUTANT_hlc_stands_still] = true,
    [MUTANT_chunk_omits_range_tombstones] = true,
    [MUTANT_repair_ignores_cursor] = true,
    [MUTANT_paused_write_applied] = true,
    [MUTANT_slow_conflict_moves_cutoff] = true,
    [MUTANT_return_moves_cutoff] = true,
    [MUTANT_commit_ignores_cutoff] = true,
    [MUTANT_read_repair_adds_dots] = true,
    [MUTANT_expiry_by_own_clock] = true,
    [MUTANT_skewed_clock_used] = true,
    [MUTANT_clock_jump_trusted] = true,
    [MUTANT_clock_jump_passed_on] = true,
    [MUTANT_clock_jump_ends_old_ttls] = true,
    [MUTANT_startup_uses_own_clock] = true,
    [MUTANT_expiry_time_not_sent] = true,
    [MUTANT_expiry_time_ignored] = true,
    [MUTANT_expiry_not_rechecked] = true,
    [MUTANT_expiry_small_quorum] = true,
    [MUTANT_retry_ignores_field_expiry] = true,
    [MUTANT_moved_fields_unchecked] = true,
    [MUTANT_watch_ignores_field_expiry] = true,
    [MUTANT_no_lead] = true,
    [MUTANT_lead_not_awaited] = true,
    [MUTANT_not_found_unconfirmed] = true,
    [MUTANT_unsynced_copy_read] = true,
    [MUTANT_write_digest_unconfirmed] = true,
    [MUTANT_silent_loss_not_repaired] = true,
    [MUTANT_dispute_not_settled] = true,
    [MUTANT_applied_version_explains] = true,
    [MUTANT_outdated_holder_believed] = true,
    [MUTANT_outdated_sender_believed] = true,
    [MUTANT_lost_exchange_not_retried] = true,
    [MUTANT_siblings_not_listed] = true,
    [MUTANT_handoff_drops_abandoned] = true,
    [MUTANT_siblings_not_queried] = true,
    [MUTANT_listed_version_forgotten] = true,
    [MUTANT_sibling_query_gives_up] = true,
    [MUTANT_truncated_log_sent] = true,
    [MUTANT_replaced_not_logged] = true,
    [MUTANT_empty_record_drops_siblings] = true,
    [MUTANT_silent_loss_as_delete] = true,
    [MUTANT_suspect_replica_trusted] = true,
    [MUTANT_rebuild_waits_for_removed] = true,
    [MUTANT_repair_from_first_leaver] = true,
    [MUTANT_transfer_skips_differing_slot] = true,
    [MUTANT_digest_omits_tombstones] = true,
    [MUTANT_drain_ignores_orphans] = true,
    [MUTANT_read_overtakes_transfer] = true,
    [MUTANT_stalled_upload_awaited_again] = true,
    [MUTANT_set_commit_outlasts_timeouts] = true,
    [MUTANT_read_value_enlarges_commit] = true,
    [MUTANT_backlog_answer_unsynced] = true,
    [MUTANT_sibling_expiry_unannounced] = true,
    [MUTANT_standby_never_asked] = true,
    [MUTANT_bulk_acks_outranked] = true,
    [MUTANT_bulk_overwrites_live_write] = true,
    [MUTANT_transfer_overwrites_live_write] = true,
};

/* The search for a seed that kills one mutant. The child writes it, and the parent reads it after
 * the child has exited. */
struct search {
    uint64_t seeds; /* Seeds tried so far. */
    enum check check;
    pid_t child;
};

struct mutants {
    const char *program;
    const struct sim_arguments *arguments;
    struct search *searches; /* Indexed by mutant; in shared memory. */
    bool wanted[TABLE_SIZE];
    unsigned total, killed, active;
    uint64_t runs_max;
    time_t begun, printed;
};

static enum check try_seed(const struct mutants *mutants, enum mutant mutant, enum profile profile,
                           uint64_t seed)
{
    struct marks marks = {0};
    struct sim_run_options options = mutants->arguments->run;
    struct sim_result result;
    options.swarm.seed = seed;
    if (options.swarm.profile == PROFILE_RANDOM) {
        options.swarm.profile = profile;
    }
    mutant_on = mutant;
    trial_watch();
    sim_run(&options, &marks, &result);
    if (mutant == MUTANT_seed_ignored && result.failed == CHECK_NONE) {
        uint64_t hash = result.hash;
        sim_run(&options, &marks, &result);
        return result.hash == hash ? result.failed : CHECK_DETERMINISM;
    }
    return result.failed;
}

/* Search for a seed that fails with the mutant and passes without it. */
static void run_search(const struct mutants *mutants, enum mutant mutant)
{
    struct search *search = &mutants->searches[mutant];
    uint64_t seed = mutants->arguments->run.swarm.seed;
    if (HAS_TRANSCRIPT[mutant] && transcripts_differ(mutants->program, MUTANTS[mutant].name)) {
        search->check = CHECK_TRANSCRIPT;
        return;
    }
    while (search->seeds < mutants->runs_max) {
        uint64_t at = seed + search->seeds++;
        enum check check = try_seed(mutants, mutant, PROFILES[mutant], at);
        if (check != CHECK_NONE &&
            (mutant == MUTANT_none ||
             try_seed(mutants, MUTANT_none, PROFILES[mutant], at) == CHECK_NONE)) {
            search->check = check;
            return;
        }
    }
}

static void start(struct mutants *mutants, enum mutant mutant)
{
    (void)fflush(stdout);
    pid_t child = fork();
    ASSERT(child >= 0);
    if (child == 0) {
        trial_quiet(); /* Suppress the output of failed assertions. */
        run_search(mutants, mutant);
        _exit(0);
    }
    mutants->searches[mutant].child = child;
    mutants->active++;
}

static void print_progress(struct mutants *mutants, unsigned waiting)
{
    time_t now = time(NULL);
    if (now >= mutants->printed + PROGRESS_S) {
        mutants->printed = now;
        (void)fprintf(stderr, "%5ld s: %u of %u killed, %u to go\n", (long)(now - mutants->begun),
                      mutants->killed, mutants->total, waiting);
    }
}

/* Return whether the last seed of a search passes without the mutant. */
static bool passes_unchanged(const struct mutants *mutants, enum mutant mutant)
{
    uint64_t seed = mutants->arguments->run.swarm.seed + mutants->searches[mutant].seeds - 1;
    int status = 1;

    (void)fflush(stdout);
    pid_t child = fork();
    ASSERT(child >= 0);
    if (child == 0) {
        trial_quiet();
        _exit(try_seed(mutants, MUTANT_none, PROFILES[mutant], seed) != CHECK_NONE);
    }
    return waitpid(child, &status, 0) == child && status == 0;
}

/* Wait for any child and record whether its mutant was killed. */
static void finish_one(struct mutants *mutants)
{
    int status = 0;
    pid_t child = wait(&status);
    enum mutant mutant = MUTANT_none;
    while (mutant + 1 < TABLE_SIZE && mutants->searches[mutant].child != child) {
        mutant++;
    }
    struct search *search = &mutants->searches[mutant];
    ASSERT(search->child == child);
    search->child = 0;
    enum check crash = search->check == CHECK_NONE ? trial_check_of_status(status) : CHECK_NONE;
    if (crash != CHECK_NONE && (mutant == MUTANT_none || passes_unchanged(mutants, mutant))) {
        search->check = crash;
    }
    mutants->active--;
    mutants->killed += mutant != MUTANT_none && search->check != CHECK_NONE;
}

static void search_all(struct mutants *mutants)
{
    unsigned waiting = mutants->total;
    for (enum mutant mutant = MUTANT_none + 1; mutant < TABLE_SIZE; mutant++) {
        if (!mutants->wanted[mutant]) {
            continue;
        }
        if (mutants->active == mutants->arguments->jobs) {
            finish_one(mutants);
        }
        start(mutants, mutant);
        print_progress(mutants, --waiting);
    }
    while (mutants->active > 0) {
        finish_one(mutants);
        print_progress(mutants, 0);
    }
}

static void print_table(const struct mutants *mutants)
{
    (void)printf("%-32s %-10s %-32s %7s  %s\n", "mutant", "profile", "killed by", "seeds",
                 "disabled guard");
    for (enum mutant mutant = MUTANT_none + 1; mutant < TABLE_SIZE; mutant++) {
        const struct search *search = &mutants->searches[mutant];
        if (mutants->wanted[mutant]) {
            (void)printf("%-32s %-10s %-32s %7" PRIu64 "  %s\n", MUTANTS[mutant].name,
                         profile_name(PROFILES[mutant]),
                         search->check != CHECK_NONE         ? check_name(search->check)
                         : search->seeds < mutants->runs_max ? "SURVIVED: last seed always fails"
                                                             : "SURVIVED",
                         search->seeds, MUTANTS[mutant].guard);
        }
    }
    (void)printf("killed %u of %u in %ld s\n", mutants->killed, mutants->total,
                 (long)(time(NULL) - mutants->begun));
    (void)printf("COUNT mutants_killed %u\n", mutants->killed);
}

/* Select the mutants in the comma-separated list; NULL selects all. Return false for an unknown
 * name. */
static bool choose(struct mutants *mutants, const char *names)
{
    char guard[1024];
    (void)snprintf(guard, sizeof(guard), "%s", names == NULL ? "" : names);
    for (enum mutant mutant = MUTANT_none + 1; mutant < TABLE_SIZE; mutant++) {
        /* Unit tests kill the mutants of the other lists that have no profile or transcript. */
        mutants->wanted[mutant] =
            names == NULL &&
            (mutant < MUTANTS_END || PROFILES[mutant] != PROFILE_RANDOM || HAS_TRANSCRIPT[mutant]);
    }
    for (char *rest = names == NULL ? NULL : guard, *name; (name = strsep(&rest, ",")) != NULL;) {
        enum mutant mutant = MUTANT_none + 1;
        while (mutant < TABLE_SIZE &&
               (MUTANTS[mutant].name == NULL || strcmp(name, MUTANTS[mutant].name) != 0)) {
            mutant++;
        }
        if (mutant == TABLE_SIZE) {
            (void)fprintf(stderr, "unknown mutant '%s'; see tests/mutants/list.h\n", name);
            return false;
        }
        mutants->wanted[mutant] = true;
    }
    for (enum mutant mutant = MUTANT_none + 1; mutant < TABLE_SIZE; mutant++) {
        mutants->total += mutants->wanted[mutant];
    }
    return true;
}

/* Return whether any selected mutant has a transcript. */
static bool has_transcript(const struct mutants *mutants)
{
    bool found = false;
    for (enum mutant mutant = MUTANT_none + 1; mutant < TABLE_SIZE; mutant++) {
        found |= mutants->wanted[mutant] && HAS_TRANSCRIPT[mutant];
    }
    return found;
}

/* Return whether the first seeds pass without a mutant. */
static bool baseline_passes(struct mutants *mutants)
{
    uint64_t runs_max = mutants->runs_max;
    mutants->runs_max = MIN(runs_max, (uint64_t)BASELINE_RUNS);
    start(mutants, MUTANT_none);
    finish_one(mutants);
    mutants->runs_max = runs_max;
    const struct search *search = &mutants->searches[MUTANT_none];
    if (search->check != CHECK_NONE) {
        (void)printf("without a mutant, seed %" PRIu64 " fails: %s\n",
                     mutants->arguments->run.swarm.seed + search->seeds - 1,
                     check_name(search->check));
    }
    return search->check == CHECK_NONE;
}

int mutants_run(char **argv, const struct sim_arguments *arguments)
{
    struct mutants mutants = {
        .program = argv[0],
        .arguments = arguments,
        .searches = trial_shared(sizeof(struct search) * TABLE_SIZE),
        .runs_max = arguments->runs_given ? arguments->runs : RUNS_MAX_DEFAULT,
        .begun = time(NULL),
        .printed = time(NULL),
    };
    if (!choose(&mutants, arguments->mutant_names)) {
        return 2;
    }
    if (!baseline_passes(&mutants)) {
        return 1;
    }
    if (has_transcript(&mutants) && transcripts_differ(argv[0], "")) {
        (void)printf("a transcript in tests/transcripts fails without a mutant\n");
        return 1;
    }
    search_all(&mutants);
    print_table(&mutants);
    return mutants.killed == mutants.total && mutants.total > 0 ? 0 : 1;
}

#endif
