#include "redis/resp/spec.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

enum { COMMAND_NAME_MAX = 64, HASH_START = 2166136261U & 0x7fffffff };

/* ---- Lookup ---- */

static uint8_t lower(uint8_t byte)
{
    return byte >= 'A' && byte <= 'Z' ? byte | 0x20 : byte;
}

/* FNV-1a of the name in lower case. The table is constant, so a client cannot cause collisions. */
static uint32_t hash_name(uint32_t hash, struct bytes name)
{
    for (size_t i = 0; i < name.size; i++) {
        hash = (hash ^ lower(name.data[i])) * 16777619U;
    }
    return hash;
}

static unsigned first_slot(uint32_t hash)
{
    return (hash ^ hash >> 15) % COMMAND_INDEX_SIZE;
}

void command_index_init(struct command_index *index, const struct command_table *table)
{
    ASSERT(table->count * 2 < COMMAND_INDEX_SIZE);
    *index = (struct command_index){.table = table};
    for (unsigned i = 0; i < table->count; i++) {
        unsigned slot = first_slot(hash_name(HASH_START, bytes_of(table->rows[i].name)));
        while (index->slots[slot] != 0) {
            slot = (slot + 1) % COMMAND_INDEX_SIZE;
        }
        index->slots[slot] = (uint16_t)(i + 1);
    }
}

const struct command *command_find(const struct command_index *index, struct bytes name,
                                   struct bytes sub)
{
    if (name.size == 0 || name.size > COMMAND_NAME_MAX || sub.size > COMMAND_NAME_MAX) {
        return NULL;
    }
    uint32_t hash = hash_name(HASH_START, name);
    if (sub.size > 0) {
        hash = hash_name(hash_name(hash, BYTES_LITERAL("|")), sub);
    }
    unsigned slot = first_slot(hash);
    while (index->slots[slot] != 0) {
        const struct command *command = index->table->rows + index->slots[slot] - 1;
        if (command_is_named(command->name, name, sub)) {
            return command;
        }
        slot = (slot + 1) % COMMAND_INDEX_SIZE;
    }
    return NULL;
}

const struct command *command_find_full(const struct command_index *index, struct bytes name)
{
    return command_find(index, name, (struct bytes){NULL, 0});
}

const struct command *command_find_called(const struct command_index *index,
                                          const struct bytes *argv, uint32_t argc)
{
    const struct command *command = command_find_full(index, argv[0]);

    if (command == NULL || memchr(argv[0].data, '|', argv[0].size) != NULL) {
        return NULL;
    }
    if (!command->traits.form.container || argc < 2) {
        return command;
    }
    return argv[1].size == 0 ? NULL : command_find(index, argv[0], argv[1]);
}

unsigned command_number(const struct command_table *table, const struct command *command)
{
    ASSERT(command >= table->rows);
    ASSERT(command < table->rows + table->count);
    return (unsigned)(command - table->rows);
}

/* ---- Names and flags ---- */

bool command_is_named(const char *full, struct bytes name, struct bytes sub)
{
    size_t size = strlen(full);

    if (size != name.size + (sub.size > 0 ? 1 + sub.size : 0)) {
        return false;
    }
    for (size_t i = 0; i < name.size; i++) {
        if (lower(name.data[i]) != (uint8_t)full[i]) {
            return false;
        }
    }
    for (size_t i = 0; i < sub.size; i++) {
        if (lower(sub.data[i]) != (uint8_t)full[name.size + 1 + i]) {
            return false;
        }
    }
    return sub.size == 0 || full[name.size] == '|';
}

bool command_is_sub_of(const struct command *command, const struct command *container)
{
    size_t size = strlen(container->name);

    return strncmp(command->name, container->name, size) == 0 && command->name[size] == '|';
}

bool command_has_word(const char *list, struct bytes word)
{
    while (*list != '\0') {
        size_t size = strcspn(list, " ");
        if (size == word.size && strncasecmp(list, (const char *)word.data, size) == 0) {
            return true;
        }
        list += size;
        list += *list == ' ';
    }
    return false;
}

bool command_fits_transaction(const struct command *command)
{
    return command->apply != NULL ||
           (command->run != NULL && strcmp(command->group, "module") != 0 && /* RF.* */
            !command_has_word(command->flags, BYTES_LITERAL("noscript")));
}

bool command_has_convergent_type(const struct command *command)
{
    return command_has_word("hash set sorted-set geo", bytes_of(command->group));
}

bool command_accesses_data(const struct command *command)
{
    return command->traits.access.reads || command->traits.access.writes;
}

