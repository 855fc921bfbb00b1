/* tests/unit/txn/commit/test_txn_scenarios.c - the rare schedules of the commit protocol.
 *
 * Most are those of model/txn_scenarios.py. Each must pass the checks of scene.h, and must fail
 * them with the mutant whose guard it needs, if it has one. */
#include "base/mutant.h"
#include "keyspace/recovery.h"

#include "tests/lib/unit.h"
#include "tests/unit/txn/commit/scene.h"

enum mutant mutant_on;

enum { COLLECTED_MS = TOMBSTONE_MS + 2000 };

/* A, B and C hold all keys, and R = W = 2. */
static void cast_one_set(uint16_t count)
{
    cast(count, "ABC", "ABC", 2, 2);
}

static void cast_two_sets(void)
{
    cast(6, "ABC", "DEF", 2, 2);
}

/* -- Voting (rules 2 to 5 of model/txn_model.py). */

static void two_updates_meet(void)
{
    cast_one_set(3);
    hold(M(TXN_LEARN), "A", ALL);
    run(A, "swap x");
    run(B, "swap x");
}

/* A transaction has read x and locked it, and its PREPARE for z is still on the way. */
static struct rule *lock_a_read(void)
{
    struct rule *late = hold(M(TXN_PREPARE), "A", "DEF");

    run(A, "copy x z");
    return late;
}

/* Begin a SET of x, and hold it in its query. A SET that found a lock on its own coordinator would
 * wait there, and would not test what the replicas do with its write. */
static struct rule *begin_a_set(uint16_t node)
{
    struct rule *query = hold(M(READ_RESPONSE), ALL, ALL);

    run(node, "set x");
    return query;
}

/* A SET of x follows the lock of a read. C then runs `next`, unless that is NULL. */
static void overtake_a_read(const char *next)
{
    cast_two_sets();
    struct rule *query = begin_a_set(B);
    struct rule *late = lock_a_read();
    release(query);
    if (next != NULL) {
        run(C, next);
    }
    run(E, "get z");
    release(late);
}

static void a_transaction_overtakes_a_read(void)
{
    cast_two_sets();
    struct rule *late = lock_a_read();
    run(B, "put x");
    run(E, "get z");
    release(late);
}

static void two_readers_straddle_a_set(void)
{
    overtake_a_read("copy x y");
}

static void a_locked_value_expires(void)
{
    cast_two_sets();
    run_with(A, "put x", .ttl_ms = 100);
    struct rule *late = lock_a_read();
    pass(150);
    run(B, "get x");
    run(E, "get z");
    release(late);
}

static void locked_voters_restart(void)
{
    cast_one_set(3);
    hold(M(TXN_LEARN) | M(TXN_INQUIRE), ALL, ALL);
    run(A, "put x");
    restart("BC");
    cut("A");
    run(B, "get x");
}

static void the_coordinator_has_missed_a_commit(void)
{
    cast_one_set(3);
    run_with(A, "put x", .skips = "C");
    run(C, "copy x z");
    expect(run_with(C, "copy x z", .by_quorum = true)->outcome->ok);
}

static void a_blind_write_has_a_slow_clock(void)
{
    cast_one_set(4);
    advance_hlc(A, 1000);
    run(A, "put x");
    run(D, "put x");
}

static void a_set_arrives_after_an_update(void)
{
    cast_one_set(3);
    run(A, "set x");
    struct rule *late = hold(M(WRITE), "C", "AB");
    run(C, "set x");
    run(A, "swap x");
    release(late);
}

static void a_key_comes_and_goes(void)
{
    cast_one_set(4);
    struct command *exec = run_with(D, "copy x z", .is_postponed = true);
    run(A, "put x");
    run(A, "del x");
    commit(exec);
    expect(exec->outcome->outcome == OUTCOME_CONFLICT);
}

/* D has read a value of x that then expires. A has missed the next one, which has expired only for
 * B. */
static void one_clock_is_ahead(void)
{
    cast_one_set(4);
    run_with(A, "put x", .ttl_ms = 50);
    struct command *copy = run_with(D, "copy x z", .is_postponed = true);
    run_with(B, "put x", .skips = "A", .ttl_ms = 1000);
    run(B, "get z");
    pass(50);
    copy->accesses[0].read.live = false;
    copy->reads['x' - 'w'] = ABSENT;
    set_paused("B", true);
    cluster->nodes[B].wall_offset_ms = 1000;
    hold(M(TXN_VOTE), "C", ALL);
    hold(M(TXN_ACCEPT), ALL, "B");
    commit(copy);
    cut("B");
    run(C, "get x");
}

/* B has missed a SET, and only A has the flush after it. */
static void flush_on_a_alone(void)
{
    hold(M(WRITE), "A", "B");
    run(A, "set x");
    run(B, "get z");
    hold(M(TXN_VOTE), "C", ALL);
    hold(M(WRITE), "A", "C");
    run(A, "flush x");
}

static void a_lone_flush_is_read(void)
{
    cast_one_set(3);
    flush_on_a_alone();
    run(A, "copy x z");
    cut("A");
    run(B, "get x");
}

