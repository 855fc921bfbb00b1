#!/usr/bin/python3 -B
"""Checks that the transcripts kill mutants (base/mutant.h).

    mutants.py TRANSCRIPTS-MUTANTS DIRECTORY [NAME ...]

Without names, each mutant in KILLED_BY must fail its own transcript. Each named mutant must fail any
transcript. The transcripts must pass without a mutant. The exit status is 0 if all mutants were killed.
"""

import glob
import os
import subprocess
import sys

# Mutants that need one exact order of events, and the transcript that produces it.
KILLED_BY = {
    "ack_twice": "an_ack_that_comes_twice_counts_once",
    "stamps_alike": "of_two_msets_one_wins_every_key",
    "stamp_unseen": "of_two_msets_one_wins_every_key",
    "stamp_writes_below": "of_two_msets_one_wins_every_key",
    "stamp_blind_below": "an_mset_in_one_round_beside_a_delete",
    "forward_age_guessed": "a_write_that_was_just_given_up_is_not_begun",
    "touch_alone": "a_getex_shows_a_count_in_doubt",
    "joined_first_only": "waiting_commands_share_one_round",
    "touch_new_rank": "an_expire_that_ends_after_a_set",
    "replaced_into_clock": "a_replaced_write_is_not_known_before_it_comes",
    "hlc_falls_restart": "a_restart_goes_on_from_the_time_it_has_known",
    "numbers_restart": "an_ack_of_an_earlier_life",
    "amnesiac_keeps_actor": "an_older_store_draws_a_new_actor",
    "clean_actor_unheard": "a_start_that_misses_a_peer_draws_a_new_actor",
    "stop_untold": "an_orderly_stop_fails_nobody",
    "retire_one_away": "a_hint_of_an_actor_that_is_no_more",
    "retire_unsettled": "actors_that_are_no_more_leave_the_clocks",
    "retire_writes_on": "actors_that_are_no_more_leave_the_clocks",
    "retire_unfilled": "actors_that_are_no_more_leave_the_clocks",
    "retire_hinted": "a_hint_of_an_actor_that_is_no_more",
    "hello_unjudged": "two_copies_start_at_once",
    "twin_proven": "a_copy_outlives_the_original",
    "clone_accepted": "a_copy_and_its_original_are_refused",
    "twin_one_refused": "a_copy_and_its_original_are_refused",
    "original_displaced": "a_copy_that_comes_and_goes",
    "hint_for_nobody": "a_hint_for_who_is_gone",
    "stale_epoch_ack": "an_ack_of_a_disk_that_forgot",
    "owner_unawares": "an_older_store_does_not_know_what_it_owns",
    "sync_late_delta": "a_late_delta_finds_its_key_judged",
    "sync_cursor_early": "a_delete_while_an_owner_leaves",
    "no_adoption": "an_amnesiac_brings_what_only_it_holds",
    "fold_early": "a_sum_that_one_owner_knows_is_not_folded",
    "fold_forgotten": "what_goes_on_from_a_fold_stands_alone",
    "orphans_stay": "a_dead_coordinators_write_reaches_all",
    "stamp_no_floor": "a_late_mset_finds_a_tombstone_gone",
    "stamp_floor_low": "a_late_mset_finds_a_tombstone_gone",
    "repair_drops_tombstone": "a_late_write_meets_a_collected_tombstone",
    "missing_drops_clear": "a_clear_outlives_one_that_was_missed",
    "repair_adopts": "a_lost_write_comes_back_by_read_repair",
    "heal_untold": "a_damaged_copy_tells_before_it_heals",
    "heal_claims": "a_damaged_write_that_nobody_else_got",
    "heal_forgets_all": "what_was_replaced_outlives_two_damages",
    "sync_waits_for_lost": "a_full_sync_for_what_was_given_up",
    "clear_skips_damaged": "a_clear_reaches_a_damaged_record",
    "damaged_wait": "two_damaged_copies_help_each_other",
    "checkpoint_unsynced": "a_hole_in_the_log_after_a_power_failure",
    "sums_unkept": "a_full_sync_beside_a_vanished_record",
    "absent_at_once": "one_copy_does_not_say_that_a_key_is_gone",
    "given_up_is_gone": "what_is_given_up_while_it_moves",
    "blob_outwaited": "a_large_value_waits_with_its_write",
    "lost_questions_stay": "lost_questions_are_asked_again",
    "siblings_untold": "a_sibling_beside_a_vanished_one",
    "siblings_unasked": "a_sibling_where_one_has_vanished",
    "silence_ends_siblings": "who_shows_nothing_ends_no_sibling",
    "vanished_stays": "a_read_tells_whose_record_has_vanished",
    "vanished_is_gone": "a_read_beside_a_vanished_record",
    "doubted_claims": "a_lost_record_beside_replaced_siblings",
    "lost_awaited": "a_damaged_copy_beside_a_lost_owner",
    "first_leaver": "what_rotted_waits_for_all_who_leave",
    "piece_asked_back": "a_large_value_that_nobody_has_any_more",
    "span_explains": "a_vanished_count_beside_a_time_to_live",
    "span_by_wall": "a_time_to_live_below_the_hybrid_clock",
    "restart_explains": "a_vanished_count_of_an_earlier_start",
    "chunk_forgotten_clock": "damage_while_a_partition_is_sent",
    "expiry_by_own": "a_clock_that_was_set_back",
    "wall_alone": "a_clock_that_is_behind_ends_nothing_early",
    "leap_believed": "most_clocks_leap_and_are_set_back",
    "expiry_untold": "what_has_expired_for_one_is_gone_for_all",
    "expiry_unheard": "what_has_expired_for_one_is_gone_for_all",
    "expiry_asks_once": "what_has_expired_for_one_is_gone_for_all",
    "expiry_asks_few": "what_ends_soon_is_asked_for_with_any_r",
    "start_by_own": "who_starts_hears_what_time_it_is",
    "session_forgets": "a_session_goes_to_another_node",
    "session_forgets_counts": "a_session_reads_its_counts",
    "session_asks_all": "a_session_costs_nothing_at_default_quorums",
    "room_checked_late": "a_disk_that_is_full_before_a_write_begins",
    "slow_is_asked": "a_sick_node_slows_nobody_else",
}


def differing(program, files, mutant):
    """Return the name of the first transcript that fails with `mutant` (None enables none), or None."""
    environment = dict(os.environ, UPDATE="0")
    environment.pop("RINGFORT_MUTANT", None)
    if mutant:
        environment["RINGFORT_MUTANT"] = mutant
        environment["ASAN_OPTIONS"] = "detect_leaks=0:quarantine_size_mb=1:malloc_context_size=0"  # Halves the run time.
    for file in files:
        result = subprocess.run([program, file], env=environment, stdout=subprocess.DEVNULL,
                                stderr=subprocess.DEVNULL, timeout=60, check=False)
        if result.returncode != 0:
            return os.path.basename(file)[:-4]
    return None


def main():
    program, directory, *names = sys.argv[1:]
    every = sorted(glob.glob(os.path.join(directory, "*", "*.txt")))
    paths = {os.path.basename(file)[:-4]: file for file in every}
    transcripts = {name: every for name in names} or {
        name: [paths[transcript]] for name, transcript in KILLED_BY.items()}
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


sys.exit(main())
