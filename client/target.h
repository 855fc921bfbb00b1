/* client/target.h - the running node that a subcommand talks to, and the flags that select it.
 */
#pragma once

#include "client/cluster_client.h"
#include "client/flags.h"
#include "config/options.h"

enum { TARGET_DEFAULT_PORT = 6379, TARGET_HOST_SIZE = 256 };

struct target {
    const char *subcommand; /* Its name, for error messages. */
    const char *host;       /* The node in use. */
    int port;
    const char *hosts;                  /* The value of -h: HOST[:PORT],HOST[:PORT]... */
    int default_port;                   /* For the entries of `hosts` that have none. */
    char chosen_host[TARGET_HOST_SIZE]; /* `host` may point to it. */
    bool is_named;                      /* -h or -p was given. */
    struct redis_client_options options;
    char password[OPTIONS_TEXT_MAX]; /* From --password-file; `options` may point to it. */
};

/* Parse a command line as flags_parse() does, together with the connection flags of
 * docs/reference/cli.md, which override their environment variables. Fill in `target`, which
 * borrows the arguments and must outlive its copies. The default is 127.0.0.1:6379. Of several
 * hosts, one is chosen as by target_choose_host. Return false after printing an error. */
MUST_CHECK bool target_parse(struct target *target, const struct syntax *syntax, int *count,
                             char **arguments);
/* Copy the first entry of `*rest`, which is target->hosts at first, and move `*rest` past it.
 * Return false if the list is at its end, or the entry is malformed. */
MUST_CHECK bool target_next_host(const struct target *target, const char **rest,
                                 char host[TARGET_HOST_SIZE], int *port);
/* Of several hosts, use the first that accepts the connection and answers, or else the last one.
 * Unless `is_quiet`, print which are passed over. A single host is not contacted. */
void target_choose_host(struct target *target, bool is_quiet);
/* Read a password from the file that `flag` names. Return false after printing an error. */
MUST_CHECK bool target_read_password(const char *subcommand, const char *flag, const char *path,
                                     char out[OPTIONS_TEXT_MAX]);
/* Make --cluster the cluster-name of a node that the subcommand runs. Return false with a message
 * in `error` if the name is invalid, or if `options` have another one. */
MUST_CHECK bool target_name_cluster(const struct target *target, struct options *options,
                                    struct buf *error);
/* Connect, log in, and check --cluster, as every connection with target->options does. The caller
 * frees the connection. Return NULL after printing an error. */
struct redis_client *target_connect(const struct target *target);
/* Return `reply` of `client` if it has the hiredis `type`. Otherwise print an error, free the
 * reply, and return NULL. */
struct redisReply *target_expect(const struct target *target, const struct redis_client *client,
                                 struct redisReply *reply, int type);
/* Initialize `cluster` with the members that `target` stands for. A connection to the port that the
 * members of a host share reaches any of them, so that port stands for all, each with its own port.
 * With `is_cluster`, list all members that store data. A sole member has the name "". Return false
 * after printing an error; the list is then empty. */
MUST_CHECK bool target_list_members(const struct target *target, bool is_cluster,
                                    struct cluster_client *cluster);
/* Give `target` the address of `member`, which is borrowed, and connect like target_connect. */
struct redis_client *target_connect_member(struct target *target,
                                           const struct cluster_member *member);
/* Return whether the node answers a PING, even with an error or by refusing the certificate or the
 * password. Prints nothing. */
bool target_is_up(const struct target *target);
