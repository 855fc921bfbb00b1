#include "config/parse.h"

#include "base/escape.h"
#include "base/redact.h"

#include "config/address.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { SHOWN_MAX = 80, NEAREST_WORD_MAX = 63 };

void parse_put_quoted(struct buf *error, const char *value)
{
    char shown[REDACT_SIZE];

    value = redact(value, value, shown);
    buf_put_u8(error, '\'');
    escape_put(error, (struct bytes){(const uint8_t *)value, strnlen(value, SHOWN_MAX)},
               ESCAPE_MASK, "");
    buf_printf(error, strlen(value) > SHOWN_MAX ? "...'" : "'");
}

bool parse_digits(const char *text, size_t size, uint64_t *out)
{
    if (size == 0 || size > 18) {
        return false;
    }
    uint64_t value = 0;
    for (size_t i = 0; i < size; i++) {
        if (text[i] < '0' || text[i] > '9') {
            return false;
        }
        value = value * 10 + (uint64_t)(text[i] - '0');
    }
    *out = value;
    return true;
}

bool parse_size(const char *text, uint64_t *out)
{
    static const struct {
        const char *suffix;
        uint64_t unit;
    } UNITS[] = {{"kb", 1 << 10}, {"mb", 1 << 20}, {"gb", 1 << 30}};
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
    if (!parse_digits(text, size, &value) || value > UINT64_MAX / unit) {
        return false;
    }
    *out = value * unit;
    return true;
}

bool parse_is_name(const char *text, const char *more)
{
    for (size_t i = 0; text[i] != '\0'; i++) {
        if (isalnum((unsigned char)text[i]) == 0 && strchr(more, text[i]) == NULL) {
            return false;
        }
    }
    return text[0] != '\0' && strlen(text) < 64;
}

static enum err members_refuse(struct buf *error, const char *what, const char *item)
{
    buf_printf(error, "initial-members: ");
    parse_put_quoted(error, item);
    buf_printf(error, " %s", what);
    return ERR_INVALID;
}

/* Parse "rack=dc1/r1" or "weight=1". */
static enum err member_attribute(struct options_member *member, const char *text, struct buf *error)
{
    if (strncmp(text, "rack=", 5) == 0) {
        if (!parse_is_name(text + 5, "._-/")) {
            return members_refuse(error, "must be rack=PATH, such as rack=dc1/r1", text);
        }
        snprintf(member->rack, sizeof(member->rack), "%s", text + 5);
        return OK;
    }
    uint64_t weight;
    if (strncmp(text, "weight=", 7) != 0) {
        return members_refuse(error, "is neither rack=PATH nor weight=NUMBER", text);
    }
    if (!parse_digits(text + 7, strlen(text + 7), &weight) || weight > 1000) {
        return members_refuse(error, "must be weight=NUMBER from 0 to 1000", text);
    }
    member->weight = (unsigned)weight;
    return OK;
}

/* Parse one member, such as "n1@127.0.0.1:8001 rack=dc1/r1 weight=1". This modifies `item`. */
static enum err member_parse(struct options_member *member, char *item, struct buf *error)
{
    char *save = NULL;
    char *word = strtok_r(item, " \t", &save);
    if (word == NULL) {
        return members_refuse(error, "must be name@host:port", "");
    }
    char *at = strchr(word, '@');
    char host[128];
    uint16_t port;
    if (at == NULL || strlen(at + 1) >= sizeof(member->address) ||
        !address_parse(at + 1, host, &port)) {
        return members_refuse(error, "must be name@host:port", word);
    }
    *at = '\0';
    if (!parse_is_name(word, "._-")) {
        return members_refuse(error, "must be a name of letters, digits, '.', '_' and '-'", word);
    }
    *member = (struct options_member){.weight = 1};
    snprintf(member->name, sizeof(member->name), "%s", word);
    snprintf(member->address, sizeof(member->address), "%s", at + 1);
    while ((word = strtok_r(NULL, " \t", &save)) != NULL) {
        enum err err = member_attribute(member, word, error);
        if (err != OK) {
            return err;
        }
    }
    return OK;
}

static enum err members_check_new(const struct options *options, const struct options_member *new,
                                  struct buf *error)
{
    if (options->members_count == OPTIONS_MEMBERS_MAX) {
        buf_printf(error, "initial-members must name at most %d nodes", OPTIONS_MEMBERS_MAX);
        return ERR_INVALID;
    }
    for (unsigned i = 0; i < options->members_count; i++) {
        const struct options_member *old = &options->members[i];
        if (strcmp(old->name, new->name) == 0) {
            return members_refuse(error, "is named twice", new->name);
        }
        if (strcmp(old->address, new->address) == 0) {
            return members_refuse(error, "is the address of two nodes", new->address);
        }
    }
    return OK;
}

enum err parse_initial_members(struct options *options, const char *value, struct buf *error)
{
    unsigned weights = 0;

