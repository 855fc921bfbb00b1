/* tests/sim/gossip/report.c - measures gossip alone in large clusters (ringfort-gossip).
 *
 *     ringfort-gossip [--members N,...] [--seed S] [--calm SECONDS] [--split SECONDS]
 *
 * For each cluster size, the program prints the rounds until a killed member is suspected, declared
 * dead and known dead to all. It also prints the idle traffic per member, the false deaths and the
 * time to recover from a split. A plot compares the rounds with the SWIM and Lifeguard papers. The
 * exit status is 1 after a false death or a failure to converge, and 2 for a usage error. */
#include "gossip/timing.h"
#include "tests/lib/harnesses/gossip_world.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { SIZES_MAX = 16, KILLS = 5, PLOT_WIDTH = 80 };

static const double SUSPECTED = 2.58; /* SWIM: e / (e - 1) rounds, plus the failed probe. */

struct arguments {
    unsigned sizes[SIZES_MAX], sizes_count;
    uint64_t seed;
    unsigned calm_s;  /* Duration of the fault-free measurement. */
    unsigned split_s; /* Duration of the split; 0 picks up to an hour, by cluster size. */
};

struct line {
    unsigned members;
    double shortest; /* Expected rounds until a death is declared, with four timely reports. */
    double suspected, dead, known;  /* Mean rounds after a kill. */
    double messages_s, bytes_s;     /* Sent per member and second. */
    uint64_t periods, false_deaths; /* Fault-free probe periods; live members declared dead. */
    unsigned split_s;
    double healed_s; /* Negative if the split never healed. */
    double cpu_s;
};

static double rounds(uint64_t from_ns, uint64_t to_ns)
{
    return (double)(to_ns - from_ns) / GOSSIP_MS / GOSSIP_PROBE_MS;
}

static bool everybody_knows(const struct gossip_world *world)
{
    for (uint16_t i = 0; i < world->count; i++) {
        if (world->nodes[i].gossip != NULL &&
            gossip_world_state(world, i, world->watched) != RUMOR_DEAD) {
            return false;
        }
    }
    return true;
}

/* Measure the traffic of a cluster without faults. */
static void measure_calm(struct gossip_world *world, struct line *line, unsigned calm_s)
{
    uint64_t sent = world->sent;
    uint64_t bytes = world->bytes;
    double member_seconds = (double)world->count * calm_s;

    gossip_world_run(world, calm_s * 1000ULL);
    line->messages_s = (double)(world->sent - sent) / member_seconds;
    line->bytes_s = (double)(world->bytes - bytes) / member_seconds;
    line->periods = (uint64_t)world->count * (world->now_ns / GOSSIP_MS / GOSSIP_PROBE_MS);
}

static void measure_deaths(struct gossip_world *world, struct line *line)
{
    for (unsigned i = 0; i < KILLS; i++) {
        uint16_t victim = (uint16_t)prng_below(&world->prng, world->count);
        uint64_t killed_ns = world->now_ns;
        gossip_world_kill(world, victim);
        gossip_world_watch(world, victim);
        uint64_t took_ms = gossip_world_until(world, 120000, everybody_knows);
        if (took_ms == UINT64_MAX) {
            line->known = 1e9;
            return;
        }
        line->suspected += rounds(killed_ns, world->suspected_ns) / KILLS;
        line->dead += rounds(killed_ns, world->dead_ns) / KILLS;
        line->known += (double)took_ms / GOSSIP_PROBE_MS / KILLS;
        gossip_world_start(world, victim);
        gossip_world_run(world, 20000);
    }
}

static void measure_split(struct gossip_world *world, struct line *line, unsigned split_s)
{
    for (uint16_t i = 0; i < world->count / 2; i++) {
        world->nodes[i].side = 1;
    }
    gossip_world_run(world, split_s * 1000ULL);
    for (uint16_t i = 0; i < world->count; i++) {
        world->nodes[i].side = 0;
    }
    uint64_t took_ms = gossip_world_until(world, 300000, gossip_world_knows_living);
    line->split_s = split_s;
    line->healed_s = took_ms == UINT64_MAX ? -1 : (double)took_ms / 1000;
}

static void measure(uint16_t members, const struct arguments *arguments, struct line *line)
{
    clock_t begin = clock();
    struct gossip_world world;
    /* An hour with 1,000 members is 30 million messages. */
    unsigned split_s = arguments->split_s > 0 ? arguments->split_s : MIN(3600U, 400000U / members);

    gossip_world_init(&world, members, arguments->seed);
    world.pushes = true;
    gossip_world_start_all(&world);
    gossip_world_run(&world, 60000);
    measure_calm(&world, line, arguments->calm_s);
    measure_deaths(&world, line);
    line->false_deaths = world.false_deaths;
    measure_split(&world, line, split_s);
    gossip_world_release(&world);
    line->cpu_s = (double)(clock() - begin) / CLOCKS_PER_SEC;
}

static bool is_as_promised(const struct line *line)
{
    return line->false_deaths == 0 && line->known < 1000 && line->healed_s >= 0;
}

static struct line report(uint16_t members, const struct arguments *arguments)
{
    struct line line = {.members = members};

