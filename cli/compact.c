#include "cli/compact.h"

#include "client/clock.h"
#include "client/interrupt.h"
#include "client/progress.h"
#include "client/retry.h"
#include "client/target.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <string.h>

enum { POLL_MS = 200, LABEL_SIZE = 300, STATE_SIZE = 16, MEGABYTE = 1024 * 1024 };

/* The reply to RF.COMPACT. */
struct report {
    char state[STATE_SIZE];
    uint64_t done_bytes, total_bytes, freed_bytes;
};

/* Return whether `reply` is an array. If not, print the error and free the reply. */
static bool expect_array(redisReply *reply, const struct redis_client *redis, const char *label)
{
    if (reply != NULL && reply->type == REDIS_REPLY_ARRAY) {
        return true;
    }
    fprintf(stderr, "ringfort compact: %s: %s\n", label,
            reply == NULL                      ? redis_client_error(redis)
            : reply->type == REDIS_REPLY_ERROR ? reply->str
                                               : "the server is not a Ringfort node");
    freeReplyObject(reply);
    return false;
}

static void report_parse(const redisReply *map, struct report *out)
{
    *out = (struct report){0};
    for (size_t i = 0; i + 1 < map->elements; i += 2) {
        const char *name = map->element[i]->str != NULL ? map->element[i]->str : "";
        const redisReply *value = map->element[i + 1];
        if (strcmp(name, "state") == 0 && value->str != NULL) {
            snprintf(out->state, sizeof(out->state), "%s", value->str);
        } else if (strcmp(name, "done-bytes") == 0) {
            out->done_bytes = (uint64_t)value->integer;
        } else if (strcmp(name, "total-bytes") == 0) {
            out->total_bytes = (uint64_t)value->integer;
        } else if (strcmp(name, "freed-bytes") == 0) {
            out->freed_bytes = (uint64_t)value->integer;
        }
    }
}

/* Start a compaction and show its progress until it ends. Return false after printing an error. */
static bool follow(struct redis_client *redis, const char *label, struct report *report)
{
    struct progress progress = {0};

    progress_begin(&progress);
    for (struct retry retry = retry_begin(POLL_MS, RETRY_FOREVER); retry_next(&retry);) {
        const char *action = retry.attempts == 1        ? "START"
                             : interrupt_is_requested() ? "CANCEL"
                                                        : "STATUS";
        redisReply *reply = redis_client_command(redis, "RF.COMPACT %s", action);
        if (reply == NULL || reply->type != REDIS_REPLY_ARRAY) {
            progress_clear(&progress);
        }
        if (!expect_array(reply, redis, label)) {
            return false;
        }
        report_parse(reply, report);
        freeReplyObject(reply);
        if (strcmp(report->state, "running") != 0) {
            break;
        }
        progress_update(&progress, label, 0, report->done_bytes, report->total_bytes);
    }
    progress_clear(&progress);
    return true;
}

static const char *failure_of(const struct report *report)
{
    if (strcmp(report->state, "cancelled") == 0) {
        return "the compaction was cancelled; the space that it has freed stays free";
    }
    if (strcmp(report->state, "no-space") == 0) {
        return "the disk has too little free space; compaction needs 24 times write-buffer-bytes";
    }
    return "the compaction failed; see the node's log";
}

/* Have a member delete the flushed keys that it keeps, so that the compaction removes them too.
 * Return false if it must be asked again once it serves. */
static bool discard_flushed(struct redis_client *redis, const char *label)
{
    struct retry retry = retry_begin(POLL_MS, RETRY_FOREVER);

    while (retry_next(&retry) && !interrupt_is_requested()) {
        redisReply *reply = redis_client_command(redis, "RF.FLUSHED DISCARD");
        bool has_more = reply != NULL && reply->type == REDIS_REPLY_STRING && reply->str[0] != 0;
        if (reply != NULL && reply->type == REDIS_REPLY_ERROR) {
            fprintf(stderr, "ringfort compact: %s: warning: flushed keys may remain: %s\n", label,
                    reply->str);
        }
        bool is_postponed = redis_client_is_retryable(reply);
        freeReplyObject(reply);
        if (!has_more) {
            return !is_postponed;
        }
        if (retry.attempts == 1) {
            fprintf(stderr, "%s: deleting the keys that were kept for undo-flush\n", label);
        }
    }
    return true;
}

/* Compact one member. Return false after printing an error. */
static bool compact_member(struct target target, const struct cluster_member *member)
{
    struct redis_client *redis = target_connect_member(&target, member);
    uint64_t began_ms = clock_now_ms();
    char label[LABEL_SIZE];
    struct report report;

    if (redis == NULL) {
        return false;
    }
    snprintf(label, sizeof(label), "%s:%d", member->host, member->port);
    bool has_discarded = discard_flushed(redis, label);
    bool has_ended = follow(redis, label, &report);
    redis_client_free(redis);
    if (!has_ended) {
        return false;
    }
    if (strcmp(report.state, "done") != 0) {
        fprintf(stderr, "ringfort compact: %s: %s\n", label, failure_of(&report));
        return false;
    }
    printf("%s: compacted in %.1f s, %.1f MB freed\n", label,
           (double)(clock_now_ms() - began_ms) / 1000, (double)report.freed_bytes / MEGABYTE);
    fflush(stdout);
    return has_discarded ||
           flags_refuse("compact", "%s: repeat this command once the node serves", label);
}

/* Compact the members of `target`, or all, even if some fail. Return whether all were compacted. */
static bool compact_members(const struct target *target, bool is_all)
{
    struct cluster_client cluster;
    size_t compacted = 0;

    if (!target_list_members(target, is_all, &cluster)) {
        return false;
    }
    size_t count = cluster.count;
    for (size_t i = 0; i < count && !interrupt_is_requested(); i++) {
        compacted += compact_member(*target, &cluster.members[i]);
    }
    cluster_client_release(&cluster);
    if (is_all || count > 1) {
        printf("%zu of %zu nodes compacted\n", compacted, count);
    }
    return compacted == count;
}

int compact_main(int count, char **arguments)
{
    bool is_all = false;
    const struct flag flags[] = {{"--all", .is_set = &is_all}, {0}};
    struct target target = {0};

    if (!target_parse(&target, &(struct syntax){"compact", .flags = flags}, &count, arguments)) {
        return 2;
    }
    interrupt_catch();
    return compact_members(&target, is_all) ? 0 : 1;
}
