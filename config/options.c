#include "config/options.h"

#include "config/address.h"
#include "config/parse.h"
#include "config/redis_settings.h"
#include "config/secret.h"
#include "config/tls_options.h"
#include "ring/host.h"

#include <stdio.h>
#include <string.h>

enum {
    /* Unsent replies may use this fraction of maxmemory-clients: they are held twice, and requests
       and running commands need memory too. */
    PAUSE_DIVISOR = 16,
    PAUSE_SHARE_MIN = 16 * 1024,
    REQUEST_BYTES_DEFAULT = 128 << 20, /* A start raises it in proportion to max-value-bytes. */
};

enum kind {
    KIND_NUMBER,      /* A 32-bit number from min to max. */
    KIND_POWER,       /* A KIND_NUMBER that is a power of two. */
    KIND_OR_NEVER,    /* A KIND_NUMBER, or -1, stored as UINT32_MAX. */
    KIND_OR_DEFAULT,  /* A KIND_NUMBER, or "default", stored as 0. */
    KIND_OR_AUTO,     /* A KIND_NUMBER, or "auto", stored as word_value. */
    KIND_REPLICAS,    /* A KIND_NUMBER, or a count per region. */
    KIND_SIZE,        /* A 64-bit size with an optional unit; "auto" if that is the default. */
    KIND_MEMORY,      /* A size with the units of Redis, which is shown in bytes. */
    KIND_SWITCH,      /* A bool: yes or no. */
    KIND_CHOICE,      /* An enum: one of `choices`. */
    KIND_CONSISTENCY, /* db.N.consistency; the field is a struct options_database. */
    KIND_TEXT,        /* Any text that fits the field. */
    KIND_SECRET,      /* A KIND_TEXT that is never shown. */
    KIND_NAME,        /* 1 to 63 letters, digits, '.', '_' and '-'. */
    KIND_RACK,        /* A KIND_NAME that may contain '/' or be empty. */
    KIND_LISTEN,      /* host:port, or off. */
    KIND_LISTEN_AUTO, /* host:port, off, or auto. */
    KIND_ADDRESS,     /* host:port, or empty. */
    KIND_ADDRESSES,   /* Comma-separated host:port, or empty. */
    KIND_ADDRESS_MAP, /* Comma-separated host:port=host:port, or empty. */
    KIND_MEMBERS,
    KIND_EVENTS, /* Letters of notify-keyspace-events. */
    KIND_PERCENTILES,
    KIND_VERSION, /* major.minor.patch with one byte for each part, or "auto", stored as 0. */
};

struct option {
    const char *name;
    size_t offset, size;
    enum kind kind;
    uint64_t min, max;
    const char *const *choices; /* NULL-terminated; the index is the value of the enum. */
    const char *initial;
    enum option_setting setting;
    const char *help;
    enum option_category category;
};

/* Enums and counts are stored as 32-bit numbers. */
static_assert(sizeof(enum consistency) == 4 && sizeof(enum sync_mode) == 4, "enums have 32 bits");
static_assert(sizeof(enum sloppy_option) == 4, "enums have 32 bits");
static_assert(sizeof(enum scope) == 4 && sizeof(enum database_scope) == 4, "enums have 32 bits");
static_assert(sizeof(unsigned) == 4, "counts have 32 bits");

/* clang-format off */
#define KB ((uint64_t)1024)
#define MB (1024 * KB)
#define GB (1024 * MB)
#define NAMES(...) (const char *const[]){__VA_ARGS__, NULL}
#define RANGE(kind, min, max) KIND_##kind, min, max, NULL
#define FORM(kind) RANGE(kind, 0, 0)
#define CHOICE(...) KIND_CHOICE, 0, 0, NAMES(__VA_ARGS__)
#define ROW(key, field, ...) \
    {.name = key, offsetof(struct options, field), sizeof(((struct options *)0)->field), \
     __VA_ARGS__},
