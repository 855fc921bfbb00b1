#include "client/target.h"

#include "client/credential.h"
#include "client/retry.h"
#include "config/address.h"
#include "ring/host.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { TIMEOUT_MS = 3000 };

static bool variable_is_on(const char *name)
{
    const char *value = credential_variable(name);
    return value != NULL && strcmp(value, "0") != 0 && strcmp(value, "no") != 0 &&
           strcmp(value, "false") != 0;
}

static struct redis_client_options options_from_environment(void)
{
    const char *password = credential_variable("RINGFORT_PASSWORD");

    return (struct redis_client_options){
        .user = credential_variable("RINGFORT_USER"),
        .password = password != NULL ? password : credential_variable("REDISCLI_AUTH"),
        .uses_tls = variable_is_on("RINGFORT_TLS"),
        .tls = {.ca_file = credential_variable("RINGFORT_CACERT"),
                .cert_file = credential_variable("RINGFORT_CERT"),
                .key_file = credential_variable("RINGFORT_KEY"),
                .is_insecure = variable_is_on("RINGFORT_INSECURE")},
        .server_name = credential_variable("RINGFORT_SNI"),
        .timeout_ms = TIMEOUT_MS,
    };
}

bool target_read_password(const char *subcommand, const char *flag, const char *path,
                          char out[OPTIONS_TEXT_MAX])
{
    struct buf error;

    buf_init(&error, SIZE_MAX);
    bool is_ok = credential_read_password(flag, path, out, &error) == OK ||
                 flags_refuse(subcommand, "%.*s", (int)error.size, (const char *)error.data);
    buf_release(&error);
    return is_ok;
}

bool target_next_host(const struct target *target, const char **rest, char host[TARGET_HOST_SIZE],
                      int *port)
{
    const char *from = *rest + strspn(*rest, " ");
    size_t size = strcspn(from, ",");
    char entry[TARGET_HOST_SIZE];
    uint16_t own_port;

    if (size == 0 || size >= sizeof(entry)) {
        return false;
    }
    snprintf(entry, sizeof(entry), "%.*s", (int)size, from);
    *port = target->default_port;
    if (address_parse(entry, host, &own_port)) {
        *port = own_port;
    } else if (entry[0] == '[' && entry[size - 1] == ']') {
        snprintf(host, TARGET_HOST_SIZE, "%.*s", (int)size - 2, entry + 1);
    } else if (strchr(entry, ':') != NULL && strchr(entry, ':') == strrchr(entry, ':')) {
        return false; /* An IPv6 address has more colons, so this is a bad port. */
    } else {
        memcpy(host, entry, size + 1);
    }
    *rest = from + size + (from[size] == ',');
    return true;
}

/* Return whether the target's node can take a command. Any reply to PING shows that, except the
 * -ERR with which a full node closes the connection. Unless `is_quiet`, print the reason if not. */
static bool can_take_commands(const struct target *target, bool is_quiet)
{
    struct redis_client *client =
        redis_client_connect(target->host, target->port, &target->options);
    redisReply *reply = redis_client_command(client, "PING");
    const char *problem = redis_reply_problem(reply, client);
    bool can = reply != NULL && !redis_reply_has_code(reply, "ERR");

    if (!can && !is_quiet) {
        (void)flags_refuse(target->subcommand, "skipping %s:%d: %s", target->host, target->port,
                           problem);
    }
    freeReplyObject(reply);
    redis_client_free(client);
    return can;
}

void target_choose_host(struct target *target, bool is_quiet)
{
    const char *rest = target->hosts;

    target->host = target->chosen_host;
    while (target_next_host(target, &rest, target->chosen_host, &target->port)) {
        if (*rest == '\0' || can_take_commands(target, is_quiet)) {
            return;
        }
    }
}

/* Check the whole list of hosts, and leave the last one in use. */
static bool parse_hosts(struct target *target)
{
    target->host = target->chosen_host;
    for (const char *rest = target->hosts; *rest != '\0';) {
        if (!target_next_host(target, &rest, target->chosen_host, &target->port)) {
            return flags_refuse(target->subcommand,
                                "-h needs HOST or HOST:PORT, or several of them separated by "
                                "commas, not '%s'",
                                target->hosts);
        }
    }
    return true;
}

