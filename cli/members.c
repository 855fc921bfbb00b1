#include "cli/members.h"

#include "cli/undo_flush.h"
#include "client/clock.h"
#include "client/fields.h"
#include "client/redis_client.h"
#include "client/retry.h"
#include "client/target.h"
#include "redis/resp/spec.h"
#include "ring/host.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <string.h>

enum { OPERANDS_MAX = 256, POLL_MS = 100, STALL_S = 10 };

static const char PARTITIONS[] = "partitions left to hand off";
static const char COPIES[] = "partition copies left to make";
static const char MEMBERS[] = "members have yet to store the feature level";
static const char BALANCED[] = "the cluster is balanced";

struct subcommand {
    const char *name, *command;
    int operands_min, operands_max;
    const char *missing; /* The error message for too few operands. */
    const char *left;    /* The unit of the progress count. */
    const char *done;    /* The message on success. */
    bool takes_force;
    bool takes_nodes; /* The operand is a list of names, each of which is one request. */
};

struct request {
    const struct subcommand *subcommand;
    struct target target;
    bool plan_only, follows, force, reshapes;
    const char *except;                     /* The argument of --except, or NULL. */
    const char *args[2 * OPERANDS_MAX + 4]; /* The RF.* command and its arguments. */
    int count;
};

/* --- The command line ------------------------------------------------------------------------- */

/* Build the RF.* command from the command line. Return false after printing an error. */
static bool parse(struct request *request, int count, char **arguments)
{
    const struct subcommand *subcommand = request->subcommand;
    bool takes_weights = subcommand->operands_max == OPERANDS_MAX;
    const struct flag flags[] = {{"--except", .text = &request->except},
                                 {"--force", .is_set = &request->force},
                                 {"--plan", .is_set = &request->plan_only},
                                 {takes_weights ? "--reshape" : NULL, .is_set = &request->reshapes},
                                 {0}};
    const struct syntax syntax = {
        subcommand->name, flags + !subcommand->takes_nodes + !subcommand->takes_force,
        subcommand->operands_min, subcommand->operands_max, .missing = subcommand->missing};

    if (!target_parse(&request->target, &syntax, &count, arguments)) {
        return false;
    }
    if (request->reshapes && count > 0) {
        flags_refuse(subcommand->name,
                     "--reshape takes no NODE=WEIGHT: change the weights separately");
        return false;
    }
    request->args[request->count++] = subcommand->command;
    if (request->reshapes) {
        request->args[request->count++] = "RESHAPE";
    }
    for (int i = 0; i < count; i++) {
        char *equals = strchr(arguments[i], '=');
        request->args[request->count++] = arguments[i];
        if (equals != NULL && takes_weights) { /* NODE=WEIGHT becomes two arguments. */
            *equals = '\0';
            request->args[request->count++] = equals + 1;
        }
    }
    if (request->force) {
        request->args[request->count++] = "FORCE";
    }
    if (request->plan_only) {
        request->args[request->count++] = "PLAN";
    }
    return true;
}

/* --- Progress --------------------------------------------------------------------------------- */

struct progress {
    struct redis_client *redis;
    json_t *status; /* The last one of read_status, or NULL. */
    long long left;
    uint64_t printed_ms;
    bool paused, waits;
};

/* Return the node's reply to RF.STATUS JSON, which is valid until the next call. After a failure it
 * has no fields. */
static const json_t *read_status(struct progress *progress)
{
    json_decref(progress->status);
    progress->status = fields_ask_status(progress->redis);
    return progress->status;
}

/* Print the alerts of the space-separated `kinds`. Return whether there were any. */
static bool print_alerts(const json_t *status, const char *kinds)
{
    const json_t *alerts = json_object_get(status, "alerts");
    bool found = false;

    for (size_t i = 0; i < json_array_size(alerts); i++) {
        if (command_has_word(kinds, bytes_of(fields_text(json_array_get(alerts, i), "kind")))) {
            puts(fields_text(json_array_get(alerts, i), "text"));
            found = true;
        }
    }
    return found;
}

