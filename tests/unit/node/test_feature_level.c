/* tests/unit/node/test_feature_level.c - the adoption of a feature level by whole nodes.
 *
 * An old program supports level 3, and a new one level 4. The random runs replace programs, lose
 * power and disks, reset links and join nodes during the adoption, and check the properties of
 * model/feature_level_model.py after every event. */
#include "base/mutant.h"
#include "base/prng.h"
#include "node/wiring.h"

#include "tests/lib/fakes/memory.h"
#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

enum { OLD = FEATURE_LEVEL_BASE, NEW };
enum { MEMBERS = 4, ROUTER = 3, JOINER = 4, HOSTS = 5, SEEDS = 60, MUTANT_SEEDS = 200 };

enum mutant mutant_on = MUTANT_none;

struct world {
    struct cluster cluster;
    struct prng prng;
    bool is_wiped[HOSTS];
    uint8_t required[HOSTS]; /* By the last process of each host. */
    bool is_adopted;         /* Some node has known that the level is adopted. */
    const char *violation;
};

static void run_ms(struct world *world, uint64_t ms)
{
    cluster_run(&world->cluster, ms * NS_PER_MS);
}

static void restart(struct world *world, unsigned index, uint8_t program)
{
    cluster_kill(&world->cluster, index, true /* power */);
    world->cluster.hosts[index].feature_level = program;
    cluster_start(&world->cluster, index);
}

static void wipe(struct world *world, unsigned index)
{
    cluster_kill(&world->cluster, index, true /* power */);
    storage_close(cluster_take_directory(&world->cluster, index).storage);
    world->is_wiped[index] = true;
}

static void check_node(struct world *world, unsigned index)
{
    const struct host *hosts = world->cluster.hosts;
    const struct node *core = hosts[index].core;

    if (core == NULL || core->env.state < NODE_IDENTIFYING) {
        return;
    }
    world->required[index] = core->levels.required;
    world->is_adopted |=
        core->topology.latest.feature_level == NEW && core->env.state == NODE_SERVING;
    for (unsigned i = 0; i < MEMBERS && world->is_adopted; i++) {
        if (world->required[i] <= OLD && !world->is_wiped[i] &&
            core->members.items[i].status < MEMBER_REMOVED &&
            core->topology.latest.feature_level == NEW && core->env.state == NODE_SERVING) {
            world->violation = "the level is adopted before every member requires it";
        }
    }
    if (world->is_adopted && hosts[index].feature_level == OLD && !world->is_wiped[index]) {
        world->violation = "an old program runs on a member's directory after the adoption";
    }
    for (uint16_t i = 0; i < core->members.count && core->topology.latest.required_level == NEW;
         i++) {
        const struct connection *connection = core->links.peers[i].connection;
        unsigned peer = connection ? cluster_far_host(&world->cluster, connection->id) : HOST_NONE;
        if (peer != HOST_NONE && hosts[peer].core != NULL && hosts[peer].feature_level == OLD &&
            hosts[peer].core->identity.run_id == connection->run_id) {
            world->violation = "a node that requires the level is connected to an old program";
        }
    }
}

static void checked_step(struct cluster *cluster, unsigned index, const struct event *event,
                         struct effects *effects)
{
    node_step(cluster->hosts[index].core, event, effects);
    for (unsigned i = 0; i < HOSTS; i++) {
        check_node(CONTAINER_OF(cluster, struct world, cluster), i);
    }
}

/* Create a cluster of three nodes and a router. All but the router have the new program. */
static void begin(struct world *world, uint64_t seed, uint8_t router_program)
{
    struct cluster *cluster = &world->cluster;

    *world = (struct world){0};
    prng_init(&world->prng, seed);
    cluster_init(cluster, HOSTS);
    cluster_set_members(cluster, MEMBERS);
    cluster->options->members[ROUTER].weight = 0;
    cluster->options->partitions = 4;
    cluster->seed = seed;
    cluster->hooks.step = checked_step;
    cluster->now_ns = cluster->stats_ns = NS_PER_SECOND;
    for (unsigned i = 0; i < MEMBERS; i++) {
        restart(world, i, i == ROUTER ? router_program : NEW);
    }
    run_ms(world, 1000);
}

static void end(struct world *world)
{
    ck_assert_pstr_eq(world->violation, NULL);
    cluster_release(&world->cluster);
}