#define OPTION(name, type, field, ...) ROW(name, field, __VA_ARGS__)
#define GROUP_OPTION(group, name, type, field, ...) ROW(name, group.field, __VA_ARGS__)
#define BEGIN_GROUP(tag)
#define END_GROUP(group)
#define OVERRIDE(i, name, field, setting, ...) \
    ROW("db." #i "." name, field, __VA_ARGS__, "default", setting, \
        "Overrides " name " for database " #i ".")
#define DATABASE(i) \
    OVERRIDE(i, "r", databases[i].r, SET_FOR_CLUSTER, RANGE(OR_DEFAULT, 1, OPTIONS_N_MAX)) \
    OVERRIDE(i, "w", databases[i].w, SET_FOR_CLUSTER, RANGE(OR_DEFAULT, 1, OPTIONS_N_MAX)) \
    OVERRIDE(i, "consistency", databases[i], SET_NEVER, \
             KIND_CONSISTENCY, 0, 0, NAMES("default", "linearizable", "quorum")) \
    OVERRIDE(i, "sloppy-quorum", databases[i].sloppy, SET_FOR_CLUSTER, \
             CHOICE("default", "yes", "no")) \
    OVERRIDE(i, "scope", databases[i].scope, SET_FOR_CLUSTER, \
             CHOICE("default", "global", "region")) \
    ROW("db." #i ".maxmemory", databases[i].maxmemory, FORM(MEMORY), "0", SET_FOR_CLUSTER, \
        "Limit of the logical size of database " #i ", besides maxmemory. 0 means no limit.") \
    OVERRIDE(i, "maxmemory-policy", databases[i].policy, SET_FOR_CLUSTER, \
             CHOICE(OPTIONS_POLICIES, "default"))

static const struct option OPTIONS[] = {
#include "config/table.h"
    DATABASE(0) DATABASE(1) DATABASE(2) DATABASE(3) DATABASE(4) DATABASE(5) DATABASE(6) DATABASE(7)
    DATABASE(8) DATABASE(9) DATABASE(10) DATABASE(11) DATABASE(12) DATABASE(13) DATABASE(14)
    DATABASE(15)
};
/* clang-format on */

static const struct option *option_find(const char *key)
{
    for (size_t i = 0; i < ARRAY_COUNT(OPTIONS); i++) {
        if (strcmp(OPTIONS[i].name, key) == 0) {
            return &OPTIONS[i];
        }
    }
    return NULL;
}

/* Append "NAME must be ALLOWED, not 'VALUE'" and return ERR_INVALID. */
static enum err refuse(struct buf *error, const char *name, const char *allowed, const char *value)
{
    buf_printf(error, "%s must be %s, not ", name, allowed);
    parse_put_quoted(error, value);
    return ERR_INVALID;
}

static void put_choices(struct buf *error, const char *const *choices)
{
    for (size_t i = 0; choices[i] != NULL; i++) {
        const char *between = i == 0 ? "" : choices[i + 1] == NULL ? " or " : ", ";
        buf_printf(error, "%s%s", between, choices[i]);
    }
}

/* Write the shortest form that parse_size() accepts, such as 64mb, and return `text`. */
static const char *size_text(uint64_t value, char text[32])
{
    static const char *const SUFFIXES[] = {"", "kb", "mb", "gb"};
    size_t i = 0;
    while (i < 3 && value != 0 && value % 1024 == 0) {
        value /= 1024;
        i++;
    }
    snprintf(text, 32, "%llu%s", (unsigned long long)value, SUFFIXES[i]);
    return text;
}

/* --- Setting and getting one option ----------------------------------------------------------- */

/* Return how the word "auto" or "default" is stored: as a number outside the option's range. */
static uint32_t word_value(const struct option *option)
{
    return option->min > 0 ? 0 : UINT32_MAX;
}

static enum err set_number(const struct option *option, void *field, const char *value,
                           struct buf *error)
{
    uint64_t number;
    bool fits = parse_digits(value, strlen(value), &number) && number >= option->min &&
                number <= option->max;
    if ((option->kind == KIND_OR_DEFAULT && strcmp(value, "default") == 0) ||
        (option->kind == KIND_OR_AUTO && strcmp(value, "auto") == 0)) {
        fits = true;
        number = word_value(option);
    }
    if (option->kind == KIND_OR_NEVER && strcmp(value, "-1") == 0) {
        fits = true;
        number = UINT32_MAX;
    }
    if (option->kind == KIND_POWER && fits) {
        fits = (number & (number - 1)) == 0;
    }
    if (fits) {
        uint32_t stored = (uint32_t)number;
        ASSERT(option->size == sizeof(stored));
        memcpy(field, &stored, sizeof(stored));
        return OK;
    }
    char allowed[96];
    snprintf(allowed, sizeof(allowed), "%s from %llu to %llu%s",
             option->kind == KIND_POWER ? "a power of two" : "a number",
             (unsigned long long)option->min, (unsigned long long)option->max,
             option->kind == KIND_OR_DEFAULT ? " or default"
             : option->kind == KIND_OR_AUTO  ? " or auto"
             : option->kind == KIND_OR_NEVER ? " or -1"
                                             : "");
    return refuse(error, option->name, allowed, value);
}

static enum err set_size(const struct option *option, void *field, const char *value,
                         struct buf *error)
{
    uint64_t number = OPTIONS_AUTO;
    bool is_auto = strcmp(value, "auto") == 0 && strcmp(option->initial, "auto") == 0;
    if (is_auto || (parse_size(value, &number) && number >= option->min && number <= option->max)) {
        ASSERT(option->size == sizeof(number));
        memcpy(field, &number, sizeof(number));
        return OK;
    }
    char min[32];
    char max[32];
    size_text(option->min, min);
    size_text(option->max, max);
    char allowed[128];
    snprintf(allowed, sizeof(allowed), "a size from %s to %s (kb, mb and gb are powers of 1024)",
             min, max);
    return refuse(error, option->name, allowed, value);
}

static enum err set_memory(const struct option *option, uint64_t *field, const char *value,
                           struct buf *error)
{
    int64_t number;

    if (!redis_settings_parse_size(bytes_of(value), &number)) {
        return refuse(error, option->name, "a size such as 500mb or 2gb, or 0", value);
    }
    *field = (uint64_t)number;
    return OK;
}

static enum err set_version(const struct option *option, uint32_t *field, const char *value,
                            struct buf *error)
{
    if (strcmp(value, "auto") == 0) {
        *field = 0;
    } else if (!parse_version(value, field)) {
        return refuse(error, option->name, "auto, or a version from 1.0.0 to 255.255.255", value);
    }
    return OK;
}

static enum err set_choice(const struct option *option, void *field, const char *value,
                           struct buf *error)
{
    for (uint32_t i = 0; option->choices[i] != NULL; i++) {
        if (strcmp(option->choices[i], value) != 0) {
            continue;
        }
        if (option->kind == KIND_CONSISTENCY) { /* "default" comes first. */
            struct options_database *database = field;
            database->consistency_set = i != 0;
            database->consistency = i == 0 ? CONSISTENCY_LINEARIZABLE : (enum consistency)(i - 1);
        } else {
            memcpy(field, &i, sizeof(i));
        }
        return OK;
    }
    buf_printf(error, "%s must be ", option->name);
    put_choices(error, option->choices);
    buf_printf(error, ", not ");
    parse_put_quoted(error, value);
    return ERR_INVALID;
}

static bool are_addresses(const char *list)
{
    char address[OPTIONS_TEXT_MAX];

    while (address_list_next(&list, address)) {
    }
    return *list == '\0';
}

static enum err set_text(const struct option *option, char *field, const char *value,
                         struct buf *error)
{
    char host[128], mapped[OPTIONS_TEXT_MAX];
    uint16_t port;
    size_t size = strlen(value);
    bool is_listener = option->kind == KIND_LISTEN || option->kind == KIND_LISTEN_AUTO;
    if (is_listener && strcmp(value, "off") == 0) {
        value = "";
        size = 0;
    } else if (option->kind == KIND_LISTEN_AUTO && strcmp(value, "auto") != 0 &&
               !address_parse(value, host, &port)) {
        return refuse(error, option->name, "host:port, off or auto", value);
    } else if (option->kind == KIND_LISTEN && !address_parse(value, host, &port)) {
        return refuse(error, option->name, "host:port or off", value);
    } else if (option->kind == KIND_ADDRESS && size > 0 && !address_parse(value, host, &port)) {
        return refuse(error, option->name, "host:port", value);
    } else if (option->kind == KIND_ADDRESSES && !are_addresses(value)) {
        return refuse(error, option->name, "host:port,host:port...", value);
    } else if (option->kind == KIND_ADDRESS_MAP && !address_map(value, "", mapped)) {
        return refuse(error, option->name, "host:port=host:port,host:port=host:port...", value);
    } else if (option->kind == KIND_NAME && !parse_is_name(value, "._-")) {
        return refuse(error, option->name, "1 to 63 letters, digits, '.', '_' and '-'", value);
    } else if (option->kind == KIND_RACK && size > 0 && !parse_is_name(value, "._-/")) {
        return refuse(error, option->name,
                      "a path of at most 63 letters, digits, '.', '_' and '-', such as dc1/r1",
                      value);
    }
    /* The message omits the value, which may be a password. */
    if (size < option->min || size >= option->size) {
        buf_printf(error, "%s must have %llu to %zu characters, not %zu", option->name,
                   (unsigned long long)option->min, option->size - 1, size);
        return ERR_INVALID;
    }
    memset(field, 0, option->size);
    memcpy(field, value, size);
    return OK;
}

static enum err set_members(struct options *options, const char *value, struct buf *error)
{
    struct options *changed = mem_alloc(sizeof(*changed));
    *changed = *options;
    enum err err = parse_initial_members(changed, value, error);
    if (err == OK) {
        *options = *changed;
    }
    mem_free(changed);
    return err;
}

static enum err set_replicas(struct options *options, const struct option *option,
                             const char *value, struct buf *error)
{
    if (strchr(value, '=') == NULL) {
        enum err err = set_number(option, &options->n, value, error);
        if (err == OK) {
            options->regions = (struct region_counts){0};
        }
        return err;
    }
    const char *problem = region_counts_parse(bytes_of(value), &options->regions);
    if (problem != NULL) {
        buf_printf(error, "n cannot be ");
        parse_put_quoted(error, value);
        buf_printf(error, ": %s", problem);
        return ERR_INVALID;
    }
    options->n = region_counts_total(&options->regions);
    options->r = options->w = region_counts_quorum(&options->regions);
    return OK;
}

static const char *key_at(const void *context, unsigned index)
{
    (void)context;
    return options_key(index);
}

/* Return the option that an unknown key probably means, either as a Redis setting or as a typo.
 * Return NULL if there is none. */
static const char *suggest_key(const char *key)
{
    static const char *const REDIS_NAMES[][2] = {{"port", "client-listen"},
                                                 {"bind", "client-listen"},
                                                 {"dir", "data-dir"},
                                                 {"appendfsync", "sync"},
                                                 {"cluster-enabled", "cluster-listen"}};

    for (size_t i = 0; i < ARRAY_COUNT(REDIS_NAMES); i++) {
        if (strcmp(key, REDIS_NAMES[i][0]) == 0) {
            return REDIS_NAMES[i][1];
        }
    }
    return parse_suggest(key, key_at, NULL);
}

static enum err set(struct options *options, const struct option *option, const char *value,
                    struct buf *error)
{
    void *field = (char *)options + option->offset;
    char text[sizeof(options->latency_percentiles)] = "";
    switch (option->kind) {
    case KIND_NUMBER:
    case KIND_POWER:
    case KIND_OR_DEFAULT:
    case KIND_OR_AUTO:
    case KIND_OR_NEVER:
        return set_number(option, field, value, error);
    case KIND_REPLICAS:
        return set_replicas(options, option, value, error);
    case KIND_SIZE:
        return set_size(option, field, value, error);
    case KIND_MEMORY:
        return set_memory(option, field, value, error);
    case KIND_SWITCH:
        if (strcmp(value, "yes") != 0 && strcmp(value, "no") != 0) {
            return refuse(error, option->name, "yes or no", value);
        }
        *(bool *)field = value[0] == 'y';
        return OK;
    case KIND_CHOICE:
    case KIND_CONSISTENCY:
        return set_choice(option, field, value, error);
    case KIND_MEMBERS:
        return set_members(options, value, error);
    case KIND_EVENTS:
        if (!parse_notify_events(value, field)) { /* The error text is Redis's. */
            buf_printf(error, "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.");
            return ERR_INVALID;
        }
        return OK;
    case KIND_VERSION:
        return set_version(option, field, value, error);
    case KIND_PERCENTILES:
        if (!parse_percentiles(value, text, sizeof(text))) {
            return refuse(error, option->name, "a list of numbers from 0 to 100", value);
        }
        memcpy(field, text, sizeof(text));
        return OK;
    case KIND_TEXT:
    case KIND_SECRET:
    case KIND_NAME:
    case KIND_RACK:
    case KIND_LISTEN:
    case KIND_LISTEN_AUTO:
    case KIND_ADDRESS:
    case KIND_ADDRESSES:
    case KIND_ADDRESS_MAP:
        break;
    }
    return set_text(option, field, value, error);
}

enum err options_set(struct options *options, const char *key, const char *value, struct buf *error)
{
    const struct option *option = option_find(key);

    if (option == NULL) {
        buf_printf(error, "unknown key ");
        parse_put_quoted(error, key);
        const char *nearest = suggest_key(key);
        if (nearest != NULL) {
            buf_printf(error, "; did you mean %s?", nearest);
        }
        return ERR_NOT_FOUND;
    }
    enum err err = set(options, option, value, error);
    options->has_tls_auth_clients |= err == OK && strcmp(key, "tls-auth-clients") == 0;
    return err;
}

void options_init(struct options *options)
{
    memset(options, 0, sizeof(*options));
    struct buf error;
    buf_init(&error, 1024);
    for (size_t i = 0; i < ARRAY_COUNT(OPTIONS); i++) {
        if (OPTIONS[i].kind == KIND_NAME && OPTIONS[i].initial[0] == '\0') {
            continue; /* The shell sets node-name to the host name. */
        }
        enum err err = set(options, &OPTIONS[i], OPTIONS[i].initial, &error);
        ASSERT(err == OK);
    }
    buf_release(&error);
}

bool options_range(const char *key, int64_t *min, int64_t *max)
{
    const struct option *option = option_find(key);

    if (option == NULL || (option->kind != KIND_NUMBER && option->kind != KIND_OR_NEVER)) {
        return false;
    }
    *min = option->kind == KIND_OR_NEVER ? -1 : (int64_t)option->min;
    *max = (int64_t)option->max;
    return true;
}

void options_divide_size(struct options *options, const char *key, unsigned parts)
{
    const struct option *option = &OPTIONS[options_index(key)];
    uint64_t *size = (void *)((char *)options + option->offset), initial;

    ASSERT(option->kind == KIND_SIZE);
    if (!parse_size(option->initial, &initial)) {
        initial = OPTIONS_AUTO;
    }
    if (*size != initial && *size != 0) {
        *size = MAX(*size / parts, MAX(option->min, (uint64_t)1));
    }
}

unsigned options_count(void)
{
    return ARRAY_COUNT(OPTIONS);
}

unsigned options_index(const char *key)
{
    const struct option *option = option_find(key);

    ASSERT(option != NULL);
    return (unsigned)(option - OPTIONS);
}

enum option_setting options_setting(unsigned index)
{
    ASSERT(index < ARRAY_COUNT(OPTIONS));
    return OPTIONS[index].setting;
}

uint64_t options_number(const struct options *options, unsigned index)
{
    const struct option *option = &OPTIONS[index];
    const void *field = (const char *)options + option->offset;

    if (option->kind == KIND_SWITCH) {
        return *(const bool *)field;
    }
    ASSERT(option->kind == KIND_NUMBER || option->kind == KIND_SIZE);
    return option->kind == KIND_SIZE ? *(const uint64_t *)field : *(const uint32_t *)field;
}

const char *options_get(const struct options *options, const char *key, struct arena *arena)
{
    const struct option *option = option_find(key);
    if (option == NULL) {
        return NULL;
    }
    const void *field = (const char *)options + option->offset;
    uint32_t number = 0;
    if (option->size == sizeof(number)) {
        memcpy(&number, field, sizeof(number));
    }
    switch (option->kind) {
    case KIND_OR_DEFAULT:
    case KIND_OR_AUTO:
        if (number == word_value(option)) {
            return option->kind == KIND_OR_AUTO ? "auto" : "default";
        }
        return arena_printf(arena, "%u", number);
    case KIND_OR_NEVER:
        if (number == UINT32_MAX) {
            return "-1";
        }
        return arena_printf(arena, "%u", number);
    case KIND_REPLICAS:
        if (options->regions.count > 0) {
            return region_counts_format(&options->regions,
                                        arena_alloc(arena, REGION_COUNTS_TEXT_SIZE));
        }
        return arena_printf(arena, "%u", number);
    case KIND_NUMBER:
    case KIND_POWER:
        return arena_printf(arena, "%u", number);
    case KIND_SIZE:
        if (*(const uint64_t *)field == OPTIONS_AUTO) {
            return "auto";
        }
        return size_text(*(const uint64_t *)field, arena_alloc(arena, 32));
    case KIND_MEMORY:
        return arena_printf(arena, "%llu", (unsigned long long)*(const uint64_t *)field);
    case KIND_SWITCH:
        return *(const bool *)field ? "yes" : "no";
    case KIND_CHOICE:
        return option->choices[number];
    case KIND_CONSISTENCY: {
        const struct options_database *database = field;
        return option->choices[database->consistency_set ? database->consistency + 1 : 0];
    }
    case KIND_MEMBERS:
        return parse_format_members(options, arena);
    case KIND_EVENTS:
        return parse_format_notify_events(number, arena);
    case KIND_VERSION:
        if (number == 0) {
            return "auto";
        }
        return arena_printf(arena, "%u.%u.%u", number >> 16, number >> 8 & 0xff, number & 0xff);
    case KIND_SECRET:
        return *(const char *)field == '\0' ? "" : "(set)";
    case KIND_LISTEN:
    case KIND_LISTEN_AUTO:
        return *(const char *)field == '\0' ? "off" : field;
    case KIND_PERCENTILES:
    case KIND_TEXT:
    case KIND_NAME:
    case KIND_RACK:
    case KIND_ADDRESS:
    case KIND_ADDRESSES:
    case KIND_ADDRESS_MAP:
        break;
    }
    return field;
}

uint64_t options_pause_bytes(const struct options *options, uint32_t connections)
{
    uint64_t share = options->clients_max_bytes / PAUSE_DIVISOR / MAX(connections, 1U);

    return options->clients_max_bytes == 0
               ? options->client_pause_bytes
               : MIN(options->client_pause_bytes, MAX(share, (uint64_t)PAUSE_SHARE_MIN));
}

uint64_t options_usable_disk_bytes(const struct options *options, uint64_t free_bytes)
{
    uint64_t kept = options->disk_reserve_bytes + options->disk_reserve_bytes / 4;

    return free_bytes == UINT64_MAX
               ? free_bytes
               : (free_bytes - MIN(free_bytes, kept)) / MAX(options->instances, 1U);
}

const char *options_key(unsigned index)
{
    return index < ARRAY_COUNT(OPTIONS) ? OPTIONS[index].name : NULL;
}

const char *options_help(unsigned index)
{
    return index < ARRAY_COUNT(OPTIONS) ? OPTIONS[index].help : NULL;
}

enum option_category options_category(unsigned index)
{
    ASSERT(index < ARRAY_COUNT(OPTIONS));
    return OPTIONS[index].category;
}

const char *options_default(unsigned index)
{
    ASSERT(index < ARRAY_COUNT(OPTIONS));
    return OPTIONS[index].initial;
}

void options_put_allowed(unsigned index, struct buf *out)
{
    static const char *const FORMS[] = {
        [KIND_POWER] = ", a power of two",
        [KIND_OR_NEVER] = ", or -1",
        [KIND_OR_DEFAULT] = ", or default",
        [KIND_OR_AUTO] = ", or auto",
        [KIND_REPLICAS] = ", or list of region=count",
        [KIND_MEMORY] = "size",
        [KIND_SWITCH] = "yes or no",
        [KIND_TEXT] = "text",
        [KIND_SECRET] = "text",
        [KIND_NAME] = "name",
        [KIND_RACK] = "name",
        [KIND_LISTEN] = "host:port, or off",
        [KIND_LISTEN_AUTO] = "host:port, off, or auto",
        [KIND_ADDRESS] = "host:port",
        [KIND_ADDRESSES] = "list of host:port",
        [KIND_ADDRESS_MAP] = "list of host:port=host:port",
        [KIND_MEMBERS] = "list of name@host:port",
        [KIND_EVENTS] = "event class letters",
        [KIND_VERSION] = "major.minor.patch, or auto",
        [KIND_PERCENTILES] = "list of percentiles",
    };
    char min[32], max[32];

    ASSERT(index < ARRAY_COUNT(OPTIONS));
    const struct option *option = &OPTIONS[index];
    enum kind kind = option->kind;
    if (option->choices != NULL) {
        put_choices(out, option->choices);
    } else if (kind == KIND_SIZE) {
        buf_printf(out, "%s to %s", size_text(option->min, min), size_text(option->max, max));
    } else if (kind == KIND_NUMBER || kind == KIND_POWER || kind == KIND_OR_NEVER ||
               kind == KIND_OR_DEFAULT || kind == KIND_OR_AUTO || kind == KIND_REPLICAS) {
        buf_printf(out, "%llu to %llu", (unsigned long long)option->min,
                   (unsigned long long)option->max);
    }
    if ((size_t)kind < ARRAY_COUNT(FORMS) && FORMS[kind] != NULL) {
        buf_printf(out, "%s", FORMS[kind]);
    }
}

/* --- Checks across options -------------------------------------------------------------------- */

/* With R + W > N, every read quorum intersects every write quorum (Attiya, Bar-Noy and Dolev 1995).
 * It is enough to check the settings of each database, because a request can only raise R and W. */
static enum err check_database(const struct options *options, unsigned index, struct buf *error)
{
    const struct options_database *database = &options->databases[index];
    unsigned r = database->r != 0 ? database->r : options->r;
    unsigned w = database->w != 0 ? database->w : options->w;
    if (r > options->n || w > options->n) {
        bool is_r = r > options->n;
        unsigned own = is_r ? database->r : database->w;
        if (own != 0) {
            buf_printf(error, "db.%u.", index);
        }
        buf_printf(error, "%s must be at most n, which is %u, not %u", is_r ? "r" : "w", options->n,
                   is_r ? r : w);
        return ERR_INVALID;
    }
    enum consistency consistency =
        database->consistency_set ? database->consistency : options->consistency;
    if (consistency == CONSISTENCY_QUORUM || r + w > options->n) {
        return OK;
    }
    bool is_own = database->r != 0 || database->w != 0 || database->consistency_set;
    if (is_own) {
        buf_printf(error, "database %u: ", index);
    }
    buf_printf(error,
               "consistency linearizable needs r + w above n, but r %u and w %u are not above n "
               "%u; raise r or w, or set consistency quorum",
               r, w, options->n);
    return ERR_INVALID;
}

bool options_is_quorum_database(const struct options *options, unsigned database)
{
    ASSERT(database < OPTIONS_DATABASES_COUNT);
    const struct options_database *own = &options->databases[database];

    return (own->consistency_set ? own->consistency : options->consistency) == CONSISTENCY_QUORUM;
}

uint16_t options_quorum_databases(const struct options *options)
{
    unsigned mask = 0;

    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        mask |= (unsigned)options_is_quorum_database(options, i) << i;
    }
    return (uint16_t)mask;
}

enum err options_set_quorum_databases(struct options *options, uint16_t mask, struct buf *error)
{
    unsigned changed = options_quorum_databases(options) ^ mask;
    enum err err = OK;

    static_assert(OPTIONS_DATABASES_COUNT == 16, "the mask has a bit for each database");
    if (mask == 0 || mask == UINT16_MAX) {
        options->consistency = mask == 0 ? CONSISTENCY_LINEARIZABLE : CONSISTENCY_QUORUM;
    }
    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        struct options_database *own = &options->databases[i];
        own->consistency = (mask >> i & 1) != 0 ? CONSISTENCY_QUORUM : CONSISTENCY_LINEARIZABLE;
        own->consistency_set = own->consistency_set || own->consistency != options->consistency;
        if (err == OK && (changed >> i & 1) != 0) {
            err = check_database(options, i, error);
        }
    }
    return err;
}

