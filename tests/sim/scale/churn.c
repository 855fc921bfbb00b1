#include "tests/sim/scale/churn.h"

#include "base/prng.h"
#include "base/time_units.h"
#include "keyspace/membership.h"
#include "node/wiring.h"
#include "tests/sim/scale/scale.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

enum {
    MEMBERS = 5,
    HOSTS = MEMBERS + 2,
    NO_HOST = HOSTS,
    KEYS = 8,
    QUORUM_DATABASE = 1, /* INCR uses replicated counters here, and transactions in database 0. */
    POLL_MS = 50,
    POLLS_MAX = 1200,
    PROGRESS_S = 10,
};

struct churn {
    struct cluster cluster;
    struct prng prng;
    bool is_member[HOSTS];
    uint32_t epochs[HOSTS];    /* The number of disks that each member has lost. */
    unsigned cut, cut_partner; /* Host `cut` reaches only `cut_partner`. NO_HOST: none. */
    unsigned round, names_reused, returns;
    int64_t writes[KEYS];
    char failure[768]; /* The first failed check, or "". */
};

PRINTF_LIKE(3, 4) static void check(struct churn *churn, bool holds, const char *format, ...)
{
    va_list arguments;

    if (!holds && churn->failure[0] == '\0') {
        va_start(arguments, format);
        (void)vsnprintf(churn->failure, sizeof(churn->failure), format, arguments);
        va_end(arguments);
    }
}

static bool chance(struct churn *churn, uint64_t one_in)
{
    return prng_chance(&churn->prng, one_in);
}

/* Return a random host other than `except` that is, or is not, a member. */
static unsigned pick(struct churn *churn, bool is_member, unsigned except)
{
    for (;;) {
        unsigned index = (unsigned)prng_below(&churn->prng, HOSTS);
        if (churn->is_member[index] == is_member && index != except) {
            return index;
        }
    }
}

static struct route route(struct cluster *cluster, unsigned from, unsigned to)
{
    const struct churn *churn = CONTAINER_OF(cluster, struct churn, cluster);
    bool is_cut = (from == churn->cut && to != churn->cut_partner) ||
                  (to == churn->cut && from != churn->cut_partner);

    return (struct route){.delay_ns = cluster->network_ns, .is_cut = is_cut};
}

/* Let time pass. Return whether to go on waiting for `what`. */
static bool keep_waiting(struct churn *churn, unsigned *polls, const char *what)
{
    cluster_run(&churn->cluster, POLL_MS * NS_PER_MS);
    for (unsigned i = 0; i < HOSTS; i++) {
        const struct host *host = &churn->cluster.hosts[i];
        check(churn, !churn->is_member[i] || host->fatal[0] == '\0', "%s stopped: %s", host->name,
              host->fatal);
    }
    check(churn, ++*polls < POLLS_MAX, "timed out waiting for %s", what);
    return churn->failure[0] == '\0';
}

/* Return whether a member serves, is connected to all others, and knows of no pending change. */
static bool is_settled(const struct churn *churn, unsigned index)
{
    const struct node *core = churn->cluster.hosts[index].core;
    unsigned active = 0, members = 0;

    if (!cluster_serves(&churn->cluster, index) || !topology_is_effective(&core->topology)) {
        return false;
    }
    const struct configuration *latest = &core->topology.latest;
    for (uint16_t i = 0; i < latest->members_count; i++) {
        active += latest->members[i].status == MEMBER_ACTIVE && link_is_up(&core->links, i) &&
                  latest->members[i].epoch == keyspace_store_epoch(core->env.keyspace, i);
    }
    for (unsigned i = 0; i < HOSTS; i++) {
        members += churn->is_member[i];
    }
    return active == members && latest->copies + change_moving(latest) == 0;
}

static void settle(struct churn *churn)
{
    for (unsigned i = 0, polls = 0; i < HOSTS;) {
        if (!churn->is_member[i] || is_settled(churn, i)) {
            i++;
        } else if (keep_waiting(churn, &polls, "the cluster to settle")) {
            i = 0;
        } else {
            return;
        }
    }
    for (unsigned i = 0; i < HOSTS; i++) {
        const struct host *host = &churn->cluster.hosts[i];
        if (churn->is_member[i]) {
            check(churn, host->core->durability.marker.epoch == churn->epochs[i],
                  "%s was made to rebuild although it had lost nothing", host->name);
            check(churn, host->core->members.count <= MEMBERS + CONFIGURATION_FORMER_MAX,
                  "the member table has %u entries", host->core->members.count);
        }
    }
}