static void a_lone_flush_restores_an_absence(void)
{
    cast_one_set(4);
    struct command *copy = run_with(D, "copy x z", .is_postponed = true);
    flush_on_a_alone();
    crash("A"); /* A forgets which version the flush has removed (txn/commit/absence.h). */
    restart("A");
    commit(copy);
    cut("A");
    run(B, "get x");
}

/* Guarantee 16: a write with an unknown outcome does not appear seconds later. */
static void the_prepare_of_a_dead_coordinator_is_late(void)
{
    cast_one_set(4);
    struct rule *late = hold(M(TXN_PREPARE), "D", ALL);
    run(D, "put x");
    crash("D");
    pass(RANK_HORIZON_MS + 100);
    release(late);
    pass(500);
    expect(shows(run(B, "get x")->outcome, NULL));
}

static void one_replica_serves_reads(void)
{
    cast(3, "ABC", "ABC", 1, 3);
    hold(ANY, "A", ALL);
    run(A, "put x");
    run(B, "get x");
}

static void a_voter_restarts_before_its_sync(void)
{
    cast_one_set(3);
    hold(M(TXN_LEARN), "A", ALL);
    cluster->nodes[B].stalled = true;
    run(A, "put x");
    restart("B");
    cut("A");
    run(B, "get x");
}

static void an_abort_overtakes_its_prepare(void)
{
    cast_one_set(3);
    struct rule *late = hold(M(TXN_PREPARE), "A", "BC");
    run_with(A, "put x", .timeout_ms = 50);
    pass(400);
    release(late);
    cut("A");
}

/* -- Deciding (rules 6 to 9 of model/txn_model.py). */

static void the_coordinator_vanishes(uint64_t missed_by_b, uint64_t missed_by_c)
{
    cast_one_set(3);
    hold(M(TXN_LEARN) | missed_by_b, "A", "B");
    hold(M(TXN_LEARN) | missed_by_c, "A", "C");
    run(A, "put x");
    cut("A");
    expect(run(B, "get x")->outcome->ok);
}

static void the_coordinator_vanishes_after_one_round(void)
{
    the_coordinator_vanishes(0, 0);
}

static void the_coordinator_vanishes_after_two_rounds(void)
{
    the_coordinator_vanishes(0, M(TXN_PREPARE));
}

static void the_coordinator_vanishes_with_its_proposal(void)
{
    the_coordinator_vanishes(M(TXN_ACCEPT), M(TXN_PREPARE) | M(TXN_ACCEPT));
}

/* C says no, because it alone has a later SET. The yes of B is slow. */
static void one_no_meets_two_yes(void)
{
    cast_one_set(4);
    advance_hlc(C, 500);
    hold(M(WRITE), "C", ALL);
    run(C, "set x");
    hold(M(ACKS), "B", "D");
    hold(M(TXN_LEARN) | M(TXN_ACCEPT), "D", ALL);
    run(D, "mset x z");
    cut("C");
    crash("D");
}

static void the_votes_come_after_the_deadline(const char *skips)
{
    cast_one_set(4);
    hold(M(ACKS), ALL, "D");
    hold(M(TXN_LEARN) | M(TXN_ACCEPT), "D", ALL);
    hold(M(TXN_INQUIRE), ALL, "C");
    run_with(D, "put x", .timeout_ms = 50, .skips = skips);
    pass(60);
    crash("D");
}

static void three_votes_come_after_the_deadline(void)
{
    the_votes_come_after_the_deadline("");
}

static void two_votes_come_after_the_deadline(void)
{
    the_votes_come_after_the_deadline("C");
}

/* A has the votes of A and B, and proposes commit. B and C have heard nothing else from A. */
static void propose_unheard(struct rule **prepare, struct rule **accept)
{
    cast_one_set(3);
    *prepare = hold(M(TXN_PREPARE), "A", "C");
    *accept = hold(M(TXN_ACCEPT), "A", "C");
    hold(M(TXN_ACCEPT) | M(TXN_LEARN), "A", "B");
    hold(M(TXN_LEARN), "A", "C");
    hold(M(TXN_INQUIRE), ALL, "A");
    run(A, "put x");
}

static void a_recovery_overtakes(bool the_prepare)
{
    struct rule *prepare, *accept;

    propose_unheard(&prepare, &accept);
    struct rule *news = hold(M(TXN_LEARN), "B", ALL);
    suspect("B", "A");
    release(the_prepare ? prepare : accept);
    cut("A");
    release(news);
    run(B, "get x");
}

static void a_recovery_overtakes_a_prepare(void)
{
    a_recovery_overtakes(true /* the_prepare */);
}

static void a_recovery_overtakes_a_proposal(void)
{
    a_recovery_overtakes(false /* the_prepare */);
}

static void an_acceptor_restarts_after_its_promise(void)
{
    struct rule *prepare, *first;

    propose_unheard(&prepare, &first);
    struct rule *second = hold(M(TXN_ACCEPT), "B", ALL);
    cluster->nodes[C].stalled = true;
    suspect("B", "A");
    set_paused("B", true);
    restart("C");
    release(first);
    release(second);
    set_paused("B", false);
    cut("A");
    run(B, "get x");
}

