#include "redis/command/admin/client_filter.h"

#include "base/time_units.h"
#include "redis/acl/acl.h"
#include "redis/command/admin/client.h"
#include "redis/pubsub/pubsub.h"
#include "redis/session/invocation.h"

#include <stdlib.h>
#include <string.h>

static const char *const FIELDS[CLIENT_FIELDS_COUNT] = {
    [CLIENT_ID] = "ID",           [CLIENT_TYPE] = "TYPE",   [CLIENT_ADDR] = "ADDR",
    [CLIENT_LADDR] = "LADDR",     [CLIENT_IP] = "IP",       [CLIENT_USER] = "USER",
    [CLIENT_NAME] = "NAME",       [CLIENT_DB] = "DB",       [CLIENT_LIB_NAME] = "LIB-NAME",
    [CLIENT_LIB_VER] = "LIB-VER", [CLIENT_FLAGS] = "FLAGS", [CLIENT_CAPA] = "CAPA",
    [CLIENT_MAXAGE] = "MAXAGE",   [CLIENT_IDLE] = "IDLE",   [CLIENT_SKIPME] = "SKIPME",
};

/* The letters that a filter may ask for, including those that no connection has here. */
static const char FLAGS[] = "AbBcdeEiIMNOPrRStTuUx", CAPABILITIES[] = "r";

static bool has_letters(const char *letters, struct bytes wanted)
{
    for (size_t i = 0; i < wanted.size; i++) {
        if (wanted.data[i] == '\0' || strchr(letters, wanted.data[i]) == NULL) {
            return false;
        }
    }
    return true;
}

static int compare_ids(const void *a, const void *b)
{
    const uint64_t *x = a, *y = b;

    return (*x > *y) - (*x < *y);
}

/* ---- Parsing ---- */

struct parser {
    const struct client_filter_source *source;
    struct arena *arena;
    struct reply *errors;
    uint32_t at; /* The next word. */
};

static bool refuse(struct parser *parser, const char *error)
{
    reply_error(parser->errors, error);
    return false;
}

static bool refuse_value(struct parser *parser, const char *before, struct bytes value,
                         const char *after)
{
    reply_error_with_argument(parser->errors, before, value, after);
    return false;
}

/* Return CLIENT_FIELDS_COUNT if `word` begins no condition. */
static enum client_field field_of(struct bytes word, bool *is_negated)
{
    const size_t prefix_size = strlen("NOT-");

    *is_negated = word.size > prefix_size &&
                  bytes_equal_nocase((struct bytes){word.data, prefix_size}, "not-");
    if (*is_negated) {
        word = (struct bytes){word.data + prefix_size, word.size - prefix_size};
    }
    for (enum client_field i = 0; i < (*is_negated ? CLIENT_MAXAGE : CLIENT_FIELDS_COUNT); i++) {
        if (bytes_match_option(word, FIELDS[i])) {
            return i;
        }
    }
    return CLIENT_FIELDS_COUNT;
}

/* Parse the ids up to the next condition. */
static bool parse_ids(struct parser *parser, struct client_condition *condition)
{
    const struct client_filter_source *source = parser->source;
    bool is_negated;

    if (condition->ids == NULL) {
        condition->ids = ARENA_ARRAY(parser->arena, uint64_t, source->words_count);
    }
    for (uint32_t first = parser->at; parser->at < source->words_count; parser->at++) {
        struct bytes word = source->words[parser->at];
        int64_t id;
        bool is_number = bytes_to_i64(word, &id);
        if (!is_number && parser->at > first &&
            (!source->is_list || field_of(word, &is_negated) != CLIENT_FIELDS_COUNT)) {
            break;
        }
        if (!is_number || (id < 1 && !source->is_list)) {
            return refuse(parser, source->is_list ? "ERR Invalid client ID"
                                                  : "ERR client-id should be greater than 0");
        }
        condition->ids[condition->ids_count++] = (uint64_t)id;
    }
    qsort(condition->ids, condition->ids_count, sizeof(uint64_t), compare_ids);
    return true;
}

static bool parse_number(struct parser *parser, enum client_field field, bool is_negated,
                         struct client_condition *condition)
{
    const char *name = field == CLIENT_MAXAGE ? "maxage"
                       : field == CLIENT_IDLE ? "idle"
                       : is_negated           ? "NOT-DB"
                                              : "DB";

    if (!bytes_to_i64(condition->text, &condition->number)) {
        reply_error_printf(parser->errors, "ERR %s is not an integer or out of range", name);
    } else if (field != CLIENT_DB && condition->number < 1) {
        reply_error_printf(parser->errors, "ERR %s should be greater than 0", name);
    } else if (field == CLIENT_DB && (uint64_t)condition->number >= OPTIONS_DATABASES_COUNT) {
        reply_error_printf(parser->errors, "ERR %s number should be between 0 and %d", name,
                           OPTIONS_DATABASES_COUNT - 1);
    } else {
        return true;
    }
    return false;
}

static bool is_type(struct bytes word)
{
    static const char *const TYPES[] = {"normal",  "pubsub",  "master",
                                        "primary", "replica", "slave"};

    for (size_t i = 0; i < ARRAY_COUNT(TYPES); i++) {
        if (bytes_match_option(word, TYPES[i])) {
            return true;
        }
    }
    return false;
}