static bool says(struct resp_value reply, const char *text)
{
    return reply.text.size > 0 && memmem(reply.text.data, reply.text.size, text, strlen(text));
}

static bool finalize(struct world *world, unsigned index)
{
    for (unsigned polls = 0; polls < 300; polls++) {
        struct resp_value reply = cluster_call(&world->cluster, index, 0, "RF.FINALIZE");
        if (resp_is_simple(&reply, "OK")) {
            return true;
        }
        run_ms(world, 100);
    }
    return false;
}

/* Return whether all nodes that run have this level. */
static bool all_have(const struct world *world, uint8_t level)
{
    bool all = true;

    for (unsigned i = 0; i < HOSTS; i++) {
        const struct node *core = world->cluster.hosts[i].core;
        all = all && (core == NULL || core->topology.latest.feature_level == level);
    }
    return all;
}

static void expect_refused(struct world *world, unsigned index)
{
    restart(world, index, OLD);
    run_ms(world, 3000);
    ck_assert_ptr_null(world->cluster.hosts[index].core);
    ck_assert_ptr_nonnull(strstr(world->cluster.hosts[index].fatal, "requires feature level 4"));
}

TEST(a_new_cluster_has_the_level_that_all_its_founders_support)
{
    struct world world;

    begin(&world, 1, OLD);
    ck_assert(cluster_serves(&world.cluster, ROUTER) && all_have(&world, OLD));
    end(&world);

    begin(&world, 1, NEW);
    ck_assert(cluster_serves(&world.cluster, ROUTER) && all_have(&world, NEW));
    expect_refused(&world, 0);
    wipe(&world, 1);
    expect_refused(&world, 1);
    restart(&world, 0, NEW);
    restart(&world, 1, NEW);
    run_ms(&world, 10000);
    ck_assert(cluster_serves(&world.cluster, 1) && all_have(&world, NEW));
    end(&world);
}

TEST(the_handshake_has_room_for_all_common_options)
{
    static const char *const SETTINGS[][2] = {{"r", "2"},
                                              {"w", "2"},
                                              {"scope", "global"},
                                              {"sloppy-quorum", "no"},
                                              {"maxmemory", "1500000001"},
                                              {"maxmemory-policy", "volatile-random"}};
    struct cluster cluster;
    struct buf error;
    char key[32];

    buf_init(&error, SIZE_MAX);
    cluster_init(&cluster, 3);
    cluster_set_members(&cluster, 3);
    cluster.options->partitions = 4;
    for (unsigned database = 0; database < 16; database++) {
        for (size_t i = 0; i < ARRAY_COUNT(SETTINGS); i++) {
            snprintf(key, sizeof(key), "db.%u.%s", database, SETTINGS[i][0]);
            ck_assert_int_eq(options_set(cluster.options, key, SETTINGS[i][1], &error), OK);
        }
    }
    for (unsigned i = 0; i < 3; i++) {
        cluster_start(&cluster, i);
    }
    cluster_run(&cluster, 5 * NS_PER_SECOND);
    ck_assert(cluster_serves(&cluster, 0));
    cluster_release(&cluster);
    buf_release(&error);
}

TEST(the_flags_of_a_later_release_do_not_change_the_phase)
{
    ck_assert_int_eq(link_decode_status(0xfc | PHASE_EMPTY).phase, PHASE_EMPTY);
    ck_assert_int_eq(link_decode_status(0xfc | PHASE_STORED).phase, PHASE_STORED);
}

TEST(a_router_that_is_old_or_down_holds_the_level_back)
{
    struct world world;
    struct cluster *cluster = &world.cluster;

    begin(&world, 1, OLD);
    ck_assert(says(cluster_call(cluster, 0, 0, "RF.FINALIZE"), "waits for n4 (supports level 3):"));
    restart(&world, ROUTER, NEW);
    run_ms(&world, 5000);
    ck_assert(says(cluster_call(cluster, 0, 0, "RF.STATUS"), "is supported by all members"));
    /* The proposer checks again, because the command may have seen an earlier state. */
    ck_assert_int_eq(cluster_call(cluster, 0, 0, "RF.FINALIZE").type, RESP_NIL);
    cluster_kill(cluster, ROUTER, false /* power */);
    run_ms(&world, 5000);
    ck_assert(says(cluster_call(cluster, 0, 0, "RF.FINALIZE"), "waits for n4 (down):"));
    ck_assert(all_have(&world, OLD));
    restart(&world, ROUTER, NEW);
    run_ms(&world, 5000);
    ck_assert(finalize(&world, ROUTER) && all_have(&world, NEW));
    end(&world);
}

