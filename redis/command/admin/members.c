#include "redis/command/admin/members.h"

#include "base/hex.h"
#include "config/address.h"
#include "config/common_options.h"
#include "config/secret.h"
#include "redis/acl/acl.h"
#include "redis/command/admin/config.h"
#include "redis/command/admin/users.h"
#include "redis/info/audit.h"
#include "redis/info/status.h"
#include "redis/session/consistency.h"
#include "redis/session/hold.h"
#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "ring/host.h"

#include <stdio.h>
#include <string.h>

/* Copy a name, rack or address to `out`. Return false after replying with an error. */
static bool parse_text(struct invocation *in, struct bytes text, char *out, size_t size,
                       const char *what, const char *characters)
{
    if (text.size >= size) {
        reply_error_printf(&in->reply, "ERR %s is too long", what);
        return false;
    }
    if (!bytes_is_alphanumeric(text, characters)) {
        reply_error_printf(&in->reply, "ERR %s may contain only letters, digits and any of %s",
                           what, characters);
        return false;
    }
    memcpy(out, text.data, text.size);
    out[text.size] = '\0';
    return true;
}

static void reply_problem(struct clients *clients, struct reply *reply,
                          const struct change_request *request, const char *problem)
{
    const struct configuration *agreed = clients_view(clients)->agreed;
    const char *name = request->member.ring.name;

    if (request->replication.regions.count > 0) {
        const char *region = change_request_short_region(agreed, &request->replication.regions);
        if (region != NULL) {
            name = region;
        }
    }
    bool is_risk = request->kind != CHANGE_NONE && change_request_needs_force(agreed, request) &&
                   problem == change_request_risk(agreed, request);
    reply_error_printf(reply, "ERR %s%s%s%s%s", name, name[0] == '\0' ? "" : ": ",
                       is_risk ? "after this change, " : "", problem,
                       is_risk ? ": to accept that, repeat with --force (FORCE in the RF.* "
                                 "command)"
                               : "");
}

static bool reply_if_error(struct invocation *in, const struct change_request *request,
                           const char *problem)
{
    if (problem != NULL) {
        reply_problem(in->clients, &in->reply, request, problem);
    }
    return problem != NULL;
}

/* Parse FORCE if it follows the first `args_count` arguments. Return their number with it. */
static unsigned parse_force(const struct invocation *in, struct change_request *request,
                            unsigned args_count)
{
    request->force = in->argc > args_count && bytes_equal_nocase(in->argv[args_count], "force");
    return args_count + request->force;
}

/* The state of a command that replies with a report of the planner. */
struct report {
    struct change_request request; /* CHANGE_NONE for RF.RECOVER. */
    bool accepts_loss;
    uint64_t number; /* Of the reports that were started before this one. */
    struct buf text; /* The report, once it is ready. */
};

static void release_report(struct call *call)
{
    struct report *report = call->state;

    buf_release(&report->text);
}

/* Give the planner one slice. Return false if it needs more. Otherwise either the text of the
 * report is set, or an error is written. */
static bool try_report(struct call *call, struct report *report)
{
    const struct clients_io *io = &call->clients->io;
    const char *problem = report->request.kind == CHANGE_NONE
                              ? io->recover(io->context, report->accepts_loss, &report->text)
                              : io->plan(io->context, &report->request, &report->text);

    if (problem != NULL) {
        struct reply reply = call_reply(call);
        reply_problem(call->clients, &reply, &report->request, problem);
        buf_clear(&report->text);
    }
    return problem != NULL || report->text.size > 0;
}

/* Reply with the text of the report, if it has one. */
static void finish_report(struct call *call, const void *answer)
{
    const struct report *report = call->state;

    (void)answer; /* If too many requests are in flight to wait, a recovery has still happened. */
    if (report->text.size > 0) {
        struct reply reply = call_reply(call);
        reply_verbatim(&reply, buf_bytes(&report->text));
    }
    call_finish(call);
}

