/* base/mutant.h - named switches that reintroduce known bugs in test builds (mutation testing).
 *
 * A checker is only trustworthy if it can fail. ringfort-sim-mutants is built from the production
 * sources with -DRINGFORT_MUTANTS and enables one mutant at a time; the simulator must detect each
 * one. In other builds MUTANT() is the constant false and generates no code.
 *
 *     if (!MUTANT(low_tag)) {
 *         timestamp = MAX(timestamp, seen);
 *     }
 *
 * Each entry is X(name, origin, description). The origin is "model" if a model in model/ has a
 * mutant of the same name, a letter and a number for a class of bug known from similar stores, or
 * "own" for a bug found in this project. If random faults rarely trigger a mutant, the simulator
 * (tests/sim) assigns it a fault profile that does. */
#pragma once

#define MUTANT_LIST(X)                                                                             \
    X(no_write_back, "A2", "a read answers before W owners hold what it shows")                    \
    X(same_r, "A2", "a read is satisfied when R owners agree, although W is larger")               \
    X(sync_one, "model", "a new owner joins one old one only")                                     \
    X(sync_unfenced, "model", "an old owner is joined that does not know the joint epoch")         \
    X(no_joint, "model", "while a partition moves only its new owners count")                      \
    X(no_drain, "model", "who owns a partition no more drops it at once")                          \
    X(no_fence, "model", "requests of older epochs are served")                                    \
    X(joint_reads_old, "model", "while a partition moves reads ask the old owners only")           \
    X(joint_writes_old, "model", "while a partition moves writes wait for the old owners only")    \
    X(forget_undrained, "model", "tombstones go while an owner is leaving")                        \
    X(sync_by_clock, "model", "a new owner joins only what the old one's clock has")               \
    X(return_reuses_dots, "F11", "an owner that returns issues its dots once more")                \
    X(dropped_log_returns, "F11", "a restart brings back the clock of a dropped partition")        \
    X(vote_any_ballot, "model", "a voter accepts below what it has promised")                      \
    X(vote_half, "model", "half of the voters are a majority")                                     \
    X(proposal_own_value, "model", "a proposer ignores what may have been chosen")                 \
    X(proposal_ballot_reused, "model", "two proposers draw the same ballot")                       \
    X(accepted_unkept, "model", "a restarted voter has forgotten what it accepted")                \
    X(gone_with_data, "F5", "who leaves is gone while it still owns something")                    \
    X(configuration_unkept, "F3", "the newest configuration does not survive a restart")           \
    X(cut_over_early, "F5", "the old owners go when the first new one has joined")                 \
    X(full_disk_joins, "F5", "a partition is given to who has no room for it")                     \
    X(turned_forward, "E4", "who is to go before it has joined owns the partition all the same")   \
    X(moves_overlap, "F3", "a partition that is on its way is given to yet other owners")          \
    X(leaver_dropped, "F5", "who leaves is let go before it has handed over")                      \
    X(owner_unawares, "F6", "what an older store does not know that it owns is not joined")        \
    X(pairwise, "model", "answers are compared with the coordinator's own copy only")              \
    X(ack_twice, "A5", "a second acknowledgement of one owner counts again")                       \
    X(stale_answer, "A7", "an answer completes whichever request is current")                      \
    X(numbers_restart, "A7", "requests are numbered from 1 again after a restart")                 \
    X(mset_partial_ok, "A9", "MSET says OK although one of its keys failed")                       \
    X(notfound_wins, "A10", "an owner without the key outvotes those that hold it")                \
    X(refused_though_applied, "A12", "-TRYAGAIN after the write was applied locally")              \
    X(w_ignored, "A13", "a write answers after its first acknowledgement")                         \
    X(joined_first_only, "H12", "of commands that are one operation the first counts")             \
    X(blind_set, "model", "SET skips its first round")                                             \
    X(blind_del, "model", "DEL skips its first round")                                             \
    X(stamps_alike, "model", "two nodes may give writes of several keys the same timestamp")       \
    X(stamp_unseen, "model", "the timestamp of several keys is taken before any owner is asked")   \
    X(stamp_writes_below, "model", "a write of several keys comes below what is there")            \
    X(stamp_no_floor, "model", "nobody minds what has gone since the timestamp was taken")         \
    X(stamp_floor_low, "model", "a tombstone that goes from below a counter is not minded")        \
    X(stamp_blind_below, "model", "a write in one round comes below a tombstone")                  \
    X(low_tag, "model", "a write is not ranked above what it replaces")                            \
    X(no_tombstone, "model", "DEL leaves no tombstone")                                            \
    X(forget_half, "model", "a tombstone goes before every owner has reported")                    \
    X(forget_early, "model", "a tombstone goes before one's clock covers the reports")             \
    X(hlc_falls, "model", "the hybrid clock ignores what is applied")                              \
    X(hlc_falls_restart, "model", "the hybrid clock starts anew after a restart")                  \
    X(replaced_into_clock, "model", "replaced dots enter the clock with their replacer")           \
    X(repair_clock, "model", "read repair adds dots to the clock")                                 \
    X(repair_drops_tombstone, "model", "read repair takes a tombstone that others have collected") \
    X(repair_adopts, "model", "read repair of a lost write of one's own enters the clock")         \
    X(repair_is_newest, "D6", "read repair replaces whatever the replica holds")                   \
    X(reuse_actor, "B1", "a node keeps its actor after an unclean stop")                           \
    X(retire_one_away, "model", "actors are closed though an owner lacks dots of theirs")          \
    X(retire_unsettled, "model", "actors are closed though versions of theirs are in no clock")    \
    X(retire_hinted, "model", "actors are closed though a fallback keeps hints of theirs")         \
    X(retire_writes_on, "model", "a node goes on as an actor that others close")                   \
    X(retire_unfilled, "model", "an owner that is being filled closes actors before it is")        \
    X(counter_restarts, "B9", "an actor's counters begin at 1 after a clean restart")              \
    X(unsynced_reads, "model", "an answer shows what is not yet durable")                          \
    X(ack_unsynced, "G1", "an owner acknowledges before its sync")                                 \
    X(touch_own_rank, "model", "what EXPIRE leaves is ranked by its own dot")                      \
    X(touch_new_rank, "F8", "what EXPIRE leaves outranks a SET that it has not seen")              \
    X(touch_unknown_value, "model", "an EXPIRE is applied where its value is not known")           \
    X(sibling_merge, "D16", "causal siblings yield to rank")                                       \
    X(double_coordination, "B12", "a forwarded write is written by the forwarder as well")         \
    X(forward_ageless, "own", "a write that was passed on long ago is begun all the same")         \
    X(forward_age_guessed, "own", "a write that was just given up is begun all the same")          \
    X(forward_loop, "B13", "an owner forwards once more instead of serving")                       \
    X(context_not_bound, "B15", "a context of another key is accepted")                            \
    X(context_unchecked, "B17", "a forged or damaged context is accepted")                         \
    X(blind_causal_swallows, "B16", "RF.SET without a context replaces everything")                \
    X(context_ignored, "B11", "RF.SET replaces nothing, whatever its context")                     \
    X(rank_by_arrival, "C3", "equal timestamps are ranked by arrival")                             \
    X(expiry_local, "C12", "a time to live counts anew at every owner")                            \
    X(expiry_lost, "C12", "repair and synchronisation forget a version's expiry")                  \
    X(not_found_on_error, "D12", "a record that cannot be read counts as absent")                  \
    X(timeout_means_failed, "H1", "a timeout is reported as refused")                              \
    X(reply_out_of_order, "H12", "a reply is sent as soon as it is known")                         \
    X(stop_spins, "I34", "while the clean-stop mark is synced a timer is always due")              \
    X(lost_load_waiter, "I44", "a second operation that waits for one load is forgotten")          \
    X(checkpoint_unsynced, "G18", "a checkpoint claims what a power failure can still take")       \
    X(power_doubted, "G1", "what a power failure took is held against the disk")                   \
    X(checkpoint_missing, "G18", "log entries are deleted without a checkpoint of the clock")      \
    X(log_delete_early, "D7", "log entries go before every owner is covered")                      \
    X(room_checked_late, "A12", "a write is refused for a full disk after it was applied")         \
    X(hedge_unbounded, "I33", "hedged questions have no budget")                                   \
    X(reports_ignored, "I32", "the log is not looked at again when an owner reports more")         \
    X(collect_volatile_clock, "D9", "peers collect against clocks that are not durable")           \
    X(clock_base_too_high, "G18", "a recovered clock claims dots that were lost")                  \
    X(residual_lost, "model", "a replaced dot whose delta is on its way is not remembered")        \
    X(lost_questions_stay, "D13", "what was asked of who is gone is waited for without end")       \
    X(state_partial_clock, "D13", "the first part of a state brings the whole clock")              \
    X(join_keeps_obsolete, "model", "joining a state does not drop what the sender dropped")       \
    X(count_open_batch, "D14", "the first count of keys misses what the open batch holds")         \
    X(no_log_after_restart, "D14", "dots recovered at a start are missing from the log")           \
    X(sync_counts_while_syncing, "F6", "a vnode that is SYNCING acknowledges writes")              \
    X(sync_serves_reads, "F6", "a vnode that is SYNCING answers and coordinates")                  \
    X(epoch_not_noted, "F6", "the store epoch of an amnesiac is not kept over a restart")          \
    X(stale_epoch_ack, "F6", "what was acknowledged in an older store epoch counts")               \
    X(chunk_live_clock, "model", "a chunk is judged by the sender's clock after it was read")      \
    X(chunk_early_clock, "model", "the first chunk brings its clock")                              \
    X(sync_skips_own_keys, "model", "full sync leaves what the sender does not list")              \
    X(sync_late_delta, "model", "a delta that full sync has judged already is applied")            \
    X(sync_cursor_early, "N2", "the cursor is durable before its keys")                            \
    X(digest_omits, "D3", "clocks lost with a connection stay untold, digests have one bit")       \
    X(amnesiac_joins_one, "model", "an amnesiac has joined one owner and serves")                  \
    X(hint_acked_unsynced, "D9", "a fallback acknowledges a hint before its sync")                 \
    X(hint_dropped_before_ack, "D9", "a hint is dropped when it is sent")                          \
    X(hint_lost_on_restart, "D2", "hints are not found again after a restart")                     \
    X(hint_never_delivered, "D3", "hints stay where they are for ever")                            \
    X(hint_for_nobody, "D5", "a hint waits for its target, which has left")                        \
    X(hint_overwrites, "D6", "a hint replaces whatever its target holds")                          \
    X(hint_before_durable, "C7", "a hint leaves before its coordinator's own copy is durable")     \
    X(hint_join_loses_dot, "I29", "a hint that is joined to a later one loses its dot")            \
    X(hint_counts_in_strict, "A1", "fallbacks count in a strict quorum")                           \
    X(delete_leaves_no_hint, "C16", "a delete counts a fallback and leaves no hint")               \
    X(sync_overtakes_load, "G18", "full sync changes a key while an old read of it is on its way") \
    X(counter_outlives_delete, "model", "a delete ends only the increments that it has seen")      \
    X(counter_new_rank, "model", "every increment ranks anew, and a delete below it is void")      \
    X(counter_folds_others, "model", "an increment adds up what other actors counted")             \
    X(counter_continues, "model", "a restarted node goes on from the sum of its earlier actor")    \
    X(touch_alone, "I1", "a touch leaves behind what others have counted")                         \
    X(counter_older_too, "model", "older sums of an actor count beside its newest")                \
    X(anchor_ignored, "G3", "a store that lost its synced end is believed")                        \
    X(anchor_before_sync, "G4", "the anchor names commits that are not durable")                   \
    X(peers_forget_commit, "B6", "an older copy of a directory is believed")                       \
    X(amnesiac_keeps_actor, "B1", "a node that forgot goes on issuing as the same actor")          \
    X(amnesiac_serves, "F9", "a node that forgot counts in quorums at once")                       \
    X(fold_forgotten, "model", "what goes on from a fold replaces only the fold")                  \
    X(fold_early, "model", "a node folds its earlier counters before all owners hold them")        \
    X(orphans_stay, "model", "what a dead coordinator has written stays where it is")              \
    X(no_adoption, "model", "an amnesiac leaves what only it holds in no clock")                   \
    X(patrol_blind, "G11", "the pass over the disk verifies nothing")                              \
    X(checksum_ignored, "G11", "a record is believed whose checksum is wrong")                     \
    X(clear_skips_damaged, "G11", "a clear goes while a damaged record's cached copy is unswept")  \
    X(sums_ignored, "G11", "a copy whose contents differ from the others' is left as it is")       \
    X(seed_ignored, "I43", "a start draws from something else than its seed")                      \
    X(heal_together, "G17", "damaged copies of a partition are healed at the same time")           \
    X(sync_trusts_disk, "G17", "full sync takes a record that vanished for a delete")              \
    X(sums_unkept, "G17", "a start takes what is stored for all that was written")                 \
    X(vanished_stays, "G17", "what a read finds to have vanished is not healed")                   \
    X(siblings_untold, "G17", "a causal write does not name the siblings beside it")               \
    X(siblings_unasked, "G17", "a causal write asks nobody whether there were others")             \
    X(missing_drops_clear, "model", "who has forgotten a FLUSHALL ends it for others")             \
    X(silence_ends_siblings, "G17", "who shows nothing of a key ends the siblings of others")      \
    X(given_up_is_gone, "G17", "new owners drop what the old one has given up")                    \
    X(absent_at_once, "G17", "with r = 1 a copy says alone that a key is not there")               \
    X(vanished_is_gone, "G17", "a read takes a record that vanished for a delete")                 \
    X(doubted_claims, "model", "who has lost a record is asked what a write replaced")             \
    X(lost_awaited, "G17", "a damaged copy waits for an owner that was given up")                  \
    X(first_leaver, "G17", "what rotted is taken from the first who leaves")                       \
    X(piece_asked_back, "G17", "who is asked for a damaged piece asks in turn")                    \
    X(span_explains, "G17", "a time to live stands for counters that have vanished")               \
    X(span_by_wall, "C2", "a time to live below the hybrid clock ends nothing")                    \
    X(restart_explains, "G17", "a later count of a node hides a vanished one of an earlier start") \
    X(sync_skips_unreadable, "G11", "full sync claims a record that it could not read to join")    \
    X(heal_untold, "model", "a damaged copy forgets what nobody else has yet")                     \
    X(heal_claims, "model", "a healed copy claims again what it has lost")                         \
    X(heal_forgets_all, "model", "damaged copies all forget what was replaced")                    \
    X(sync_waits_for_lost, "model", "full sync waits for dots that were given up")                 \
    X(damaged_wait, "G17", "two damaged copies wait for each other for ever")                      \
    X(chunk_forgotten_clock, "N2", "a chunk is judged by a clock that was given up meanwhile")     \
    X(heirs_forgotten, "I1", "after a recover partitions go to who has no copy of them")           \
    X(stop_untold, "I38", "requests are passed on to a member that stops")                         \
    X(hello_unjudged, "B6", "an actor is kept before the peers have judged the hello")             \
    X(twin_proven, "I31", "who was refused as a twin goes on as if it had missed nothing")         \
    X(original_displaced, "E8", "a copy that starts anew takes the place of the original")         \
    X(twin_one_refused, "E8", "of two processes with one identity the first goes on")              \
    X(witness_unread, "B1", "a killed process' actor is kept although its last commits are lost")  \
    X(clean_actor_unheard, "B6", "an actor is kept although a peer has not been heard")            \
    X(wall_by_own, "C2", "whose wall clock is wrong is judged by one's own")                       \
    X(expiry_by_own, "C2", "a node whose clock is ahead drops what has time left")                 \
    X(wall_alone, "C2", "a node whose wall clock is wrong goes by it")                             \
    X(leap_believed, "C2", "what expires when most wall clocks are set ahead goes at once")        \
    X(expiry_untold, "C2", "questions and answers do not tell the time")                           \
    X(expiry_unheard, "C2", "a time that others tell does not count")                              \
    X(expiry_asks_once, "C2", "what has expired since the question may be shown")                  \
    X(expiry_asks_few, "C2", "with a small r others are not asked what time it is")                \
    X(start_by_own, "C2", "who starts removes what has expired by its own wall clock")             \
    X(blob_not_waited_for, "I1", "a version is taken without the pieces of its value")             \
    X(blob_outwaited, "own", "pieces go while their write waits for answers")                      \
    X(blob_kept_in_use, "I12", "pieces of a large value stay when it is gone")                     \
    X(clone_accepted, "B8", "two processes with one identity are both let in")                     \
    X(session_forgets, "I14", "a read may show less than its session has seen")                    \
    X(session_forgets_counts, "I14", "a read may lack increments that its session has seen")       \
    X(session_asks_all, "I14", "what counts on in a session waits for all owners")                 \
    X(slow_is_asked, "I34", "a slow or silent owner is asked as often as the others")