uint32_t options_flush_undo_s(const struct options *options)
{
    return MIN(options->flush_undo_s, options->deleted_data_max_age_s / 2);
}

bool options_has_transactions(const struct options *options, unsigned database)
{
    ASSERT(database < OPTIONS_DATABASES_COUNT);
    const struct options_database *own = &options->databases[database];

    enum consistency mode = own->consistency_set ? own->consistency : options->consistency;

    /* Transactions use the node's R and W, which must overlap the quorums of plain commands. */
    return mode == CONSISTENCY_LINEARIZABLE && options->r + options->w > options->n &&
           (own->r == 0 || own->r >= options->r) && (own->w == 0 || own->w >= options->w);
}

uint64_t options_transactional_databases(const struct options *options)
{
    uint64_t mask = 0;

    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        mask |= (uint64_t)options_has_transactions(options, i) << i;
    }
    return mask;
}

bool options_database_sloppy(const struct options *options, unsigned index)
{
    const struct options_database *database = &options->databases[index];
    enum consistency consistency =
        database->consistency_set ? database->consistency : options->consistency;
    bool wanted = database->sloppy == SLOPPY_DEFAULT ? options->sloppy_quorum
                                                     : database->sloppy == SLOPPY_YES;

    return wanted && consistency == CONSISTENCY_QUORUM;
}

