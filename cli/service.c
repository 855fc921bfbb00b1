#include "cli/service.h"

#include "cli/create_secret.h"
#include "cli/supervisor.h"
#include "client/clock.h"
#include "client/retry.h"
#include "config/instances.h"
#include "config/parse.h"
#include "config/secret.h"
#include "node/io/departure.h"
#include "node/io/log.h"
#include "node/io/memory_budget.h"
#include "node/io/process.h"
#include "node/io/server.h"
#include "node/io/socket.h"
#include "node/io/systemd.h"
#include "ring/host.h"
#include "storage/directory.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define SECRET_VARIABLE "RINGFORT_HOST_SECRET"

enum {
    TICK_MS = 100,
    RESTART_MIN_MS = 100,
    RESTART_MAX_MS = 30000,
    STABLE_MS = 60000, /* A member that has run this long has not failed repeatedly. */
    FAILURES_MAX = 3,
    /* A member sends four keep-alives within its timeout, and is killed a quarter of the timeout
     * after it was aborted. A hung member is thus replaced within 25 s. */
    KEEP_ALIVE_MS = 5000,
    PAUSE_MS = 1000,      /* If a tick takes longer, the members may have been suspended as well. */
    PORTS_WAIT_MS = 2000, /* The members of a killed service close their ports within this time. */
    STOP_MS = 2 * SERVER_STOP_MS,
    REPORTS_MAX = 256, /* Reports that are read before the signals are checked again. */
    RUNNING = -1,      /* In place of an exit status: the service continues. */
};

struct member {
    char name[64];
    bool has_left;
    unsigned failures;             /* Exits in a row, each soon after the start. */
    uint64_t started_ms, start_ms; /* The last and the next start. */
    /* The remaining fields describe the latest process. */
    bool has_reported;  /* Before that, it reads its options, which can take any time. */
    uint64_t silent_ms; /* The time since its last report, without the pauses of the service. */
    bool is_aborted;
    bool is_ready, has_caught_up;
    bool awaits_host; /* It has not been told yet that all members have caught up. */
    char status[SYSTEMD_STATUS_SIZE];
};

struct service {
    const struct options *options;
    struct log log;
    struct supervisor supervisor;
    struct systemd systemd;
    int reports_fd;
    char socket_variable[64];   /* NOTIFY_SOCKET=... for the members. */
    char watchdog_variable[64]; /* WATCHDOG_USEC=... */
    char secret_variable[sizeof(SECRET_VARIABLE) + CREATE_SECRET_SIZE + 1];
    const char **arguments; /* The members' command line, which ends with `instance`. */
    char instance[32];
    uint64_t keep_alive_ms; /* When the next keep-alive is due. */
    uint64_t watched_ms;    /* When the silence of the members was last counted. */
    bool has_caught_up;     /* All members have once been caught up at the same time. */
    bool has_served;        /* Some member has been ready. */
    struct member members[HOST_MEMBERS_MAX];
};

/* --- Directories ------------------------------------------------------------------------------ */

static bool has_store(const struct options *options, unsigned index)
{
    char directory[INSTANCES_PATH_SIZE], path[INSTANCES_PATH_SIZE + 32];

    instances_directory(options, index, directory);
    snprintf(path, sizeof(path), "%s/store", directory);
    return access(path, F_OK) == 0;
}

static enum departure departure_of_member(const struct options *options, unsigned index)
{
    char directory[INSTANCES_PATH_SIZE];

    instances_directory(options, index, directory);
    return departure_of(directory, options->rejoin_id);
}

enum err service_count_instances(struct options *options, struct buf *error)
{
    unsigned needed = HOST_MEMBERS_MAX;
    char name[64], directory[INSTANCES_PATH_SIZE];

