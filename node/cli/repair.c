/* node/cli/repair.c - begin, then ask how far it is until it has ended. */
#include "node/cli/repair.h"

#include "node/cli/status.h"
#include "node/config/options.h"
#include "ring/slot.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { POLL_MS = 200, UNKNOWN_MAX_MS = 60000 };

struct repair {
    const char *host, *key;
    int port;
    uint64_t first, last; /* Slots. */
    bool anew;
};

/* What RF.VERIFY says. */
struct progress {
    long long identical, differing, unknown, elsewhere, oldest_ms, reading, damaged;
};

static const char *flag_name(unsigned index)
{
    static const char *const FLAGS[] = {"-h", "-p", "--slots", "--key", "--anew", "--help"};
    return index < ARRAY_COUNT(FLAGS) ? FLAGS[index] : NULL;
}

/* FIRST or FIRST-LAST. */
static bool parse_slots(struct repair *repair, const char *text)
{
    const char *dash = strchr(text, '-');
    size_t size = dash == NULL ? strlen(text) : (size_t)(dash - text);

    return options_digits(text, size, &repair->first) &&
           options_digits(dash == NULL ? text : dash + 1, strlen(dash == NULL ? text : dash + 1),
                          &repair->last) &&
           repair->first <= repair->last && repair->last < SLOTS_COUNT;
}

/* Return false after words. */
static bool parse_value(struct repair *repair, const char *flag, const char *value)
{
    uint64_t port;

    if (strcmp(flag, "-h") == 0) {
        repair->host = value;
    } else if (strcmp(flag, "--key") == 0) {
        repair->key = value;
        repair->first = repair->last = slot_of(bytes_of(value));
    } else if (strcmp(flag, "--slots") == 0) {
        if (!parse_slots(repair, value)) {
            fprintf(stderr,
                    "ringfort repair: --slots must be SLOT or FIRST-LAST, 0 to %d, not '%s'\n",
                    SLOTS_COUNT - 1, value);
            return false;
        }
    } else if (!options_digits(value, strlen(value), &port) || port < 1 || port > UINT16_MAX) {
        fprintf(stderr, "ringfort repair: -p must be a port from 1 to 65535, not '%s'\n", value);
        return false;
    } else {
        repair->port = (int)port;
    }
    return true;
}

static bool repair_parse(struct repair *repair, int count, char **arguments)
{
    for (int i = 0; i < count; i++) {
        const char *flag = arguments[i];
        bool known = false;
        for (unsigned j = 0; flag_name(j) != NULL; j++) {
            known = known || strcmp(flag, flag_name(j)) == 0;
        }
        if (!known) {
            const char *nearest = options_nearest(flag, flag_name);
            fprintf(stderr, "ringfort repair: unknown option '%s'%s%s%s\n", flag,
                    nearest == NULL ? "" : "; did you mean ", nearest == NULL ? "" : nearest,
                    nearest == NULL ? "; see ringfort help repair" : "?");
            return false;
        }
        if (strcmp(flag, "--anew") == 0) {
            repair->anew = true;
        } else if (++i == count) {
            fprintf(stderr, "ringfort repair: %s needs a value\n", flag);
            return false;
        } else if (!parse_value(repair, flag, arguments[i])) {
            return false;
        }
    }
    return true;
}

static long long field(const redisReply *map, const char *name)
{
    for (size_t i = 0; i + 1 < map->elements; i += 2) {
        if (map->element[i]->type == REDIS_REPLY_STRING &&
            strcmp(map->element[i]->str, name) == 0) {
            return map->element[i + 1]->integer;
        }
    }
    return 0;
}