static void print_progress(const struct request *request, struct progress *progress, long long left)
{
    uint64_t now_ms = clock_now_ms();
    bool is_same = left == progress->left && !progress->paused, is_first = progress->left < 0;

    if (!progress->paused && now_ms - progress->printed_ms < (is_same ? STALL_S * 1000 : 1000)) {
        return;
    }
    progress->printed_ms = now_ms;
    progress->left = left;
    progress->paused = false;
    /* A large partition takes long, so an unchanged count alone does not mean a stall. */
    const json_t *status = read_status(progress);
    long long seconds = fields_integer(status, "copies_eta_s", -1);
    bool is_moving = fields_integer(status, "copies_left", 0) > 0 ||
                     fields_integer(status, "partitions_moving", 0) > 0;
    printf("%lld %s", left, request->subcommand->left);
    if (is_moving && seconds >= 0) {
        printf(", about %lld s\n", MAX(seconds, 1LL));
    } else if (is_same) {
        printf("; no progress for %d s\n", STALL_S);
        bool has_alerts = print_alerts(status, "handoff_blocked handoff_stuck");
        if (request->subcommand->left == MEMBERS && fields_text(status, "upgrade")[0] != '\0') {
            puts(fields_text(status, "upgrade"));
        } else if (fields_text(status, "handoff_waits")[0] != '\0') {
            puts(fields_text(status, "handoff_waits"));
        } else if (!has_alerts) {
            printf("`ringfort status` may show why\n");
        }
    } else {
        printf("\n");
    }
    if (is_first) {
        (void)print_alerts(status, "handoff_blocked handoff_lacks_space");
    }
    fflush(stdout);
}

/* Report that the members have not agreed yet: at once if the node names an obstacle, and otherwise
 * every STALL_S. */
static void print_waiting(const redisReply *reply, struct progress *progress)
{
    bool waits = reply->type == REDIS_REPLY_ERROR;
    uint64_t now_ms = clock_now_ms();

    if (progress->printed_ms == 0) {
        progress->printed_ms = now_ms;
    }
    if ((now_ms - progress->printed_ms) / 1000 >= STALL_S || (waits && !progress->waits)) {
        progress->printed_ms = now_ms;
        printf("%s\n", waits ? strchr(reply->str, ' ') + 1
                             : "the members have not agreed yet; a majority of them must be up");
        (void)print_alerts(read_status(progress), "changes_blocked");
        fflush(stdout);
    }
    progress->waits = waits;
}

/* The reply of an older node can mislead. Such a node takes an option that it does not know for a
 * malformed argument, and regards an upgrade as finalized before any node has been restarted. */
static void print_other_version(const struct request *request, const json_t *status)
{
    const char *version = fields_text(status, "version");
    const char *advice = request->subcommand->left == MEMBERS
                             ? "if it has yet to be upgraded, restart all nodes with the new "
                               "version, one at a time, and run this command again"
                             : "a newer option works only after all nodes are upgraded, and "
                               "`ringfort finalize-upgrade` has run";

    if (version[0] != '\0' && strcmp(version, RINGFORT_VERSION) != 0) {
        (void)flags_refuse(request->subcommand->name,
                           "that node runs version %s, and this program is " RINGFORT_VERSION
                           "; %s",
                           version, advice);
    }
}

/* Return whether `status` lists members, none of which has this name. */
static bool lacks_member(const json_t *status, const char *name)
{
    struct cluster_client list = {0};

    cluster_client_add_status(&list, status);
    bool lacks = list.count > 0 && cluster_client_find(&list, name) == NULL;
    cluster_client_release(&list);
    return lacks;
}

/* Wait until the live members have deleted their former copies, and say so. A node of an earlier
 * version does not report them. */
static void await_cleanups(struct progress *progress)
{
    struct retry retry = retry_begin(POLL_MS, RETRY_FOREVER);
    long long left = -1;

    progress->printed_ms = 0;
    while (retry_next(&retry) &&
           (left = fields_integer(read_status(progress), "cleanups_left", -1)) > 0) {
        if (clock_now_ms() - progress->printed_ms >= STALL_S * 1000) {
            progress->printed_ms = clock_now_ms();
            printf("%lld former copies still take disk space\n", left);
            fflush(stdout);
        }
    }
    if (left == 0) {
        printf("all former copies are deleted and their space is free; that of large values, and "
               "of what a backup still reads, follows later\n");
    }
}

