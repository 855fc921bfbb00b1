/* redis/types/hash/hash_ttl.c - the commands on the TTLs of hash fields. */
#include "redis/types/hash/hash_ttl.h"

#include "redis/types/expire.h"
#include "redis/types/member.h"

#define ERROR_FIELDS_COUNT                                                                         \
    "ERR numfields should be greater than 0 and match the provided number of fields"

/* The replies for one field. */
enum { FIELD_MISSING = -2, FIELD_NO_TTL = -1, FIELD_UNCHANGED, FIELD_CHANGED, FIELD_DELETED };

/* The options of HGETEX and HSETEX that are single words. */
enum {
    OPTION_NX = 1,
    OPTION_XX = 1 << 1,
    OPTION_FNX = 1 << 2,
    OPTION_FXX = 1 << 3,
    OPTION_KEEPTTL = 1 << 4,
    OPTION_PERSIST = 1 << 5,
    OPTION_TIME = 1 << 6, /* EX, PX, EXAT or PXAT. */
};

/* A request of HGETEX or HSETEX. */
struct field_request {
    unsigned options;
    enum expiry_unit unit;
    struct bytes time; /* In `unit`, unparsed. */
    uint32_t first;    /* The index of the first field. */
};

/* ---- Parsing ---- */

/* Return the index of the word FIELDS from argument `first` on. If it is missing, reply with an
 * error and return 0. */
static uint32_t find_fields(struct data_call *call, uint32_t first)
{
    for (uint32_t i = first; i + 1 < call->argc; i++) {
        if (bytes_match_option(call->argv[i], "FIELDS")) {
            return i;
        }
    }
    reply_error(call->reply, ERROR_FIELDS_COUNT);
    return 0;
}

/* Check the number that precedes the fields, which begin at argument `first` and take `width`
 * arguments each. Return false after replying with an error, which is `error` for a wrong number.
 */
static bool check_count(struct data_call *call, uint32_t first, uint32_t width, const char *error)
{
    uint32_t left = call->argc - first;
    int64_t count;

    if (!data_parse_i64(call->reply, call->argv[first - 1], &count)) {
        return false;
    }
    if (left == 0 || left % width != 0 || count != left / width) {
        reply_error(call->reply, error);
        return false;
    }
    return true;
}

/* Add the option at argument `*at`, and advance to its last argument, which must precede `end`.
 * Return false if it is unknown or contradicts an earlier one. */
static bool parse_option(struct data_call *call, uint32_t *at, uint32_t end,
                         struct field_request *request)
{
    static const struct {
        const char *word;
        unsigned option, excludes;
    } WORDS[] = {{"NX", OPTION_NX, OPTION_XX},
                 {"XX", OPTION_XX, OPTION_NX},
                 {"FNX", OPTION_FNX, OPTION_FXX},
                 {"FXX", OPTION_FXX, OPTION_FNX},
                 {"KEEPTTL", OPTION_KEEPTTL, OPTION_TIME},
                 {"PERSIST", OPTION_PERSIST, OPTION_TIME}};
    enum expiry_unit unit = expiry_unit_of(call->argv[*at]);

    for (size_t i = 0; i < ARRAY_COUNT(WORDS); i++) {
        if (bytes_match_option(call->argv[*at], WORDS[i].word)) {
            request->options |= WORDS[i].option;
            return (request->options & WORDS[i].excludes) == 0;
        }
    }
    if (unit == EXPIRY_NONE || *at + 1 == end ||
        (request->options & (OPTION_KEEPTTL | OPTION_PERSIST)) != 0 ||
        (request->unit != EXPIRY_NONE && request->unit != unit)) {
        return false;
    }
    request->options |= OPTION_TIME;
    request->unit = unit;
    request->time = call->argv[++*at];
    return true;
}

/* Parse HGETEX or HSETEX, except for the time. Return false after replying with an error. */
static bool parse_request(struct data_call *call, unsigned allowed, uint32_t width,
                          struct field_request *request)
{
    uint32_t end = find_fields(call, 2);

    *request = (struct field_request){.first = end + 2};
    for (uint32_t i = 2; i < end; i++) {
        if (!parse_option(call, &i, end, request) || (request->options & ~allowed) != 0) {
            reply_error(call->reply, ERROR_SYNTAX);
            return false;
        }
    }
    return end != 0 && check_count(call, request->first, width, ERROR_FIELDS_COUNT);
}

/* Set `*expiry_ms` if the request has a time. Return false after replying with an error. */
static bool parse_time(struct data_call *call, const struct field_request *request,
                       int64_t *expiry_ms)
{
    return request->unit == EXPIRY_NONE ||
           expire_parse_field_time(call, request->time, expiry_unit_variant(request->unit),
                                   expiry_ms);
}

/* ---- Changing one field ---- */

static struct collection *open_hash(struct data_call *call, unsigned access)
{
    return collection_open(call, call->argv[1], VALUE_HASH, access);
}