/* Send a command about our slots. Return its reply, NULL after words. */
static redisReply *ask(const struct repair *repair, redisContext *redis, const char *command)
{
    redisReply *reply = redisCommand(redis, "%s %lld %lld", command, (long long)repair->first,
                                     (long long)repair->last);
    if (reply == NULL || reply->type == REDIS_REPLY_ERROR) {
        fprintf(stderr, "ringfort repair: %s:%d: %s\n", repair->host, repair->port,
                reply == NULL ? status_why_silent(redis) : reply->str);
        freeReplyObject(reply);
        return NULL;
    }
    return reply;
}

static bool ask_progress(const struct repair *repair, redisContext *redis, struct progress *out)
{
    redisReply *reply = ask(repair, redis, "RF.VERIFY");
    if (reply == NULL) {
        return false;
    }
    *out = (struct progress){
        .identical = field(reply, "identical"),
        .differing = field(reply, "differing"),
        .unknown = field(reply, "unknown"),
        .elsewhere = field(reply, "elsewhere"),
        .oldest_ms = field(reply, "oldest-ms"),
        .reading = field(reply, "scrubbing"),
        .damaged = field(reply, "damaged"),
    };
    freeReplyObject(reply);
    return true;
}

static long long now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (long long)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* Until all is read and healed, and has been compared since. Return false after words. */
static bool watch(const struct repair *repair, redisContext *redis, struct progress *progress,
                  long long partitions)
{
    long long whole_since = 0;
    struct progress told = {.reading = -1};

    for (;;) {
        if (!ask_progress(repair, redis, progress)) {
            return false;
        }
        long long now = now_ms();
        bool working = progress->reading + progress->damaged > 0;
        if (working && (progress->reading != told.reading || progress->damaged != told.damaged)) {
            told = *progress;
            printf("  %lld of %lld partitions read, %lld to be healed\n",
                   partitions - progress->reading, partitions, progress->damaged);
            fflush(stdout);
        }
        whole_since = working ? 0 : whole_since == 0 ? now : whole_since;
        long long whole_ms = working ? 0 : now - whole_since;
        bool compared = progress->unknown == 0 && progress->oldest_ms < whole_ms;
        if (!working && (compared || whole_ms > UNKNOWN_MAX_MS)) {
            return true;
        }
        nanosleep(&(struct timespec){.tv_nsec = POLL_MS * 1000000L}, NULL);
    }
}

static int repair_run(const struct repair *repair, redisContext *redis)
{
    struct progress progress;
    long long begun = now_ms();
    redisReply *reply = ask(repair, redis, repair->anew ? "RF.REPAIR" : "RF.SCRUB");

    if (reply == NULL) {
        return 1;
    }
    long long partitions = reply->integer;
    freeReplyObject(reply);
    if (partitions == 0) {
        fprintf(stderr,
                "ringfort repair: %s:%d owns no copy of these slots that it could repair: ask an "
                "owner (%s names them)\n",
                repair->host, repair->port,
                repair->key != NULL ? "RF.EXPLAIN KEY" : "ringfort ring --json");
        return 1;
    }
    printf("%s:%d %s %lld partitions\n", repair->host, repair->port,
           repair->anew ? "fetches anew" : "reads and compares", partitions);
    if (!watch(repair, redis, &progress, partitions)) {
        return 1;
    }
    printf(
        "done in %lld s: of %lld slots %lld are the same on all owners, %lld differ, %lld are not "
        "known (writes or expiry, or an owner is away)\n",
        (now_ms() - begun) / 1000, progress.identical + progress.differing + progress.unknown,
        progress.identical, progress.differing, progress.unknown);
    return progress.differing + progress.unknown == 0 ? 0 : 1;
}

int repair_main(int count, char **arguments)
{
    struct repair repair = {.host = "127.0.0.1", .port = STATUS_PORT, .last = SLOTS_COUNT - 1};

    if (!repair_parse(&repair, count, arguments)) {
        return 2;
    }
    redisContext *redis = status_connect("repair", repair.host, repair.port);
    if (redis == NULL) {
        return 1;
    }
    int status = repair_run(&repair, redis);
    redisFree(redis);
    return status;
}
