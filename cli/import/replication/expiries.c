/* cli/import/replication/expiries.c - finds the replicated commands that came after their key's
 * TTL. */
#include "cli/import/replication/expiries.h"

#include "base/hash.h"

_Static_assert(sizeof(void *) >= sizeof(int64_t), "the map's values hold times");

/* The commands and options of SET that give an expiry time. */
static const struct form {
    const char *word;
    int64_t unit_ms;
    bool is_absolute;
} FORMS[] = {
    {"pexpireat pxat", 1, true},
    {"expireat exat", 1000, true},
    {"pexpire psetex px", 1, false},
    {"expire setex ex", 1000, false},
};

void expiries_release(struct expiries *expiries)
{
    for (unsigned i = 0; i < OPTIONS_DATABASES_COUNT; i++) {
        map_release(&expiries->databases[i]);
        map_init(&expiries->databases[i]);
    }
}

void expiries_set(struct expiries *expiries, struct replicated_key key, int64_t expiry_ms)
{
    ASSERT(key.database < OPTIONS_DATABASES_COUNT);
    struct map *map = &expiries->databases[key.database];

    if (expiry_ms == 0) {
        (void)map_remove(map, hash_xxh3(key.name));
    } else {
        (void)map_set(map, hash_xxh3(key.name), (void *)(intptr_t)expiry_ms);
    }
}

static int64_t get(const struct expiries *expiries, struct replicated_key key)
{
    return (intptr_t)map_get(&expiries->databases[key.database], hash_xxh3(key.name));
}

void expiries_flush(struct expiries *expiries, const struct replicated *flush)
{
    ASSERT(flush->kind == REPLICATED_FLUSH);
    if (strcmp(flush->command->name, "flushall") == 0) {
        expiries_release(expiries);
    } else {
        map_release(&expiries->databases[flush->database]);
        map_init(&expiries->databases[flush->database]);
    }
}

/* Return the expiry time that `word` and `number` give, or 0 if they give none. */
static int64_t expiry_of(struct bytes word, struct bytes number, int64_t now_ms)
{
    int64_t value;

    for (size_t i = 0; i < ARRAY_COUNT(FORMS); i++) {
        if (command_has_word(FORMS[i].word, word) && bytes_to_i64(number, &value)) {
            value = MIN(value, INT64_MAX / 2 / FORMS[i].unit_ms);
            return value <= 0 ? 1 : value * FORMS[i].unit_ms + (FORMS[i].is_absolute ? 0 : now_ms);
        }
    }
    return 0;
}

/* Record SET or GETEX, whose options begin at `first`. Return whether the old value matters. */
static bool record_options(struct expiries *expiries, const struct replicated *write,
                           struct replicated_key key, int64_t now_ms)
{
    bool is_set = strcmp(write->command->name, "set") == 0, is_conditional = !is_set;
    int64_t expiry_ms = is_set ? 0 : get(expiries, key);

    for (uint32_t i = is_set ? 3 : 2; i < write->argc; i++) {
        int64_t given =
            i + 1 < write->argc ? expiry_of(write->argv[i], write->argv[i + 1], now_ms) : 0;
        if (given != 0) {
            expiry_ms = given;
            i++;
        } else if (bytes_equal_nocase(write->argv[i], "KEEPTTL")) {
            expiry_ms = get(expiries, key);
            is_conditional = true;
        } else if (!command_has_word("nx get", write->argv[i])) { /* NX has succeeded. */
            is_conditional = true;
        }
    }
    expiries_set(expiries, key, expiry_ms);
    return is_conditional;
}

static void record_restore(struct expiries *expiries, const struct replicated *write,
                           struct replicated_key key, int64_t now_ms)
{
    struct bytes form = BYTES_LITERAL("px");

    for (uint32_t i = 4; i < write->argc; i++) {
        form = bytes_equal_nocase(write->argv[i], "ABSTTL") ? BYTES_LITERAL("pxat") : form;
    }
    bool has_ttl = !bytes_equal(write->argv[2], BYTES_LITERAL("0"));
    expiries_set(expiries, key, has_ttl ? expiry_of(form, write->argv[2], now_ms) : 0);
}

enum expiries_effect expiries_write(struct expiries *expiries, const struct replicated *write,
                                    const struct replicated_key *keys, uint32_t keys_count,
                                    struct expiries_span span)
{
    enum expiries_effect effect = EXPIRIES_IN_TIME;
    struct bytes name = write->argv[0];

    for (uint32_t i = 0; i < keys_count; i++) {
        int64_t expiry_ms = get(expiries, keys[i]);
        if (expiry_ms != 0 && expiry_ms <= span.done_ms + EXPIRIES_MARGIN_MS) {
            effect = EXPIRIES_TOO_LATE;
        }
    }
    if (command_has_word("set getex", name)) {
        return record_options(expiries, write, keys[0], span.sent_ms) ? effect
                                                                      : EXPIRIES_OVERWRITES;
    }
    if (command_has_word("del unlink getdel mset getset persist", name)) {
        for (uint32_t i = 0; i < keys_count; i++) {
            expiries_set(expiries, keys[i], 0);
        }
        return bytes_equal_nocase(name, "PERSIST") ? effect : EXPIRIES_OVERWRITES;
    }
    if (bytes_equal_nocase(name, "RESTORE")) {
        record_restore(expiries, write, keys[0], span.sent_ms);
        return EXPIRIES_OVERWRITES;
    }
    if (command_has_word("pexpireat expireat pexpire expire psetex setex", name)) {
        expiries_set(expiries, keys[0], expiry_of(name, write->argv[2], span.sent_ms));
        return command_has_word("psetex setex", name) ? EXPIRIES_OVERWRITES : effect;
    }
    if (command_has_word("rename renamenx move copy", name) && keys_count == 2) {
        int64_t expiry_ms = get(expiries, keys[0]);
        expiries_set(expiries, keys[0], bytes_equal_nocase(name, "COPY") ? expiry_ms : 0);
        expiries_set(expiries, keys[1], expiry_ms);
    }
    return effect;
}
