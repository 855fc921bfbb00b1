#include "cli/status.h"

#include "client/fields.h"
#include "client/redis_client.h"
#include "client/retry.h"
#include "client/target.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <string.h>

enum { POLL_MS = 100, EXIT_NOT_READY = 3 };
enum { CHECK_TRAFFIC, CHECK_RESTART };

/* A rolling upgrade runs this subcommand against other releases, so the fields of RF.STATUS JSON
 * that this file reads must not change. */
static const struct check {
    const char *name, *field;
} CHECKS[] = {[CHECK_TRAFFIC] = {"traffic", "accepts_traffic"},
              [CHECK_RESTART] = {"restart", "safe_to_restart"}};

struct status {
    const char *command;
    struct target target;
    bool checks_health;        /* The exit status reports whether the node is ready. */
    uint64_t wait_s;           /* The argument of --wait; 0 for a single attempt. */
    const struct check *check; /* The argument of --check, or NULL. */
    const char *format;        /* Output format: "JSON", "SVG", or NULL for text. */
};

/* Print the text of a reply. Return false after printing an error. */
static bool print_reply(const struct status *status, struct redis_client *redis, redisReply *reply)
{
    if (reply == NULL) {
        fprintf(stderr, "ringfort %s: %s:%d gave no answer: %s\n", status->target.subcommand,
                status->target.host, status->target.port, redis_client_error(redis));
        return false;
    }
    if (reply->type != REDIS_REPLY_STRING) {
        fprintf(stderr, "ringfort %s: %s:%d answered: %s%s\n", status->target.subcommand,
                status->target.host, status->target.port, redis_reply_problem(reply, redis),
                redis_reply_has_code(reply, "NOAUTH")
                    ? " Use --password-file or REDISCLI_AUTH and, for an ACL user, --user or "
                      "RINGFORT_USER."
                    : "");
        return false;
    }
    fwrite(reply->str, 1, (size_t)reply->len, stdout);
    if (reply->len > 0 && reply->str[reply->len - 1] != '\n') {
        putchar('\n');
    }
    return true;
}

/* Whether a reply to RF.STATUS JSON passes --check. Without that option, the node must be ready and
 * every partition must have a quorum. */
static bool is_healthy(const struct status *status, const json_t *json)
{
    if (status->check != NULL) {
        return fields_is_true(json, status->check->field);
    }
    return fields_is_true(json, "ready") &&
           fields_integer(json, "partitions_without_quorum", -1) == 0;
}

/* Query the node once and return the exit status. With `may_retry`, print nothing and return -1 if
 * the node is down or not yet ready. */
static int query_once(const struct status *status, bool may_retry)
{
    if (may_retry && !target_is_up(&status->target)) {
        return -1;
    }
    struct redis_client *redis = target_connect(&status->target);
    if (redis == NULL) {
        return 1;
    }
    const struct bytes command[] = {bytes_of(status->command),
                                    bytes_of(status->format != NULL ? status->format : "JSON")};
    /* The text is printed, but the JSON is judged. One write sends both, so that they agree. */
    bool needs_both = status->checks_health && status->format == NULL;
    redis_client_append(redis, status->format == NULL ? 1 : 2, command);
    if (needs_both) {
        redis_client_append(redis, 2, command);
    }
    redisReply *reply = redis_client_read_reply(redis);
    redisReply *second = needs_both ? redis_client_read_reply(redis) : NULL;
    json_t *json = fields_parse(redis_reply_bytes(needs_both ? second : reply));
    bool not_ready = status->checks_health && reply != NULL && reply->type == REDIS_REPLY_STRING &&
                     !is_healthy(status, json);
    /* A node of 2.3 lacks this field, so the wait for it takes its whole time. */
    bool is_lasting = not_ready && status->check == &CHECKS[CHECK_RESTART] &&
                      fields_is_true(json, "restart_needs_outage");
    json_decref(json);
    freeReplyObject(second);
    int exit_status = -1;
    if (!may_retry || is_lasting || (reply != NULL && !not_ready)) {
        exit_status = !print_reply(status, redis, reply) ? 1 : not_ready ? EXIT_NOT_READY : 0;
    }
    if (is_lasting) {
        (void)fflush(stdout);
        fprintf(stderr, "ringfort status: waiting does not help: every restart of this host makes "
                        "some keys unavailable, so plan an outage, or see \"When no restart is "
                        "safe\" in docs/operating/restart.md\n");
    }
    freeReplyObject(reply);
    redis_client_free(redis);
    return exit_status;
}

static int query(struct status *status)
{
    struct retry retry = retry_begin(POLL_MS, status->wait_s * 1000);
    int exit_status = -1;

    while (exit_status < 0 && retry_next(&retry)) {
        if (retry.attempts > 1) {
            target_choose_host(&status->target, true /* is_quiet */);
        }
        exit_status = query_once(status, !retry.is_last /* may_retry */);
    }
    return exit_status;
}

int status_main(int count, char **arguments)
{
    struct status status = {.command = "RF.STATUS", .checks_health = true};
    const char *check = NULL;
    bool json = false;
    const struct flag flags[] = {
        {"--json", .is_set = &json},
        {"--check", .text = &check},
        {"--wait", .integer = &status.wait_s, .max = UINT32_MAX, .allows_empty = true},
        {0}};

    if (!target_parse(&status.target, &(struct syntax){"status", .flags = flags}, &count,
                      arguments)) {
        return 2;
    }
    for (size_t i = 0; check != NULL && i < ARRAY_COUNT(CHECKS); i++) {
        if (strcmp(check, CHECKS[i].name) == 0) {
            status.check = &CHECKS[i];
        }
    }
    if (check != NULL && status.check == NULL) {
        flags_refuse("status", "--check needs traffic or restart, not '%s'", check);
        return 2;
    }
    status.format = json ? "JSON" : NULL;
    return query(&status);
}

int ring_main(int count, char **arguments)
{
    struct status status = {.command = "RF.RING"};
    bool json = false, svg = false;
    const struct flag flags[] = {{"--json", .is_set = &json}, {"--svg", .is_set = &svg}, {0}};

    if (!target_parse(&status.target, &(struct syntax){"ring", .flags = flags}, &count,
                      arguments)) {
        return 2;
    }
    status.format = svg ? "SVG" : json ? "JSON" : NULL;
    return query(&status);
}
