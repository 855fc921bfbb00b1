#include "cli/demo.h"

#include "cli/create_secret.h"
#include "cli/demo_config.h"
#include "cli/demo_link.h"
#include "cli/supervisor.h"
#include "client/clock.h"
#include "config/parse.h"
#include "config/secret.h"
#include "node/io/config_file.h"
#include "node/io/memory_budget.h"
#include "node/io/server.h"
#include "storage/file.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <hiredis/hiredis.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    DEMO_START_MS = 15000, /* For each region. */
    DEMO_STOP_MS = 2 * SERVER_STOP_MS,
    PROBE_KEYS = 64, /* Enough to reach many partitions, and so to detect missing peers. */
    PROBE_RETRY_MS = 25,
    TAIL_BYTES = 4096,
    TAIL_LINES = 10,
};

struct demo {
    struct demo_config config;
    char directory_full[OPTIONS_TEXT_MAX * 4];  /* Absolute path of config.directory. */
    char program[OPTIONS_TEXT_MAX * 4];         /* Absolute path of this executable. */
    char secret_file[OPTIONS_TEXT_MAX * 4 + 8]; /* That of the demo itself, or "". */
    struct supervisor supervisor;
    char reason[160]; /* Why the last probe failed. */
};

/* --- Directories and configuration files ------------------------------------------------------ */

static bool port_is_free(unsigned port)
{
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int on = 1;
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons((uint16_t)port),
                                  .sin_addr = {htonl(INADDR_LOOPBACK)}};
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
    bool is_free = bind(fd, (struct sockaddr *)&address, sizeof(address)) == 0;
    if (!is_free) {
        fprintf(stderr,
                "ringfort demo: port %u is taken: %s; stop the program that uses it, or choose "
                "other ports with --port (and, beside another demo, a directory with --dir)\n",
                port, strerror(errno));
    }
    close(fd);
    return is_free;
}

static bool ports_are_free(const struct demo *demo)
{
    for (unsigned i = 0; i < demo->config.layout.nodes_count; i++) {
        unsigned port = demo->config.layout.port + i;
        if (!port_is_free(port) || !port_is_free(port + DEMO_CLUSTER_PORT) ||
            !port_is_free(port + DEMO_PEER_PORT) || !port_is_free(port + DEMO_HTTP_PORT)) {
            return false;
        }
    }
    return true;
}

static bool make_directory(const char *path)
{
    int directory = file_open_directory(path, true /* creates */);

    if (directory < 0) {
        fprintf(stderr, "ringfort demo: cannot create %s: %s\n", path, file_error_text(errno));
        return false;
    }
    (void)close(directory);
    return true;
}

/* Return false after printing an error if a running node holds the lock of a store in the
 * directory. Its configuration file must not be rewritten. */
static bool stores_are_free(const struct demo *demo)
{
    char path[OPTIONS_TEXT_MAX * 4 + 64];

    for (unsigned number = 1; number <= demo->config.layout.nodes_count; number++) {
        struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
        snprintf(path, sizeof(path), "%s/n%u/store/LOCK", demo->directory_full, number);
        int fd = open(path, O_RDONLY | O_CLOEXEC);
        if (fd < 0) {
            continue;
        }
        bool is_held = fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
        close(fd);
        if (is_held) {
            return flags_refuse("demo",
                                "another demo is running in %s (n%u has pid %d): stop it, or name "
                                "another directory with --dir",
                                demo->config.directory, number, (int)lock.l_pid);
        }
    }
    return true;
}

/* Print the rack of the node with this index: each node of a region has its own. */
static void print_rack(const struct demo_layout *layout, const char *before, unsigned node,
                       FILE *file)
{
    unsigned region = demo_layout_region(layout, node);

    if (layout->regions_count > 1) {
        fprintf(file, "%s%s/%u", before, demo_region_name(region),
                node - demo_layout_first(layout, region) + 1);
    }
}