/* Bugs below the simulator, in the real store and its shell: ringfort-crash-mutants has them, and
 * tests/crash must notice each. */
#define MUTANT_DISK_LIST(X)                                                                        \
    X(disk_ack_unsynced, "G1", "a commit counts as durable before its sync")                       \
    X(disk_sync_forgiven, "G7", "a failed sync is believed to have worked")                        \
    X(disk_write_forgiven, "G14", "a failed write is believed to have worked")                     \
    X(disk_merge_ends, "G14", "a merge that finds no room ends the node")                          \
    X(disk_names_unsynced, "G10", "the names of new directories are not synced")

/* Bugs of the failure detector: ringfort-gossip-mutants has them, and its simulation of gossip
 * alone (tests/sim/gossip) must notice each. */
#define MUTANT_GOSSIP_LIST(X)                                                                      \
    X(gossip_one_word, "E15", "one accuser is enough to declare a member dead")                    \
    X(gossip_no_indirect, "E12", "nobody is asked to probe whom we cannot hear")                   \
    X(gossip_no_refutation, "E2", "a member that is accused says nothing")                         \
    X(gossip_no_buddy, "E12", "whoever is accused is told when its turn comes")                    \
    X(gossip_old_incarnation, "E2", "an older incarnation overrides a newer one")                  \
    X(gossip_told_once, "I23", "news are passed on once")                                          \
    X(gossip_dead_forgotten, "E1", "the dead are not knocked at any more")                         \
    X(gossip_sleeper_accuses, "E15", "a process that was stopped accuses whom it did not hear")    \
    X(gossip_health_ignored, "E15", "a slow node gives the others no more time")                   \
    X(gossip_any_cluster, "E10", "messages of other clusters are believed")                        \
    X(gossip_replay, "J6", "a recorded message is believed again")                                 \
    X(gossip_moved_untold, "E10", "where a member is now is learned from itself only")

enum mutant {
    MUTANT_none,
#define X(name, hazard, words) MUTANT_##name,
    MUTANT_LIST(X)
#undef X
        MUTANTS_END,
#define X(name, hazard, words) MUTANT_##name,
    MUTANT_DISK_LIST(X) MUTANT_GOSSIP_LIST(X)
#undef X
};

#ifdef RINGFORT_MUTANTS
extern enum mutant mutant_on; /* Defined by the test program. */
#define MUTANT(name) (mutant_on == MUTANT_##name)
#else
#define MUTANT(name) (MUTANT_##name < 0) /* False; still checks that the name is listed. */
#endif