/* Begin the adoption, and run until host 1 has voted for it and has stored that vote. */
static void run_until_vote(struct world *world)
{
    const struct node *voter = world->cluster.hosts[1].core;

    ck_assert_int_eq(cluster_call(&world->cluster, 0, 0, "RF.FINALIZE").type, RESP_NIL);
    while (voter->paxos.acceptor.value.size == 0 || voter->paxos.replies_count > 0) {
        ck_assert(cluster_step(&world->cluster, 60 * NS_PER_SECOND));
    }
    ck_assert_uint_eq(voter->levels.required, OLD);
}

TEST(an_old_program_does_not_start_after_a_vote_for_the_level)
{
    struct world world;

    begin(&world, 1, OLD);
    restart(&world, ROUTER, NEW);
    run_ms(&world, 5000);
    run_until_vote(&world);
    for (unsigned i = 0; i < MEMBERS; i++) {
        cluster_kill(&world.cluster, i, true /* power */);
    }
    expect_refused(&world, 1);
    end(&world);
}

TEST(the_removal_of_a_lost_member_lets_the_adoption_end)
{
    struct world world;

    begin(&world, 1, OLD);
    restart(&world, ROUTER, NEW);
    run_ms(&world, 5000);
    run_until_vote(&world);
    cluster_kill(&world.cluster, ROUTER, true /* power */);
    run_ms(&world, 5000);
    ck_assert(says(cluster_call(&world.cluster, 0, 0, "RF.STATUS"), "and waits for n4 (down)\n"));
    ck_assert(all_have(&world, OLD));
    (void)cluster_call(&world.cluster, 0, 0, "RF.REMOVE n4");
    run_ms(&world, 5000);
    ck_assert(all_have(&world, NEW));
    end(&world);
}

/* It may have reported the level from a directory that it has lost, and would then store new data
 * in a directory that an old program opens. */
TEST(a_peer_requires_the_level_before_it_gets_the_configuration)
{
    struct world world;

    begin(&world, 1, OLD);
    restart(&world, ROUTER, NEW);
    run_ms(&world, 5000);
    feature_levels_require(&world.cluster.hosts[0].core->levels, NEW);
    run_ms(&world, 100);
    for (unsigned i = 0; i < MEMBERS; i++) {
        cluster_kill(&world.cluster, i, true /* power */);
    }
    expect_refused(&world, ROUTER);
    restart(&world, ROUTER, NEW);
    run_ms(&world, 100);
    ck_assert(all_have(&world, OLD));
    end(&world);
}

/* -- Stores from before the base level. */

static uint8_t stored_format(struct world *world, unsigned index)
{
    struct buf value;

    buf_init(&value, SIZE_MAX);
    ck_assert_int_eq(storage_get(world->cluster.hosts[index].directory.storage, STORAGE_META,
                                 BYTES_LITERAL("format"), STORAGE_TIER_ALL, &value),
                     OK);
    uint8_t format = value.data[0];
    buf_release(&value);
    return format;
}

/* Leave three stopped nodes with the stores of release 2.0. */
static void begin_with_old_stores(struct world *world)
{
    struct cluster *cluster = &world->cluster;
    const uint8_t format = NODE_FORMAT_FIRST;

    *world = (struct world){0};
    cluster_init(cluster, HOSTS);
    cluster_set_members(cluster, 3);
    cluster->options->partitions = 4;
    cluster->begins_as_2_0 = true;
    for (unsigned i = 0; i < 3; i++) {
        restart(world, i, NEW);
    }
    run_ms(world, 2000);
    cluster->begins_as_2_0 = false;
    ck_assert(says(cluster_call(cluster, 0, 0, "SET key kept"), "OK"));
    for (unsigned i = 0; i < 3; i++) {
        struct storage *storage = cluster->hosts[i].directory.storage;
        cluster_kill(cluster, i, false /* power */);
        memory_reopen(storage);
        storage_put(storage, STORAGE_META, BYTES_LITERAL("format"), (struct bytes){&format, 1});
        ck_assert_int_eq(storage_commit(storage), OK);
        ck_assert_int_eq(storage_sync(storage), OK);
        (void)memory_crash(storage, MEMORY_CRASH_PROCESS, 0 /* random */);
    }
}