    measure(members, arguments, &line);
    /* A failed probe takes a whole period, and four reports give the shortest suspicion timeout. */
    line.shortest =
        SUSPECTED + (double)timing_suspicion_ms(GOSSIP_PROBE_MS, members, 4) / GOSSIP_PROBE_MS;
    printf("%7u %10.1f %6.1f %6.1f %8.1f %8.1f %10.0f %12llu %7llu %7u %8.1f %7.1f\n", members,
           line.suspected, line.dead, line.shortest, line.known, line.messages_s, line.bytes_s,
           (unsigned long long)line.periods, (unsigned long long)line.false_deaths, line.split_s,
           line.healed_s, line.cpu_s);
    (void)fflush(stdout);
    return line;
}

static void mark(char *row, double at, double scale, char packet)
{
    row[MIN((size_t)(at * scale), (size_t)PLOT_WIDTH - 1)] = packet;
}

/* Plot the measured rounds, with the expected rounds on the line below. */
static void plot(const struct line *lines, unsigned count)
{
    double most = 1;

    for (unsigned i = 0; i < count; i++) {
        most = MAX(most, MAX(lines[i].known, lines[i].shortest));
    }
    double scale = (PLOT_WIDTH - 1) / most;
    printf("\nRounds after a kill: s suspected, d dead, a known by all. Dotted lines show the "
           "expected values.\n\n%7s  0%*.0f\n",
           "members", PLOT_WIDTH - 1, most);
    for (unsigned i = 0; i < count; i++) {
        char measured[PLOT_WIDTH + 1] = {0}, expected[PLOT_WIDTH + 1] = {0};
        memset(measured, ' ', PLOT_WIDTH);
        memset(expected, '.', PLOT_WIDTH);
        mark(measured, lines[i].known, scale, 'a');
        mark(measured, lines[i].dead, scale, 'd');
        mark(measured, lines[i].suspected, scale, 's');
        mark(expected, lines[i].shortest, scale, 'd');
        mark(expected, SUSPECTED, scale, 's');
        printf("%7u %s\n%7s %s\n", lines[i].members, measured, "", expected);
    }
}

/* -- The command line. */

static bool parse_sizes(const char *text, struct arguments *out)
{
    char *end = NULL;

    out->sizes_count = 0;
    for (const char *at = text; out->sizes_count < SIZES_MAX; at = end + 1) {
        unsigned long size = strtoul(at, &end, 10);
        if (end == at || size < 3 || size > 20000) {
            return false;
        }
        out->sizes[out->sizes_count++] = (unsigned)size;
        if (*end != ',') {
            return *end == '\0';
        }
    }
    return false;
}

static bool parse(int count, char **words, struct arguments *out)
{
    *out =
        (struct arguments){.sizes = {100, 1000, 4000}, .sizes_count = 3, .seed = 1, .calm_s = 40};
    for (int i = 1; i < count; i += 2) {
        char *end = NULL;
        if (i + 1 == count) {
            return false;
        }
        uint64_t number = strtoull(words[i + 1], &end, 10);
        bool is_number = end != words[i + 1] && *end == '\0';
        if (strcmp(words[i], "--members") == 0 && parse_sizes(words[i + 1], out)) {
            continue;
        }
        if (strcmp(words[i], "--seed") == 0 && is_number) {
            out->seed = number;
        } else if (strcmp(words[i], "--calm") == 0 && is_number && number > 0 && number <= 86400) {
            out->calm_s = (unsigned)number;
        } else if (strcmp(words[i], "--split") == 0 && is_number && number <= 86400) {
            out->split_s = (unsigned)number;
        } else {
            return false;
        }
    }
    return true;
}

int main(int argc, char **argv)
{
    struct arguments arguments;
    bool holds = true;

    if (!parse(argc, argv, &arguments)) {
        fprintf(stderr,
                "usage: %s [--members N,... (3..20000)] [--seed S] [--calm SECONDS] [--split "
                "SECONDS]\n",
                argv[0]);
        return 2;
    }
    printf(
        "A round is %d ms. A killed member should be suspected after 2.6 rounds (SWIM), declared\n"
        "dead as in column (best) (Lifeguard), and known dead to all O(log n) rounds later.\n\n",
        GOSSIP_PROBE_MS);
    printf("%7s %10s %6s %6s %8s %8s %10s %12s %7s %7s %8s %7s\n", "members", "suspected", "dead",
           "(best)", "by all", "msg/s", "bytes/s", "periods", "false", "split s", "healed s",
           "CPU s");
    struct line lines[SIZES_MAX];
    uint64_t periods = 0, deaths = 0;
    for (unsigned i = 0; i < arguments.sizes_count; i++) {
        lines[i] = report((uint16_t)arguments.sizes[i], &arguments);
        holds = is_as_promised(&lines[i]) && holds;
        periods += lines[i].periods;
        deaths += lines[i].false_deaths;
    }
    printf("\n%llu fault-free probe periods, %llu false deaths\n", (unsigned long long)periods,
           (unsigned long long)deaths);
    plot(lines, arguments.sizes_count);
    return holds ? 0 : 1;
}