static void an_acceptor_restarts_after_accepting(void)
{
    cast_one_set(3);
    hold(ANY, "A", "C");
    hold(M(TXN_LEARN), "A", ALL);
    struct rule *accept = hold(M(TXN_ACCEPT), "A", "B");
    run(A, "put x");
    cluster->nodes[B].stalled = true;
    release(accept);
    hold(M(TXN_INQUIRE), ALL, "A");
    restart("B");
    cut("A");
    run(B, "get x");
}

/* -- Applying and forgetting (rules 10 and 11 of model/txn_model.py). */

static void two_voters_restart_after_the_outcome(void)
{
    cast_one_set(3);
    struct rule *news = hold(M(TXN_LEARN), "A", "BC");
    run(A, "put x");
    cluster->nodes[B].stalled = cluster->nodes[C].stalled = true;
    release(news);
    pass(100);
    hold(M(TXN_INQUIRE), "BC", "BC");
    restart("BC");
    pass(200);
    cut("A");
    run(B, "get x");
}

/* B confirms the outcome without having the value, and C does not hear it. */
static void a_voter_misses_the_outcome(void)
{
    cast_one_set(3);
    hold(M(TXN_PREPARE), "A", "B");
    hold(M(TXN_ACCEPT) | M(TXN_LEARN), "A", "C");
    run(A, "put x");
    pass(100);
    cut("A");
    run(B, "get x");
}

static void a_recovery_ends_before_the_coordinator_proposes(void)
{
    cast_one_set(4);
    struct rule *votes = hold(M(ACKS), ALL, "D");
    run_with(D, "put x", .timeout_ms = 400);
    suspect("ABC", "D");
    pass(200);
    lose(votes);
    pass(200);
}

static void a_voter_is_removed(void)
{
    cast(3, "ABC", "ABC", 1, 3);
    hold(M(ACKS), "C", ALL);
    run(A, "put x");
    remove_members("C");
    pass(500);
    expect(!locks_have(&keyspace_of(B)->vnode.locks, key_named('x'), LOCKS_ALL));
}

/* C keeps the lock of a commit while the key is deleted, and the others collect the tombstone. */
static void overtake_a_lock(const char *command, int64_t ttl_ms)
{
    cast_one_set(3);
    struct rule *news = hold(M(TXN_LEARN) | M(TXN_PROMISE), ALL, "C");
    run(A, "put x");
    run_with(B, command, .ttl_ms = ttl_ms);
    gossip(COLLECTED_MS);
    lose(news);
}

static void a_delete_overtakes_a_lock(void)
{
    overtake_a_lock("unset x", 0);
}

static void a_flush_overtakes_a_lock(void)
{
    overtake_a_lock("flush x", 0);
}

static void an_expiry_overtakes_a_lock(void)
{
    overtake_a_lock("put x", 100);
}

/* As above, but B has said no and still has the value. It would take a dot from C. */
static void a_delete_overtakes_a_lock_and_a_no(void)
{
    cast_one_set(3);
    struct rule *vote = hold(M(TXN_PREPARE), "A", "B");
    struct rule *inquiries = hold(M(TXN_INQUIRE), "C", ALL);
    hold(M(TXN_LEARN), "A", ALL);
    hold(M(TXN_INQUIRE), "B", ALL);
    run(A, "put x");
    release(vote);
    run(A, "unset x");
    gossip(COLLECTED_MS);
    release(inquiries);
    cut("C");
    run(B, "get x");
}

/* No schedule of these few commands makes a replica pull a key that its peer has collected. */
static void a_peer_has_collected_a_tombstone(void)
{
    const struct version tombstone = {.dot = {9, 1}, .timestamp = 9, .kind = VERSION_TOMBSTONE};
    struct object object = {0};
    struct vnode vnode;

    cast_one_set(3);
    vnode_init(&vnode);
    (void)vnode_apply(&vnode, &object, &tombstone, NULL, 0, &cluster->arena);
    vnode_join_key(&vnode, &object, &vnode.vector, NULL, 0, NULL, 0, &cluster->arena);
    expect(object.versions_count == 1);
    vnode_release(&vnode);
}

static void a_replica_leaves_with_a_lock_and_returns(void)
{
    cast_one_set(4);
    struct rule *news = hold(M(TXN_LEARN) | M(TXN_PROMISE), ALL, "A");
    run(B, "put x");
    move_without("A", "BCD", ALL, ALL);
    run(B, "del x");
    gossip(COLLECTED_MS);
    move("ABC", ALL, ALL);
    lose(news);
}

/* -- Moves (rules 12 to 14 of model/txn_model.py). */

static void a_coordinator_misses_a_move(void)
{
    cast_one_set(4);
    move_without("A", "BCD", "BCD", "CD");
    run_with(A, "put x", .skips = "C");
    cut("B");
    run(C, "get x");
}

static void a_source_has_a_lock(void)
{
    cast_one_set(4);
    hold(M(TXN_LEARN) | M(TXN_INQUIRE), ALL, ALL);
    run_with(A, "put x", .skips = "C");
    move_without("A", "BCD", "BCD", "CD");
    cut("B");
    run(C, "get x");
}

