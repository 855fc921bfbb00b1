#include "cli/repair.h"

#include "client/clock.h"
#include "client/redis_client.h"
#include "client/retry.h"
#include "client/target.h"
#include "config/parse.h"
#include "ring/slot.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { POLL_MS = 200 };
/* The wait for a result for every slot ends after this time and this many passes over the slots. */
enum { WAIT_MS = 60000, WAIT_PASSES = 3 };
/* A slot that keeps changing may be at rest in a later pass, so passes are repeated for this long.
 */
enum { BUSY_WAIT_MS = 10000 };
enum { EXIT_SKIPPED = 3 }; /* No damage is left in the compared slots, but others were skipped. */
enum { NO_REPLICA = -1 };  /* In place of an exit status: a member stores none of the slots. */

struct repair {
    struct target target;
    const char *key;
    uint64_t first, last; /* The range of slots, inclusive. */
    bool names_slots;     /* The range is from the command line. */
    bool rebuild;
};

/* The reply to RF.VERIFY. */
struct progress {
    long long identical, differing, unknown, busy, oldest_ms, reading, damaged, comparing;
    bool has_corrupt_file;
};

/* Parse FIRST or FIRST-LAST. */
static bool parse_slots(struct repair *repair, const char *text)
{
    const char *dash = strchr(text, '-');
    size_t size = dash == NULL ? strlen(text) : (size_t)(dash - text);

    return parse_digits(text, size, &repair->first) &&
           parse_digits(dash == NULL ? text : dash + 1, strlen(dash == NULL ? text : dash + 1),
                        &repair->last) &&
           repair->first <= repair->last && repair->last < SLOTS_COUNT;
}

/* Return false after printing an error. */
static bool repair_parse(struct repair *repair, int count, char **arguments)
{
    const char *slots = NULL;
    const struct flag flags[] = {{"--slots", .text = &slots},
                                 {"--slot-of", .text = &repair->key, .allows_empty = true},
                                 {"--rebuild", .is_set = &repair->rebuild},
                                 {0}};

    if (!target_parse(&repair->target, &(struct syntax){"repair", .flags = flags}, &count,
                      arguments)) {
        return false;
    }
    repair->names_slots = slots != NULL;
    if (repair->key != NULL) {
        repair->first = repair->last = slot_of(bytes_of(repair->key));
        return slots == NULL || flags_refuse("repair", "give either --slots or --slot-of");
    }
    return slots == NULL || parse_slots(repair, slots) ||
           flags_refuse("repair", "--slots must be SLOT or FIRST-LAST, 0 to %d, not '%s'",
                        SLOTS_COUNT - 1, slots);
}

/* Send `command` for the selected slots and return its reply, or NULL after printing an error. */
static redisReply *send_command(const struct repair *repair, struct redis_client *redis,
                                const char *command, int type)
{
    redisReply *reply = redis_client_command(redis, "%s %lld %lld", command,
                                             (long long)repair->first, (long long)repair->last);

    return target_expect(&repair->target, redis, reply, type);
}

static bool fetch_progress(const struct repair *repair, struct redis_client *redis,
                           struct progress *out)
{
    redisReply *reply = send_command(repair, redis, "RF.VERIFY", REDIS_REPLY_ARRAY);
    if (reply == NULL) {
        return false;
    }
    const struct bytes state = redis_reply_bytes(redis_reply_field(reply, "state"));
    *out = (struct progress){
        .identical = redis_reply_field(reply, "identical")->integer,
        .differing = redis_reply_field(reply, "differing")->integer,
        .unknown = redis_reply_field(reply, "unknown")->integer,
        .busy = redis_reply_field(reply, "busy")->integer,
        .oldest_ms = redis_reply_field(reply, "oldest-ms")->integer,
        .reading = redis_reply_field(reply, "scrubbing")->integer,
        .damaged = redis_reply_field(reply, "damaged")->integer,
        .comparing = redis_reply_field(reply, "comparing")->integer,
        .has_corrupt_file = bytes_equal(state, BYTES_LITERAL("corrupt-file")),
    };
    freeReplyObject(reply);
    return true;
}

/* Poll until the node has read and rebuilt all partitions and has then compared them with the other
 * replicas. Return false after printing an error. */
static bool watch(const struct repair *repair, struct redis_client *redis,
                  struct progress *progress, long long partitions)
{
    long long idle_since = 0, passes = 0, comparing = 0;
    struct progress printed = {.reading = -1};