/* The planner keeps only a few results. If many reports ran together, each result would be replaced
 * before its report had fetched it. They therefore run one at a time, in order of arrival. */
static void continue_report(struct call *call)
{
    struct clients *clients = call->clients;
    struct report *report = call->state;
    uint64_t ahead = report->number - clients->reports_ended;
    bool is_wanted = call->session != NULL || report->accepts_loss;

    if (hold_is_draining(clients)) {
        struct reply reply = call_reply(call);
        reply_error_printf(&reply, "LOADING Ringfort is stopping");
    } else if (ahead > 0 || (is_wanted && !try_report(call, report))) {
        call_sleep(call, clients->now.ns + 1 + ahead * NS_PER_MS, continue_report);
        return;
    }
    clients->reports_ended++;
    if (report->accepts_loss && report->text.size > 0) {
        operation_query(call, (struct cluster_query){.kind = CLUSTER_QUERY_DURABLE}, finish_report,
                        &(bool){false});
    } else {
        finish_report(call, NULL);
    }
}

static enum run start_report(struct invocation *in, struct report *report)
{
    if (!report->accepts_loss) {
        audit_omit(in->call);
    }
    report->number = in->clients->reports_started++;
    buf_init(&report->text, SIZE_MAX);
    memcpy(call_set_state(in->call, mem_alloc(sizeof(*report)), release_report), report,
           sizeof(*report));
    continue_report(in->call);
    return RUN_STARTED;
}

/* Submit a change request, and let `reply_result` reply unless it is refused. An optional PLAN or
 * FOLLOW comes after the first `args_count` arguments: PLAN describes the effect without applying
 * it, and FOLLOW only asks for the progress. */
static enum run change(struct invocation *in, struct change_request *request, unsigned args_count,
                       void (*reply_result)(struct reply *, const struct change_result *))
{
    const struct clients_io *io = &in->clients->io;
    struct change_result result;

    request->follows = in->argc > args_count && bytes_equal_nocase(in->argv[args_count], "follow");
    bool plan_only = in->argc > args_count && bytes_equal_nocase(in->argv[args_count], "plan");
    if (in->argc > args_count + 1 + (request->capacity_bytes > 0) ||
        (in->argc > args_count && !plan_only && !request->follows)) {
        return invocation_syntax_error(in);
    }
    if (plan_only) {
        request->force = true; /* The plan itself reports missing copies. */
        return start_report(in, &(struct report){.request = *request});
    }
    io->change(io->context, request, &result);
    if (!result.proposed && result.problem == NULL) { /* The client polls the progress. */
        audit_omit(in->call);
    }
    if (!reply_if_error(in, request, result.problem)) {
        reply_result(&in->reply, &result);
    }
    return RUN_REPLIED;
}

/* Return whether `text` begins with the 16 bytes of `id` in lower-case hexadecimal. */
static bool is_hex_of(const uint8_t *text, const uint8_t id[16])
{
    return memcmp(text, hex_encode(id, 16, (char[33]){0}), 32) == 0;
}

/* Return the error for a node that may not join with its data directory, or NULL. `ids` is the
 * cluster id and the node id in that directory, in hexadecimal. */
static const char *directory_error(const struct cluster_view *view, struct bytes ids)
{
    const struct configuration *agreed = view->agreed;

    if (ids.size != 64) {
        return "ERR DIRECTORY needs 64 hexadecimal digits: a cluster id and a node id";
    }
    if (!view->serving || agreed->number == 1 || !is_hex_of(ids.data, agreed->cluster_id)) {
        return NULL;
    }
    for (unsigned i = 0; i < agreed->members_count; i++) {
        if (agreed->members[i].status != MEMBER_GONE &&
            is_hex_of(ids.data + 32, agreed->members[i].id)) {
            return NULL;
        }
    }
    return "REMOVED the data directory is that of a node that has left this cluster or was removed "
           "from it: keep that directory until you know that the cluster has all data, and join "
           "with another, empty data-dir";
}

