#include "redis/script/catalog.h"

#include "base/hash.h"
#include "quorum/record/key.h"
#include "redis/script/cache.h"
#include "redis/script/vm.h"
#include "redis/types/effects.h"

#include <ctype.h>
#include <lua.h>

#define RECORD_CATALOG "catalog"
#define RECORD_LIBRARY "library"
#define COPY_INDEX "index of the catalog" /* Its name in the cache. No record has that name. */

static struct library *append(struct arena *arena, struct catalog *catalog)
{
    if (catalog->count == catalog->capacity) {
        catalog->capacity = 2 * catalog->capacity + 4;
        struct library *grown = ARENA_ARRAY(arena, struct library, catalog->capacity);
        for (uint32_t i = 0; i < catalog->count; i++) {
            grown[i] = catalog->libraries[i];
        }
        catalog->libraries = grown;
    }
    return &catalog->libraries[catalog->count++];
}

/* Read a library up to its first function. */
static bool read_head(struct reader *in, struct library *library)
{
    *library = (struct library){.name = reader_sized(in)};
    struct bytes sha = reader_bytes(in, SCRIPT_SHA_SIZE);
    uint64_t count = reader_varint(in);

    if (in->failed || count > LIBRARY_FUNCTIONS_MAX) {
        return false;
    }
    memcpy(library->sha, sha.data, sha.size);
    library->functions_count = (uint32_t)count;
    return true;
}

static struct library_function read_function(struct reader *in)
{
    struct library_function function = {.name = reader_sized(in)};

    function.flags = reader_u8(in);
    function.description = reader_u8(in) != 0 ? reader_sized(in) : (struct bytes){0};
    return function;
}

static bool read_library(struct reader *in, struct arena *arena, struct library *library)
{
    if (!read_head(in, library)) {
        return false;
    }
    library->functions = ARENA_ARRAY(arena, struct library_function, library->functions_count);
    for (uint32_t i = 0; i < library->functions_count; i++) {
        library->functions[i] = read_function(in);
    }
    return !in->failed;
}

static struct catalog decode(lua_State *lua, struct bytes record)
{
    struct script_run *run = script_run_of(lua);
    struct catalog catalog = {0};

    for (struct reader in = reader_of(record); reader_left(&in) > 0;) {
        if (!read_library(&in, &run->arena, append(&run->arena, &catalog))) {
            data_abort(run->context, BYTES_LITERAL("ERR the stored list of functions is damaged"));
            vm_fail(lua);
        }
        vm_charge(lua, 16 + 8 * catalog.libraries[catalog.count - 1].functions_count);
    }
    return catalog;
}

struct catalog catalog_read(lua_State *lua)
{
    struct bytes record;

    return script_record_get(lua, RECORD_CATALOG, "", &record) ? decode(lua, record)
                                                               : (struct catalog){0};
}

bool catalog_is_cached(struct scripts *scripts)
{
    return scripts_has_copy(scripts, RECORD_CATALOG, "");
}

/* ---- The index of the node's copy ---- */

/* The index is a hash table of the functions by name, with linear probing. A slot has two offsets
 * into the record, and is empty if that of its function is 0. */
struct slot {
    uint32_t library_at, function_at;
};

static struct reader reader_at(struct bytes record, uint32_t offset)
{
    struct reader in = reader_of(record);

    (void)reader_bytes(&in, offset);
    return in;
}

/* Return the first slot to try for a name, ignoring case. */
static size_t home_of(lua_State *lua, struct bytes name, size_t slots_count)
{
    uint8_t lower[LIBRARY_TEXT_MAX];
    const size_t size = MIN(name.size, sizeof(lower));

    for (size_t i = 0; i < size; i++) {
        lower[i] = (uint8_t)tolower(name.data[i]);
    }
    return hash_seeded((struct bytes){lower, size}, script_cache_of(lua)->seed) % slots_count;
}

/* `catalog` is the decoded `record`. */
static struct bytes build_index(lua_State *lua, struct bytes record, const struct catalog *catalog)
{
    struct reader in = reader_of(record);
    size_t count = 0;

    for (uint32_t i = 0; i < catalog->count; i++) {
        count += catalog->libraries[i].functions_count;
    }
    count += count / 2 + 1;
    struct slot *slots = ARENA_ARRAY(&script_run_of(lua)->arena, struct slot, count);
    memset(slots, 0, count * sizeof(*slots));
    for (struct library library; reader_left(&in) > 0;) {
        struct slot slot = {.library_at = (uint32_t)(record.size - reader_left(&in))};
        (void)read_head(&in, &library);
        for (uint32_t i = 0; i < library.functions_count; i++) {
            slot.function_at = (uint32_t)(record.size - reader_left(&in));
            size_t at = home_of(lua, read_function(&in).name, count);
            while (slots[at].function_at != 0) {
                at = (at + 1) % count;
            }
            slots[at] = slot;
        }
        vm_charge(lua, 16 + 16 * library.functions_count);
    }
    return (struct bytes){(const uint8_t *)slots, count * sizeof(*slots)};
}