/* -- Data. */

static void expect_number(struct churn *churn, struct resp_value reply, int64_t expected,
                          const char *what)
{
    int64_t number = reply.integer;
    bool is_number = reply.type == RESP_INTEGER || reply.type == RESP_NIL ||
                     (reply.type == RESP_BULK && bytes_to_i64(reply.text, &number));

    if (reply.type == RESP_NIL) {
        number = 0;
    }
    check(churn, is_number && number == expected, "%s is %lld '%.*s', expected %lld", what,
          (long long)number, (int)reply.text.size,
          reply.text.size > 0 ? (const char *)reply.text.data : "", (long long)expected);
}

/* Write each key through a random member, and check its earlier writes. */
static void write_keys(struct churn *churn)
{
    struct cluster *cluster = &churn->cluster;

    for (unsigned key = 0; key < KEYS && churn->failure[0] == '\0'; key++) {
        unsigned via = pick(churn, true, NO_HOST);
        long long count = ++churn->writes[key];
        expect_number(churn, cluster_call(cluster, via, 0, "GET s%u", key), count - 1, "a string");
        struct resp_value reply = cluster_call(cluster, via, 0, "SET s%u %lld", key, count);
        check(churn, resp_is_simple(&reply, "OK"), "SET failed");
        expect_number(churn, cluster_call(cluster, via, 0, "INCR t%u", key), count,
                      "a transactional counter");
        expect_number(churn, cluster_call(cluster, via, QUORUM_DATABASE, "INCR c%u", key), count,
                      "a replicated counter");
    }
}

/* -- Changes and faults. */

static void restart(struct churn *churn, unsigned index)
{
    cluster_kill(&churn->cluster, index, false /* power */);
    cluster_start(&churn->cluster, index);
    settle(churn);
}

/* Do what `ringfort join` does with an empty directory, through a member other than `except`. */
static void join(struct churn *churn, unsigned index, unsigned except)
{
    struct cluster *cluster = &churn->cluster;
    struct host *host = &cluster->hosts[index];
    unsigned via = pick(churn, true, except), polls = 0;
    struct resp_value reply;

    storage_close(cluster_take_directory(cluster, index).storage);
    do {
        reply = cluster_call(cluster, via, 0, "RF.JOIN %s %s \"\" 1 LEVEL %u", host->name,
                             host->address, host->feature_level);
    } while (reply.type != RESP_BULK && keep_waiting(churn, &polls, "a join"));
    if (reply.type != RESP_BULK) {
        return;
    }
    buf_clear(&host->admission);
    buf_put_bytes(&host->admission, reply.text);
    host->is_initial = false;
    cluster_start(cluster, index);
    churn->is_member[index] = true;
}

static void lose_disk(struct churn *churn, unsigned index)
{
    cluster_kill(&churn->cluster, index, false /* power */);
    join(churn, index, index);
    churn->epochs[index]++;
    settle(churn);
}

/* Make a member leave, or kill and remove it. */
static void take_out(struct churn *churn, unsigned index)
{
    struct cluster *cluster = &churn->cluster;
    unsigned via = pick(churn, true, index), polls = 0;
    bool dies = chance(churn, 2);
    struct resp_value reply;

    churn->is_member[index] = false;
    if (dies) {
        cluster_kill(cluster, index, false /* power */);
    }
    do {
        reply = cluster_call(cluster, via, 0, "%s %s", dies ? "RF.REMOVE" : "RF.LEAVE",
                             cluster->hosts[index].name);
    } while (!resp_is_simple(&reply, "OK") && keep_waiting(churn, &polls, "a removal"));
    settle(churn);
}

/* Start the process of a former member, unless it still runs, and check that it stops. */
static void return_former(struct churn *churn, unsigned index)
{
    const struct host *host = &churn->cluster.hosts[index];
    bool has_restarted = host->core == NULL;
    unsigned polls = 0;

    if (has_restarted) {
        cluster_start(&churn->cluster, index);
        churn->returns++;
    }
    while (host->core != NULL && keep_waiting(churn, &polls, "a former member to stop")) {
    }
    check(churn, !has_restarted || strstr(host->fatal, "has left this cluster") != NULL,
          "the former %s stopped with '%s'", host->name, host->fatal);
}