static bool has_passed(const struct data_call *call, int64_t expiry_ms)
{
    return expiry_ms <= call->context->now_ms;
}

/* Give an existing field the expiry time `expiry_ms`, or none if that is 0. */
static void change_field(struct data_call *call, struct collection *hash, struct bytes name,
                         struct member field, int64_t expiry_ms)
{
    (void)member_store(call, hash, name, (struct member){field.value, expiry_ms});
}

/* Give an existing field an expiry time, or delete it if that time has passed. */
static void expire_field(struct data_call *call, struct collection *hash, struct bytes name,
                         struct member field, int64_t expiry_ms)
{
    if (has_passed(call, expiry_ms)) {
        call->expired_count += member_remove(call, hash, name);
    } else {
        change_field(call, hash, name, field, expiry_ms);
    }
}

static const char *expire_event(const struct data_call *call, int64_t expiry_ms)
{
    return has_passed(call, expiry_ms) ? "hexpired" : "hexpire";
}

/* ---- Commands ---- */

void apply_hexpire(struct data_call *call)
{
    uint32_t end = find_fields(call, 3), first = end + 2;
    struct collection *hash;
    bool has_changed = false;
    uint8_t conditions;
    int64_t expiry_ms;

    if (end == 0 || !expire_parse_conditions(call, end, &conditions) ||
        !check_count(call, first, 1, ERROR_FIELDS_COUNT) ||
        !expire_parse_field_time(call, call->argv[2], call->command->variant, &expiry_ms) ||
        (hash = open_hash(call, 0)) == NULL) {
        return;
    }
    reply_array(call->reply, call->argc - first);
    for (uint32_t i = first; i < call->argc; i++) {
        struct member field;
        if (!member_find(call, hash, call->argv[i], &field)) {
            reply_integer(call->reply, FIELD_MISSING);
        } else if (!expire_conditions_hold(conditions, field.expiry_ms, expiry_ms)) {
            reply_integer(call->reply, FIELD_UNCHANGED);
        } else {
            expire_field(call, hash, call->argv[i], field, expiry_ms);
            reply_integer(call->reply, has_passed(call, expiry_ms) ? FIELD_DELETED : FIELD_CHANGED);
            has_changed = true;
        }
    }
    if (has_changed) {
        collection_save(hash, NOTIFY_HASH, expire_event(call, expiry_ms));
    }
}

/* Open the hash of a command without options, and begin its reply. Like Valkey, these commands do
 * not check the word FIELDS. Return NULL after replying with an error. */
static struct collection *begin_plain(struct data_call *call, unsigned access, const char *error)
{
    struct collection *hash = check_count(call, 4, 1, error) ? open_hash(call, access) : NULL;

    if (hash != NULL) {
        reply_array(call->reply, call->argc - 4);
    }
    return hash;
}

void apply_httl(struct data_call *call)
{
    struct collection *hash = begin_plain(call, DATA_LOOKUP, ERROR_SYNTAX);

    for (uint32_t i = 4; hash != NULL && i < call->argc; i++) {
        struct member field = {0};
        bool exists = member_find(call, hash, call->argv[i], &field);
        expire_reply_ttl(call, exists, field.expiry_ms);
    }
}

void apply_hpersist(struct data_call *call)
{
    struct collection *hash = begin_plain(call, 0, ERROR_FIELDS_COUNT);
    bool has_changed = false;

    for (uint32_t i = 4; hash != NULL && i < call->argc; i++) {
        struct member field;
        if (!member_find(call, hash, call->argv[i], &field)) {
            reply_integer(call->reply, FIELD_MISSING);
        } else if (field.expiry_ms == 0) {
            reply_integer(call->reply, FIELD_NO_TTL);
        } else {
            change_field(call, hash, call->argv[i], field, 0);
            reply_integer(call->reply, FIELD_CHANGED);
            has_changed = true;
        }
    }
    if (has_changed) {
        collection_save(hash, NOTIFY_HASH, "hpersist");
    }
}

/* Reply with the value of a field or with null. Return true and set `*field` if it exists. */
static bool reply_field(struct data_call *call, struct collection *hash, struct bytes name,
                        struct member *field)
{
    bool exists = member_find(call, hash, name, field);

    if (exists) {
        reply_bulk(call->reply, field->value);
    } else {
        reply_null(call->reply);
    }
    return exists;
}

void apply_hgetdel(struct data_call *call)
{
    struct collection *hash = begin_plain(call, 0, ERROR_FIELDS_COUNT);
    bool has_changed = false;

    for (uint32_t i = 4; hash != NULL && i < call->argc; i++) {
        struct member field;
        has_changed |= reply_field(call, hash, call->argv[i], &field);
        (void)member_remove(call, hash, call->argv[i]);
    }
    if (has_changed || call->expired_count > 0) {
        collection_save(hash, NOTIFY_HASH, has_changed ? "hdel" : NULL);
    }
}

