/* tests/unit/quorum/txn/test_txn_resolve.c - what the commit of an intent sends to the replicas. */
#include "tests/lib/harnesses/txn_cluster.h"
#include "tests/lib/unit.h"
#include "tests/unit/quorum/txn/steps.h"

static const char VALUE[] = "a value that is long enough to be left out of the commit";

static unsigned values_count[3]; /* The copies of the value that each node has received. */

/* Node C misses the intent. */
static enum fate count_values(const struct txn_cluster *cluster, const struct envelope *envelope)
{
    const struct message *message = envelope->message;

    (void)cluster;
    if (message->type != MESSAGE_WRITE || is_about_decision(envelope)) {
        return FATE_DELIVER;
    }
    if (message->write.versions->kind == VERSION_INTENT && envelope->to == C) {
        return FATE_DROP;
    }
    values_count[envelope->to] += message->write.versions->payload.size >= strlen(VALUE);
    return FATE_DELIVER;
}

TEST(a_value_reaches_each_replica_once_even_if_it_has_missed_the_intent)
{
    struct txn_cluster *cluster = txn_cluster_new(3, 3, 2, 2);

    txn_cluster_filter(cluster, count_values);
    ck_assert(update(cluster, A, "x", VALUE)->ok);
    txn_cluster_run(cluster, 10);
    for (uint16_t node = B; node <= C; node++) {
        ck_assert(shows(peek(cluster, node, "x"), VALUE));
        ck_assert_uint_eq(values_count[node], 1);
    }
    txn_cluster_free(cluster);
}

UNIT_MAIN(a_value_reaches_each_replica_once_even_if_it_has_missed_the_intent)