bool options_database_regional(const struct options *options, unsigned index)
{
    const struct options_database *database = &options->databases[index];
    bool wanted = database->scope == DATABASE_SCOPE_DEFAULT
                      ? options->scope == SCOPE_REGION
                      : database->scope == DATABASE_SCOPE_REGION;

    return wanted && options_is_quorum_database(options, index);
}

bool options_any_regional(const struct options *options)
{
    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        if (options_database_regional(options, i)) {
            return true;
        }
    }
    return false;
}

const char *options_policy_name(enum eviction_policy policy)
{
    static const char *const NAMES[] = {OPTIONS_POLICIES};

    ASSERT(policy < ARRAY_COUNT(NAMES));
    return NAMES[policy];
}

bool options_any_evicts(const struct options *options)
{
    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        if (options_policy(options, i) != POLICY_NO_EVICTION) {
            return true;
        }
    }
    return false;
}

bool options_any_maxmemory(const struct options *options)
{
    uint64_t any = options->maxmemory;

    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        any |= options->databases[i].maxmemory;
    }
    return any != 0;
}

static enum err check_scope(const struct options *options, struct buf *error)
{
    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        bool is_regional = options_database_regional(options, i);
        if (options->databases[i].scope == DATABASE_SCOPE_REGION && !is_regional) {
            buf_printf(error,
                       "db.%u.scope region needs consistency quorum, not linearizable: the quorums "
                       "of two regions do not overlap; set db.%u.consistency quorum",
                       i, i);
            return ERR_INVALID;
        }
        if (is_regional && options_database_sloppy(options, i)) {
            buf_printf(error,
                       "database %u cannot have both scope region and sloppy-quorum yes: a read "
                       "may miss a write that fallback nodes acknowledged; set db.%u.scope global "
                       "or db.%u.sloppy-quorum no",
                       i, i, i);
            return ERR_INVALID;
        }
    }
    return OK;
}