static bool write_configuration(const struct demo *demo, unsigned number)
{
    const struct demo_layout *layout = &demo->config.layout;
    char path[OPTIONS_TEXT_MAX * 4 + 64];
    snprintf(path, sizeof(path), "%s/n%u", demo->directory_full, number);
    if (!make_directory(path)) {
        return false;
    }
    snprintf(path, sizeof(path), "%s/n%u/ringfort.conf", demo->directory_full, number);
    FILE *file = file_create_stream(path);
    if (file == NULL) {
        fprintf(stderr, "ringfort demo: %s cannot be written: %s\n", path, strerror(errno));
        return false;
    }
    unsigned port = demo->config.layout.port + number - 1;
    fprintf(file, "# ringfort demo rewrites this file at every start.\n");
    fprintf(file, "node-name = n%u\ndata-dir = %s/n%u\n", number, demo->directory_full, number);
    fprintf(file, "client-listen = 127.0.0.1:%u\n", port);
    fprintf(file, "cluster-listen = 127.0.0.1:%u\n", port + DEMO_CLUSTER_PORT);
    fprintf(file, "peer-listen = 127.0.0.1:%u\n", port + DEMO_PEER_PORT);
    fprintf(file, "http-listen = 127.0.0.1:%u\n", port + DEMO_HTTP_PORT);
    fprintf(file, "initial-members = ");
    for (unsigned i = 0; i < demo->config.layout.nodes_count; i++) {
        fprintf(file, "%sn%u@127.0.0.1:%u", i == 0 ? "" : ", ", i + 1,
                demo->config.layout.port + DEMO_PEER_PORT + i);
        print_rack(layout, " rack=", i, file);
    }
    print_rack(layout, "\nrack = ", number - 1, file);
    demo_link_print_map(layout, number - 1, file);
    fprintf(file, "\nn = %u\nr = %u\nw = %u\n", demo->config.options->n, demo->config.options->r,
            demo->config.options->w);
    if (!demo_config_has(&demo->config, "enable-debug-command")) {
        fprintf(file, "enable-debug-command = local\n"); /* The demo is meant for experiments. */
    }
    for (unsigned i = 0; i < demo->config.passed_count; i++) {
        fprintf(file, "%s = %s\n", demo->config.passed[i][0], demo->config.passed[i][1]);
    }
    if (demo->secret_file[0] != '\0') {
        fprintf(file, "secret-file = %s\n", demo->secret_file);
    }
    if (demo->config.options->cache_bytes == OPTIONS_AUTO &&
        demo->config.options->memory_bytes == OPTIONS_AUTO) { /* The nodes share the memory. */
        fprintf(file, "cache-bytes = %llumb\n",
                (unsigned long long)memory_budget_cache_bytes(demo->config.layout.nodes_count) >>
                    20);
    }
    bool is_ok = ferror(file) == 0;
    if (fclose(file) != 0 || !is_ok) {
        fprintf(stderr, "ringfort demo: %s cannot be written: %s\n", path, strerror(errno));
        return false;
    }
    return true;
}

/* Return how often `text` occurs in initial-members of an earlier demo whose data is in the
 * directory, or 0. */
static unsigned count_in_previous(const struct demo *demo, const char *text)
{
    char path[OPTIONS_TEXT_MAX * 4 + 64], line[DEMO_NODES_MAX * 32];
    unsigned count = 0;

    for (unsigned number = 1; number <= DEMO_NODES_MAX && count == 0; number++) {
        snprintf(path, sizeof(path), "%s/n%u/commit-marker", demo->directory_full, number);
        if (access(path, F_OK) != 0) {
            continue;
        }
        snprintf(path, sizeof(path), "%s/n%u/ringfort.conf", demo->directory_full, number);
        FILE *file = fopen(path, "re");
        while (file != NULL && fgets(line, sizeof(line), file) != NULL) {
            bool is_list = strncmp(line, "initial-members", 15) == 0;
            for (const char *at = line; is_list && (at = strstr(at, text)) != NULL; at++) {
                count++;
            }
        }
        if (file != NULL) {
            fclose(file);
        }
    }
    return count;
}