/* The voters of z can reach only the new replica of x. */
static void a_successor_is_asked_about_a_commit(void)
{
    cast(7, "ABC", "EFG", 2, 2);
    hold(M(TXN_LEARN) | M(TXN_PROMISE), "ABC", "EFG");
    run(B, "mset x z");
    move("BCD", ALL, ALL);
    suspect("EFG", "B");
}

/* Only A says yes, and it hears neither of the abort nor of the move. B and C are then removed. */
static void a_lock_is_stranded(const char *unreachable)
{
    cast_one_set(6);
    hold(M(TXN_PREPARE), "F", "BC");
    hold(M(TXN_ACCEPT) | M(TXN_LEARN) | M(TXN_INQUIRE), ALL, "A");
    hold(M(TXN_INQUIRE), "A", unreachable);
    hold(M(CHUNK_REQUEST), "A", ALL);
    run_with(F, "mset x z", .timeout_ms = 50);
    set_paused("A", true);
    pass(60);
    move_without("A", "ADE", "BCDE", ALL);
    remove_members("BC");
    set_paused("A", false);
    suspect("A", "F");
    pass(500);
}

static void a_stranded_lock_meets_successors(void)
{
    a_lock_is_stranded("F");
}

static void a_stranded_lock_meets_nobody(void)
{
    a_lock_is_stranded("DEF");
}

static void a_move_is_cancelled_because_its_new_replicas_die(void)
{
    cast_one_set(6);
    begin_move("CDE", ALL);
    pass(50);
    hold(M(ACKS) | M(TXN_VOTE), ALL, "F");
    run(F, "put x");
    crash("FDE");
    end_move(scene.sets.old, ALL);
    pass(1000);
    expect(run(B, "get x")->outcome->ok);
}

/* -- Lost disks (rules 4a and 12 to 14 of model/txn_model.py). */

static void a_voter_is_being_rebuilt(void)
{
    cast_one_set(3);
    run_with(A, "put x", .skips = "B");
    hold(M(CHUNK_REQUEST), ALL, ALL);
    wipe(C);
    run_with(B, "swap x", .skips = "A");
}

static void a_voter_is_rebuilt_before_another_one_votes(void)
{
    cast_one_set(4);
    struct rule *late = hold(M(TXN_PREPARE), "D", "B");
    hold(M(TXN_PROMISE), "C", "D");
    run_with(D, "put x", .skips = "A");
    wipe(C);
    gossip(500);
    ASSERT(!keyspace_has_lost_data(keyspace_of(C)));
    release(late);
    cut("B");
    run(A, "get x");
}

static void a_voter_loses_its_yes(void)
{
    cast_one_set(4);
    hold(M(TXN_LEARN), "D", ALL);
    hold(M(TXN_INQUIRE), "AB", "AB");
    run(D, "put x");
    wipe(C);
    crash("D");
}

static void all_voters_are_needed_and_one_loses_its_disk(void)
{
    cast(3, "ABC", "ABC", 1, 3);
    hold(M(ACKS), "C", ALL);
    run(A, "put x");
    restart("A");
    wipe(C);
}

/* Only E has said yes, and is away while the others lose their disks in turn. */
static void all_other_voters_are_rebuilt(void)
{
    cast(6, "ABCDE", "ABCDE", 3, 3);
    hold(M(TXN_PREPARE), "F", "ABCD");
    hold(M(TXN_ACCEPT) | M(TXN_LEARN) | M(TXN_PROMISE), ALL, "E");
    run_with(F, "put x", .timeout_ms = 50);
    pass(60);
    set_reach(ALL, "E", REACH_DOWN);
    EACH(node, "ABCD")
    {
        wipe(node);
        gossip(500);
    }
    crash("F");
}

/* D, E and the coordinator have not heard from C that it has lost its disk. */
static void a_rebuilt_replica_stays_after_a_move(void)
{
    cast_one_set(6);
    hold(M(STORE_EPOCHS), ALL, "DEF");
    wipe(C);
    gossip(500);
    move_without("C", "CDE", ALL, ALL);
    hold(M(TXN_PREPARE) | M(TXN_ACCEPT), ALL, "C");
    hold(M(TXN_LEARN), "F", ALL);
    hold(M(TXN_INQUIRE), "DE", "DE");
    run(F, "put x");
    crash("F");
}

/* -- Attempts that write nothing (rule 16 of model/txn_model.py). */

/* MGET reads a SET of x that only A has. z is checked and changes, x is still absent for a client,
 * and then x is checked. */
static void change_between_checks(void (*change)(void), int64_t ttl_ms)
{
    cast_two_sets();
    run_with(D, "put z", .ttl_ms = ttl_ms);
    struct rule *write = hold(M(WRITE), "A", "BC"), *check = hold(M(TXN_PREPARE), "A", "BC");
    run(A, "set x");
    run(A, "mget x z");
    change();
    hold(M(READ), "B", "A");
    run(B, "get x");
    release(write);
    release(check);
}

static void put_z(void)
{
    run(D, "put z");
}

static void flush_z(void)
{
    run(D, "flush z");
}

static void restart_and_put_z(void)
{
    restart("DEF");
    put_z();
}

static void lock_z(void)
{
    hold(M(TXN_LEARN), ALL, ALL);
    run(C, "put z");
}