    while (needed > 1 && (!has_store(options, needed - 1) ||
                          departure_of_member(options, needed - 1) != DEPARTURE_NONE)) {
        needed--;
    }
    if (options->instances == 0) {
        uint64_t memory = options->memory_bytes != OPTIONS_AUTO ? options->memory_bytes
                                                                : memory_budget_usable_bytes();
        unsigned fit = instances_count_auto(process_count_cores(), memory, options->partitions);
        options->instances = MAX(fit, needed);
    }
    if (options->instances >= needed) {
        return OK;
    }
    host_member_name(options->node_name, needed - 1, name);
    instances_directory(options, needed - 1, directory);
    buf_printf(error,
               "instances is %u, but %s holds the data of member %s: start with instances %u, run "
               "`ringfort leave %s`, and then lower the number. If that member was removed from "
               "the cluster, move its directory aside",
               options->instances, directory, name, needed, name);
    return ERR_INVALID;
}

enum err service_become_member(struct options *options, const char *instance, struct buf *error)
{
    size_t size = strcspn(instance, "/");
    uint64_t index, count;

    if (instance[size] != '/' || !parse_digits(instance, size, &index) ||
        !parse_digits(instance + size + 1, strlen(instance + size + 1), &count) || count < 2 ||
        count > HOST_MEMBERS_MAX || index >= count) {
        buf_printf(error, "--instance is set by the service for its members; use --instances");
        return ERR_INVALID;
    }
    options->instances = (unsigned)count;
    if (instances_check(options, error) != OK) {
        return ERR_INVALID;
    }
    if (options->memory_bytes == OPTIONS_AUTO) {
        options->memory_bytes = memory_budget_usable_bytes();
    }
    const char *secret = getenv(SECRET_VARIABLE);
    if (secret != NULL && options->secret_size == 0) {
        options->secret_size = MIN(strlen(secret), sizeof(options->secret));
        memcpy(options->secret, secret, options->secret_size);
    }
    instances_derive(options, (unsigned)index);
    /* The process was executed as /proc/self/exe, perhaps by a thread without the signal. */
    prctl(PR_SET_NAME, "ringfort");
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    return OK;
}

/* --- Starting --------------------------------------------------------------------------------- */

/* Find a port of the host that cannot be bound. Without this check, a second service could join the
 * shared port and take some of the connections. Return 0 or a libuv error. */
static int find_taken_port(const struct options *options, const char **key,
                           char address[OPTIONS_TEXT_MAX])
{
    struct instances_ports ports[INSTANCES_LISTENERS_COUNT];

    instances_list_ports(options, ports);
    for (unsigned i = 0; i < INSTANCES_LISTENERS_COUNT; i++) {
        for (int distance = 0; distance < (int)ports[i].count; distance++) {
            bool fits = host_shift_address(ports[i].address, distance, address, OPTIONS_TEXT_MAX);
            ASSERT(fits);
            int result = socket_try_listen(address);
            if (result != 0) {
                *key = ports[i].key;
                return result;
            }
        }
    }
    return 0;
}

static bool ports_are_free(struct service *service)
{
    struct retry retry = retry_begin(TICK_MS, PORTS_WAIT_MS);
    char address[OPTIONS_TEXT_MAX];
    const char *key = "";
    int result = UV_EADDRINUSE;

    while (result == UV_EADDRINUSE && retry_next(&retry)) {
        result = find_taken_port(service->options, &key, address);
    }
    if (result != 0) {
        log_line(&service->log, LOG_ERROR,
                 "%s, which %u instances need for %s, cannot be opened: %s", address,
                 service->options->instances, key, uv_strerror(result));
    }
    return result == 0;
}

/* Name the members, and find those that have left. Return RUNNING, or the exit status of the
 * service after logging an error. */
