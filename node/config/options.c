/* node/config/options.c - a key of the configuration is set, shown, and checked by its row in the
 * table.
 */
#include "node/config/options.h"

#include "node/config/table.h"

#include <stdio.h>
#include <string.h>

enum {
    PAUSE_PART = 8, /* Of maxmemory-clients: replies are held twice, and requests take room, too. */
    PAUSE_SHARE_MIN = 16 * 1024,
};

static const struct option *option_find(const char *key)
{
    for (size_t i = 0; i < ARRAY_COUNT(OPTIONS); i++) {
        if (strcmp(OPTIONS[i].name, key) == 0) {
            return &OPTIONS[i];
        }
    }
    return NULL;
}

/* "KEY must be ALLOWED, not 'VALUE'". */
static enum err refuse(struct buf *words, const char *name, const char *allowed, const char *value)
{
    buf_printf(words, "%s must be %s, not ", name, allowed);
    options_put_shown(words, value);
    return ERR_INVALID;
}

static void put_choices(struct buf *words, const char *const *choices)
{
    for (size_t i = 0; choices[i] != NULL; i++) {
        const char *between = i == 0 ? "" : choices[i + 1] == NULL ? " or " : ", ";
        buf_printf(words, "%s%s", between, choices[i]);
    }
}

static bool parse_size(const char *text, uint64_t *out)
{
    static const struct {
        const char *suffix;
        uint64_t unit;
    } UNITS[] = {{"kb", KB}, {"mb", MB}, {"gb", GB}};
    size_t size = strlen(text);
    uint64_t unit = 1;
    for (size_t i = 0; i < ARRAY_COUNT(UNITS); i++) {
        if (size > 2 && bytes_equal_nocase(bytes_of(text + size - 2), UNITS[i].suffix)) {
            unit = UNITS[i].unit;
            size -= 2;
            break;
        }
    }
    uint64_t value;
    if (!options_digits(text, size, &value) || value > UINT64_MAX / unit) {
        return false;
    }
    *out = value * unit;
    return true;
}

/* The shortest text that parse_size reads back: 64mb, 100kb, 1000. Return `text`. */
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

/* --- one key ---------------------------------------------------------------------------------- */

static enum err set_number(const struct option *option, void *field, const char *value,
                           struct buf *words)
{
    uint64_t number;
    bool fits = options_digits(value, strlen(value), &number) && number >= option->min &&
                number <= option->max;
    if (option->kind == KIND_OR_DEFAULT && strcmp(value, "default") == 0) {
        fits = true;
        number = 0;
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
             : option->kind == KIND_OR_NEVER ? " or -1"
                                             : "");
    return refuse(words, option->name, allowed, value);
}

static enum err set_size(const struct option *option, void *field, const char *value,
                         struct buf *words)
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
    return refuse(words, option->name, allowed, value);
}

static enum err set_choice(const struct option *option, void *field, const char *value,
                           struct buf *words)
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
    buf_printf(words, "%s must be ", option->name);
    put_choices(words, option->choices);
    buf_printf(words, ", not ");
    options_put_shown(words, value);
    return ERR_INVALID;
}

static bool are_addresses(const char *list)
{
    char address[OPTIONS_TEXT_MAX];

    while (options_address_next(&list, address)) {
    }
    return *list == '\0';
}

static enum err set_text(const struct option *option, char *field, const char *value,
                         struct buf *words)
{
    char host[128];
    uint16_t port;
    size_t size = strlen(value);
    if (option->kind == KIND_LISTEN && strcmp(value, "off") == 0) {
        value = "";
        size = 0;
    } else if (option->kind == KIND_LISTEN && !options_address(value, host, &port)) {
        return refuse(words, option->name, "host:port or off", value);
    } else if (option->kind == KIND_ADDRESS && size > 0 && !options_address(value, host, &port)) {
        return refuse(words, option->name, "host:port", value);
    } else if (option->kind == KIND_ADDRESSES && !are_addresses(value)) {
        return refuse(words, option->name, "host:port,host:port...", value);
    } else if (option->kind == KIND_NAME && !options_is_name(value, "._-")) {
        return refuse(words, option->name, "1 to 63 letters, digits, '.', '_' and '-'", value);
    } else if (option->kind == KIND_RACK && size > 0 && !options_is_name(value, "._-/")) {
        return refuse(words, option->name,
                      "a path of at most 63 letters, digits, '.', '_' and '-', as dc1/r1", value);
    }
    if (size < option->min || size >= option->size) { /* A secret is not repeated. */
        buf_printf(words, "%s must have %llu to %zu characters, not %zu", option->name,
                   (unsigned long long)option->min, option->size - 1, size);
        return ERR_INVALID;
    }
    memset(field, 0, option->size);
    memcpy(field, value, size);
    return OK;
}

static enum err set_members(struct options *options, const char *value, struct buf *words)
{
    struct options *changed = mem_alloc(sizeof(*changed));
    *changed = *options;
    enum err err = options_members_parse(changed, value, words);
    if (err == OK) {
        *options = *changed;
    }
    mem_free(changed);
    return err;
}

/* What somebody who comes from Redis, or has misspelled it, may have meant; NULL: nobody knows. */
static const char *name_here(const char *key)
{
    static const char *const OF_REDIS[][2] = {{"port", "client-listen"},
                                              {"bind", "client-listen"},
                                              {"dir", "data-dir"},
                                              {"appendfsync", "sync"},
                                              {"cluster-enabled", "cluster-listen"}};

    for (size_t i = 0; i < ARRAY_COUNT(OF_REDIS); i++) {
        if (strcmp(key, OF_REDIS[i][0]) == 0) {
            return OF_REDIS[i][1];
        }
    }
    return options_nearest(key, options_key);
}

