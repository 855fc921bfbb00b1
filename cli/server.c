#include "cli/server.h"

#include "cli/check.h"
#include "cli/service.h"
#include "cli/undo_flush.h"
#include "client/target.h"
#include "config/address.h"
#include "config/instances.h"
#include "node/io/ballast.h"
#include "node/io/config_file.h"
#include "node/io/join.h"
#include "node/io/server.h"

#include <stdio.h>
#include <string.h>

/* Settle the number of instances, or become the one that `instance` names unless that is NULL. */
static enum err apply_instances(struct options *options, const char *instance, struct buf *error)
{
    if (instance != NULL) {
        return service_become_member(options, instance, error);
    }
    return service_count_instances(options, error) == OK ? instances_check(options, error)
                                                         : ERR_INVALID;
}

static void warn_of_misspelled_variables(void)
{
    struct buf text;

    buf_init(&text, SIZE_MAX);
    config_file_put_misspelled_variables(&text);
    if (text.size > 0) {
        fprintf(stderr, "%.*s", (int)text.size, (const char *)text.data);
    }
    buf_release(&text);
}

/* Fill `options` from the defaults, the files given with -c, the environment and the arguments. The
 * first arguments are the values of the options that `operands` names, a list that ends with NULL.
 * Return false after printing an error. */
static bool load_options(const struct target *target, struct options *options, const char *instance,
                         const char *const *operands, int count, char **arguments)
{
    struct buf error;
    int taken = 0;

    while (operands[taken] != NULL) {
        taken++;
    }
    buf_init(&error, 4096);
    options_init(options);
    bool is_ok =
        config_file_read_arguments(options, count - taken, arguments + taken, &error) == OK;
    for (int i = 0; is_ok && i < taken; i++) {
        is_ok = options_set(options, operands[i], arguments[i], &error) == OK;
    }
    is_ok = (is_ok && target_name_cluster(target, options, &error) &&
             config_file_finish(options, &error) == OK &&
             apply_instances(options, instance, &error) == OK) ||
            flags_refuse(target->subcommand, "%.*s", (int)error.size, (const char *)error.data);
    buf_release(&error);
    if (instance == NULL) {
        warn_of_misspelled_variables();
    }
    if (is_ok) {
        ballast_fit_reserve(options);
    }
    if (is_ok && target->options.uses_tls && options->tls.cert_file[0] == '\0') {
        fprintf(stderr,
                "ringfort %s: warning: --tls applies to connections that this node opens; its "
                "listeners use TLS only with tls-cert-file\n",
                target->subcommand);
    }
    return is_ok;
}

/* Print what joining with these options would copy. Return the exit status. */
static int print_plan(const struct target *target, const struct options *options)
{
    struct buf text;

    buf_init(&text, SIZE_MAX);
    bool is_ok = join_plan(options, &target->options, &text) ||
                 flags_refuse(target->subcommand, "%.*s", (int)text.size, (const char *)text.data);
    if (is_ok) {
        printf("%.*s", (int)text.size, (const char *)text.data);
    }
    buf_release(&text);
    return is_ok ? 0 : 1;
}

/* The member that this node replaces takes its kept flushes with it. */
static void warn_of_replacement(const struct target *target, const struct options *options)
{
    struct target member = *target;
    const char *rest = options->join, *name = options->replace;
    char address[OPTIONS_TEXT_MAX], host[128];
    uint16_t port;

    if (name[0] == '\0' || !address_list_next(&rest, address) ||
        !address_parse(address, host, &port)) {
        return;
    }
    member.host = host;
    member.port = port;
    member.options = redis_client_options_of_node(&target->options, options);
    if (target_is_up(&member)) {
        undo_flush_warn_of_departure(&member, &name, 1);
    }
}

static int run_node(const struct target *target, struct options *options)
{
    int status;

    do {
        status = server_run(options, &target->options);
    } while (status == SERVER_RESTART);
    return status;
}

/* Return the exit status of --check. */
static int print_check(const char *subcommand, const struct options *options)
{
    if (!check_configuration(subcommand, options)) {
        return SERVER_REFUSED;
    }
    printf("the configuration of %s is valid\n", options->node_name);
    return 0;
}

static int run(struct syntax syntax, const char *const *operands, int count, char **arguments)
{
    struct options *options = mem_alloc(sizeof(*options));
    const char **given = mem_alloc_zero((size_t)count + 1, sizeof(*given)), *instance = NULL;
    int given_count = count, status = 2;
    struct target target;
    bool plan_only = false, check_only = false;
    const struct flag flags[] = {{"--plan", .is_set = &plan_only},
                                 {"--check", .is_set = &check_only},
                                 {"--instance", .text = &instance},
                                 {0}};

    memcpy(given, arguments, (size_t)count * sizeof(*given)); /* Parsing removes the flags. */
    syntax.flags = syntax.operands_min > 0 ? flags : flags + 1;
    syntax.takes_node_options = true;
    bool is_loaded = target_parse(&target, &syntax, &count, arguments) &&
                     load_options(&target, options, instance, operands, count, arguments);
    if (is_loaded && check_only) {
        status = print_check(syntax.subcommand, options);
    } else if (is_loaded &&
               (plan_only || instance != NULL || check_before_start(syntax.subcommand, options))) {
        bool is_service = options->instances > 1 && instance == NULL;
        if (instance == NULL) {
            warn_of_replacement(&target, options);
        }
        status = plan_only    ? print_plan(&target, options)
                 : is_service ? service_run(options, syntax.subcommand, given_count, given)
                              : run_node(&target, options);
    }
    mem_free(given);
    mem_free(options);
    return status;
}

int server_main(int count, char **arguments)
{
    return run((struct syntax){.subcommand = "server"}, (const char *[]){NULL}, count, arguments);
}

int join_main(int count, char **arguments)
{
    const struct syntax syntax = {"join", .operands_min = 1,
                                  .missing =
                                      "the client address of a member, HOST:PORT, is missing"};
    return run(syntax, (const char *[]){"join", NULL}, count, arguments);
}

int replace_main(int count, char **arguments)
{
    const struct syntax syntax = {
        "replace", .operands_min = 3,
        .missing =
            "expected the old member, the new node's name and the client address of any member"};
    return run(syntax, (const char *[]){"replace", "node-name", "join", NULL}, count, arguments);
}