static int list_members(struct service *service)
{
    const struct options *options = service->options;
    char directory[INSTANCES_PATH_SIZE];
    int error = directory_make(options->data_dir);

    if (error != 0) {
        log_line(&service->log, LOG_ERROR, "data-dir %s cannot be used: %s", options->data_dir,
                 strerror(error));
        return 1;
    }
    int status = 2; /* systemd does not restart the service after this status. */
    for (unsigned i = 0; i < options->instances; i++) {
        struct member *member = &service->members[i];
        host_member_name(options->node_name, i, member->name);
        instances_directory(options, i, directory);
        member->has_left = departure_of_member(options, i) == DEPARTURE_FINAL;
        if (member->has_left) {
            log_line(
                &service->log, i == 0 ? LOG_ERROR : LOG_WARNING,
                "%s has left the cluster and is not started; to let it join again, move %s aside%s",
                member->name, directory, i == 0 ? " once the whole host has left" : "");
        }
        /* The first member can finish its handoff before the others, but no new one joins then. */
        member->has_left |= service->members[0].has_left && !has_store(options, i);
        if (!member->has_left) {
            status = RUNNING;
        }
    }
    return status;
}

static void delay_start(struct member *member, uint64_t now_ms)
{
    member->failures = now_ms - member->started_ms >= STABLE_MS ? 1 : member->failures + 1;
    uint64_t delay_ms = (uint64_t)RESTART_MIN_MS << MIN(member->failures - 1, 16U);
    member->start_ms = now_ms + MIN(delay_ms, (uint64_t)RESTART_MAX_MS);
}

/* Return the time between the keep-alives of a member. The unit's watchdog can only shorten it. */
static uint64_t member_keep_alive_ms(void)
{
    uint64_t own_ms = systemd_keep_alive_ms();

    return own_ms > 0 && own_ms < KEEP_ALIVE_MS ? own_ms : KEEP_ALIVE_MS;
}

static void start_member(struct service *service, unsigned index, uint64_t now_ms)
{
    struct member *member = &service->members[index];
    const struct supervisor_command command = {
        .program = "/proc/self/exe", /* This version, even after an upgrade of the package. */
        .arguments = service->arguments,
        .environment = (const char *const[]){service->socket_variable, service->secret_variable,
                                             service->watchdog_variable, "WATCHDOG_PID", NULL},
        .orphan_signal = SIGKILL, /* A killed service ends at once, as a single node does. */
    };

    snprintf(service->instance, sizeof(service->instance), "--instance=%u/%u", index,
             service->options->instances);
    snprintf(member->status, sizeof(member->status), "starting");
    member->started_ms = now_ms;
    if (!supervisor_start(&service->supervisor, index, &command)) {
        delay_start(member, now_ms);
    }
}

/* --- Watching --------------------------------------------------------------------------------- */

/* Return the exit status of the service, or RUNNING. */
static int on_exit_of(struct service *service, unsigned index, uint64_t now_ms)
{
    const struct supervisor_child *child = &service->supervisor.children[index];
    struct member *member = &service->members[index];
    int status = WIFEXITED(child->status) ? WEXITSTATUS(child->status) : -1;

    member->is_ready = member->has_caught_up = member->awaits_host = false;
    member->has_reported = member->is_aborted = false;
    if (status == SERVER_LEFT &&
        (service->options->rejoin_id[0] == '\0' ||
         departure_of_member(service->options, index) == DEPARTURE_FINAL)) {
        member->has_left = true;
        return RUNNING;
    }
    if (status == SERVER_SHUT_DOWN) {
        log_line(&service->log, LOG_INFO, "%s was shut down, so the host stops", member->name);
        return 0;
    }
    if (status == SERVER_HOST_FAILS) {
        log_line(&service->log, LOG_ERROR, "%s has failed, and the host stops", member->name);
        return 1;
    }
    /* Members that serve continue if the configuration file is spoiled while they run. */
    if (status == 2 && !service->has_served) {
        log_line(&service->log, LOG_ERROR, "%s has refused to start, so the host stops",
                 member->name);
        return 2;
    }
    delay_start(member, now_ms);
    supervisor_describe_exit(child, member->status);
    log_line(&service->log, LOG_WARNING, "%s (pid %d) %s; it starts again in %llu ms", member->name,
             (int)child->pid, member->status, (unsigned long long)(member->start_ms - now_ms));
    return RUNNING;
}