/* A demo with a password needs a secret. It keeps that at later starts, because its stores may have
 * a password that the command line does not. */
static bool prepare_secret(struct demo *demo)
{
    const struct options *options = demo->config.options;
    char path[sizeof(demo->secret_file)];

    snprintf(path, sizeof(path), "%s/secret", demo->directory_full);
    if (!secret_is_missing(options, options->node_name) ||
        (!options_has_password(options) && access(path, F_OK) != 0)) {
        return true;
    }
    memcpy(demo->secret_file, path, sizeof(path));
    return create_secret_file("demo", path);
}

static bool prepare(struct demo *demo)
{
    umask(077);
    ssize_t size = readlink("/proc/self/exe", demo->program, sizeof(demo->program) - 1);
    if (size <= 0) {
        fprintf(stderr, "ringfort demo: /proc/self/exe: %s\n", strerror(errno));
        return false;
    }
    if (!ports_are_free(demo) || !make_directory(demo->config.directory)) {
        return false;
    }
    char full[4096];
    if (realpath(demo->config.directory, full) == NULL || strlen(full) >= OPTIONS_TEXT_MAX - 16) {
        fprintf(stderr, "ringfort demo: the path of %s is longer than %d characters\n",
                demo->config.directory, OPTIONS_TEXT_MAX - 17);
        return false;
    }
    if (!demo_config_is_writable(full)) {
        fprintf(stderr, "ringfort demo: the path %s cannot be written to a file\n", full);
        return false;
    }
    snprintf(demo->directory_full, sizeof(demo->directory_full), "%s", full);
    unsigned nodes = count_in_previous(demo, "@"), regions = MAX(count_in_previous(demo, "/1"), 1U);
    if (nodes != 0 && (nodes != demo->config.layout.nodes_count ||
                       regions != demo->config.layout.regions_count)) {
        return flags_refuse("demo",
                            "%s holds a demo of %u nodes: start it with --nodes %u --regions %u, "
                            "or name another directory with --dir",
                            demo->config.directory, nodes, nodes, regions);
    }
    if (!stores_are_free(demo) || !prepare_secret(demo)) {
        return false;
    }
    for (unsigned number = 1; number <= demo->config.layout.nodes_count; number++) {
        if (!write_configuration(demo, number)) {
            return false;
        }
    }
    return true;
}

/* --- Processes -------------------------------------------------------------------------------- */

static bool nodes_start(struct demo *demo)
{
    char path[OPTIONS_TEXT_MAX * 4 + 64], log_path[OPTIONS_TEXT_MAX * 4 + 64];
    const struct supervisor_command command = {
        .program = demo->program,
        .arguments = (const char *const[]){"ringfort", "server", "-c", path, NULL},
        /* The demo starts all its nodes. One that is started by hand has the usual wait. */
        .environment = (const char *const[]){demo_config_has(&demo->config, "founding-wait-ms")
                                                 ? NULL
                                                 : "RINGFORT_FOUNDING_WAIT_MS=0",
                                             NULL},
        .log_path = log_path,
        .orphan_signal = SIGTERM,
    };

    for (unsigned i = 0; i < demo->config.layout.nodes_count; i++) {
        snprintf(path, sizeof(path), "%s/n%u/ringfort.conf", demo->directory_full, i + 1);
        snprintf(log_path, sizeof(log_path), "%s/n%u/log", demo->directory_full, i + 1);
        if (!supervisor_start(&demo->supervisor, i, &command)) {
            return false;
        }
    }
    /* The thread starts after the last fork. Until then, the nodes repeat their dials. */
    return demo_link_start(&demo->config.layout);
}

/* --- Waiting until the nodes serve ------------------------------------------------------------ */

/* Take n, r and w from the reply to CONFIG GET. `ringfort set-n` may have changed them. */
static void read_quorum_sizes(struct options *options, const redisReply *reply)
{
    for (size_t i = 0; i + 1 < reply->elements; i += 2) {
        const redisReply *name = reply->element[i], *value = reply->element[i + 1];
        uint64_t number;
        if (parse_digits(value->str, value->len, &number) && number <= UINT8_MAX) {
            unsigned *to = name->str[0] == 'n'   ? &options->n
                           : name->str[0] == 'r' ? &options->r
                                                 : &options->w;
            *to = (unsigned)number;
        }
    }
}

