/* tests/sim/gossip/mutants.c - mutation test of the failure detector (ringfort-gossip-mutants).
 *
 * Each gossip mutant must fail one named test of test_gossip. The exit status is 0 if all do. */
#include "base/mutant.h"
#include "tests/lib/unit.h"
#include "tests/mutants/list.h"

#include <string.h>

enum mutant mutant_on;

static bool passes(const TTest *test)
{
    Suite *suite = suite_create("test");
    TCase *one = tcase_create("test");

    tcase_set_timeout(one, UNIT_TIMEOUT_S);
    tcase_add_test(one, test);
    suite_add_tcase(suite, one);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_SILENT);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0;
}

/* Replace the unit test's main function with a lookup of tests by name. */
#undef UNIT_MAIN
#define UNIT_MAIN(...)                                                                             \
    static const TTest *find_test(const char *name)                                                \
    {                                                                                              \
        const TTest *const tests[] = {__VA_ARGS__};                                                \
        for (size_t i = 0; i < ARRAY_COUNT(tests); i++) {                                          \
            if (strcmp(tests[i]->name, name) == 0) {                                               \
                return tests[i];                                                                   \
            }                                                                                      \
        }                                                                                          \
        return NULL;                                                                               \
    }
#include "tests/unit/gossip/test_gossip.c"

static const struct {
    enum mutant mutant;
    const char *name, *test;
} MUTANTS[] = {
#define MUTANT_AGAINST(name, test) {MUTANT_##name, #name, #test}
    MUTANT_AGAINST(gossip_single_report, one_accuser_never_kills_among_three_members),
    MUTANT_AGAINST(gossip_no_indirect, a_cut_between_two_members_is_bridged_by_others),
    MUTANT_AGAINST(gossip_no_refutation, a_paused_node_accuses_no_member_and_refutes_at_once),
    MUTANT_AGAINST(gossip_no_buddy, a_paused_node_accuses_no_member_and_refutes_at_once),
    MUTANT_AGAINST(gossip_old_incarnation, a_loss_of_a_tenth_of_all_messages_kills_nobody),
    MUTANT_AGAINST(gossip_no_retransmit, all_learn_of_a_death_and_nobody_else_dies),
    MUTANT_AGAINST(gossip_dead_not_probed, gossip_recovers_after_a_network_partition),
    MUTANT_AGAINST(gossip_pause_ignored, a_paused_node_accuses_no_member_and_refutes_at_once),
    MUTANT_AGAINST(gossip_health_ignored, a_slow_node_gives_the_others_more_time),
    MUTANT_AGAINST(gossip_any_cluster, other_clusters_are_ignored),
    MUTANT_AGAINST(gossip_replay, replayed_datagrams_change_nothing),
    MUTANT_AGAINST(gossip_address_not_relayed, an_indirect_probe_reports_a_members_new_address),
};

#define X(name, guarantee, guard) +1
static_assert(ARRAY_COUNT(MUTANTS) == 0 MUTANT_GOSSIP_LIST(X), "every gossip mutant needs a test");
#undef X

int main(void)
{
    unsigned killed = 0;

    for (size_t i = 0; i < ARRAY_COUNT(MUTANTS); i++) {
        const TTest *test = find_test(MUTANTS[i].test);
        ASSERT(test != NULL);
        mutant_on = MUTANTS[i].mutant;
        bool detected = !passes(test);
        printf("%-28s %s %s\n", MUTANTS[i].name, detected ? "killed by" : "SURVIVED",
               MUTANTS[i].test);
        (void)fflush(stdout);
        killed += detected;
    }
    printf("COUNT gossip_mutants_killed %u\n", killed);
    return killed == ARRAY_COUNT(MUTANTS) ? 0 : 1;
}