/* Move the directory and the name of a former member to another idle host. */
static void move_former(struct churn *churn, unsigned from, unsigned to)
{
    struct cluster *cluster = &churn->cluster;

    cluster_kill(cluster, from, false /* power */);
    storage_close(cluster->hosts[to].directory.storage);
    cluster->hosts[to].directory = cluster_take_directory(cluster, from);
    memcpy(cluster->hosts[to].name, cluster->hosts[from].name, sizeof(cluster->hosts[to].name));
    cluster->hosts[to].is_initial = false;
}

/* Admit an empty node. A member may miss that, and meet the new node before any other. */
static void bring_in(struct churn *churn, unsigned index)
{
    struct cluster *cluster = &churn->cluster;
    unsigned absent = chance(churn, 2) ? pick(churn, true, NO_HOST) : NO_HOST, polls = 0;

    if (absent != NO_HOST) {
        cluster_kill(cluster, absent, false /* power */);
    }
    join(churn, index, absent);
    churn->epochs[index] = 0;
    if (absent != NO_HOST) {
        churn->cut = absent;
        churn->cut_partner = index;
        cluster_start(cluster, absent);
        while (polls < 3000 / POLL_MS && keep_waiting(churn, &polls, "the network to heal")) {
        }
        churn->cut = NO_HOST;
    }
    settle(churn);
}

static void run_round(struct churn *churn)
{
    struct host *hosts = churn->cluster.hosts;
    unsigned old = pick(churn, true, NO_HOST), spare = pick(churn, false, NO_HOST), new = spare;
    bool same_name = chance(churn, 2);

    if (chance(churn, 3)) {
        lose_disk(churn, old); /* Its index now has a higher store epoch and boot count. */
    }
    take_out(churn, old);
    write_keys(churn);
    if (churn->failure[0] != '\0') {
        return;
    }
    if (chance(churn, 2)) {
        move_former(churn, old, spare); /* The new node gets the old address. */
        new = old;
        old = spare;
    }
    memcpy(hosts[new].name, hosts[old].name, sizeof(hosts[new].name));
    if (!same_name) {
        (void)snprintf(hosts[new].name, sizeof(hosts[new].name), "m%u", churn->round);
    }
    churn->names_reused += same_name;
    bring_in(churn, new);
    return_former(churn, old);
    settle(churn);
    if (chance(churn, 2)) {
        restart(churn, pick(churn, true, NO_HOST));
    }
    write_keys(churn);
}

static void report(const struct churn *churn)
{
    const struct node *core = NULL;

    for (unsigned i = 0; i < HOSTS; i++) {
        if (churn->is_member[i]) {
            core = churn->cluster.hosts[i].core;
        }
    }
    ASSERT(core != NULL);
    printf("%u joins, %u under a former name; %u former directories refused; configuration %llu "
           "has %u entries and %zu bytes\n",
           churn->round, churn->names_reused, churn->returns,
           (unsigned long long)core->topology.latest.number, core->members.count,
           core->topology.encoded.size);
    (void)fflush(stdout);
}

bool churn_run(const struct churn_options *options)
{
    struct churn churn = {.cut = NO_HOST};
    struct cluster *cluster = &churn.cluster;
    uint64_t reported_ns = clock_ns(CLOCK_MONOTONIC);

    prng_init(&churn.prng, options->seed);
    scale_init(cluster, HOSTS, MEMBERS);
    cluster->seed = options->seed;
    cluster->hooks.route = route;
    cluster->verbose = options->verbose;
    cluster->options->partitions = 8;
    cluster->options->databases[QUORUM_DATABASE].consistency_set = true;
    cluster->options->databases[QUORUM_DATABASE].consistency = CONSISTENCY_QUORUM;
    for (unsigned i = 0; i < MEMBERS; i++) {
        churn.is_member[i] = true;
        cluster_start(cluster, i);
    }
    settle(&churn);
    while (churn.round < options->joins && churn.failure[0] == '\0' &&
           clock_ns(CLOCK_MONOTONIC) < options->deadline_ns) {
        run_round(&churn);
        churn.round++;
        if (churn.failure[0] == '\0' &&
            clock_ns(CLOCK_MONOTONIC) > reported_ns + PROGRESS_S * NS_PER_SECOND) {
            reported_ns = clock_ns(CLOCK_MONOTONIC);
            report(&churn);
        }
    }
    if (churn.failure[0] == '\0') {
        report(&churn);
    } else {
        printf("SEED=%llu, join %u: %s\n", (unsigned long long)options->seed, churn.round,
               churn.failure);
    }
    cluster_release(cluster);
    return churn.failure[0] == '\0';
}
