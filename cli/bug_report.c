#include "cli/bug_report.h"

#include "cli/bug_report/archive.h"
#include "cli/bug_report/parts.h"
#include "client/fields.h"
#include "client/target.h"
#include "config/parse.h"
#include "ring/membership/configuration.h"
#include "storage/file.h"

#include <hiredis/hiredis.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

enum {
    BATCH_SIZE = 16,  /* The nodes that are asked at once, and whose files are in memory. */
    REPLY_MS = 10000, /* The timeout for a node that has begun to answer. */
    PROBLEM_SIZE = 256,
    EXIT_INCOMPLETE = 3,
};

/* Why a file is missing. An error can quote the login, so only `brief` goes into the archive. */
struct problem {
    char full[PROBLEM_SIZE], brief[PROBLEM_SIZE];
};

/* The visit to one address, which has a thread of its own. */
struct visit {
    struct cluster_member node; /* The name is "" for a host on the command line. */
    const struct redis_client_options *options;
    struct buf files[PARTS_COUNT];
    struct problem problems[PARTS_COUNT]; /* Empty for a file that has arrived. */
    pthread_t thread;
    bool has_thread;
};

struct report {
    struct target target;
    const char *path;
    struct archive archive;
    struct cluster_client members;   /* Those that the hosts on the command line have named. */
    struct cluster_client collected; /* The nodes in the archive, which is open if there are any. */
    struct buf summary;
    int error; /* The errno value with which the archive could not be created, or 0. */
    bool is_incomplete;
};

/* --- One node --------------------------------------------------------------------------------- */

static void describe_problem(const redisReply *reply, const struct redis_client *redis,
                             struct problem *out)
{
    const char *text = redis_reply_problem(reply, redis);

    snprintf(out->full, sizeof(out->full), "%s", text);
    if (reply == NULL) { /* What the other side has said follows a colon. */
        snprintf(out->brief, sizeof(out->brief), "%.*s", (int)strcspn(text, ":"), text);
    } else {
        snprintf(out->brief, sizeof(out->brief), "an error with the code %s",
                 parts_error_code(bytes_of(text)));
    }
}

static bool has_file(const struct visit *visit, unsigned part)
{
    return visit->problems[part].full[0] == '\0';
}

static void *run_visit(void *context)
{
    struct visit *visit = context;
    struct redis_client *redis =
        redis_client_connect(visit->node.host, visit->node.port, visit->options);

    for (unsigned i = 0; i < PARTS_COUNT && has_file(visit, PART_STATUS_JSON); i++) {
        redisReply *reply = redis_client_command(redis, PARTS[i].command);
        if (reply != NULL && reply->type == PARTS[i].reply_type) {
            PARTS[i].put(reply, &visit->files[i]);
        } else {
            describe_problem(reply, redis, &visit->problems[i]);
        }
        freeReplyObject(reply);
        redis_client_set_timeout(redis, REPLY_MS);
    }
    redis_client_free(redis);
    return NULL;
}

/* --- The archive ------------------------------------------------------------------------------ */

static void note_missing(struct report *report, const struct cluster_member *node, const char *what,
                         const struct problem *problem)
{
    char who[sizeof(node->name) + sizeof(node->host) + 16];

    if (node->port == 0) {
        snprintf(who, sizeof(who), "%s", node->name);
    } else {
        snprintf(who, sizeof(who), "%s%s%s:%d", node->name, node->name[0] == '\0' ? "" : " at ",
                 node->host, node->port);
    }
    (void)flags_refuse("bug-report", "%s: %s: %s", who, what, problem->full);
    buf_printf(&report->summary, "%s: %s: %s\n", who, what, problem->brief);
}

/* Add the members in `status` that are new, and the addresses that were unknown. */
static void learn_members(struct report *report, const json_t *status)
{
    struct cluster_client list = {0};

    cluster_client_add_status(&list, status);
    for (unsigned i = 0; i < list.count; i++) {
        const struct cluster_member *it = &list.members[i];
        struct cluster_member *known = cluster_client_find(&report->members, it->name);
        if (known == NULL) {
            (void)cluster_client_add(&report->members, it->name, it->host, it->port);
        } else if (known->port == 0) {
            memcpy(known->host, it->host, sizeof(known->host));
            known->port = it->port;
        }
    }
    cluster_client_release(&list);
}

/* Add the files of the node that has answered, whose name is in visit->node. */
static void add_files(struct report *report, const struct visit *visit, const char *version)
{
    const struct cluster_member *node = &visit->node;
    char text[ARCHIVE_NAME_SIZE];

    if (report->collected.count == 0) {
        report->error = archive_open(&report->archive, report->path);
    }
    if (report->error != 0) {
        return;
    }
    (void)cluster_client_add(&report->collected, node->name, node->host, node->port);
    buf_printf(&report->summary, "%s at %s:%d: version %s\n", node->name, node->host, node->port,
               version);
    for (unsigned i = 0; i < PARTS_COUNT; i++) {
        if (has_file(visit, i)) {
            snprintf(text, sizeof(text), "bug-report/node-%s/%s", node->name, PARTS[i].file);
            archive_add(&report->archive, text, buf_bytes(&visit->files[i]));
        } else {
            snprintf(text, sizeof(text), "%s is missing", PARTS[i].file);
            note_missing(report, node, text, &visit->problems[i]);
            report->is_incomplete = true;
        }
    }
}