static void expire_z(void)
{
    pass(200);
    run(D, "get z");
}

static void a_key_changes_between_two_checks(void)
{
    change_between_checks(put_z, 0);
}

static void a_key_is_flushed_between_two_checks(void)
{
    change_between_checks(flush_z, 0);
}

static void the_voters_restart_between_two_checks(void)
{
    change_between_checks(restart_and_put_z, 0);
}

static void a_key_is_locked_between_two_checks(void)
{
    change_between_checks(lock_z, 0);
}

static void a_key_expires_between_two_checks(void)
{
    change_between_checks(expire_z, 200);
}

/* A coordinator among A, B and C then asks the other two only once. */
static void cast_one_set_of_three(void)
{
    cast_one_set(3);
    cluster->config.separate_value_min_bytes = UINT32_MAX; /* The checks read only whole records. */
}

/* A checks y, and a SET of x that only it has. y changes without B, x is still absent for a client,
 * and then B checks both. */
static void a_key_changes_after_the_check_of_the_coordinator(void)
{
    cast_one_set_of_three();
    run(A, "put y");
    struct rule *write = hold(M(WRITE), "A", "BC"), *check = hold(M(TXN_PREPARE), "A", "BC");
    run(A, "set x");
    run(A, "mget x y");
    run_with(C, "put y", .skips = "B");
    hold(M(READ), "B", "A");
    run(B, "get x");
    release(write);
    release(check);
}

/* B checks y, and waits for its disk. y changes without A, x is still absent for a client, and then
 * B checks the SET of x that A has read. */
static void a_key_changes_during_the_only_check_of_a_voter(void)
{
    cast_one_set_of_three();
    run(A, "put y");
    struct rule *write = hold(M(WRITE), "A", "BC");
    cluster->nodes[B].slow_key = key_named('w');
    run(A, "set x");
    run_with(A, "mget y w x", .skips = "C");
    hold(ANY, "C", "A");
    hold(M(READ) | M(WRITE), "B", "A");
    run_with(C, "put y", .skips = "A");
    run(B, "get x");
    release(write);
    txn_cluster_end_slow_read(cluster, B);
    pass(15);
}

/* A has read a SET of x that only B has, and waits for its disk while B checks all keys. y changes
 * without A, x is still absent for a client, and only then A gets x and checks both. */
static void a_key_changes_before_the_check_of_the_coordinator(void)
{
    cast_one_set_of_three();
    run(A, "put y");
    struct rule *write = hold(M(WRITE), "B", "AC");
    hold(M(TXN_PREPARE), "A", "C");
    cluster->nodes[A].slow_key = key_named('w');
    run(B, "set x");
    struct command *mget = run_with(B, "mget w x y", .is_postponed = true);
    mget->node = A;
    commit(mget);
    run_with(C, "put y", .skips = "A");
    hold(M(READ), "C", "B");
    await(cluster, run(C, "get x")->outcome);
    release(write);
    txn_cluster_end_slow_read(cluster, A);
    pass(15);
}

static void check_an_unsynced_value(void)
{
    hold(M(WRITE), ALL, "C");
    cluster->nodes[B].stalled = true;
    run(A, "set x");
    run_with(A, "mget x y", .skips = "C");
    restart("B");
    cut("A");
    run(B, "get x");
}

static void a_checked_value_is_not_synced(void)
{
    cast_one_set(3);
    check_an_unsynced_value();
}

static void a_value_that_is_checked_once_is_not_synced(void)
{
    cast_one_set_of_three();
    check_an_unsynced_value();
}

/* -- Jobs (rule 17 of model/txn_model.py). */

static uint64_t hlc_now(void)
{
    return (uint64_t)txn_cluster_now(cluster).wall_ms << 16;
}

/* Return a sending of the job that G has begun at `stamp`. G waits for no earlier job. */
static struct txn_access *send_job(uint64_t stamp)
{
    pass(2);
    const struct txn_access job = {
        .read.key = key_of_job(&cluster->arena, key_slot(key_named('x')), G, stamp),
        .blind = true,
        .writes = true,
        .write = {.live = true, .value = BYTES_LITERAL("reply")},
        .job = {.sent = hlc_now(), .floor = stamp, .end = stamp + (10000ULL << 16)}};

    return arena_copy(&cluster->arena, &job, sizeof(job));
}

static void a_job_is_repeated(void (*meanwhile)(void))
{
    cast_one_set(6);
    uint64_t stamp = hlc_now();
    expect(run_with(A, "put x", .job = send_job(stamp))->outcome->ok);
    meanwhile();
    const struct outcome_of *again = run_with(F, "put x", .job = send_job(stamp))->outcome;
    expect(again->outcome == OUTCOME_CONFLICT && again->refuses_job && again->has_receipt);
    expect(bytes_equal(again->receipt, BYTES_LITERAL("reply")));
}

static void restart_the_voters(void)
{
    pass(3000);
    restart("ABC");
}

static void replace_the_voters(void)
{
    move("DEF", ALL, ALL);
}

static void a_job_is_repeated_after_restarts(void)
{
    a_job_is_repeated(restart_the_voters);
}