/* With a sloppy quorum, read and write quorums need not intersect, so it cannot be linearizable. */
static enum err check_sloppy(const struct options *options, struct buf *error)
{
    static const char WHY[] = "a read may miss a write that fallback nodes acknowledged";

    if (options->sloppy_quorum && options->consistency == CONSISTENCY_LINEARIZABLE &&
        options_quorum_databases(options) == 0) {
        buf_printf(error,
                   "sloppy-quorum yes needs consistency quorum, not linearizable: %s; set "
                   "consistency quorum, or db.N.consistency and db.N.sloppy-quorum of one database",
                   WHY);
        return ERR_INVALID;
    }
    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        if (options->databases[i].sloppy == SLOPPY_YES && !options_database_sloppy(options, i)) {
            buf_printf(error,
                       "db.%u.sloppy-quorum yes needs consistency quorum, not linearizable: %s; "
                       "set db.%u.consistency quorum",
                       i, WHY, i);
            return ERR_INVALID;
        }
    }
    return OK;
}

/* A listener needs authentication if other hosts can reach it, and an advertised address if it is a
 * wildcard. */
struct listen_rule {
    const char *key, *listen, *advertise_key, *advertise, *guard_key;
    bool guarded;
};

/* HTTP can be opened separately, because it serves keys to other hosts only with a password. */
static bool may_be_open(const struct options *options, const struct listen_rule *rule)
{
    return options->allow_open == ALLOW_OPEN_YES ||
           (options->allow_open == ALLOW_OPEN_HTTP && rule->listen == options->http_listen);
}