/* ---- Arguments ---- */

static uint32_t required_args(const struct command *command)
{
    return (uint32_t)abs(command->arity);
}

bool command_arity_fits(const struct command *command, uint32_t argc)
{
    return command->arity >= 0 ? argc == required_args(command) : argc >= required_args(command);
}

uint32_t command_options_index(const struct command *command)
{
    /* XREAD and XREADGROUP require STREAMS, a key and an ID after their options. */
    return required_args(command) - (command->keys == KEYS_AFTER_STREAMS ? 3 : 0);
}

static struct command_keys key_range(uint32_t first, uint32_t count, uint32_t step)
{
    return (struct command_keys){.count = count, .first = first, .step = step};
}

/* Add the key at `index`, unless that is 0. */
static void add_single_key(struct command_keys *keys, uint32_t index)
{
    if (index != 0) {
        ASSERT(keys->singles_count < ARRAY_COUNT(keys->singles));
        keys->singles[keys->singles_count++] = index;
        keys->count++;
    }
}

static struct command_keys fixed_keys(const struct command *command, uint32_t argc)
{
    uint32_t first = (uint32_t)command->first;
    uint32_t step = (uint32_t)command->step;

    if (first == 0 || first >= argc) {
        return key_range(0, 0, 0);
    }
    uint32_t last = command->last >= 0 ? (uint32_t)command->last : argc - (uint32_t)-command->last;
    return key_range(first, last < first ? 0 : (last - first) / step + 1, step);
}

/* Find the keys that follow their number, which is argument `at`. Each takes `step` arguments.
 * As in Redis, the leading digits of a malformed number count here, and the command rejects it. */
static struct command_keys counted_keys(const struct bytes *argv, uint32_t argc, uint32_t at,
                                        uint32_t step)
{
    char text[24] = "";

    if (at < argc && argv[at].size > 0) {
        memcpy(text, argv[at].data, MIN(argv[at].size, sizeof(text) - 1));
    }
    int64_t count = strtoll(text, NULL, 10);
    bool is_valid = count > 0 && count <= (argc - at - 1) / step;

    return key_range(at + 1, is_valid ? (uint32_t)count : 0, step);
}

/* Return the number of values that follow an option of XREAD, SORT or GEORADIUS. Values must be
 * skipped, because a group, a pattern or a key may be named like an option. */
static uint32_t option_values_count(struct bytes option)
{
    static const char *const WITH_ONE[] = {"BLOCK", "BY",    "CLAIM",    "COUNT",
                                           "GET",   "STORE", "STOREDIST"};

    for (size_t i = 0; i < ARRAY_COUNT(WITH_ONE); i++) {
        if (bytes_match_option(option, WITH_ONE[i])) {
            return 1;
        }
    }
    return bytes_match_option(option, "GROUP") || bytes_match_option(option, "LIMIT") ? 2 : 0;
}

static struct command_keys stream_keys(const struct bytes *argv, uint32_t argc)
{
    for (uint32_t at = 1; at < argc; at += 1 + option_values_count(argv[at])) {
        if (bytes_match_option(argv[at], "STREAMS")) {
            return key_range(at + 1, (argc - at - 1) / 2, 1);
        }
    }
    return key_range(0, 0, 0);
}

/* Return the index of the key that is written: that of the last STORE or STOREDIST, or 0. */
static uint32_t find_destination(const struct command *command, const struct bytes *argv,
                                 uint32_t argc)
{
    /* Like Redis, this also takes the unit of GEORADIUS, argument 5, for a possible option. */
    uint32_t first = command_options_index(command), found = 0;

    for (uint32_t at = MIN(first, 5U); at + 1 < argc; at++) {
        bool stores =
            bytes_match_option(argv[at], "STORE") ||
            (command->keys == KEYS_GEORADIUS && bytes_match_option(argv[at], "STOREDIST"));
        if (stores) {
            found = at + 1;
        }
        /* The options of SORT, such as GET, have no values in GEORADIUS. */
        at += command->keys == KEYS_GEORADIUS ? stores : option_values_count(argv[at]);
    }
    return found;
}