/* Return true if node `index` can read keys of many partitions. Otherwise set demo->reason. */
static bool probe(struct demo *demo, unsigned index)
{
    struct options *options = demo->config.options;
    struct redis_client_options how =
        redis_client_options_of_node(&demo->config.target.options, options);
    bool serves = true;

    how.tls.is_insecure = true; /* The node is a child process on the loopback interface. */
    if (how.user == NULL && options->requirepass[0] == '\0') {
        how.password = NULL;
    }
    struct redis_client *redis =
        redis_client_connect("127.0.0.1", (int)(demo->config.layout.port + index), &how);
    for (unsigned i = 0; i < PROBE_KEYS; i++) {
        char line[64];
        snprintf(line, sizeof(line), "GET ringfort-demo-probe:%u\r\n", i);
        redis_client_append_raw(redis, bytes_of(line));
    }
    for (unsigned i = 0; serves && i <= PROBE_KEYS; i++) {
        /* Only a node that serves knows the agreed configuration, so that request comes last. */
        redisReply *reply = i < PROBE_KEYS ? redis_client_read_reply(redis)
                                           : redis_client_command(redis, "CONFIG GET [nrw]");
        serves = reply != NULL && reply->type != REDIS_REPLY_ERROR;
        if (serves) {
            read_quorum_sizes(options, reply);
        } else {
            snprintf(demo->reason, sizeof(demo->reason), "%s", redis_reply_problem(reply, redis));
        }
        freeReplyObject(reply);
    }
    redis_client_free(redis);
    return serves;
}

static void print_log_tail(const struct demo *demo, unsigned number)
{
    char path[OPTIONS_TEXT_MAX * 4 + 64];
    snprintf(path, sizeof(path), "%s/n%u/log", demo->directory_full, number);
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return;
    }
    char text[TAIL_BYTES + 1];
    if (fseek(file, -TAIL_BYTES, SEEK_END) != 0) {
        rewind(file);
    }
    size_t size = fread(text, 1, TAIL_BYTES, file);
    fclose(file);
    text[size] = '\0';
    char *from = text + size;
    for (int lines = 0; from > text; from--) {
        if (from[-1] == '\n' && from != text + size && ++lines == TAIL_LINES) {
            break;
        }
    }
    fprintf(stderr, "The end of %s:\n%s%s", path, from,
            size > 0 && text[size - 1] != '\n' ? "\n" : "");
}

static void report_early_exit(const struct demo *demo, unsigned number)
{
    fprintf(stderr, "ringfort demo: n%u exited during startup\n", number);
    print_log_tail(demo, number);
    fprintf(stderr,
            "ringfort demo: to start without the data of earlier demos, delete %s or choose "
            "another directory with --dir\n",
            demo->config.directory);
}

/* Return true once all nodes serve. Return false after printing an error if a node exits or
 * DEMO_START_MS pass, or with `*interrupted` set if a signal arrives. */
static bool wait_until_serving(struct demo *demo, bool *interrupted)
{
    unsigned limit_ms = DEMO_START_MS * demo->config.layout.regions_count;
    uint64_t until_ms = clock_now_ms() + limit_ms;

    for (unsigned index = 0; index < demo->config.layout.nodes_count && !*interrupted;) {
        bool serves = probe(demo, index);
        int number = supervisor_wait(&demo->supervisor, -1, serves ? 0 : PROBE_RETRY_MS);
        *interrupted = number != 0 && number != SIGCHLD;
        int ended = supervisor_reap(&demo->supervisor);
        if (ended >= 0) {
            report_early_exit(demo, (unsigned)ended + 1);
            return false;
        }
        if (!serves && clock_now_ms() >= until_ms) {
            fprintf(stderr, "ringfort demo: n%u is not ready after %u s: %s\n", index + 1,
                    limit_ms / 1000, demo->reason);
            print_log_tail(demo, index + 1);
            return false;
        }
        index += serves;
    }
    return !*interrupted;
}