static enum err check_listen(const struct options *options, const struct listen_rule *rule,
                             struct buf *error)
{
    char host[128];
    uint16_t port;
    if (!address_parse(rule->listen, host, &port)) {
        return OK; /* The listener is off. */
    }
    if (address_is_wildcard(host) && rule->advertise[0] == '\0') {
        buf_printf(error,
                   "%s %s is a wildcard: set %s to the host:port at which others reach this node",
                   rule->key, rule->listen, rule->advertise_key);
        return ERR_INVALID;
    }
    if (!address_is_loopback(host) && !rule->guarded && !may_be_open(options, rule)) {
        buf_printf(error,
                   "%s %s can be reached from other hosts: set %s, or set allow-open %s to accept "
                   "the risk",
                   rule->key, rule->listen, rule->guard_key,
                   rule->listen == options->http_listen ? "http" : "yes");
        return ERR_INVALID;
    }
    return OK;
}

bool options_is_initial_member(const struct options *options)
{
    for (unsigned i = 0; i < options->members_count; i++) {
        if (strcmp(options->members[i].name, options->node_name) == 0) {
            return host_is_first(options->node_name);
        }
    }
    return false;
}

static enum err check_members(const struct options *options, struct buf *error)
{
    bool joins = options->join[0] != '\0';

