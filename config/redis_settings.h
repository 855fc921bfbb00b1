/* config/redis_settings.h - Redis settings that CONFIG accepts but that have no effect.
 *
 * Tools and frameworks read and set Redis's settings. One table lists those without a counterpart
 * among the node's options. An *ignored* setting accepts any valid value and reports it; these
 * settings describe Redis's memory, persistence and replication. A *read-only* setting accepts only
 * the value that it reports, or one that asks for less durability, and never changes. Pure. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

struct options;

enum { REDIS_SETTINGS_IGNORED_COUNT = 57, REDIS_SETTING_VALUE_SIZE = 64 };

enum redis_setting_kind {
    /* Ignored settings, by the values that they accept. */
    SETTING_INT64,
    SETTING_INT32,
    SETTING_MEMORY, /* Bytes, with an optional unit such as 4kb. */
    SETTING_BOOL,
    SETTING_LOAD,
    SETTING_FILE_NAME,
    SETTING_SAVE,
    SETTING_TEXT,
    SETTING_SECRET, /* Reported as "(set)". */
    /* Read-only settings. */
    SETTING_READ_ONLY,
    SETTING_DURABILITY, /* A boolean that has its most durable value. */
    SETTING_FSYNC,      /* appendfsync, whose value follows the `sync` option. */
    SETTING_IMMUTABLE,  /* Also read-only in Redis, so the error text is Redis's. */
    SETTING_HIDDEN,     /* CONFIG GET reports it only when it is named without wildcards. */
};

struct redis_setting {
    const char *name;
    const char *alias; /* An older name, or NULL. */
    const char *value; /* The value at startup. */
    enum redis_setting_kind kind;
    int64_t min; /* The minimum of a numeric setting. */
};

/* The current values of the ignored settings. May be copied by assignment. */
struct redis_settings {
    char values[REDIS_SETTINGS_IGNORED_COUNT][REDIS_SETTING_VALUE_SIZE];
    const char *appendfsync; /* A string constant. */
};

/* Return row `index` of the table, or NULL past its end. */
const struct redis_setting *redis_setting_at(unsigned index);
/* Return the setting with this lower-case name or alias, or NULL. */
const struct redis_setting *redis_setting_find(const char *name);
/* Return true for an ignored setting and false for a read-only one. */
bool redis_setting_is_ignored(const struct redis_setting *setting);

/* Give every ignored setting its startup value, and derive appendfsync from `options`. */
void redis_settings_init(struct redis_settings *settings, const struct options *options);
/* Return the current value, which is valid until `settings` changes. */
const char *redis_settings_get(const struct redis_settings *settings,
                               const struct redis_setting *setting);
/* Set a value. Return NULL on success. If the value is invalid, or a read-only setting does not
 * accept it, change nothing and return the reason, which may be allocated in `arena`. */
const char *redis_settings_set(struct redis_settings *settings, const struct redis_setting *setting,
                               struct bytes text, struct arena *arena);

/* Parse a size in bytes with an optional unit: 1k is 1000 and 1kb is 1024, as in Redis. Return
 * false if `text` is not a size or overflows. */
bool redis_settings_parse_size(struct bytes text, int64_t *out);