static void a_job_is_repeated_after_a_move(void)
{
    a_job_is_repeated(replace_the_voters);
}

/* The first sending of a job arrives after its repeat has committed, and its receipt is dropped. */
static void a_job_is_late(bool after_restarts)
{
    cast_one_set(4);
    uint64_t stamp = hlc_now();
    struct txn_access *first = send_job(stamp);
    expect(run_with(A, "put x", .job = send_job(stamp))->outcome->ok);
    expect(run_with(A, "put y", .job = send_job(hlc_now()))->outcome->ok);
    if (after_restarts) {
        restart_the_voters();
    }
    const struct outcome_of *late = run_with(D, "put x", .job = first)->outcome;
    expect(late->outcome == OUTCOME_CONFLICT && late->refuses_job);
}

/* The origin still waits for the first job, so the voters keep its receipt, and all later ones. */
static void the_receipts_reach_their_limit(void)
{
    static const uint64_t LIMIT = 1024 * 1024;
    static const uint8_t REPLY[20000];
    static struct budget budgets[3];
    unsigned count = 0;

    cast_one_set(4);
    for (unsigned i = 0; i < ARRAY_COUNT(budgets); i++) {
        budgets[i] = (struct budget){.limit = &LIMIT};
        cluster->nodes[i].keyspace->env.options.budget = &budgets[i];
    }
    uint64_t floor = hlc_now();
    for (bool has_room = true; has_room && count < 20; count += has_room) {
        struct txn_access *job = send_job(hlc_now());
        job->job.floor = floor;
        job->write.value = (struct bytes){REPLY, sizeof(REPLY)};
        const struct outcome_of *outcome = run_with(A, "put x", .job = job)->outcome;
        has_room = outcome->ok;
        expect(has_room || (outcome->refuses_job && !outcome->has_receipt));
    }
    expect(count == LIMIT / 16 / sizeof(REPLY) + 1);
    expect(run_with(A, "put x", .job = send_job(hlc_now()))->outcome->ok);
}

static void a_job_arrives_after_its_origin_has_gone_on(void)
{
    a_job_is_late(false /* after_restarts */);
}

static void a_job_arrives_after_the_voters_have_restarted(void)
{
    a_job_is_late(true /* after_restarts */);
}

/* -- Plain reads and writes (rules 19 to 24 of model/txn_model.py). */

static void commit_without_telling(void)
{
    cast_one_set(4);
    hold(M(TXN_LEARN), "D", ALL);
    run(D, "put x");
}

static void a_read_meets_a_lock(void)
{
    commit_without_telling();
    run(B, "get x");
}

static void a_flush_meets_a_lock(void)
{
    commit_without_telling();
    run(B, "flush x");
}

static void a_flush_finds_only_a_lone_flush(void)
{
    cast_one_set(3);
    run_with(A, "put x", .skips = "C");
    hold(M(WRITE), "A", "BC");
    run(A, "flush x");
    struct rule *queries = hold(ANY, "C", "B");
    run(C, "flush x");
    cut("A");
    release(queries);
    run(B, "get x");
}

static void a_read_finds_a_flush_that_one_replica_has_collected(void)
{
    cast_one_set(3);
    run(A, "set x");
    run(A, "flush x");
    hold(M(REPORT), "C", "B");
    gossip(COLLECTED_MS);
    crash("C");
    expect(run(B, "get x")->outcome->ok);
    expect(run_with(A, "copy x z", .by_quorum = true)->outcome->ok);
}

static void on_listed(void *context, uint64_t token, const void *answer)
{
    const struct list_result *result = answer;

    (void)token;
    *(uint32_t *)context = result->keys_count;
}

static void a_scan_meets_a_lock(void)
{
    commit_without_telling();
    const struct list_query list = {.position = (uint64_t)key_slot(key_named('x')) << 32,
                                    .position_end = 16384ULL << 32,
                                    .count_max = 10,
                                    .timeout_ms = 5000};
    static uint32_t keys_count;

    keyspace_query(keyspace_of(B), txn_cluster_now(cluster),
                   &(struct cluster_query){CLUSTER_QUERY_LIST, .list = &list,
                                           .waiter = {on_listed, &keys_count, 0}});
    pass(1000);
    expect(keys_count == 1);
}

/* MSET has locked x. The SET of x ranks above it, and the later SET of z below. */
static void two_sets_straddle_a_transaction(void)
{
    cast_two_sets();
    struct rule *query = begin_a_set(A);
    advance_hlc(B, 500);
    struct rule *late = hold(ANY, "B", "DEF"); /* A probe would carry the clock of B. */
    run(B, "mset x z");
    release(query);
    run(D, "set z");
    release(late);
}

static void a_set_overtakes_a_read(void)
{
    overtake_a_read(NULL);
}

static void a_get_sees_a_set_that_overtakes_a_read(void)
{
    overtake_a_read("get x");
}

/* A plain write stays at C until a transaction on the previous version would rank above it. */
static struct rule *delay_a_write(const char *command)
{
    cast_one_set(3);
    run(A, "set x");
    struct rule *late = hold(M(WRITE), "C", "AB");
    run(C, command);
    pass(RANK_HORIZON_MS + 100);
    return late;
}