static enum err set(struct options *options, const struct option *option, const char *value,
                    struct buf *words)
{
    void *field = (char *)options + option->offset;
    char text[sizeof(options->latency_percentiles)] = "";
    switch (option->kind) {
    case KIND_NUMBER:
    case KIND_POWER:
    case KIND_OR_DEFAULT:
    case KIND_OR_NEVER:
        return set_number(option, field, value, words);
    case KIND_SIZE:
        return set_size(option, field, value, words);
    case KIND_SWITCH:
        if (strcmp(value, "yes") != 0 && strcmp(value, "no") != 0) {
            return refuse(words, option->name, "yes or no", value);
        }
        *(bool *)field = value[0] == 'y';
        return OK;
    case KIND_CHOICE:
    case KIND_CONSISTENCY:
        return set_choice(option, field, value, words);
    case KIND_MEMBERS:
        return set_members(options, value, words);
    case KIND_EVENTS:
        if (!options_events_parse(value, field)) { /* In Redis's words. */
            buf_printf(words, "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.");
            return ERR_INVALID;
        }
        return OK;
    case KIND_PERCENTILES:
        if (!options_percentiles_parse(value, text, sizeof(text))) {
            return refuse(words, option->name, "some numbers from 0 to 100", value);
        }
        memcpy(field, text, sizeof(text));
        return OK;
    case KIND_TEXT:
    case KIND_SECRET:
    case KIND_NAME:
    case KIND_RACK:
    case KIND_LISTEN:
    case KIND_ADDRESS:
    case KIND_ADDRESSES:
        break;
    }
    return set_text(option, field, value, words);
}

enum err options_set(struct options *options, const char *key, const char *value, struct buf *words)
{
    const struct option *option = option_find(key);

    if (option == NULL) {
        buf_printf(words, "unknown key ");
        options_put_shown(words, key);
        const char *nearest = name_here(key);
        if (nearest != NULL) {
            buf_printf(words, "; did you mean %s?", nearest);
        }
        return ERR_NOT_FOUND;
    }
    return set(options, option, value, words);
}

void options_init(struct options *options)
{
    memset(options, 0, sizeof(*options));
    struct buf words;
    buf_init(&words, 1024);
    for (size_t i = 0; i < ARRAY_COUNT(OPTIONS); i++) {
        if (OPTIONS[i].kind == KIND_NAME && OPTIONS[i].initial[0] == '\0') {
            continue; /* node-name: the shell knows the host's name. */
        }
        enum err err = set(options, &OPTIONS[i], OPTIONS[i].initial, &words);
        ASSERT(err == OK);
    }
    buf_release(&words);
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
        if (number == 0) {
            return "default";
        }
        return arena_printf(arena, "%u", number);
    case KIND_OR_NEVER:
        if (number == UINT32_MAX) {
            return "-1";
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
    case KIND_SWITCH:
        return *(const bool *)field ? "yes" : "no";
    case KIND_CHOICE:
        return option->choices[number];
    case KIND_CONSISTENCY: {
        const struct options_database *database = field;
        return option->choices[database->consistency_set ? database->consistency + 1 : 0];
    }
    case KIND_MEMBERS:
        return options_members_text(options, arena);
    case KIND_EVENTS:
        return options_events_text(number, arena);
    case KIND_SECRET:
        return *(const char *)field == '\0' ? "" : "(set)";
    case KIND_LISTEN:
        return *(const char *)field == '\0' ? "off" : field;
    case KIND_PERCENTILES:
    case KIND_TEXT:
    case KIND_NAME:
    case KIND_RACK:
    case KIND_ADDRESS:
    case KIND_ADDRESSES:
        break;
    }
    return field;
}

uint64_t options_pause_bytes(const struct options *options, uint32_t connections)
{
    uint64_t share = options->clients_max_bytes / PAUSE_PART / MAX(connections, 1U);

    return options->clients_max_bytes == 0
               ? options->client_pause_bytes
               : MIN(options->client_pause_bytes, MAX(share, (uint64_t)PAUSE_SHARE_MIN));
}

uint64_t options_share_room(const struct options *options, uint64_t free_bytes)
{
    uint64_t kept = options->disk_reserve_bytes + options->disk_reserve_bytes / 4;

    return free_bytes == UINT64_MAX ? free_bytes : free_bytes - MIN(free_bytes, kept);
}

const char *options_key(unsigned index)
{
    return index < ARRAY_COUNT(OPTIONS) ? OPTIONS[index].name : NULL;
}

const char *options_help(unsigned index)
{
    return index < ARRAY_COUNT(OPTIONS) ? OPTIONS[index].help : NULL;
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
        [KIND_SWITCH] = "yes or no",
        [KIND_TEXT] = "text",
        [KIND_SECRET] = "text",
        [KIND_NAME] = "name",
        [KIND_RACK] = "name",
        [KIND_LISTEN] = "host:port, or off",
        [KIND_ADDRESS] = "host:port",
        [KIND_ADDRESSES] = "list of host:port",
        [KIND_MEMBERS] = "list of name@host:port",
        [KIND_EVENTS] = "event class letters",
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
               kind == KIND_OR_DEFAULT) {
        buf_printf(out, "%llu to %llu", (unsigned long long)option->min,
                   (unsigned long long)option->max);
    }
    if ((size_t)kind < ARRAY_COUNT(FORMS) && FORMS[kind] != NULL) {
        buf_printf(out, "%s", FORMS[kind]);
    }
}