    if (joins && options->peer_listen[0] == '\0') {
        buf_printf(error, "peer-listen must not be off with join");
        return ERR_INVALID;
    }
    if (!joins && options->rejoin_id[0] != '\0') {
        buf_printf(error, "rejoin-id needs join, with the client addresses of some members");
        return ERR_INVALID;
    }
    if (joins && strcmp(options->join, options->client_listen) == 0) {
        buf_printf(
            error,
            "join must name another node, not this one's own client-listen %s; the first node "
            "of a cluster starts without join",
            options->client_listen);
        return ERR_INVALID;
    }
    if ((joins || options->members_count > 1) && options_has_password(options) &&
        secret_is_missing(options, options->node_name)) {
        buf_printf(error,
                   "the user default needs a password, but without secret-file " SECRET_ADVICE);
        return ERR_INVALID;
    }
    if (options->members_count == 0 || joins) {
        return OK;
    }
    if (options_is_initial_member(options)) {
        if (options->peer_listen[0] == '\0' && options->members_count > 1) {
            buf_printf(error, "peer-listen must not be off when initial-members names others");
            return ERR_INVALID;
        }
        return OK;
    }
    buf_printf(error, "node-name ");
    parse_put_quoted(error, options->node_name);
    buf_printf(error, " is not among initial-members:");
    for (unsigned i = 0; i < options->members_count && i < 8; i++) {
        buf_printf(error, " %s", options->members[i].name);
    }
    if (options->members_count > 8) {
        buf_printf(error, " and %u more", options->members_count - 8);
    }
    return ERR_INVALID;
}