static void read_reports(struct service *service)
{
    struct systemd_message message;

    for (unsigned n = 0; n < REPORTS_MAX && systemd_receive(service->reports_fd, &message); n++) {
        for (unsigned i = 0; i < service->supervisor.count; i++) {
            const struct supervisor_child *child = &service->supervisor.children[i];
            struct member *member = &service->members[i];
            if (!child->is_running || child->pid != message.pid || member->is_aborted) {
                continue;
            }
            member->has_reported = true;
            member->silent_ms = 0;
            if (message.has_caught_up) {
                member->has_caught_up = member->awaits_host = true;
            }
            if (message.status[0] != '\0') {
                member->is_ready = message.is_ready;
                service->has_served |= message.is_ready;
                memcpy(member->status, message.status, sizeof(member->status));
            }
        }
    }
}

/* Abort a member whose event loop hangs, as systemd would, and kill it if that does not end it. */
static void count_silence(struct service *service, unsigned index, uint64_t elapsed_ms)
{
    struct member *member = &service->members[index];
    pid_t pid = service->supervisor.children[index].pid;
    uint64_t interval_ms = member_keep_alive_ms();

    member->silent_ms += elapsed_ms;
    if (member->is_aborted && member->silent_ms > interval_ms) {
        kill(pid, SIGKILL);
    } else if (member->silent_ms > SYSTEMD_KEEP_ALIVES * interval_ms) {
        log_line(&service->log, LOG_ERROR, "%s hangs, and is aborted", member->name);
        kill(pid, SIGABRT);
        kill(pid, SIGCONT);
        member->is_aborted = true;
        member->silent_ms = 0;
    }
}

/* Start the members that are due, and end those that hang. */
static void keep_running(struct service *service, uint64_t now_ms)
{
    uint64_t interval_ms = systemd_keep_alive_ms();
    uint64_t elapsed_ms = MIN(now_ms - service->watched_ms, (uint64_t)PAUSE_MS);

    service->watched_ms = now_ms;
    for (unsigned i = 0; i < service->supervisor.count; i++) {
        const struct supervisor_child *child = &service->supervisor.children[i];
        const struct member *member = &service->members[i];
        if (!child->is_running && !member->has_left && now_ms >= member->start_ms) {
            start_member(service, i, now_ms);
        } else if (member->has_reported) {
            count_silence(service, i, elapsed_ms);
        }
    }
    if (interval_ms > 0 && now_ms >= service->keep_alive_ms) {
        service->keep_alive_ms = now_ms + interval_ms;
        systemd_keep_alive();
    }
}

/* Answer the members that have caught up, once all have. A later failure of one member does not
 * take the others out of a load balancer. */
static void announce_catching_up(struct service *service)
{
    for (unsigned i = 0; i < service->supervisor.count && !service->has_caught_up; i++) {
        if (!service->members[i].has_left && !service->members[i].has_caught_up) {
            return;
        }
    }
    service->has_caught_up = true;
    for (unsigned i = 0; i < service->supervisor.count; i++) {
        if (service->members[i].awaits_host) {
            service->members[i].awaits_host = false;
            kill(service->supervisor.children[i].pid, SYSTEMD_HOST_CAUGHT_UP);
        }
    }
}