    options->members_count = 0;
    while (*value != '\0') {
        size_t size = strcspn(value, ",");
        char item[320];
        if (size >= sizeof(item)) {
            return members_refuse(error, "is too long for one node", value);
        }
        memcpy(item, value, size);
        item[size] = '\0';
        struct options_member member;
        enum err err = member_parse(&member, item, error);
        if (err == OK) {
            err = members_check_new(options, &member, error);
        }
        if (err != OK) {
            return err;
        }
        options->members[options->members_count++] = member;
        weights += member.weight;
        value += size;
        if (*value == ',') {
            value++;
            if (*value == '\0') {
                return members_refuse(error, "must be name@host:port", "");
            }
        }
    }
    if (options->members_count > 0 && weights == 0) {
        buf_printf(error, "initial-members has only routers: some node needs a weight above 0");
        return ERR_INVALID;
    }
    return OK;
}

const char *parse_format_members(const struct options *options, struct arena *arena)
{
    struct buf list;

    buf_init(&list, SIZE_MAX);
    for (unsigned i = 0; i < options->members_count; i++) {
        const struct options_member *member = &options->members[i];
        buf_printf(&list, "%s%s@%s%s%s weight=%u", i == 0 ? "" : ",", member->name, member->address,
                   member->rack[0] == '\0' ? "" : " rack=", member->rack, member->weight);
    }
    buf_put_u8(&list, 0);
    const char *text = arena_copy(arena, list.data, list.size);
    buf_release(&list);
    return text;
}

static const char EVENT_LETTERS[] = "g$lshzxetdnKEmoc"; /* In the order of their bits. */

bool parse_notify_events(const char *text, uint32_t *out)
{
    uint32_t events = 0;

    for (; *text != '\0'; text++) {
        const char *at = strchr(EVENT_LETTERS, *text);
        if (at == NULL && *text != 'A') {
            return false;
        }
        events |= at == NULL ? (uint32_t)NOTIFY_ALL : 1U << (at - EVENT_LETTERS);
    }
    *out = events;
    return true;
}

const char *parse_format_notify_events(uint32_t events, struct arena *arena)
{
    bool all = (events & NOTIFY_ALL) == NOTIFY_ALL;
    char text[sizeof(EVENT_LETTERS) + 1] = "";
    size_t size = 0;

    if (all) {
        text[size++] = 'A';
        events &= ~(uint32_t)NOTIFY_ALL;
    }
    for (const char *letter = "g$lshzxetdnocKEm"; *letter != '\0'; letter++) {
        if ((events >> (strchr(EVENT_LETTERS, *letter) - EVENT_LETTERS) & 1) != 0) {
            text[size++] = *letter;
        }
    }
    return arena_copy(arena, text, sizeof(text));
}

bool parse_version(const char *text, uint32_t *out)
{
    uint32_t version = 0;

    for (unsigned i = 0; i < 3; i++) {
        size_t size = strcspn(text, ".");
        int64_t part;
        if (!bytes_to_i64((struct bytes){(const uint8_t *)text, size}, &part) || part < (i == 0) ||
            part > UINT8_MAX || text[size] != (i < 2 ? '.' : '\0')) {
            return false;
        }
        version = version << 8 | (uint32_t)part;
        text += size + 1;
    }
    *out = version;
    return true;
}

bool parse_percentiles(const char *text, char *out, size_t size)
{
    size_t used = 0;

    out[0] = '\0';
    for (text += strspn(text, " "); *text != '\0'; text += strspn(text, " ")) {
        char *end;
        double percentile = strtod(text, &end);
        if (end == text || (*end != ' ' && *end != '\0') ||
            !(percentile >= 0 && percentile <= 100)) {
            return false;
        }
        int more = snprintf(out + used, size - used, "%s%.15g", used > 0 ? " " : "", percentile);
        if (more < 0 || (size_t)more >= size - used) {
            return false;
        }
        used += (size_t)more;
        text = end;
    }
    return true;
}

/* Return the Levenshtein distance, or SIZE_MAX if a word is longer than NEAREST_WORD_MAX. */
static size_t distance(const char *a, const char *b)
{
    size_t a_size = strlen(a);
    size_t b_size = strlen(b);
    if (a_size > NEAREST_WORD_MAX || b_size > NEAREST_WORD_MAX) {
        return SIZE_MAX;
    }
    size_t row[NEAREST_WORD_MAX + 1];
    for (size_t j = 0; j <= b_size; j++) {
        row[j] = j;
    }
    for (size_t i = 1; i <= a_size; i++) {
        size_t diagonal = row[0];
        row[0] = i;
        for (size_t j = 1; j <= b_size; j++) {
            size_t replaced = diagonal + (a[i - 1] == b[j - 1] ? 0 : 1);
            diagonal = row[j];
            row[j] = MIN(replaced, MIN(row[j], row[j - 1]) + 1);
        }
    }
    return row[b_size];
}

const char *parse_suggest(const char *word,
                          const char *(*names)(const void *context, unsigned index),
                          const void *context)
{
    const char *best = NULL;
    /* A word with more edits than this, or with nothing in common, is not a typo. */
    size_t best_distance = MIN(MAX(strlen(word) / 3, 1) + 1, strlen(word));
    for (unsigned i = 0; names(context, i) != NULL; i++) {
        size_t candidate = distance(word, names(context, i));
        if (candidate < best_distance) {
            best = names(context, i);
            best_distance = candidate;
        }
    }
    return best;
}