/* Return the exit status, or -1 to poll again. */
static int on_reply(const struct request *request, const redisReply *reply,
                    struct progress *progress)
{
    if (redis_client_is_retryable(reply)) {
        print_waiting(reply, progress);
        return -1;
    }
    if (reply->type == REDIS_REPLY_INTEGER) {
        print_progress(request, progress, reply->integer);
        return -1;
    }
    if (reply->type == REDIS_REPLY_STRING) {
        fwrite(reply->str, 1, (size_t)reply->len, stdout);
        return 0;
    }
    if (reply->type == REDIS_REPLY_STATUS && strcmp(reply->str, "PAUSED") == 0) {
        if (!progress->paused) {
            printf(
                "paused: `ringfort resume` continues the change, `ringfort cancel` reverts it\n");
            fflush(stdout);
        }
        progress->paused = true;
        return -1;
    }
    if (reply->type == REDIS_REPLY_STATUS) {
        const char *about = request->subcommand->operands_max == 1 ? request->args[1] : "";
        if (request->subcommand->done == BALANCED &&
            print_alerts(read_status(progress), "too_few_partitions")) {
            printf("no partitions are left to move\n");
            return 0;
        }
        printf("%s%s%s\n", about, about[0] == '\0' ? "" : " ", request->subcommand->done);
        if (request->subcommand->left == MEMBERS) { /* Perhaps no node has been restarted. */
            const json_t *status = read_status(progress);
            long long level = fields_integer(status, "feature_level", -1);
            if (level >= 0) {
                printf("the cluster has feature level %lld\n", level);
            }
            print_other_version(request, status);
        }
        if (request->subcommand->left == COPIES || request->force) {
            (void)print_alerts(read_status(progress), "too_few_members too_few_copies");
        }
        if (request->subcommand->done == BALANCED) {
            await_cleanups(progress);
        }
        return 0;
    }
    if (request->except != NULL && redis_reply_has_code(reply, "ERR") &&
        lacks_member(read_status(progress), request->args[1])) {
        printf("%s is not a member\n", request->args[1]);
        return 0;
    }
    fprintf(stderr, "ringfort %s: %s:%d answered: %s\n", request->subcommand->name,
            request->target.host, request->target.port,
            redis_reply_problem(reply, progress->redis));
    print_other_version(request, read_status(progress));
    return 1;
}

/* Poll until the change is complete, or with `until_agreed` only until the members have agreed on
 * it. Return the exit status, or -1 if the change is in progress. */
static int poll_change(struct request *request, struct redis_client *redis, bool until_agreed)
{
    struct progress progress = {.redis = redis, .left = -1};
    struct retry retry = retry_begin(POLL_MS, RETRY_FOREVER);
    bool agreed = false;
    int status = -1;

    while (status < 0 && !(agreed && until_agreed) && retry_next(&retry)) {
        redisReply *reply = redis_client_command_argv(redis, request->count, request->args);
        if (reply == NULL) {
            fprintf(stderr, "ringfort %s: %s:%d gave no answer: %s%s\n", request->subcommand->name,
                    request->target.host, request->target.port, redis_client_error(redis),
                    request->follows ? "; the change continues in the cluster" : "");
            return 1;
        }
        status = on_reply(request, reply, &progress);
        agreed = status < 0 && !redis_client_is_retryable(reply);
        freeReplyObject(reply);
        json_decref(progress.status);
        progress.status = NULL;
        /* From now on only observe the change. Repeating the request could undo a concurrent
         * change, such as a cancel. */
        if (agreed && !request->follows) {
            request->args[request->count++] = "FOLLOW";
            request->follows = true;
        }
    }
    return status;
}

/* --- Several nodes ---------------------------------------------------------------------------- */

struct names {
    const char **items;
    size_t count;
};

/* Split a list at its commas, and omit the names in `omitted`. */
static struct names split_names(const char *list, struct names omitted, struct arena *arena)
{
    struct names names = {ARENA_ARRAY(arena, const char *, strlen(list) / 2 + 1), 0};
    char *save = NULL;

    for (char *name = strtok_r(arena_printf(arena, "%s", list), ",", &save); name != NULL;
         name = strtok_r(NULL, ",", &save)) {
        size_t i = 0;
        while (i < omitted.count && strcmp(omitted.items[i], name) != 0) {
            i++;
        }
        if (i == omitted.count) {
            names.items[names.count++] = name;
        }
    }
    return names;
}

/* The cluster judges each request by itself, so it would accept the first ones of a list that is
 * too long. Return the exit status after printing an error, or 0 if at least n hosts remain. */
static int check_remaining(const struct request *request, struct redis_client *redis,
                           struct names names)
{
    struct cluster_client cluster;
    unsigned long leaving = 0, remaining = 0;

    if (!target_list_members(&request->target, true /* is_cluster */, &cluster)) {
        return 1;
    }
    for (size_t m = 0; m < cluster.count; m++) {
        bool leaves = false;
        for (size_t i = 0; i < names.count; i++) {
            leaves = leaves || strcmp(names.items[i], cluster.members[m].name) == 0;
        }
        *(leaves ? &leaving : &remaining) += host_is_first(cluster.members[m].name);
    }
    cluster_client_release(&cluster);
    json_t *status = fields_ask_status(redis);
    unsigned long n = (unsigned long)fields_integer(status, "n", 0);
    json_decref(status);
    if (leaving == 0 || remaining >= n) {
        return 0;
    }
    flags_refuse(request->subcommand->name,
                 "%lu hosts would remain for n = %lu copies of each key, so nothing was changed: "
                 "lower n with `ringfort set-n`, or repeat with --force",
                 remaining, n);
    return 2;
}

