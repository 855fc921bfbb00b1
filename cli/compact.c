#include "cli/compact.h"

#include "client/clock.h"
#include "client/interrupt.h"
#include "client/progress.h"
#include "client/retry.h"
#include "client/target.h"

#include <hiredis/hiredis.h>
#include <stdio.h>

enum { POLL_MS = 200, LABEL_SIZE = 300, MEGABYTE = 1024 * 1024 };

static bool has_state(const redisReply *report, const char *state)
{
    return bytes_equal(redis_reply_bytes(redis_reply_field(report, "state")), bytes_of(state));
}

/* Start a compaction and show its progress until it ends. Return the last reply to RF.COMPACT,
 * which the caller frees, or NULL after printing an error. */
static redisReply *follow(const struct target *target, struct redis_client *redis,
                          const char *label)
{
    struct progress progress = {0};
    redisReply *report = redis_client_command(redis, "RF.COMPACT START");
    struct retry retry = retry_begin(POLL_MS, RETRY_FOREVER);

    progress_begin(&progress);
    while (report != NULL && has_state(report, "running") && retry_next(&retry)) {
        progress_update(&progress, label, 0,
                        (uint64_t)redis_reply_field(report, "done-bytes")->integer,
                        (uint64_t)redis_reply_field(report, "total-bytes")->integer);
        freeReplyObject(report);
        report = redis_client_command(redis, "RF.COMPACT %s",
                                      interrupt_is_requested() ? "CANCEL" : "STATUS");
    }
    progress_clear(&progress);
    return target_expect(target, redis, report, REDIS_REPLY_ARRAY);
}

static const char *failure_of(const redisReply *report)
{
    if (has_state(report, "cancelled")) {
        return "the compaction was cancelled; the space that it has freed stays free";
    }
    if (has_state(report, "no-space")) {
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

    if (redis == NULL) {
        return false;
    }
    snprintf(label, sizeof(label), "%s:%d", member->host, member->port);
    bool has_discarded = discard_flushed(redis, label);
    redisReply *report = follow(&target, redis, label);
    redis_client_free(redis);
    bool is_done = report != NULL && (has_state(report, "done") ||
                                      flags_refuse("compact", "%s: %s", label, failure_of(report)));
    if (is_done) {
        printf("%s: compacted in %.1f s, %.1f MB freed\n", label,
               (double)(clock_now_ms() - began_ms) / 1000,
               (double)redis_reply_field(report, "freed-bytes")->integer / MEGABYTE);
    }
    freeReplyObject(report);
    fflush(stdout);
    return is_done &&
           (has_discarded ||
            flags_refuse("compact", "%s: repeat this command once the node serves", label));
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