/* Return why a node of `version` may not join, or NULL. The members would refuse its connections.
 * Versions 2 and 3 have the same peer protocol. */
static const char *version_problem(struct bytes version)
{
    return version.size >= 2 && (version.data[0] == '2' || version.data[0] == '3') &&
                   version.data[1] == '.'
               ? NULL
               : "the cluster runs version " RINGFORT_VERSION ", and the joining node has another "
                 "major version: install the cluster's version on it";
}

/* Parse the name, address, rack and weight of RF.JOIN. Return false after replying with an error.
 */
static bool parse_joiner(struct invocation *in, struct configured_member *member)
{
    int64_t weight = 0;
    char host[128];
    uint16_t port;

    if (!parse_text(in, in->argv[1], member->ring.name, sizeof(member->ring.name), "the name",
                    CONFIGURATION_NAME_CHARACTERS) ||
        !parse_text(in, in->argv[2], member->address, sizeof(member->address), "the address",
                    CONFIGURATION_ADDRESS_CHARACTERS) ||
        !parse_text(in, in->argv[3], member->ring.rack, sizeof(member->ring.rack), "the rack",
                    CONFIGURATION_RACK_CHARACTERS) ||
        !invocation_parse_i64(in, in->argv[4], &weight)) {
        return false;
    }
    if (member->ring.name[0] == '\0' || !address_parse(member->address, host, &port) ||
        weight < 0 || weight > RING_WEIGHT_MAX) {
        reply_error(&in->reply, "ERR RF.JOIN needs a node name, a peer address (host:port), a rack "
                                "and a weight from 0 to 1000");
        return false;
    }
    member->ring.weight = (unsigned)weight;
    return true;
}

/* Parse INSTANCES if it is at argv[*at], and move past it. Return false after replying with an
 * error. */
static bool parse_instances(struct invocation *in, unsigned *at, struct change_request *request)
{
    int64_t count;

    if (in->argc <= *at + 1 || !bytes_equal_nocase(in->argv[*at], "instances")) {
        return true;
    }
    if (!bytes_to_i64(in->argv[*at + 1], &count) || count < 1 || count > HOST_MEMBERS_MAX) {
        reply_error_printf(&in->reply, "ERR INSTANCES must be from 1 to %d", HOST_MEMBERS_MAX);
        return false;
    }
    request->instances = (uint8_t)count;
    *at += 2;
    return true;
}

/* Return the value of the option `name` if it is at argv[*at], and move past it. Otherwise return
 * bytes without data. */
static struct bytes parse_option(const struct invocation *in, unsigned *at, const char *name)
{
    if (in->argc <= *at + 1 || !bytes_equal_nocase(in->argv[*at], name)) {
        return (struct bytes){NULL, 0};
    }
    *at += 2;
    return in->argv[*at - 1];
}

/* Parse LEVEL like INSTANCES. */
static bool parse_level(struct invocation *in, unsigned *at, struct change_request *request)
{
    struct bytes text = parse_option(in, at, "level");
    int64_t level = 0;

    if (text.data != NULL &&
        (!bytes_to_i64(text, &level) || level < 0 || level > FEATURE_LEVEL_MAX)) {
        reply_error_printf(&in->reply, "ERR LEVEL must be from 0 to %d", FEATURE_LEVEL_MAX);
        return false;
    }
    request->feature_level = (uint8_t)level;
    return true;
}

/* A join can be the remedy for a lost quorum or a full disk, so it must not wait for a write. */
static bool can_store_settings(const struct cluster_view *view)
{
    for (unsigned i = 0; i < view->members_count; i++) {
        if (view->members[i].live && view->members[i].disk_space == DISK_SPACE_FULL) {
            return false;
        }
    }
    return view->serving && view->lost == 0;
}