/* Start a node that announces the level of release 2.2, and so stops if it is refused. */
static void start_as_2_2(struct world *world, unsigned index)
{
    restart(world, index, NEW);
    world->cluster.hosts[index].core->levels.supported = FEATURE_LEVEL_BASE - 1;
}

TEST(an_old_store_is_raised_only_when_a_majority_supports_the_base_level)
{
    struct world world;
    struct cluster *cluster = &world.cluster;

    begin_with_old_stores(&world);
    restart(&world, 0, NEW);
    start_as_2_2(&world, 1);
    start_as_2_2(&world, 2);
    run_ms(&world, 10000);
    ck_assert(!cluster_serves(cluster, 0));
    ck_assert_uint_eq(stored_format(&world, 0), NODE_FORMAT_FIRST);
    ck_assert(cluster->hosts[1].core != NULL && cluster->hosts[2].core != NULL);

    restart(&world, 1, NEW);
    run_ms(&world, 20000);
    for (unsigned i = 0; i < 2; i++) {
        ck_assert(says(cluster_call(cluster, i, 0, "GET key"), "kept"));
        ck_assert_uint_eq(stored_format(&world, i), NODE_FORMAT_FIRST + FEATURE_LEVEL_BASE);
    }
    ck_assert_ptr_nonnull(strstr(cluster->hosts[2].fatal, "requires feature level 3"));
    end(&world);
}

TEST(a_cluster_with_old_stores_has_the_base_level_until_it_is_finalized)
{
    struct world world;
    struct cluster *cluster = &world.cluster;

    begin_with_old_stores(&world);
    for (unsigned i = 0; i < 3; i++) {
        restart(&world, i, NEW);
    }
    run_ms(&world, 5000);
    ck_assert(all_have(&world, 0));
    ck_assert(says(cluster_call(cluster, 0, 0, "RF.STATUS"), "feature_level:3\n"));
    ck_assert(says(cluster_call(cluster, 0, 0, "RF.STATUS JSON"), "\"feature_level\":3,"));
    ck_assert(says(cluster_call(cluster, 0, 0, "INFO ringfort"), "feature_level:3\r"));
    ck_assert(says(cluster_call(cluster, 0, 0, "RF.JOIN n4 h:1 r 1 LEVEL 2"), "does not support"));
    ck_assert(says(cluster_call(cluster, 0, 0, "RF.JOIN n4 h:1 r 1 LEVEL 3 PLAN"), "copies"));
    ck_assert(finalize(&world, 0) && all_have(&world, NEW));
    end(&world);
}

/* -- Random runs. */

/* Ask for the admission of the joiner with a program, and start it if the members have agreed. */
static void poll_join(struct world *world, unsigned via, uint8_t program)
{
    struct host *host = &world->cluster.hosts[JOINER];
    struct resp_value reply = cluster_call(&world->cluster, via, 0, "RF.JOIN %s %s \"\" 1 LEVEL %u",
                                           host->name, host->address, program);
    struct configuration admission;

    if (reply.type != RESP_BULK) {
        return;
    }
    ck_assert_int_eq(configuration_decode(reply.text, &admission), OK);
    if (admission.required_level > program) {
        world->violation = "an old program is admitted";
    }
    configuration_release(&admission);
    buf_put_bytes(&host->admission, reply.text);
    host->is_initial = false;
    restart(world, JOINER, program);
}

static bool is_any_proposing(const struct cluster *cluster)
{
    bool any = false;

    for (unsigned i = 0; i < HOSTS; i++) {
        any = any || (cluster->hosts[i].core != NULL &&
                      paxos_is_proposing(&cluster->hosts[i].core->paxos));
    }
    return any;
}