bool target_parse(struct target *target, const struct syntax *syntax, int *count, char **arguments)
{
    struct redis_client_options *options = &target->options;
    const char *password_file = credential_variable("RINGFORT_PASSWORD_FILE");
    uint64_t port = 0;
    const struct flag flags[] = {
        {"-h", .text = &target->hosts},
        {"--host", .text = &target->hosts},
        {"--port", .integer = &port, .min = 1, .max = UINT16_MAX},
        {"-p", .integer = &port, .min = 1, .max = UINT16_MAX},
        {"--cluster", .text = &options->cluster_name},
        {"--user", .text = &options->user},
        {"--password-file", .text = &password_file},
        {"--tls", .is_set = &options->uses_tls},
        {"--cacert", .text = &options->tls.ca_file},
        {"--cert", .text = &options->tls.cert_file},
        {"--key", .text = &options->tls.key_file},
        {"--sni", .text = &options->server_name},
        {"--insecure", .is_set = &options->tls.is_insecure},
        {0},
    };

    *target =
        (struct target){.subcommand = syntax->subcommand, .options = options_from_environment()};
    /* A subcommand that runs nodes has no flags for the host and the port. */
    if (!flags_parse(syntax, syntax->takes_node_options ? flags + 4 : flags, count, arguments)) {
        return false;
    }
    if (options->tls.key_file != NULL && options->tls.cert_file == NULL) {
        return flags_refuse(target->subcommand,
                            "--key is the private key of a client certificate "
                            "and needs --cert; see ringfort help %s",
                            target->subcommand);
    }
    if (!retry_set_limit(credential_variable("RINGFORT_RETRY_S"))) {
        return flags_refuse(target->subcommand, "RINGFORT_RETRY_S needs a number of seconds");
    }
    target->is_named = target->hosts != NULL || port != 0;
    if (target->hosts == NULL) {
        target->hosts = "127.0.0.1";
    }
    target->default_port = port != 0 ? (int)port : TARGET_DEFAULT_PORT;
    options->uses_tls = options->uses_tls || options->tls.ca_file != NULL ||
                        options->tls.cert_file != NULL || options->tls.is_insecure ||
                        options->server_name != NULL;
    options->is_operator = !syntax->takes_node_options;
    if (password_file != NULL) {
        options->password = target->password;
    }
    bool is_ok = parse_hosts(target) && (password_file == NULL ||
                                         target_read_password(target->subcommand, "--password-file",
                                                              password_file, target->password));
    if (is_ok && !syntax->uses_all_hosts) {
        target_choose_host(target, false /* is_quiet */);
    }
    return is_ok;
}

bool target_name_cluster(const struct target *target, struct options *options, struct buf *error)
{
    const char *name = target->options.cluster_name;

    if (name == NULL || strcmp(options->cluster_name, name) == 0) {
        return true;
    }
    if (strcmp(options->cluster_name, options_default(options_index("cluster-name"))) != 0) {
        buf_printf(error, "cluster-name is '%s', but --cluster is '%.63s'", options->cluster_name,
                   name);
        return false;
    }
    return options_set(options, "cluster-name", name, error) == OK;
}

struct redis_client *target_connect(const struct target *target)
{
    struct redis_client *client =
        redis_client_connect(target->host, target->port, &target->options);
    const char *error = redis_client_error(client);

    if (error == NULL) {
        return client;
    }
    if (redis_client_was_refused(client)) {
        fprintf(stderr, "ringfort %s: %s:%d: %s\n", target->subcommand, target->host, target->port,
                error);
    } else {
        fprintf(stderr, "ringfort %s: no node answers at %s:%d: %s\n", target->subcommand,
                target->host, target->port, error);
        if (target->port == TARGET_DEFAULT_PORT && strcmp(target->host, "127.0.0.1") == 0) {
            fprintf(stderr, "Use -h HOST or -p PORT for another address. A demo starts at 7001.\n");
        }
    }
    redis_client_free(client);
    return NULL;
}

redisReply *target_expect(const struct target *target, const struct redis_client *client,
                          redisReply *reply, int type)
{
    if (reply != NULL && reply->type == type) {
        return reply;
    }
    (void)flags_refuse(target->subcommand, "%s:%d: %s", target->host, target->port,
                       redis_reply_problem(reply, client));
    freeReplyObject(reply);
    return NULL;
}

/* Keep the members of the host whose shared port `target` is, or none if it is another port. */
static void keep_host(struct cluster_client *cluster, const struct target *target)
{
    struct cluster_client all = *cluster;
    const char *self = NULL;

    *cluster = (struct cluster_client){.options = all.options};
    for (unsigned i = 0; i < all.count; i++) {
        const struct cluster_member *member = &all.members[i];
        if (member->is_self && member->port == target->port + 1 + host_member_index(member->name)) {
            self = member->name;
        }
    }
    for (unsigned i = 0; self != NULL && i < all.count; i++) {
        const char *name = all.members[i].name;
        if (host_is_same(name, self)) {
            (void)cluster_client_add(cluster, name, target->host,
                                     target->port + 1 + host_member_index(name));
        }
    }
    cluster_client_release(&all);
}

bool target_list_members(const struct target *target, bool is_cluster,
                         struct cluster_client *cluster)
{
    struct redis_client *redis = target_connect(target);

    *cluster = (struct cluster_client){.options = target->options};
    if (redis == NULL) {
        return false;
    }
    redisReply *reply = redis_client_command(redis, "RF.SNAPSHOT MEMBERS");
    bool is_ok = cluster_client_add_reply(cluster, reply) || (reply != NULL && !is_cluster);
    if (!is_cluster) {
        keep_host(cluster, target);
    }
    if (!is_ok) {
        cluster_client_release(cluster);
        (void)flags_refuse(target->subcommand, "%s:%d: %s", target->host, target->port,
                           redis_reply_problem(reply, redis));
    } else if (cluster->count <= 1) { /* The given address works, and reaches no other member. */
        cluster_client_release(cluster);
        (void)cluster_client_add(cluster, "", target->host, target->port);
    }
    freeReplyObject(reply);
    redis_client_free(redis);
    return is_ok;
}

struct redis_client *target_connect_member(struct target *target,
                                           const struct cluster_member *member)
{
    target->host = member->host;
    target->port = member->port;
    if (member->port == 0) {
        (void)flags_refuse(target->subcommand, "the client address of %s is unknown", member->name);
        return NULL;
    }
    return target_connect(target);
}

bool target_is_up(const struct target *target)
{
    struct redis_client *client =
        redis_client_connect(target->host, target->port, &target->options);
    redisReply *reply = redis_client_command(client, "PING");
    bool answers = reply != NULL || redis_client_was_refused(client);

    freeReplyObject(reply);
    redis_client_free(client);
    return answers;
}