    for (struct retry retry = retry_begin(POLL_MS, RETRY_FOREVER); retry_next(&retry);) {
        if (!fetch_progress(repair, redis, progress)) {
            return false;
        }
        if (progress->has_corrupt_file && repair->rebuild) {
            fprintf(stderr,
                    "ringfort repair: %s:%d has accepted the request, but has not finished. It has "
                    "a corrupt data file, so it rebuilds that file's data once no other partition "
                    "prevents that. ringfort status shows the progress\n",
                    repair->target.host, repair->target.port);
            return false;
        }
        if (progress->has_corrupt_file) {
            fprintf(stderr,
                    "ringfort repair: %s:%d has a corrupt data file. If other replicas have all "
                    "its data, it rebuilds that data once they are up; run this again "
                    "afterwards. Otherwise, ringfort status says what to do\n",
                    repair->target.host, repair->target.port);
            return false;
        }
        long long now = (long long)clock_now_ms();
        bool working = progress->reading + progress->damaged > 0;
        if (working &&
            (progress->reading != printed.reading || progress->damaged != printed.damaged)) {
            printed = *progress;
            printf("  %lld of %lld partitions read, %lld to be rebuilt\n",
                   partitions - progress->reading, partitions, progress->damaged);
            fflush(stdout);
        }
        if (working || idle_since == 0) {
            idle_since = now;
            passes = 0;
        } else if (progress->comparing == 0 || (comparing > 0 && progress->comparing > comparing)) {
            passes++; /* This request has begun another pass, or that of another client has. */
        }
        comparing = progress->comparing;
        bool is_fresh = progress->oldest_ms < now - idle_since;
        bool is_late = now - idle_since > WAIT_MS && passes > WAIT_PASSES;
        long long tolerated = now - idle_since > BUSY_WAIT_MS ? progress->busy : 0;
        if (is_fresh && (progress->unknown == tolerated || is_late)) {
            return true;
        }
        if (is_late) {
            break;
        }
    }
    fprintf(stderr,
            "ringfort repair: %s:%d has read its data, but could not compare all of it, because "
            "another replica is down or catching up. Run this again when ringfort status shows no "
            "such member\n",
            repair->target.host, repair->target.port);
    return false;
}

/* Return the exit status for one member or NO_REPLICA, and add its slots to *slots_count. */
static int repair_run(const struct repair *repair, struct redis_client *redis,
                      uint64_t *slots_count)
{
    struct progress progress;
    long long begun = (long long)clock_now_ms();
    redisReply *reply = send_command(repair, redis, repair->rebuild ? "RF.REPAIR" : "RF.SCRUB",
                                     REDIS_REPLY_INTEGER);

    if (reply == NULL) {
        return 1;
    }
    long long partitions = reply->integer;
    freeReplyObject(reply);
    if (partitions == 0) {
        return NO_REPLICA;
    }
    printf("%s:%d %s %lld partitions\n", repair->target.host, repair->target.port,
           repair->rebuild ? "is rebuilding" : "is scrubbing", partitions);
    fflush(stdout);
    if (!watch(repair, redis, &progress, partitions)) {
        return 1;
    }
    *slots_count += (uint64_t)(progress.identical + progress.differing + progress.unknown);
    printf("done in %.1f s: of %lld slots, %lld are identical on all replicas, %lld differ, and "
           "%lld could not be compared\n",
           (double)((long long)clock_now_ms() - begun) / 1000,
           progress.identical + progress.differing + progress.unknown, progress.identical,
           progress.differing, progress.unknown);
    if (progress.busy > 0) {
        printf("  busy slots: %lld. They keep changing, and were checked only against the local "
               "checksums. Run this again under a lighter load to compare them\n",
               progress.busy);
    }
    if (progress.unknown > progress.busy) {
        printf("  slots without a result: %lld. A replica may be down or behind, which ringfort "
               "status shows\n",
               progress.unknown - progress.busy);
    }
    if (progress.differing > 0 || progress.unknown > progress.busy) {
        return 1;
    }
    return progress.busy > 0 ? EXIT_SKIPPED : 0;
}

/* Repair the members one after another, even if some fail. Return the exit status or NO_REPLICA. */
static int repair_members(struct repair repair, const struct cluster_client *cluster)
{
    uint64_t asked = repair.last - repair.first + 1, stored = 0;
    int worst = NO_REPLICA;

    for (size_t i = 0; i < cluster->count; i++) {
        struct redis_client *redis = target_connect_member(&repair.target, &cluster->members[i]);
        int status = 1;
        if (redis != NULL) {
            status = repair_run(&repair, redis, &stored);
            redis_client_free(redis);
        }
        worst = worst == 1 || status == 1 ? 1 : MAX(worst, status);
    }
    /* The command that an alert gives for --rebuild may span the slots of other nodes. */
    if (repair.names_slots && !repair.rebuild && stored < asked &&
        (worst == 0 || worst == EXIT_SKIPPED)) {
        printf("  slots without a replica here: %llu. Run this on their replicas too, which "
               "ringfort ring --json lists\n",
               (unsigned long long)(asked - stored));
        return EXIT_SKIPPED;
    }
    return worst;
}

int repair_main(int count, char **arguments)
{
    struct repair repair = {.last = SLOTS_COUNT - 1};
    struct cluster_client cluster;

    if (!repair_parse(&repair, count, arguments)) {
        return 2;
    }
    if (!target_list_members(&repair.target, false /* is_cluster */, &cluster)) {
        return 1;
    }
    int status = repair_members(repair, &cluster);
    cluster_client_release(&cluster);
    if (status == NO_REPLICA) {
        fprintf(stderr,
                "ringfort repair: %s:%d has no replica of these slots that it could repair; run "
                "this on one of their replicas (%s lists them)\n",
                repair.target.host, repair.target.port,
                repair.key != NULL ? "RF.EXPLAIN KEY" : "ringfort ring --json");
        return 1;
    }
    return status;
}