/* --- Output ----------------------------------------------------------------------------------- */

/* Return the flags that redis-cli and the subcommands need, with placeholders for the files. */
static const char *tls_flags(const struct options_tls *tls)
{
    bool needs_cert = tls->ca_cert_file[0] != '\0' && tls->auth_clients == TLS_AUTH_YES;

    return tls->cert_file[0] == '\0' ? ""
           : needs_cert              ? " --tls --cacert CA --cert CERT --key KEY"
                                     : " --tls --cacert CA";
}

/* Print a command for the relay of this demo. */
static void print_link_command(const struct demo *demo, const char *command)
{
    printf("  %s demo %s", demo->program, command);
    if (demo->config.layout.port != DEMO_PORT_DEFAULT) {
        printf(" --port %u", demo->config.layout.port);
    }
    printf("\n");
}

/* Print the commands that write on both sides of a cut. */
static void print_regions_guide(const struct demo *demo, const char *auth)
{
    const struct demo_layout *layout = &demo->config.layout;
    unsigned eu = layout->port, us = layout->port + demo_layout_first(layout, 1);

    printf("\nA round trip between regions takes %u ms. Database 0 waits for it, and database 1\n"
           "answers from the client's region. In another terminal:\n",
           layout->round_trip_ms);
    print_link_command(demo, "cut us");
    printf("  redis-cli -p %u%s -n 1 sadd cart milk\n", eu, auth);
    printf("  redis-cli -p %u%s -n 1 sadd cart eggs\n", us, auth);
    print_link_command(demo, "heal");
    printf("  redis-cli -p %u%s -n 1 smembers cart    # after about five seconds\n", eu, auth);
}

/* Print the commands that read a key after the loss of a node, by a cut or a kill. */
static void print_guide(const struct demo *demo, const char *auth)
{
    unsigned port = demo->config.layout.port, last = demo->config.layout.nodes_count;

    printf("\nIn another terminal:\n  redis-cli -p %u%s set greeting hello\n", port, auth);
    printf("  redis-cli -p %u%s get greeting\n", port + (last > 1), auth);
    if (last > 1 && demo->config.layout.relays_all) {
        print_link_command(demo, "cut n2");
        printf("  redis-cli -p %u%s get greeting\n", port, auth);
        print_link_command(demo, "heal");
    } else if (last > 1) {
        printf("  kill -9 %d\n", (int)demo->supervisor.children[last - 1].pid);
        printf("  redis-cli -p %u%s get greeting\n", port, auth);
    }
}

static void print_banner(const struct demo *demo, uint64_t took_ms)
{
    const struct options *options = demo->config.options;
    const struct demo_layout *layout = &demo->config.layout;
    bool is_alone = layout->nodes_count == 1, has_regions = layout->regions_count > 1;
    unsigned last = demo->config.layout.nodes_count;
    bool has_password = options->requirepass[0] != '\0';
    const char *tls = tls_flags(&options->tls), *scheme = options->tls.http ? "https" : "http";
    char auth[64];
    snprintf(auth, sizeof(auth), "%s%s", tls, has_password ? " -a PASSWORD" : "");
    printf("%u node%s ready after %.1f s, with N=%u replicas per key, R=%u and W=%u. Data is in "
           "%s\n\n",
           last, is_alone ? " is" : "s are", (double)took_ms / 1000,
           MIN(options->n, demo->config.layout.nodes_count), options->r, options->w,
           demo->config.directory);
    printf("  node  pid      clients          cluster clients  peers            %s\n",
           has_regions ? "region  console" : "console");
    for (unsigned i = 0; i < last; i++) {
        unsigned port = layout->port + i;
        printf("  n%-4u %-8d 127.0.0.1:%-6u 127.0.0.1:%-6u 127.0.0.1:%-6u %-*s%s://127.0.0.1:%u\n",
               i + 1, (int)demo->supervisor.children[i].pid, port, port + DEMO_CLUSTER_PORT,
               port + DEMO_PEER_PORT, has_regions ? 8 : 0,
               has_regions ? demo_region_name(demo_layout_region(layout, i)) : "", scheme,
               port + DEMO_HTTP_PORT);
    }
    if (demo->secret_file[0] != '\0') {
        printf("\nA node that joins needs the password, and --secret-file %s\n", demo->secret_file);
    }
    (demo->config.has_regional_database ? print_regions_guide : print_guide)(demo, auth);
    printf("  %s%s status -p %u%s\n\nCtrl-C stops all nodes.\n",
           has_password ? "REDISCLI_AUTH=PASSWORD " : "", demo->program, demo->config.layout.port,
           tls);
}