/* Submit all requests before waiting for any, so that no data moves to a node that leaves too. */
static int poll_nodes(const struct request *request, struct redis_client *redis, struct names names)
{
    struct request *each = mem_alloc_zero(names.count, sizeof(*each));
    int status = 0;

    for (size_t i = 0; i < names.count && status <= 0; i++) {
        each[i] = *request;
        each[i].args[1] = names.items[i];
        status = poll_change(&each[i], redis, names.count > 1 /* until_agreed */);
        each[i].follows = status < 0;
    }
    for (size_t i = 0; i < names.count && status <= 0; i++) {
        status = each[i].follows ? poll_change(&each[i], redis, false /* until_agreed */) : 0;
    }
    mem_free(each);
    return status;
}

static int run_on_nodes(const struct request *request, struct arena *arena)
{
    const struct names none = {NULL, 0};
    const struct names names = split_names(
        request->args[1],
        request->except == NULL ? none : split_names(request->except, none, arena), arena);
    bool is_list = names.count > 1 || request->except != NULL;

    if (names.count == 0 && request->except != NULL) {
        printf("no node has to leave\n");
        return 0;
    }
    if (names.count == 0 || (names.count > 1 && request->plan_only)) {
        flags_refuse(request->subcommand->name, "%s",
                     names.count == 0 ? request->subcommand->missing : "--plan takes one NODE");
        return 2;
    }
    struct redis_client *redis = target_connect(&request->target);
    int status = redis == NULL ? 1
                 : is_list && !request->force && !request->plan_only
                     ? check_remaining(request, redis, names)
                     : 0;
    if (status == 0) {
        undo_flush_warn_of_departure(&request->target, names.items, names.count);
        status = poll_nodes(request, redis, names);
    }
    redis_client_free(redis);
    return status;
}

static int run(const struct subcommand *subcommand, int count, char **arguments)
{
    struct request request = {.subcommand = subcommand};
    int status;

    if (!parse(&request, count, arguments)) {
        return 2;
    }
    if (subcommand->takes_nodes) {
        struct arena arena;
        arena_init(&arena, 1024);
        status = run_on_nodes(&request, &arena);
        arena_release(&arena);
        return status;
    }
    struct redis_client *redis = target_connect(&request.target);
    status = redis == NULL ? 1 : poll_change(&request, redis, false /* until_agreed */);
    redis_client_free(redis);
    return status;
}

/* --- The subcommands -------------------------------------------------------------------------- */

static const char MISSING_NODE[] = "NODE is missing (`ringfort status` lists the members)";

int leave_main(int count, char **arguments)
{
    static const struct subcommand LEAVE = {
        "leave", "RF.LEAVE", 1, 1, MISSING_NODE, PARTITIONS, "has left the cluster", true, true};
    return run(&LEAVE, count, arguments);
}

int remove_main(int count, char **arguments)
{
    static const struct subcommand REMOVE = {
        "remove", "RF.REMOVE", 1, 1, MISSING_NODE, PARTITIONS, "has left the cluster", true, true};
    return run(&REMOVE, count, arguments);
}

int rebalance_main(int count, char **arguments)
{
    static const struct subcommand REBALANCE = {
        "rebalance", "RF.REBALANCE", 0, OPERANDS_MAX, "", COPIES, BALANCED, false, false};
    return run(&REBALANCE, count, arguments);
}

int set_n_main(int count, char **arguments)
{
    static const struct subcommand SET_N = {"set-n",
                                            "RF.SETN",
                                            1,
                                            3,
                                            "the replication factor is missing",
                                            COPIES,
                                            "the replication factor has been changed",
                                            true,
                                            false};
    return run(&SET_N, count, arguments);
}

int pause_main(int count, char **arguments)
{
    static const struct subcommand PAUSE = {"pause", "RF.PAUSE", 0,     0,    "",
                                            "",      "paused",   false, false};
    return run(&PAUSE, count, arguments);
}

int resume_main(int count, char **arguments)
{
    static const struct subcommand RESUME = {"resume", "RF.RESUME", 0,     0,    "",
                                             "",       "resumed",   false, false};
    return run(&RESUME, count, arguments);
}

int finalize_upgrade_main(int count, char **arguments)
{
    static const struct subcommand FINALIZE = {
        "finalize-upgrade",         "RF.FINALIZE", 0,    0, "", MEMBERS,
        "the upgrade is finalized", false,         false};
    return run(&FINALIZE, count, arguments);
}

int cancel_main(int count, char **arguments)
{
    static const struct subcommand CANCEL = {
        "cancel", "RF.CANCEL", 0, 0, "", COPIES, "no change is in progress any more", true, false};
    return run(&CANCEL, count, arguments);
}