static void random_step(struct world *world, uint8_t joiner_program)
{
    struct cluster *cluster = &world->cluster;
    unsigned index = (unsigned)prng_below(&world->prng, HOSTS);
    unsigned action = (unsigned)prng_below(&world->prng, 12);
    bool is_admitted = cluster->hosts[JOINER].admission.size > 0;
    bool serves =
        cluster_serves(cluster, index) && cluster->hosts[index].paused_until_ns <= cluster->now_ns;

    if (index == JOINER && !is_admitted) {
        return;
    }
    if (action < 5 && serves) {
        (void)cluster_call(cluster, index, 0, "RF.FINALIZE");
    } else if (action == 5 && serves && !is_admitted) {
        poll_join(world, index, joiner_program);
    } else if (action == 6) {
        restart(world, index, prng_chance(&world->prng, 2) ? OLD : NEW);
    } else if (action == 7 && !world->is_wiped[ROUTER]) {
        wipe(world, ROUTER);
        restart(world, ROUTER, OLD);
    } else if (action == 8 && prng_chance(&world->prng, 2)) {
        cluster_kill(cluster, index, true /* power */);
    } else if (action == 8) {
        cluster_reset(cluster, index, (index + 1) % HOSTS);
    } else if (action > 8 &&
               (cluster->hosts[index].core == NULL || cluster->hosts[index].feature_level == OLD)) {
        restart(world, index, NEW);
    }
    /* A ballot is short, so the next fault often comes at once when one begins. */
    bool was_proposing = is_any_proposing(cluster);
    for (uint64_t events = prng_below(&world->prng, 150); events > 0; events--) {
        (void)cluster_step(cluster, UINT64_MAX);
        if (!was_proposing && is_any_proposing(cluster) && prng_chance(&world->prng, 4)) {
            break;
        }
    }
}

/* Return the violation of one run, or NULL. */
static const char *random_run(uint64_t seed)
{
    struct world world;
    struct host *hosts;

    begin(&world, seed, OLD);
    hosts = world.cluster.hosts;
    restart(&world, ROUTER, NEW);
    run_ms(&world, 2000);
    uint8_t joiner_program = prng_chance(&world.prng, 2) ? OLD : NEW;
    for (unsigned i = 0; i < 40 && world.violation == NULL; i++) {
        random_step(&world, joiner_program);
    }
    /* Once all have the new program, the level is adopted. An earlier request may still admit the
     * joiner. */
    for (unsigned round = 0; round < 30 && world.violation == NULL; round++) {
        for (unsigned i = 0; i < HOSTS; i++) {
            if ((i != JOINER || hosts[i].admission.size > 0) &&
                (hosts[i].core == NULL || hosts[i].feature_level == OLD)) {
                restart(&world, i, NEW);
            }
        }
        run_ms(&world, 100);
        if (hosts[JOINER].admission.size == 0 && cluster_serves(&world.cluster, 0)) {
            poll_join(&world, 0, NEW);
        }
    }
    if (world.violation == NULL && !(finalize(&world, 0) && all_have(&world, NEW))) {
        world.violation = "the level is not adopted in the end";
    }
    cluster_release(&world.cluster);
    return world.violation;
}

TEST(no_old_program_takes_part_after_the_adoption)
{
    const char *seeds = getenv("SEEDS");

    for (uint64_t seed = 1; seed <= (seeds != NULL ? strtoull(seeds, NULL, 10) : SEEDS); seed++) {
        const char *violation = random_run(seed);
        ck_assert_msg(violation == NULL, "seed %llu: %s", (unsigned long long)seed, violation);
    }
}

TEST(the_random_runs_kill_every_mutant)
{
    static const enum mutant MUTANTS[] = {
#define X(name, guarantee, guard) MUTANT_##name,
        MUTANT_LEVEL_LIST(X)
#undef X
    };

    for (size_t i = 0; i < ARRAY_COUNT(MUTANTS); i++) {
        const char *violation = NULL;
        mutant_on = MUTANTS[i];
        for (uint64_t seed = 1; seed <= MUTANT_SEEDS && violation == NULL; seed++) {
            violation = random_run(seed);
        }
        ck_assert_msg(violation != NULL, "mutant %zu has survived", i);
    }
    mutant_on = MUTANT_none;
}

UNIT_MAIN(a_new_cluster_has_the_level_that_all_its_founders_support,
          the_handshake_has_room_for_all_common_options,
          the_flags_of_a_later_release_do_not_change_the_phase,
          a_router_that_is_old_or_down_holds_the_level_back,
          an_old_program_does_not_start_after_a_vote_for_the_level,
          the_removal_of_a_lost_member_lets_the_adoption_end,
          a_peer_requires_the_level_before_it_gets_the_configuration,
          an_old_store_is_raised_only_when_a_majority_supports_the_base_level,
          a_cluster_with_old_stores_has_the_base_level_until_it_is_finalized,
          no_old_program_takes_part_after_the_adoption, the_random_runs_kill_every_mutant)