static void reply_admission(struct reply *reply, const struct change_result *result)
{
    if (result->agreed) {
        reply_bulk(reply, result->configuration);
    } else if (result->waits != NULL) {
        reply_error_printf(reply, "TRYAGAIN %s", result->waits);
    } else {
        reply_null(reply);
    }
}

/* Check the joiner's common options, and submit its request or store the settings that it needs. */
static enum run admit(struct invocation *in, struct change_request *request, unsigned args_count,
                      struct bytes options)
{
    const struct cluster_view *view = clients_view(in->clients);
    struct settings_change settings = {0};

    if (options.size > COMMON_OPTIONS_LIST_SIZE_MAX) {
        return invocation_syntax_error(in);
    }
    /* The request of a member that returns is never proposed, which would check this. */
    if (request->feature_level < feature_level_in_use(view->agreed->required_level) &&
        reply_if_error(in, request, change_request_error(view->agreed, request))) {
        return RUN_REPLIED;
    }
    if (options.size > 0 &&
        reply_if_error(in, request, config_check_joiner(in->clients, options, &settings))) {
        return RUN_REPLIED;
    }
    if (settings.words_count > 0 && in->argc == args_count &&
        change_request_error(view->agreed, request) == NULL) {
        if (!users_check_cluster(in)) {
            return RUN_REPLIED;
        }
        if (!can_store_settings(view)) {
            reply_error_printf(&in->reply,
                               "TRYAGAIN the cluster has %.*s = %.*s, and cannot pass that on "
                               "while a disk is full or "
                               "a partition has no quorum: give the joining node this option",
                               (int)settings.words[0].size, (const char *)settings.words[0].data,
                               (int)settings.words[1].size, (const char *)settings.words[1].data);
            return RUN_REPLIED;
        }
        return users_change_settings(in, &settings);
    }
    return change(in, request, args_count, reply_admission);
}

static void copy_text(char *out, size_t size, struct bytes text)
{
    (void)snprintf(out, size, "%.*s", (int)MIN(text.size, size), (const char *)text.data);
}

bool members_is_proven_return(const struct invocation *in)
{
    const struct options *options = in->clients->options;
    struct change_request join = {.kind = CHANGE_JOIN};
    struct configured_member *member = &join.member;
    unsigned at = 5;
    int64_t weight, instances = 0;

    if (strcmp(in->command->name, "rf.join") != 0 || options->secret_size == 0) {
        return false;
    }
    struct bytes count = parse_option(in, &at, "instances");
    struct bytes proof = parse_option(in, &at, "proof");
    if (in->argc != at + 1 || !bytes_equal_nocase(in->argv[at], "follow") ||
        !bytes_to_i64(in->argv[4], &weight) ||
        (count.size > 0 && !bytes_to_i64(count, &instances))) {
        return false;
    }
    /* run_rf_join validates the arguments, and verifies the proof for them again. */
    copy_text(member->ring.name, sizeof(member->ring.name), in->argv[1]);
    copy_text(member->address, sizeof(member->address), in->argv[2]);
    copy_text(member->ring.rack, sizeof(member->ring.rack), in->argv[3]);
    member->ring.weight = (unsigned)weight;
    join.instances = (uint8_t)instances;
    return secret_verify_join(options, &join, proof);
}

enum run run_rf_join(struct invocation *in)
{
    struct change_request request = {.kind = CHANGE_JOIN};