/* Report to systemd. Return the exit status of the service, or RUNNING. */
static int review(struct service *service)
{
    const struct member *unready = NULL;
    unsigned count = 0, ready = 0, stalled = 0;
    char text[SYSTEMD_STATUS_SIZE + 128];

    for (unsigned i = 0; i < service->supervisor.count; i++) {
        const struct member *member = &service->members[i];
        if (!member->has_left) {
            count++;
            ready += member->is_ready;
            stalled +=
                strstr(member->status, SERVER_JOIN_STEP) != NULL ||
                (member->failures >= FAILURES_MAX && !service->supervisor.children[i].is_running);
            if (unready == NULL && !member->is_ready) {
                unready = member;
            }
        }
    }
    if (count == 0) {
        log_line(&service->log, LOG_INFO, "all members of this host have left the cluster");
        return 0;
    }
    if (stalled == count && !service->supervisor.children[0].is_running) {
        log_line(&service->log, LOG_ERROR,
                 "no member of this host can start; see the errors above");
        return 1;
    }
    if (unready == NULL) {
        snprintf(text, sizeof(text), "%u members are ready\n", count);
    } else {
        snprintf(text, sizeof(text), "%u of %u members are ready; %s: %s\n", ready, count,
                 unready->name, unready->status);
    }
    systemd_report(&service->systemd, unready == NULL, bytes_of(text));
    return RUNNING;
}

static int watch(struct service *service)
{
    int status = RUNNING;

    while (status == RUNNING) {
        keep_running(service, clock_now_ms());
        int number = supervisor_wait(&service->supervisor, service->reports_fd, TICK_MS);
        uint64_t now_ms = clock_now_ms();
        if (number == SIGINT || number == SIGTERM) {
            return 0;
        }
        if (number == SIGHUP) {
            supervisor_signal(&service->supervisor, SIGHUP);
        }
        read_reports(service);
        for (int i; status == RUNNING && (i = supervisor_reap(&service->supervisor)) >= 0;) {
            status = on_exit_of(service, (unsigned)i, now_ms);
        }
        if (status == RUNNING) {
            announce_catching_up(service);
            status = review(service);
        }
        log_tick(&service->log, false /* all */);
    }
    return status;
}

static int supervise(struct service *service, const char *subcommand)
{
    service->reports_fd = systemd_open_socket(service->socket_variable);
    if (service->reports_fd < 0) {
        log_line(&service->log, LOG_ERROR, "the socket for the members cannot be opened: %s",
                 strerror(errno));
        return 1;
    }
    int status = 1;
    if (supervisor_init(&service->supervisor, subcommand, service->options->instances)) {
        log_line(&service->log, LOG_INFO, "ringfort %s, pid %d: %u instances, clients on %s",
                 RINGFORT_VERSION, (int)getpid(), service->options->instances,
                 service->options->client_listen);
        status = watch(service);
        systemd_report_stopping();
        if (!supervisor_stop(&service->supervisor, service->options->shutdown_delay_ms + STOP_MS)) {
            status = MAX(status, 1);
        }
        supervisor_release(&service->supervisor);
    }
    close(service->reports_fd);
    return status;
}

int service_run(const struct options *options, const char *subcommand, int count,
                const char *const *arguments)
{
    struct service *service = mem_alloc_zero(1, sizeof(*service));

    service->options = options;
    service->arguments = mem_alloc_zero((size_t)count + 4, sizeof(char *));
    service->arguments[0] = "ringfort";
    service->arguments[1] = subcommand;
    memcpy(service->arguments + 2, arguments, (size_t)count * sizeof(char *));
    service->arguments[count + 2] = service->instance;
    memcpy(service->secret_variable, SECRET_VARIABLE, sizeof(SECRET_VARIABLE));
    if (options_has_password(options) && secret_is_missing(options, options->node_name)) {
        service->secret_variable[strlen(SECRET_VARIABLE)] = '=';
        create_secret_text(service->secret_variable + sizeof(SECRET_VARIABLE));
    }
    snprintf(service->watchdog_variable, sizeof(service->watchdog_variable),
             "WATCHDOG_USEC=%llu000",
             (unsigned long long)(SYSTEMD_KEEP_ALIVES * member_keep_alive_ms()));
    log_init(&service->log, options);
    umask(077);
    signal(SIGHUP, SIG_IGN);
    int status = ports_are_free(service) ? list_members(service) : 1;
    if (status == RUNNING) {
        status = supervise(service, subcommand);
    }
    log_tick(&service->log, true /* all */);
    mem_free(service->arguments);
    mem_free(service);
    return status;
}
