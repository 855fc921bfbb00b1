/* cli/common/member_list.h - the members on which `ringfort repair` and `ringfort compact` work.
 *
 * Each connection to the port that the members of a host share reaches any one of them. A command
 * that works on a member's own store must therefore use that member's own port. */
#pragma once

#include "cli/common/target.h"

struct member_list {
    struct target *targets; /* The port is 0 if a member's address is unknown. */
    const char **names;     /* "" for the only entry. */
    size_t count;
    struct redisReply *reply; /* Owns the strings. */
};

/* List the members that `target` stands for: all members of a host if it is their shared port, and
 * otherwise the node itself. With `is_cluster`, list all members that store data. The list borrows
 * `target`. Return false after printing an error; there is then nothing to release. */
MUST_CHECK bool member_list_fetch(struct member_list *list, const struct target *target,
                                  bool is_cluster);
/* Connect to member `index`, as target_connect does. Return NULL after printing an error. */
struct redis_client *member_list_connect(const struct member_list *list, size_t index);
/* Free the contents of a list. */
void member_list_release(struct member_list *list);
