/* cli/import/replication/expiries.c - finds the replicated commands that came after their key's
 * TTL. */
#include "cli/import/replication/expiries.h"

#include "base/hash.h"
#include "redis/rdb/file.h"

static_assert(sizeof(void *) >= sizeof(int64_t), "the map's values hold times");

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

static bool may_have_expired(int64_t expiry_ms, struct expiries_span span)
{
    return expiry_ms != 0 && expiry_ms <= span.done_ms + EXPIRIES_MARGIN_MS;
}

/* ---- The fields of hashes ---- */

/* The entries of one hash. */
struct fields {
    struct map *map;
    uint64_t id; /* Of the entry for the whole hash, and the seed for those of its fields. */
};

static struct fields fields_of(struct expiries *expiries, struct replicated_key key)
{
    return (struct fields){&expiries->databases[key.database], ~hash_xxh3(key.name)};
}

/* Set the expiry time of a field, or remove it if `expiry_ms` is 0. */
static void set_field(struct fields fields, struct bytes name, int64_t expiry_ms)
{
    if (expiry_ms == 0) {
        (void)map_remove(fields.map, hash_seeded(name, fields.id));
        return;
    }
    int64_t latest_ms = MAX((int64_t)(intptr_t)map_get(fields.map, fields.id), expiry_ms);
    (void)map_set(fields.map, hash_seeded(name, fields.id), (void *)(intptr_t)expiry_ms);
    (void)map_set(fields.map, fields.id, (void *)(intptr_t)latest_ms);
}

static bool on_field(void *context, const struct rdb_element *field)
{
    set_field(*(struct fields *)context, field->name, field->expiry_ms);
    return true;
}

void expiries_set_fields(struct expiries *expiries, struct replicated_key key, uint8_t type_byte,
                         struct bytes body)
{
    struct fields fields = fields_of(expiries, key);
    struct arena arena;

    (void)map_remove(fields.map, fields.id);
    if (rdb_object_has_field_ttls(type_byte)) {
        arena_init(&arena, 4096);
        struct rdb_input input = {reader_of(body), &arena, RDB_FILE_STRING_MAX, RDB_OK};
        (void)!rdb_object_read(&input, type_byte, &(struct rdb_sink){.element = on_field}, &fields);
        arena_release(&arena);
    }
}

/* What a command does to the fields that it names. */
struct field_change {
    uint32_t first, step; /* The positions of the fields. `first` is 0 for other commands. */
    bool reads;           /* The result depends on whether a field exists. */
    bool keeps_ttl;
    int64_t expiry_ms; /* Otherwise: the new expiry time, or 0. */
};

static struct field_change field_change_of(const struct replicated *write, int64_t now_ms)
{
    const struct bytes name = write->argv[0];
    struct field_change change = {.step = bytes_equal_nocase(name, "HSETEX") ? 2 : 1};
    bool has_time = command_has_word("hexpire hpexpire hexpireat hpexpireat", name);

    if (command_has_word("hset hmset hsetnx hdel", name)) {
        return (struct field_change){.first = 2, .step = bytes_equal_nocase(name, "HDEL") ? 1 : 2};
    }
    if (command_has_word("hincrby hincrbyfloat", name)) {
        return (struct field_change){.first = 2, .step = 2, .reads = true, .keeps_ttl = true};
    }
    if (!has_time && !command_has_word("hsetex hgetex hgetdel hpersist", name)) {
        return change;
    }
    change.reads = !command_has_word("hsetex hgetdel", name);
    if (has_time) { /* Without its first letter, the name is that of the command for keys. */
        change.expiry_ms =
            expiry_of((struct bytes){name.data + 1, name.size - 1}, write->argv[2], now_ms);
    }
    for (uint32_t i = 2; i + 1 < write->argc && change.first == 0; i++) {
        change.expiry_ms =
            MAX(change.expiry_ms, expiry_of(write->argv[i], write->argv[i + 1], now_ms));
        change.keeps_ttl |= bytes_equal_nocase(write->argv[i], "KEEPTTL");
        change.reads |= command_has_word("keepttl xx fxx", write->argv[i]);
        change.first = bytes_equal_nocase(write->argv[i], "FIELDS") ? i + 2 : 0;
    }
    return change;
}

/* Record what a write does to the TTLs of fields. Return true if it needs a field that may have
 * expired, or if the key may have expired with its last field and has thus lost its own TTL. */