void apply_hgetex(struct data_call *call)
{
    struct field_request request;
    struct collection *hash;
    bool has_changed = false;
    int64_t expiry_ms = 0;

    if (!parse_request(call, OPTION_TIME | OPTION_PERSIST, 1, &request) ||
        (hash = open_hash(call, DATA_LOOKUP)) == NULL || !parse_time(call, &request, &expiry_ms)) {
        return;
    }
    bool persists = request.options == OPTION_PERSIST;
    reply_array(call->reply, call->argc - request.first);
    for (uint32_t i = request.first; i < call->argc; i++) {
        struct member field;
        if (!reply_field(call, hash, call->argv[i], &field)) {
            continue;
        }
        if (request.options == OPTION_TIME) {
            expire_field(call, hash, call->argv[i], field, expiry_ms);
            has_changed = true;
        } else if (persists && field.expiry_ms != 0) {
            change_field(call, hash, call->argv[i], field, 0);
            has_changed = true;
        }
    }
    if (has_changed) {
        collection_save(hash, NOTIFY_HASH, persists ? "hpersist" : expire_event(call, expiry_ms));
    }
}

static bool field_conditions_hold(struct data_call *call, struct collection *hash,
                                  const struct field_request *request)
{
    unsigned condition = request->options & (OPTION_FNX | OPTION_FXX);

    for (uint32_t i = request->first; condition != 0 && i < call->argc; i += 2) {
        if (member_get(call, hash, call->argv[i], NULL) != (condition == OPTION_FXX)) {
            return false;
        }
    }
    return true;
}

/* Run an HSETEX whose time has passed. The events are those of a write that expires at once. */
static void set_expired_fields(struct data_call *call, struct collection *hash, uint32_t first)
{
    const struct data_key key = *collection_key(hash);

    for (uint32_t i = first; i < call->argc; i += 2) {
        (void)member_remove(call, hash, call->argv[i]);
    }
    call->expired_count += (call->argc - first) / 2;
    if (!key.found) {
        data_delete(call, &key);
        data_notify(call, NOTIFY_NEW, "new", &key);
    }
    data_notify(call, NOTIFY_HASH, "hset", &key);
    data_notify(call, NOTIFY_HASH, "hexpire", &key);
    collection_save(hash, NOTIFY_HASH, "hexpired");
    if (!key.found) {
        data_notify(call, NOTIFY_GENERIC, "del", &key);
    }
}

void apply_hsetex(struct data_call *call)
{
    struct field_request request;
    struct collection *hash;

    if (!parse_request(call, ~(unsigned)OPTION_PERSIST, 2, &request) ||
        (hash = open_hash(call, 0)) == NULL) {
        return;
    }
    if ((request.options & (collection_key(hash)->found ? OPTION_NX : OPTION_XX)) != 0) {
        reply_integer(call->reply, 0);
        return;
    }
    int64_t expiry_ms = (request.options & OPTION_KEEPTTL) != 0 ? MEMBER_KEEP_TTL : 0;
    if (!parse_time(call, &request, &expiry_ms)) {
        return;
    }
    bool has_time = request.unit != EXPIRY_NONE, sets = field_conditions_hold(call, hash, &request);
    if (sets && has_time && has_passed(call, expiry_ms)) {
        set_expired_fields(call, hash, request.first);
    } else if (sets) {
        for (uint32_t i = request.first; i < call->argc; i += 2) {
            (void)member_store(call, hash, call->argv[i],
                               (struct member){call->argv[i + 1], expiry_ms});
        }
        collection_save(hash, NOTIFY_HASH, "hset");
        if (has_time) {
            data_notify(call, NOTIFY_HASH, "hexpire", collection_key(hash));
        }
    }
    reply_integer(call->reply, sets);
}

/* ---- Active expiry ---- */

void apply_rf_hpurge(struct data_call *call)
{
    int64_t until_ms, size;

    if (!data_parse_i64(call->reply, call->argv[2], &until_ms) ||
        !data_parse_i64(call->reply, call->argv[3], &size)) {
        return;
    }
    const struct data_key key = data_get(call, call->argv[1], DATA_ENDED);
    const struct field_ttls ttls = page_head_ttls(key.value.type, key.value.bytes);
    bool has_more = false;

    until_ms = MIN(until_ms, call->context->now_ms);
    if (page_head_has_ended(key.value.type, key.value.bytes, until_ms)) {
        /* The pages are left to the page collector. */
        data_delete(call, &(struct data_key){key.name, key.database, .has_ended = true});
    } else if (ttls.count > 0 && ttls.first_ms <= until_ms) {
        struct collection *hash = collection_open_found(call, &key);
        uint64_t size_max = call->context->host.options->txn_bytes_max / 4;
        has_more = member_purge(call, hash, until_ms, MIN((uint64_t)MAX(size, 0), size_max));
        collection_save(hash, NOTIFY_HASH, "hexpired");
    }
    reply_integer(call->reply, has_more);
}