static void finish_visit(struct report *report, struct visit *visit)
{
    static const struct problem STRANGER = {"another node answers at this address",
                                            "another node answers at this address"};
    struct cluster_member *node = &visit->node;
    bool is_given = node->name[0] == '\0';

    if (!has_file(visit, PART_STATUS_JSON)) {
        note_missing(report, node, "not collected", &visit->problems[PART_STATUS_JSON]);
        return;
    }
    json_t *status = fields_parse(buf_bytes(&visit->files[PART_STATUS_JSON]));
    const char *name = fields_text(status, "node");
    if (!parse_is_name(name, CONFIGURATION_NAME_CHARACTERS) ||
        (!is_given && strcmp(name, node->name) != 0)) {
        note_missing(report, node, "not collected", &STRANGER);
    } else {
        if (is_given) {
            snprintf(node->name, sizeof(node->name), "%s", name);
            learn_members(report, status);
        }
        if (cluster_client_find(&report->collected, node->name) == NULL) {
            add_files(report, visit, fields_text(status, "version"));
        }
    }
    json_decref(status);
}

/* --- All nodes -------------------------------------------------------------------------------- */

/* Visit `count` nodes in parallel, so that those that hang cost only one timeout. */
static void visit_batch(struct report *report, const struct cluster_member *nodes, unsigned count)
{
    struct visit *visits = mem_alloc_zero(count, sizeof(*visits));

    for (struct visit *visit = visits; visit < visits + count; visit++) {
        visit->node = *nodes++;
        visit->options = &report->target.options;
        for (unsigned i = 0; i < PARTS_COUNT; i++) {
            buf_init(&visit->files[i], SIZE_MAX);
        }
        visit->has_thread = pthread_create(&visit->thread, NULL, run_visit, visit) == 0;
    }
    for (struct visit *visit = visits; visit < visits + count; visit++) {
        if (visit->has_thread) {
            (void)pthread_join(visit->thread, NULL);
        } else {
            (void)run_visit(visit);
        }
        finish_visit(report, visit);
        for (unsigned i = 0; i < PARTS_COUNT; i++) {
            buf_release(&visit->files[i]);
        }
    }
    mem_free(visits);
}

/* Visit the nodes of `list`, and empty it. */
static void visit_all(struct report *report, struct cluster_client *list)
{
    for (unsigned i = 0; i < list->count && report->error == 0; i += BATCH_SIZE) {
        visit_batch(report, list->members + i, MIN(list->count - i, (unsigned)BATCH_SIZE));
    }
    cluster_client_release(list);
}

static void collect(struct report *report)
{
    static const struct problem UNKNOWN = {"its client address is unknown; add it to -h",
                                           "its client address is unknown"};
    struct cluster_client list = {0};
    char host[TARGET_HOST_SIZE];
    int port;

    for (const char *rest = report->target.hosts;
         target_next_host(&report->target, &rest, host, &port);) {
        (void)cluster_client_add(&list, "", host, port);
    }
    visit_all(report, &list);
    for (unsigned i = 0; i < report->members.count; i++) {
        const struct cluster_member *member = &report->members.members[i];
        if (cluster_client_find(&report->collected, member->name) != NULL) {
            continue;
        }
        if (member->port == 0) {
            note_missing(report, member, "not collected", &UNKNOWN);
        } else {
            (void)cluster_client_add(&list, member->name, member->host, member->port);
        }
    }
    visit_all(report, &list);
}

/* Complete the archive, and return the exit status. */
static int finish(struct report *report)
{
    if (report->collected.count > 0) {
        archive_add(&report->archive, "bug-report/summary.txt", buf_bytes(&report->summary));
        report->error = archive_close(&report->archive);
    }
    if (report->error != 0) {
        (void)flags_refuse("bug-report", "%s cannot be written: %s", report->path,
                           file_error_text(report->error));
        return 1;
    }
    if (report->collected.count == 0) {
        (void)flags_refuse("bug-report",
                           "no node has sent its status, so nothing was written; name the nodes "
                           "with -h HOST[:PORT],..., and see ringfort --help for logging in");
        return 1;
    }
    printf("%s has the state of %u of %u nodes\n", report->path, report->collected.count,
           MAX(report->members.count, report->collected.count));
    return report->is_incomplete ? EXIT_INCOMPLETE : 0;
}

int bug_report_main(int count, char **arguments)
{
    const struct syntax syntax = {"bug-report", .operands_max = 1, .uses_all_hosts = true};
    struct report report = {0};
    char stamp[32], default_path[64];
    time_t now = time(NULL);
    struct tm parts;

    if (!target_parse(&report.target, &syntax, &count, arguments)) {
        return 2;
    }
    (void)strftime(stamp, sizeof(stamp), "%Y%m%dT%H%M%SZ", gmtime_r(&now, &parts));
    snprintf(default_path, sizeof(default_path), "ringfort-bug-report-%s.tar.gz", stamp);
    report.path = count > 0 ? arguments[0] : default_path;
    signal(SIGXFSZ, SIG_IGN); /* A file size limit then shows as a failed write. */
    buf_init(&report.summary, SIZE_MAX);
    buf_printf(&report.summary, "Collected by ringfort %s at %s\n\n", RINGFORT_VERSION, stamp);
    collect(&report);
    int status = finish(&report);
    buf_release(&report.summary);
    cluster_client_release(&report.members);
    cluster_client_release(&report.collected);
    return status;
}