    if (!parse_joiner(in, &request.member)) {
        return RUN_REPLIED;
    }
    bool replaces = in->argc > 6 && bytes_equal_nocase(in->argv[5], "replace");
    if (replaces && !parse_text(in, in->argv[6], request.replaces, sizeof(request.replaces),
                                "the name of the replaced node", CONFIGURATION_NAME_CHARACTERS)) {
        return RUN_REPLIED;
    }
    unsigned args_count = replaces ? 7 : 5;
    if (!parse_instances(in, &args_count, &request)) {
        return RUN_REPLIED;
    }
    struct bytes proof = parse_option(in, &args_count, "proof");
    struct bytes ids = parse_option(in, &args_count, "directory");
    struct bytes options = parse_option(in, &args_count, "options");
    struct bytes version = parse_option(in, &args_count, "version");
    if (!parse_level(in, &args_count, &request)) {
        return RUN_REPLIED;
    }
    const char *error = ids.data != NULL ? directory_error(clients_view(in->clients), ids) : NULL;
    if (error != NULL) {
        reply_error(&in->reply, error);
        return RUN_REPLIED;
    }
    bool plan_only = in->argc > args_count && bytes_equal_nocase(in->argv[args_count], "plan");
    bool follows = in->argc > args_count && bytes_equal_nocase(in->argv[args_count], "follow");
    if (version.data != NULL && reply_if_error(in, &request, version_problem(version))) {
        return RUN_REPLIED;
    }
    if (!acl_is_open(in->clients->acl) &&
        secret_is_missing(in->clients->options, request.member.ring.name)) {
        reply_error(&in->reply, "ERR the user default needs a password, so no node is admitted: "
                                "without secret-file " SECRET_ADVICE);
        return RUN_REPLIED;
    }
    if (!plan_only && !secret_verify_join(in->clients->options, &request, proof)) {
        reply_error(&in->reply, "ERR the joining node does not know the cluster's secret: start "
                                "'ringfort join' with the same secret-file as the members");
        return RUN_REPLIED;
    }
    int64_t capacity_bytes = 0;
    if (in->argc == args_count + 2 && plan_only &&
        !invocation_parse_i64(in, in->argv[args_count + 1], &capacity_bytes)) {
        return RUN_REPLIED;
    }
    request.capacity_bytes = (uint64_t)MAX(capacity_bytes, (int64_t)0);
    return follows ? change(in, &request, args_count, reply_admission)
                   : admit(in, &request, args_count, options);
}

static void reply_progress(struct reply *reply, const struct change_result *result)
{
    if (result->done) {
        reply_ok(reply);
    } else if (result->agreed && result->paused) {
        reply_simple(reply, "PAUSED");
    } else if (result->agreed && result->waits == NULL) {
        reply_integer(reply, result->left);
    } else if (result->waits != NULL) {
        reply_error_printf(reply, "TRYAGAIN %s; retry when that change has finished",
                           result->waits);
    } else {
        reply_null(reply);
    }
}

/* Submit a change request and reply with its progress. */
static enum run submit_and_reply(struct invocation *in, struct change_request *request,
                                 unsigned args_count)
{
    return change(in, request, args_count, reply_progress);
}

static enum run leave(struct invocation *in, enum change_kind kind)
{
    struct change_request request = {.kind = kind};

    if (!parse_text(in, in->argv[1], request.member.ring.name, sizeof(request.member.ring.name),
                    "the name", CONFIGURATION_NAME_CHARACTERS)) {
        return RUN_REPLIED;
    }
    return submit_and_reply(in, &request, parse_force(in, &request, 2));
}

enum run run_rf_leave(struct invocation *in)
{
    return leave(in, CHANGE_LEAVE);
}

enum run run_rf_remove(struct invocation *in)
{
    return leave(in, CHANGE_REMOVE);
}

enum run run_rf_pause(struct invocation *in)
{
    return submit_and_reply(in, &(struct change_request){.kind = CHANGE_PAUSE}, 1);
}

enum run run_rf_resume(struct invocation *in)
{
    return submit_and_reply(in, &(struct change_request){.kind = CHANGE_RESUME}, 1);
}

enum run run_rf_finalize(struct invocation *in)
{
    const struct cluster_view *view = clients_view(in->clients);
    struct change_request request = {.kind = CHANGE_FEATURE_LEVEL,
                                     .feature_level = status_highest_feature_level(view)};
    bool plan_only = in->argc == 2 && bytes_equal_nocase(in->argv[1], "plan");
    enum run run = RUN_REPLIED;
    struct buf text;