static void a_set_is_skipped(void)
{
    struct rule *late = delay_a_write("set x");

    run(A, "swap x");
    release(late);
}

static void a_set_is_skipped_before_a_move(void)
{
    cast_one_set(4);
    run(A, "set x");
    struct rule *late = hold(M(WRITE), "C", "ABD");
    run(C, "set x");
    pass(RANK_HORIZON_MS + 100);
    run(A, "swap x");
    begin_move("BCD", ALL);
    release(late);
}

static void a_flush_is_skipped(void)
{
    struct rule *late = delay_a_write("flush x");

    run(A, "swap x");
    release(late);
}

static void a_skipped_set_is_read(void)
{
    (void)delay_a_write("set x");
    struct rule *late = hold(M(REPAIR), "C", "AB");
    run(C, "get x");
    run(A, "swap x");
    release(late);
}

static void a_skipped_delete_meets_the_lock(void)
{
    struct rule *late = delay_a_write("unset x");

    hold(M(TXN_LEARN), "A", ALL);
    hold(M(WRITE), "C", "A");
    run(A, "swap x");
    release(late);
}

static void a_skipped_set_arrives_after_tombstone_gc(void)
{
    struct rule *late = delay_a_write("set x");

    run(A, "del x");
    gossip(COLLECTED_MS);
    release(late);
}

/* An old blind write reaches A and B after a delete. C would still hold the tombstone. */
static void a_write_arrives_after_a_delete(void)
{
    cast_one_set(4);
    run(A, "set x");
    struct rule *late = hold(M(TXN_PREPARE), "D", ALL);
    run(D, "put x");
    run(A, "unset x");
    hold(M(REPORT), ALL, "C");
    gossip(1200);
    release(late);
    hold(M(READ), "A", "C");
    run(A, "get x");
}

static const struct scenario {
    enum mutant mutant;
    void (*play)(void);
    const char *name;
} SCENARIOS[] = {
#define ROW(mutant, play) {MUTANT_##mutant, play, #play " / " #mutant}
    ROW(txn_no_locks, two_updates_meet),
    ROW(txn_reads_not_locked, a_transaction_overtakes_a_read),
    ROW(txn_any_reads_share, two_readers_straddle_a_set),
    ROW(txn_ttl_lock_shared, a_locked_value_expires),
    ROW(txn_locks_not_recovered, locked_voters_restart),
    ROW(txn_stale_read_accepted, the_coordinator_has_missed_a_commit),
    ROW(txn_low_rank_accepted, a_blind_write_has_a_slow_clock),
    ROW(txn_fresh_rank, a_set_arrives_after_an_update),
    ROW(txn_watch_ignored, a_key_comes_and_goes),
    ROW(txn_voter_time_for_absence, one_clock_is_ahead),
    ROW(txn_plain_read_not_held, a_lone_flush_is_read),
    ROW(txn_plain_expiry_is_absence, a_lone_flush_restores_an_absence),
    ROW(txn_late_prepare, the_prepare_of_a_dead_coordinator_is_late),
    ROW(txn_vote_in_any_epoch, a_coordinator_misses_a_move),
    ROW(txn_rebuilding_votes, a_voter_is_being_rebuilt),
    ROW(txn_loss_ignored, a_voter_is_rebuilt_before_another_one_votes),
    ROW(txn_min_quorum, one_replica_serves_reads),
    ROW(txn_quorum_is_fast, the_coordinator_vanishes_after_two_rounds),
    ROW(txn_one_no_aborts, one_no_meets_two_yes),
    ROW(txn_accept_below_quorum, the_coordinator_vanishes_with_its_proposal),
    ROW(txn_move_never_ends, a_move_is_cancelled_because_its_new_replicas_die),
    ROW(txn_yes_unsynced, a_voter_restarts_before_its_sync),
    ROW(txn_promise_unsynced, an_acceptor_restarts_after_its_promise),
    ROW(txn_accept_unsynced, an_acceptor_restarts_after_accepting),
    ROW(txn_outcome_unsynced, two_voters_restart_after_the_outcome),
    ROW(txn_abort_without_round, three_votes_come_after_the_deadline),
    ROW(txn_inquiry_leaves_vote_open, a_recovery_overtakes_a_prepare),
    ROW(txn_promise_ignored, a_recovery_overtakes_a_proposal),
    ROW(txn_accepted_ignored, the_coordinator_vanishes_after_two_rounds),
    ROW(txn_recovery_always_aborts, the_coordinator_vanishes_after_one_round),
    ROW(txn_recovery_commits_two_round, two_votes_come_after_the_deadline),
    ROW(txn_done_at_quorum, a_voter_misses_the_outcome),
    ROW(txn_done_id_forgotten, an_abort_overtakes_its_prepare),
    ROW(txn_coordinator_not_awaited, a_recovery_ends_before_the_coordinator_proposes),
    ROW(txn_removed_is_awaited, a_voter_is_removed),
    ROW(txn_lost_voter_votes, a_voter_loses_its_yes),
    ROW(txn_successor_stays_silent, a_stranded_lock_meets_successors),
    ROW(txn_no_reduced_quorum, all_voters_are_needed_and_one_loses_its_disk),
    ROW(txn_any_survivors_suffice, a_stranded_lock_meets_nobody),
    ROW(txn_source_no_wait, a_source_has_a_lock),
    ROW(txn_commits_not_handed_over, a_successor_is_asked_about_a_commit),
    ROW(txn_former_replica_issues, a_replica_leaves_with_a_lock_and_returns),
    ROW(txn_outranked_issued, a_delete_overtakes_a_lock_and_a_no),
    ROW(txn_no_recheck, a_key_changes_between_two_checks),
    ROW(txn_no_watch, a_key_changes_between_two_checks),
    ROW(txn_no_own_recheck, a_key_changes_after_the_check_of_the_coordinator),
    ROW(txn_own_watch_begins_late, a_key_changes_before_the_check_of_the_coordinator),
    ROW(txn_one_check_takes_time, a_key_changes_during_the_only_check_of_a_voter),
    ROW(txn_no_receipt, a_job_is_repeated_after_restarts),
    ROW(txn_receipts_not_handed_over, a_job_is_repeated_after_a_move),
    ROW(txn_job_from_before_start, a_job_arrives_after_the_voters_have_restarted),
    ROW(txn_ended_job_accepted, a_job_arrives_after_its_origin_has_gone_on),
    ROW(txn_no_pin, a_delete_overtakes_a_lock),
    ROW(txn_young_tombstone_collected, a_write_arrives_after_a_delete),
    ROW(txn_join_drops_tombstone, a_peer_has_collected_a_tombstone),
    ROW(txn_read_no_wait, a_read_meets_a_lock),
    ROW(txn_scan_no_wait, a_scan_meets_a_lock),
    ROW(txn_write_no_wait, two_sets_straddle_a_transaction),
    ROW(txn_write_passes_shared_lock, a_set_overtakes_a_read),
    ROW(txn_vouches_beside_lock, a_get_sees_a_set_that_overtakes_a_read),
    ROW(txn_late_set, a_set_is_skipped),
    ROW(txn_late_counts_after_move, a_set_is_skipped_before_a_move),
    ROW(txn_late_flush, a_flush_is_skipped),
    ROW(txn_late_repair, a_skipped_set_is_read),
    ROW(txn_late_ignores_lock, a_skipped_delete_meets_the_lock),
    ROW(txn_late_ignores_gc, a_skipped_set_arrives_after_tombstone_gc),
    ROW(none, the_receipts_reach_their_limit),
    ROW(none, a_flush_overtakes_a_lock),
    ROW(none, an_expiry_overtakes_a_lock),
    ROW(none, all_other_voters_are_rebuilt),
    ROW(none, a_rebuilt_replica_stays_after_a_move),
    ROW(none, a_key_is_flushed_between_two_checks),
    ROW(none, the_voters_restart_between_two_checks),
    ROW(none, a_key_is_locked_between_two_checks),
    ROW(none, a_key_expires_between_two_checks),
    ROW(none, a_checked_value_is_not_synced),
    ROW(none, a_value_that_is_checked_once_is_not_synced),
    ROW(none, a_flush_meets_a_lock),
    ROW(none, a_flush_finds_only_a_lone_flush),
    ROW(none, a_read_finds_a_flush_that_one_replica_has_collected),
#undef ROW
};