/* Return a catalog of only the function `name`, or an empty one. The result is a copy, because the
 * cache can change whenever the task is suspended. */
static struct catalog search_index(lua_State *lua, struct bytes record, struct bytes index,
                                   struct bytes name)
{
    struct arena *arena = &script_run_of(lua)->arena;
    const size_t count = index.size / sizeof(struct slot);
    struct catalog catalog = {0};
    struct slot slot;

    for (size_t at = home_of(lua, name, count);; at = (at + 1) % count) {
        memcpy(&slot, index.data + at * sizeof(slot), sizeof(slot));
        if (slot.function_at == 0) {
            return catalog;
        }
        struct reader in = reader_at(record, slot.function_at);
        const struct library_function function = read_function(&in);
        if (library_function_is_named(&function, name)) {
            struct library *library = append(arena, &catalog);
            in = reader_at(record, slot.library_at);
            (void)read_head(&in, library);
            library->name = arena_copy_bytes(arena, library->name);
            library->functions_count = 1;
            library->functions = ARENA_ARRAY(arena, struct library_function, 1);
            *library->functions = (struct library_function){
                .name = arena_copy_bytes(arena, function.name), .flags = function.flags};
            return catalog;
        }
    }
}

struct catalog catalog_lookup(lua_State *lua, struct bytes name)
{
    const struct script_copy *copy = script_record_leased(lua, RECORD_CATALOG, "");
    const struct script_copy *index = script_cache_get(script_cache_of(lua), bytes_of(COPY_INDEX));
    struct bytes record;

    if (copy == NULL) {
        return script_record_lookup(lua, RECORD_CATALOG, "", &record) ? decode(lua, record)
                                                                      : (struct catalog){0};
    }
    if (index != NULL && rank_compare(index->rank, copy->rank) == 0) {
        return search_index(lua, copy->value, index->value, name);
    }
    struct script_copy built = {.rank = copy->rank};
    record = arena_copy_bytes(&script_run_of(lua)->arena, copy->value);
    const struct catalog catalog = decode(lua, record);
    built.value = build_index(lua, record, &catalog);
    (void)script_cache_put(script_cache_of(lua), bytes_of(COPY_INDEX), &built);
    return catalog;
}

/* ---- Changes ---- */

static void write_library(struct buf *out, const struct library *library)
{
    buf_put_sized(out, library->name);
    buf_put(out, library->sha, SCRIPT_SHA_SIZE);
    buf_put_varint(out, library->functions_count);
    for (uint32_t i = 0; i < library->functions_count; i++) {
        const struct library_function *function = &library->functions[i];
        buf_put_sized(out, function->name);
        buf_put_u8(out, function->flags);
        buf_put_u8(out, function->description.data != NULL);
        if (function->description.data != NULL) {
            buf_put_sized(out, function->description);
        }
    }
}

void catalog_save(lua_State *lua, const struct catalog *catalog)
{
    struct catalog old = catalog_read(lua);
    struct buf *out = vm_scratch(lua);

    for (uint32_t i = 0; i < old.count; i++) {
        bool kept = false;
        for (uint32_t j = 0; j < catalog->count && !kept; j++) {
            kept = strcmp(catalog->libraries[j].sha, old.libraries[i].sha) == 0;
        }
        vm_charge(lua, catalog->count);
        if (!kept) {
            script_record_put(lua, RECORD_LIBRARY, old.libraries[i].sha, NULL);
        }
    }
    for (uint32_t i = 0; i < catalog->count; i++) {
        const struct library *library = &catalog->libraries[i];
        write_library(out, library);
        vm_check_size(lua, out->size);
        vm_charge(lua, 8 * library->functions_count);
        if (library->code.size > 0) {
            script_record_put(lua, RECORD_LIBRARY, library->sha, &library->code);
        }
    }
    struct bytes record = buf_bytes(out);
    if (old.count > 0 || catalog->count > 0) {
        script_record_put(lua, RECORD_CATALOG, "", catalog->count > 0 ? &record : NULL);
    }
}

static bool has_code(const struct catalog *catalog, const struct library *library)
{
    for (uint32_t i = 0; i < catalog->count; i++) {
        if (strcmp(catalog->libraries[i].sha, library->sha) == 0) {
            return true;
        }
    }
    return false;
}

void catalog_save_replacement(lua_State *lua, const struct catalog *catalog,
                              const struct library *library)
{
    const struct catalog old = catalog_read(lua);
    struct bytes code;

    /* A forced recovery can leave the catalog without the record of the code. */
    if (!has_code(&old, library) || !script_record_get(lua, RECORD_LIBRARY, library->sha, &code)) {
        catalog_save(lua, catalog);
    }
    script_note_replacement(lua, RECORD_CATALOG, "");
}

struct bytes catalog_code(lua_State *lua, const struct library *library)
{
    struct bytes code;

    script_record_get(lua, RECORD_LIBRARY, library->sha, &code);
    return code;
}