    buf_init(&text, SIZE_MAX);
    bool is_held_back = status_put_upgrade(view, &text);
    if (is_held_back && (in->argc == 1 || plan_only)) {
        reply_error_printf(&in->reply, "ERR %.*s", (int)text.size, (const char *)text.data);
    } else if (plan_only) {
        audit_omit(in->call);
        buf_put_u8(&text, '\n');
        reply_verbatim(&in->reply, buf_bytes(&text));
    } else {
        run = submit_and_reply(in, &request, 1);
    }
    buf_release(&text);
    return run;
}

enum run run_rf_cancel(struct invocation *in)
{
    struct change_request request = {.kind = CHANGE_CANCEL};

    return submit_and_reply(in, &request, parse_force(in, &request, 1));
}

/* Parse the name of a member or host and its weight at argv[at]. Return false after replying with
 * an error. */
static bool parse_weight(struct invocation *in, unsigned at, struct change_request *request)
{
    const struct configuration *agreed = clients_view(in->clients)->agreed;
    char name[64];
    int64_t weight;

    if (!parse_text(in, in->argv[at], name, sizeof(name), "the name",
                    CONFIGURATION_NAME_CHARACTERS) ||
        !invocation_parse_i64(in, in->argv[at + 1], &weight)) {
        return false;
    }
    int index = configuration_find(agreed, name);
    if (index < 0 || agreed->members[index].status == MEMBER_GONE) {
        reply_error_printf(&in->reply, "ERR %s: no member has this name", name);
        return false;
    }
    if (weight < 1 || weight > RING_WEIGHT_MAX) {
        reply_error_printf(
            &in->reply, "ERR %s: the weight must be from 1 to %d, not %lld%s", name,
            RING_WEIGHT_MAX, (long long)weight,
            weight == 0 ? "; to make it a router, let it leave and join with weight 0" : "");
        return false;
    }
    request->weights[index] = (uint16_t)weight;
    for (unsigned i = 0; i < agreed->members_count; i++) {
        if (agreed->members[i].status <= MEMBER_ACTIVE &&
            host_name_covers(name, agreed->members[i].ring.name)) {
            request->weights[i] = (uint16_t)weight;
        }
    }
    return true;
}

enum run run_rf_rebalance(struct invocation *in)
{
    struct change_request request = {.kind = CHANGE_WEIGHTS};
    unsigned args_count =
        in->argc - (in->argc % 2 == 0); /* An unpaired last argument is PLAN or FOLLOW. */

    /* A member may be named "reshape". Its name is then followed by a weight. */
    if (in->argc > 1 && bytes_equal_nocase(in->argv[1], "reshape") &&
        (in->argc == 2 || !bytes_to_i64(in->argv[2], &(int64_t){0}))) {
        request.kind = CHANGE_RESHAPE;
        return submit_and_reply(in, &request, 2);
    }
    for (unsigned at = 1; at < args_count; at += 2) {
        if (!parse_weight(in, at, &request)) {
            return RUN_REPLIED;
        }
    }
    return submit_and_reply(in, &request, args_count);
}

/* Validate N, R and W against this node's other options. Return false after replying with an
 * error. */
static bool check_quorum_options(struct invocation *in, struct configured_replication shape)
{
    struct options *changed = mem_alloc(sizeof(*changed));
    struct buf error;

    buf_init(&error, 4096);
    *changed = *in->clients->options;
    changed->n = shape.n;
    changed->r = shape.r;
    changed->w = shape.w;
    changed->regions = shape.regions;
    bool fits = options_check(changed, &error) == OK;
    if (!fits) {
        reply_error_printf(&in->reply, "ERR %.*s", (int)error.size, (const char *)error.data);
    }
    buf_release(&error);
    mem_free(changed);
    return fits;
}