struct command_keys command_keys(const struct command *command, const struct bytes *argv,
                                 uint32_t argc)
{
    struct command_keys keys = {.count = 0};

    switch (command->keys) {
    case KEYS_FIXED:
        return fixed_keys(command, argc);
    case KEYS_COUNT_AT_1:
        return counted_keys(argv, argc, 1, 1);
    case KEYS_COUNT_OF_PAIRS:
        return counted_keys(argv, argc, 1, 2);
    case KEYS_COUNT_AT_2:
        return counted_keys(argv, argc, 2, 1);
    case KEYS_DESTINATION_AND_COUNT:
        keys = counted_keys(argv, argc, 2, 1);
        add_single_key(&keys, keys.count > 0 ? 1 : 0);
        break;
    case KEYS_AFTER_STREAMS:
        return stream_keys(argv, argc);
    case KEYS_SORT:
    case KEYS_GEORADIUS:
        add_single_key(&keys, 1);
        if (command->traits.access.writes) {
            add_single_key(&keys, find_destination(command, argv, argc));
        }
        break;
    }
    return keys;
}

uint32_t command_key_index(const struct command_keys *keys, uint32_t key)
{
    ASSERT(key < keys->count);
    return key < keys->singles_count ? keys->singles[key]
                                     : keys->first + (key - keys->singles_count) * keys->step;
}

/* Return true if a BITFIELD request has only GET and OVERFLOW. */
static bool only_gets_fields(const struct bytes *argv, uint32_t argc)
{
    uint32_t at = 2;

    while (at < argc &&
           (bytes_match_option(argv[at], "GET") || bytes_match_option(argv[at], "OVERFLOW"))) {
        at += bytes_match_option(argv[at], "GET") ? 3 : 2;
    }
    return at == argc;
}

/* Return true for an option of SET that reveals something of the old value. */
static bool is_reading_option(struct bytes word)
{
    static const char *const NAMES[] = {"GET", "IFEQ", "IFNE", "IFDEQ", "IFDNE"};

    for (size_t i = 0; i < ARRAY_COUNT(NAMES); i++) {
        if (bytes_match_option(word, NAMES[i])) {
            return true;
        }
    }
    return false;
}

const char *command_key_flags(const struct command *command, const struct bytes *argv,
                              uint32_t argc, uint32_t key)
{
    if (strstr(command->key_flags, "variable_flags") == NULL) {
        return key > 0 && command->other_key_flags != NULL ? command->other_key_flags
                                                           : command->key_flags;
    }
    if (command_has_word(command->key_flags, BYTES_LITERAL("delete"))) { /* DELEX */
        return argc > 2 ? "RW access delete" : "RM delete";
    }
    if (command->traits.coalescing.kind != COALESCE_SET) {
        return only_gets_fields(argv, argc) ? "RO access" : "RW access update";
    }
    for (uint32_t i = 3; i < argc; i++) {
        if (is_reading_option(argv[i])) {
            return "RW access update";
        }
    }
    return "OW update";
}

bool command_key_may_grow(const struct command *command, const struct bytes *argv, uint32_t argc,
                          uint32_t key)
{
    const char *flags = command_key_flags(command, argv, argc, key);

    return !command_has_word(flags, BYTES_LITERAL("RO")) &&
           !command_has_word(flags, BYTES_LITERAL("delete"));
}

enum coalesce_kind command_coalesce_kind(const struct command *command, uint32_t argc)
{
    if (argc != required_args(command)) {
        return COALESCE_NONE; /* An option, such as GET of SET, may depend on the previous value. */
    }
    return command->traits.coalescing.kind;
}

void command_args_pack(struct buf *out, const struct bytes *argv, uint32_t argc)
{
    size_t size = argc * sizeof(uint32_t);

    for (uint32_t i = 0; i < argc; i++) {
        size += argv[i].size;
    }
    uint8_t *at = argc > 0 ? buf_reserve(out, size) : NULL;
    for (uint32_t i = 0; i < argc; i++) {
        be32_set(at, (uint32_t)argv[i].size);
        if (argv[i].size > 0) {
            memcpy(at + sizeof(uint32_t), argv[i].data, argv[i].size);
        }
        at += sizeof(uint32_t) + argv[i].size;
    }
}

const struct bytes *command_args_unpack(struct arena *arena, struct bytes packed, uint32_t *argc)
{
    struct reader reader = reader_of(packed);
    uint32_t count = 0;

    while (reader_left(&reader) > 0) {
        (void)reader_bytes(&reader, reader_be32(&reader));
        count++;
    }
    struct bytes *argv = arena_alloc(arena, count * sizeof(*argv));
    reader = reader_of(packed);
    for (uint32_t i = 0; i < count; i++) {
        uint32_t size = reader_be32(&reader);
        argv[i] = reader_bytes(&reader, size);
    }
    *argc = count;
    return argv;
}