/* Print `text`, quoted for a shell if necessary. */
static void print_shell_quoted(const char *text)
{
    if (strpbrk(text, " \t'\"$`\\&;|<>()*?[]#~!{}") == NULL) {
        printf("%s", text);
        return;
    }
    putchar('\'');
    for (; *text != '\0'; text++) {
        printf(*text == '\'' ? "'\\''" : "%c", *text);
    }
    putchar('\'');
}

static void print_node_exit(const struct demo *demo, unsigned number)
{
    const struct supervisor_child *node = &demo->supervisor.children[number - 1];
    char path[OPTIONS_TEXT_MAX * 4 + 64], how[32];

    snprintf(path, sizeof(path), "%s/n%u/ringfort.conf", demo->directory_full, number);
    printf("n%u (pid %d) %s; %s; start it again with: ", number, (int)node->pid,
           supervisor_describe_exit(node, how),
           supervisor_running_count(&demo->supervisor) > 0 ? "the other nodes keep running"
                                                           : "no node is left");
    print_shell_quoted(demo->program);
    printf(" server -c ");
    print_shell_quoted(path);
    printf("\n");
}

/* Report exiting nodes until a signal arrives or no node is left. Return the exit status. With
 * --relay, only a signal ends the demo, because nodes that were started by hand need the relay. */
static int watch(struct demo *demo)
{
    while (supervisor_running_count(&demo->supervisor) > 0 || demo->config.layout.relays_all) {
        int number = supervisor_wait(&demo->supervisor, -1, -1);
        if (number != 0 && number != SIGCHLD) {
            return 0;
        }
        for (int index; (index = supervisor_reap(&demo->supervisor)) >= 0;) {
            print_node_exit(demo, (unsigned)index + 1);
        }
    }
    return 1;
}

static int demo_run(struct demo *demo)
{
    setvbuf(stdout, NULL, _IOLBF, 0);
    if (!prepare(demo) ||
        !supervisor_init(&demo->supervisor, "demo", demo->config.layout.nodes_count)) {
        return 1;
    }
    uint64_t begin_ms = clock_now_ms();
    bool interrupted = false;
    int status = 1;
    if (nodes_start(demo) && wait_until_serving(demo, &interrupted)) {
        print_banner(demo, clock_now_ms() - begin_ms);
        status = watch(demo);
    } else if (interrupted) {
        status = 0;
    }
    (void)supervisor_stop(&demo->supervisor,
                          demo->config.options->shutdown_delay_ms + DEMO_STOP_MS);
    supervisor_release(&demo->supervisor);
    return status;
}

int demo_main(int count, char **arguments)
{
    if (count > 0 && (strcmp(arguments[0], "cut") == 0 || strcmp(arguments[0], "heal") == 0)) {
        return demo_link_main(count, arguments);
    }
    config_file_unset_variables(); /* They would override the file of every node. */
    struct demo *demo = mem_alloc_zero(1, sizeof(*demo));
    demo->config.options = mem_alloc(sizeof(*demo->config.options));
    options_init(demo->config.options);
    int status = demo_config_parse(&demo->config, count, arguments) ? demo_run(demo) : 2;
    mem_free(demo->config.options);
    mem_free(demo);
    return status;
}