/* New counts change the voters at once, and the quorums soon after. If a region were down, the
 * cluster could lose both, and be unable to cancel. Return false after replying with an error,
 * on which `ringfort set-n` waits. PLAN and FOLLOW change nothing, and are not checked. */
static bool check_regions_are_live(struct invocation *in, const struct change_request *request)
{
    const struct cluster_view *view = clients_view(in->clients);
    const struct region_counts *regions = &request->replication.regions;

    if (in->argc > 2U + request->force || !view->serving ||
        change_request_is_applied(view->agreed, request) ||
        change_request_error(view->agreed, request) != NULL) {
        return true;
    }
    for (unsigned i = 0; i < regions->count; i++) {
        const struct region_count *region = &regions->items[i];
        unsigned live = 0;
        for (unsigned m = 0; m < view->members_count; m++) {
            const struct view_member *member = &view->members[m];
            live += member->live && member->status == MEMBER_ACTIVE && member->weight > 0 &&
                    region_counts_find(regions, member->rack) == (int)i;
        }
        if (live < region->n) {
            reply_error_printf(&in->reply,
                               "TRYAGAIN region %s has %u reachable members for %u replicas: "
                               "start or replace the others first, or lower its count",
                               region->name, live, region->n);
            return false;
        }
    }
    return true;
}

static enum run set_region_counts(struct invocation *in)
{
    struct change_request request = {.kind = CHANGE_REPLICATION};
    struct region_counts regions;
    unsigned args_count = parse_force(in, &request, 2);
    const char *problem = in->argc > args_count + 1
                              ? "R and W follow from the counts per region, and cannot be given"
                              : region_counts_parse(in->argv[1], &regions);

    if (problem != NULL) {
        reply_error_printf(&in->reply, "ERR %s", problem);
        return RUN_REPLIED;
    }
    request.replication = configured_replication_of(&regions);
    return check_quorum_options(in, request.replication) && check_regions_are_live(in, &request)
               ? submit_and_reply(in, &request, args_count)
               : RUN_REPLIED;
}

enum run run_rf_setn(struct invocation *in)
{
    struct change_request request = {.kind = CHANGE_REPLICATION};
    bool all = in->argc > 3 && !bytes_equal_nocase(in->argv[2], "force");
    uint8_t r = REQUESTED_MAJORITY, w = REQUESTED_MAJORITY;
    int64_t n;

    if (in->argv[1].size > 0 && memchr(in->argv[1].data, '=', in->argv[1].size) != NULL) {
        return set_region_counts(in);
    }
    if (!invocation_parse_i64(in, in->argv[1], &n)) {
        return RUN_REPLIED;
    }
    if (n < 1 || n > CONFIGURATION_REPLICAS_MAX) {
        reply_error_printf(&in->reply, "ERR N must be from 1 to %d", CONFIGURATION_REPLICAS_MAX);
        return RUN_REPLIED;
    }
    if (all && (!consistency_parse_size(&in->reply, "R", in->argv[2], (unsigned)n, &r) ||
                !consistency_parse_size(&in->reply, "W", in->argv[3], (unsigned)n, &w))) {
        return RUN_REPLIED;
    }
    request.replication = (struct configured_replication){
        .n = (uint8_t)n,
        .r = (uint8_t)consistency_requested_size(r, (unsigned)n),
        .w = (uint8_t)consistency_requested_size(w, (unsigned)n),
    };
    return check_quorum_options(in, request.replication)
               ? submit_and_reply(in, &request, parse_force(in, &request, all ? 4 : 2))
               : RUN_REPLIED;
}

enum run run_rf_recover(struct invocation *in)
{
    bool accept = in->argc == 2 && bytes_equal_nocase(in->argv[1], "i-accept-data-loss");

    if (in->argc > 1 && !accept) {
        return invocation_syntax_error(in);
    }
    return start_report(in, &(struct report){.request.kind = CHANGE_NONE, .accepts_loss = accept});
}