static bool parse_value(struct parser *parser, enum client_field field, bool is_negated,
                        struct client_condition *condition)
{
    const struct acl *acl = parser->source->acl;
    struct bytes value = condition->text = parser->source->words[parser->at++];

    switch (field) {
    case CLIENT_TYPE:
        return is_type(value) || refuse_value(parser, "ERR Unknown client type '", value, "'");
    case CLIENT_USER:
        return acl == NULL || acl_find(acl, value) != NULL ||
               refuse_value(parser, "ERR No such user '", value, "'");
    case CLIENT_FLAGS:
        return has_letters(FLAGS, value) ||
               refuse_value(parser,
                            is_negated ? "ERR Unknown flags found in the NOT-FLAGS filter: "
                                       : "ERR Unknown flags found in the provided filter: ",
                            value, "");
    case CLIENT_CAPA:
        return has_letters(CAPABILITIES, value) ||
               refuse_value(parser,
                            is_negated ? "ERR Unknown capa found in the NOT-CAPA filter: "
                                       : "ERR Unknown capa found in the provided filter: ",
                            value, "");
    case CLIENT_DB:
    case CLIENT_MAXAGE:
    case CLIENT_IDLE:
        return parse_number(parser, field, is_negated, condition);
    case CLIENT_SKIPME:
        condition->number = bytes_match_option(value, "yes");
        return condition->number == 1 || bytes_match_option(value, "no") ||
               refuse(parser, "ERR syntax error");
    default:
        return true;
    }
}

bool client_filter_parse(const struct client_filter_source *source, struct arena *arena,
                         struct reply *errors, struct client_filter *out)
{
    struct parser parser = {.source = source, .arena = arena, .errors = errors};
    struct client_filter filter = {0};

    while (parser.at < source->words_count) {
        bool is_negated;
        enum client_field field = field_of(source->words[parser.at++], &is_negated);
        if (field == CLIENT_FIELDS_COUNT || parser.at == source->words_count) {
            return refuse(&parser, "ERR syntax error");
        }
        struct client_condition *condition = &(is_negated ? filter.unwanted : filter.wanted)[field];
        condition->is_given = true;
        if (field == CLIENT_ID ? !parse_ids(&parser, condition)
                               : !parse_value(&parser, field, is_negated, condition)) {
            return false;
        }
    }
    *out = filter;
    return true;
}

/* ---- Matching ---- */

/* Return the host of `address`, which is host:port or [host]:port. */
static struct bytes host_of(const char *address)
{
    const char *colon = strrchr(address, ':');
    struct bytes host = bytes_of(address);

    if (colon != NULL) {
        host.size = (size_t)(colon - address);
    }
    return host.size >= 2 && address[0] == '[' ? (struct bytes){host.data + 1, host.size - 2}
                                               : host;
}

/* A name that was never set matches nothing, not even the empty string. */
static bool is_name(const char *name, struct bytes wanted)
{
    return name[0] != '\0' && bytes_equal(bytes_of(name), wanted);
}

static bool has_passed(const struct session *session, uint64_t since_ns, int64_t seconds)
{
    return (session->clients->now.ns - since_ns) / NS_PER_SECOND >= (uint64_t)seconds;
}

static bool meets(const struct session *session, enum client_field field,
                  const struct client_condition *condition)
{
    struct bytes wanted = condition->text;
    char text[CLIENT_TEXT_SIZE];

    switch (field) {
    case CLIENT_ID:
        return bsearch(&(uint64_t){session_client_id(session)}, condition->ids,
                       condition->ids_count, sizeof(uint64_t), compare_ids) != NULL;
    case CLIENT_TYPE: /* A monitor counts as a normal client, as in Redis. */
        return bytes_match_option(wanted, pubsub_is_subscriber(session) ? "pubsub" : "normal");
    case CLIENT_ADDR:
        return bytes_equal(wanted, bytes_of(session->address));
    case CLIENT_LADDR:
        return bytes_equal(wanted, bytes_of(client_local_address(session, text)));
    case CLIENT_IP:
        return bytes_equal(wanted, host_of(session->address));
    case CLIENT_USER:
        return bytes_equal(wanted, session->user->name);
    case CLIENT_NAME:
        return is_name(session->name, wanted);
    case CLIENT_LIB_NAME:
        return is_name(session->lib_name, wanted);
    case CLIENT_LIB_VER:
        return is_name(session->lib_version, wanted);
    case CLIENT_FLAGS:
        return has_letters(client_flags(session, text), wanted);
    case CLIENT_CAPA:
        return has_letters(session->mode.follows_redirects ? "r" : "", wanted);
    case CLIENT_DB:
        return session->database == condition->number;
    case CLIENT_MAXAGE:
        return has_passed(session, session->opened_ns, condition->number);
    case CLIENT_IDLE:
        return has_passed(session, session_active_ns(session), condition->number);
    case CLIENT_SKIPME:
    case CLIENT_FIELDS_COUNT:
        break;
    }
    return true;
}

bool client_filter_matches(const struct client_filter *filter, const struct session *session)
{
    for (enum client_field i = 0; i < CLIENT_FIELDS_COUNT; i++) {
        if ((filter->wanted[i].is_given && !meets(session, i, &filter->wanted[i])) ||
            (filter->unwanted[i].is_given && meets(session, i, &filter->unwanted[i]))) {
            return false;
        }
    }
    return true;
}
