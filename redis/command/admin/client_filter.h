/* redis/command/admin/client_filter.h - the filters of CLIENT LIST and CLIENT KILL.
 *
 * A filter is a sequence of conditions such as `TYPE pubsub` or `NOT-NAME worker`, all of which a
 * connection must meet. Of a repeated condition the last one counts, except that ids add up. Pure.
 */
#pragma once

#include "redis/session/env.h"

enum client_field {
    CLIENT_ID,
    CLIENT_TYPE,
    CLIENT_ADDR,
    CLIENT_LADDR,
    CLIENT_IP,
    CLIENT_USER,
    CLIENT_NAME,
    CLIENT_LIB_NAME,
    CLIENT_LIB_VER,
    CLIENT_FLAGS,
    CLIENT_CAPA,
    CLIENT_DB,
    CLIENT_MAXAGE, /* This field and the following ones have no negation. */
    CLIENT_IDLE,
    CLIENT_SKIPME,
    CLIENT_FIELDS_COUNT,
};

struct client_condition {
    bool is_given;
    struct bytes text;
    int64_t number; /* `text`, for a numeric field. */
    uint64_t *ids;  /* For CLIENT_ID, in ascending order. */
    uint32_t ids_count;
};

struct client_filter {
    struct client_condition wanted[CLIENT_FIELDS_COUNT];
    struct client_condition unwanted[CLIENT_FIELDS_COUNT]; /* Those with the prefix NOT-. */
};

struct client_filter_source {
    const struct bytes *words;
    uint32_t words_count;
    bool is_list;          /* CLIENT LIST accepts any integer as an id, unlike CLIENT KILL. */
    const struct acl *acl; /* The users that may be named, or NULL to accept any name. */
};

/* Parse a filter. The result borrows the words, and memory from `arena`. Return false after writing
 * an error to `errors` for an unknown or incomplete condition, or a value that its field cannot
 * have. */
MUST_CHECK bool client_filter_parse(const struct client_filter_source *source, struct arena *arena,
                                    struct reply *errors, struct client_filter *out);
/* Return true if the session meets all conditions but SKIPME, which is left to the caller. */
bool client_filter_matches(const struct client_filter *filter, const struct session *session);