/* Play a scenario, and return true if its checks fail exactly when a mutant is on. */
static bool plays_as_expected(const struct scenario *scenario, bool with_mutant)
{
    memset(&scene, 0, sizeof(scene));
    mutant_on = with_mutant ? scenario->mutant : MUTANT_none;
    scenario->play();
    const char *violation = end_scene();
    if ((violation != NULL) != with_mutant) {
        (void)fprintf(stderr, "%s: %s\n", scenario->name,
                      with_mutant ? "the mutant survives" : violation);
        print_history();
    }
    txn_cluster_free(cluster);
    return (violation != NULL) == with_mutant;
}

TEST(the_protocol_passes_every_scenario)
{
    unsigned failed_count = 0;

    for (size_t i = 0; i < ARRAY_COUNT(SCENARIOS); i++) {
        failed_count += !plays_as_expected(&SCENARIOS[i], false /* with_mutant */);
    }
    ck_assert_uint_eq(failed_count, 0);
}

TEST(every_mutant_fails_its_scenario)
{
#define X(name, guarantee, guard) MUTANT_##name,
    static const enum mutant MUTANTS[] = {MUTANT_TXN_LIST(X)};
#undef X
    unsigned uncaught_count = 0;

    for (size_t i = 0; i < ARRAY_COUNT(MUTANTS); i++) {
        const struct scenario *scenario = SCENARIOS;
        while (scenario->mutant != MUTANTS[i]) {
            ck_assert_msg(++scenario < SCENARIOS + ARRAY_COUNT(SCENARIOS),
                          "mutant %zu of MUTANT_TXN_LIST needs a scenario", i + 1);
        }
        uncaught_count += !plays_as_expected(scenario, true /* with_mutant */);
    }
    ck_assert_uint_eq(uncaught_count, 0);
}

UNIT_MAIN(the_protocol_passes_every_scenario, every_mutant_fails_its_scenario)