bool catalog_lookup_code(lua_State *lua, const struct library *library, struct bytes *code)
{
    return script_record_lookup(lua, RECORD_LIBRARY, library->sha, code);
}

bool catalog_remove(struct catalog *catalog, struct bytes name)
{
    uint32_t kept = 0, count = catalog->count;

    for (uint32_t i = 0; i < count; i++) {
        if (!bytes_equal(catalog->libraries[i].name, name)) {
            catalog->libraries[kept++] = catalog->libraries[i];
        }
    }
    catalog->count = kept;
    return kept < count;
}

bool catalog_is_repetition(lua_State *lua, const struct catalog *catalog,
                           const struct library *library)
{
    return script_run_of(lua)->context->cluster_mode && has_code(catalog, library);
}

/* Return about the bytes that a library takes in the catalog. */
static size_t entry_size(const struct library *library)
{
    size_t size = library->name.size + SCRIPT_SHA_SIZE;

    for (uint32_t i = 0; i < library->functions_count; i++) {
        size += library->functions[i].name.size + library->functions[i].description.size + 6;
    }
    return size;
}

/* Every FCALL needs the whole catalog, which must therefore fit a node's cache. */
static bool has_room(lua_State *lua, const struct catalog *catalog, const struct library *library)
{
    enum { CATALOG_SIZE_MAX = 2 * 1024 * 1024 };
    size_t size = entry_size(library);

    for (uint32_t i = 0; i < catalog->count; i++) {
        size += entry_size(&catalog->libraries[i]);
        vm_charge(lua, catalog->libraries[i].functions_count);
    }
    return size <= CATALOG_SIZE_MAX;
}

/* Return the first function of `library` whose name the catalog has, or NULL. A filter of the
 * library's names spares nearly all comparisons. */
static const struct library_function *find_taken(lua_State *lua, const struct catalog *catalog,
                                                 const struct library *library)
{
    const size_t count = 1 + (size_t)64 * library->functions_count;
    bool *filter = arena_alloc_zero(&script_run_of(lua)->arena, count);
    const struct library_function *first = NULL;

    for (uint32_t i = 0; i < library->functions_count; i++) {
        filter[home_of(lua, library->functions[i].name, count)] = true;
    }
    for (uint32_t i = 0; i < catalog->count; i++) {
        const struct library *other = &catalog->libraries[i];
        for (uint32_t j = 0; j < other->functions_count; j++) {
            const struct bytes name = other->functions[j].name;
            const struct library_function *found =
                filter[home_of(lua, name, count)] ? library_find(lua, library, name) : NULL;
            if (found != NULL && (first == NULL || found < first)) {
                first = found;
            }
        }
        vm_charge(lua, 1 + 4 * other->functions_count);
    }
    return first;
}

const struct library *catalog_add(lua_State *lua, struct catalog *catalog, struct bytes code,
                                  bool replace)
{
    struct script_run *run = script_run_of(lua);
    struct library library;

    if (!library_parse(lua, code, &library)) {
        return NULL;
    }
    replace = replace || catalog_is_repetition(lua, catalog, &library);
    if (catalog_remove(catalog, library.name) && !replace) {
        reply_error_with_argument(&run->reply, "ERR Library '", library.name, "' already exists");
        return NULL;
    }
    if (catalog->count >= CATALOG_LIBRARIES_MAX) {
        reply_error_printf(&run->reply, "ERR there are already %d libraries; delete one first",
                           CATALOG_LIBRARIES_MAX);
        return NULL;
    }
    if (!library_load(lua, &library)) {
        return NULL;
    }
    lua_pop(lua, 1);
    if (!has_room(lua, catalog, &library)) {
        reply_error(&run->reply, "ERR the names and descriptions of all functions would exceed 2 "
                                 "MB; delete a library first");
        return NULL;
    }
    const struct library_function *taken = find_taken(lua, catalog, &library);
    if (taken != NULL) {
        reply_error_with_argument(&run->reply, "ERR Function ", taken->name, " already exists");
        return NULL;
    }
    struct library *entry = append(&run->arena, catalog);
    *entry = library;
    return entry;
}

const struct library_function *catalog_find(lua_State *lua, const struct catalog *catalog,
                                            struct bytes name, const struct library **library)
{
    for (uint32_t i = 0; i < catalog->count; i++) {
        const struct library_function *function = library_find(lua, &catalog->libraries[i], name);
        if (function != NULL) {
            *library = &catalog->libraries[i];
            return function;
        }
    }
    return NULL;
}

bool catalog_is_code_record(uint8_t database, struct bytes name)
{
    const struct bytes prefix = BYTES_LITERAL(RECORD_LIBRARY ":");

    return database == SCRIPTS_DATABASE && name.size > prefix.size &&
           memcmp(name.data, prefix.data, prefix.size) == 0;
}

struct bytes catalog_key(struct arena *arena)
{
    return key_encode(arena, SCRIPTS_DATABASE, BYTES_LITERAL(RECORD_CATALOG ":"));
}