bool options_has_password(const struct options *options)
{
    return options->default_user == DEFAULT_USER_AS_REQUIREPASS
               ? options->requirepass[0] != '\0'
               : options->default_user == DEFAULT_USER_CLOSED;
}

enum err options_check(const struct options *options, struct buf *error)
{
    bool has_password = options_has_password(options);
    const char *password = options->default_user == DEFAULT_USER_OPEN
                               ? "a password for the user default in users-file"
                               : "requirepass";
    const struct listen_rule rules[] = {
        {"client-listen", options->client_listen, "advertise-client", options->advertise_client,
         password, has_password},
        {"cluster-listen", options->cluster_listen, "advertise-cluster", options->advertise_cluster,
         password, has_password},
        {"sentinel-listen", options->sentinel_listen, "advertise-sentinel",
         options->advertise_sentinel, password, has_password},
        {"replica-listen", options->replica_listen, "advertise-replica", options->advertise_replica,
         password, has_password},
        {"peer-listen", options->peer_listen, "advertise-peer", options->advertise_peer,
         "secret-file", options->secret_file[0] != '\0'},
        {"http-listen", options->http_listen, "", "any" /* The address is never advertised. */,
         "it to 127.0.0.1 behind a proxy that authenticates requests", false},
    };
    unsigned quorum = region_counts_quorum(&options->regions);
    if (options->regions.count > 0 && (options->r != quorum || options->w != quorum)) {
        buf_printf(error,
                   "r and w follow from the counts per region in n, and must both be %u; remove "
                   "them, or use db.N.r and db.N.w",
                   quorum);
        return ERR_INVALID;
    }
    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        enum err err = check_database(options, i, error);
        if (err != OK) {
            return err;
        }
    }
    if (check_sloppy(options, error) != OK || check_scope(options, error) != OK) {
        return ERR_INVALID;
    }
    for (size_t i = 0; i < ARRAY_COUNT(rules); i++) {
        enum err err = check_listen(options, &rules[i], error);
        if (err != OK) {
            return err;
        }
    }
    if (options->max_request_bytes < options->max_value_bytes &&
        options->max_request_bytes != REQUEST_BYTES_DEFAULT) {
        buf_printf(error, "max-request-bytes must not be smaller than max-value-bytes");
        return ERR_INVALID;
    }
    return tls_options_check(options, error) == OK ? check_members(options, error) : ERR_INVALID;
}
