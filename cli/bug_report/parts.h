/* cli/bug_report/parts.h - the files of one node in a bug report, and what is left out of them.
 *
 * A report is meant to be published, so it holds no text that a client has chosen. This program
 * filters the replies, so that the rule also holds for nodes of earlier releases.
 *
 *     Reply          Text from clients                        What the report has
 *     RF.STATUS      none                                     all of it
 *     INFO           user names, the codes of script errors   the rest
 *     CONFIG GET     Redis settings such as masterauth        Ringfort's options; a node shows a
 *                                                             password only as "(set)"
 *     RF.ACTIVITY    hot keys, user names                     only the events
 * (redis/host/event_log.h) SLOWLOG GET    arguments, client names                  the command's
 * name, and numbers */
#pragma once

#include "base/bytes.h"

struct redisReply;

struct part {
    const char *file;    /* The name of the file. */
    const char *command; /* In the format of redis_client_command. */
    int reply_type;      /* The hiredis type of the reply. */
    /* Append the contents of the file, given a reply of that type. Any thread may call this. */
    void (*put)(const struct redisReply *reply, struct buf *out);
};

enum {
    PART_STATUS_JSON, /* The first part names the node and the members. */
    PARTS_COUNT = 6,
};

extern const struct part PARTS[PARTS_COUNT];

/* Return the first word of an error if it is one of Ringfort's own codes, and otherwise "OTHER". A
 * script can return any text as an error. The result is static. */
const char *parts_error_code(struct bytes error);