static bool record_fields(struct expiries *expiries, const struct replicated *write,
                          struct replicated_key key, struct expiries_span span)
{
    const struct field_change change = field_change_of(write, span.sent_ms);
    const struct fields fields = fields_of(expiries, key);
    int64_t latest_ms = (intptr_t)map_get(fields.map, fields.id);
    bool is_late = may_have_expired(latest_ms, span) &&
                   (get(expiries, key) != 0 || command_has_word("pexpireat", write->argv[0]));

    if (latest_ms == 0 && change.expiry_ms == 0) {
        return false;
    }
    for (uint32_t i = change.first; i > 0 && i < write->argc; i += change.step) {
        int64_t old_ms = (intptr_t)map_get(fields.map, hash_seeded(write->argv[i], fields.id));
        bool is_gone = change.reads && may_have_expired(old_ms, span);
        is_late |= is_gone;
        if (!change.keeps_ttl || is_gone) { /* The new copy of the key will bring the right time. */
            set_field(fields, write->argv[i], change.expiry_ms);
        }
    }
    return is_late;
}

/* ---- Keys ---- */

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
        if (bytes_equal_nocase(write->argv[i], "ABSTTL")) {
            form = BYTES_LITERAL("pxat");
        }
    }
    bool has_ttl = !bytes_equal(write->argv[2], BYTES_LITERAL("0"));
    expiries_set(expiries, key, has_ttl ? expiry_of(form, write->argv[2], now_ms) : 0);
    struct reader payload = reader_of(write->argv[3]);
    uint8_t type_byte = reader_u8(&payload);
    expiries_set_fields(expiries, key, type_byte, reader_bytes(&payload, reader_left(&payload)));
}

/* Record MSETEX numkeys key value ... options. Return whether the old values matter. */
static bool record_msetex(struct expiries *expiries, const struct replicated *write,
                          const struct replicated_key *keys, uint32_t keys_count, int64_t now_ms)
{
    bool keeps_ttl = false, is_conditional = false;
    int64_t expiry_ms = 0;

    for (uint32_t i = 2 + 2 * keys_count; i < write->argc; i++) {
        if (i + 1 < write->argc) {
            expiry_ms = MAX(expiry_ms, expiry_of(write->argv[i], write->argv[i + 1], now_ms));
        }
        keeps_ttl |= bytes_equal_nocase(write->argv[i], "KEEPTTL");
        is_conditional |= command_has_word("keepttl xx", write->argv[i]);
    }
    for (uint32_t i = 0; i < keys_count && !keeps_ttl; i++) {
        expiries_set(expiries, keys[i], expiry_ms);
    }
    return is_conditional;
}

enum expiries_effect expiries_write(struct expiries *expiries, const struct replicated *write,
                                    const struct replicated_key *keys, uint32_t keys_count,
                                    struct expiries_span span)
{
    enum expiries_effect effect = EXPIRIES_IN_TIME;
    struct bytes name = write->argv[0];

    for (uint32_t i = 0; i < keys_count; i++) {
        if (may_have_expired(get(expiries, keys[i]), span)) {
            effect = EXPIRIES_TOO_LATE;
        }
    }
    if (keys_count == 1 && record_fields(expiries, write, keys[0], span)) {
        effect = EXPIRIES_TOO_LATE;
    }
    if (bytes_equal_nocase(name, "MSETEX")) {
        return record_msetex(expiries, write, keys, keys_count, span.sent_ms) ? effect
                                                                              : EXPIRIES_OVERWRITES;
    }
    if (command_has_word("set getex", name)) {
        return record_options(expiries, write, keys[0], span.sent_ms) ? effect
                                                                      : EXPIRIES_OVERWRITES;
    }
    if (command_has_word("del unlink getdel mset getset persist", name)) {
        for (uint32_t i = 0; i < keys_count; i++) {
            expiries_set(expiries, keys[i], 0);
            if (!bytes_equal_nocase(name, "PERSIST")) {
                expiries_set_fields(expiries, keys[i], 0, (struct bytes){0});
            }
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
        const struct fields fields = fields_of(expiries, keys[0]);
        if (map_get(fields.map, fields.id) != NULL) { /* Only a new copy tells their names. */
            effect = EXPIRIES_TOO_LATE;
        }
    }
    return effect;
}
