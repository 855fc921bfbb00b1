#include "redis/script/catalog.h"

#include "quorum/record/key.h"
#include "redis/script/vm.h"
#include "redis/types/effects.h"

#include <lua.h>

#define RECORD_CATALOG "catalog"
#define RECORD_LIBRARY "library"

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

static bool read_library(struct reader *in, struct arena *arena, struct library *library)
{
    *library = (struct library){.name = effects_read_string(in)};
    struct bytes sha = reader_bytes(in, SCRIPT_SHA_SIZE);
    uint64_t count = reader_varint(in);

    if (in->failed || count > LIBRARY_FUNCTIONS_MAX) {
        return false;
    }
    memcpy(library->sha, sha.data, sha.size);
    library->functions_count = (uint32_t)count;
    library->functions = ARENA_ARRAY(arena, struct library_function, count);
    for (uint64_t i = 0; i < count; i++) {
        struct library_function *function = &library->functions[i];
        function->name = effects_read_string(in);
        function->flags = reader_u8(in);
        function->description = reader_u8(in) != 0 ? effects_read_string(in) : (struct bytes){0};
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

struct catalog catalog_lookup(lua_State *lua)
{
    struct bytes record;

    return script_record_lookup(lua, RECORD_CATALOG, "", &record) ? decode(lua, record)
                                                                  : (struct catalog){0};
}

bool catalog_is_cached(struct scripts *scripts)
{
    return scripts_has_copy(scripts, RECORD_CATALOG, "");
}

static void write_library(struct buf *out, const struct library *library)
{
    effects_put_string(out, library->name);
    buf_put(out, library->sha, SCRIPT_SHA_SIZE);
    buf_put_varint(out, library->functions_count);
    for (uint32_t i = 0; i < library->functions_count; i++) {
        const struct library_function *function = &library->functions[i];
        effects_put_string(out, function->name);
        buf_put_u8(out, function->flags);
        buf_put_u8(out, function->description.data != NULL);
        if (function->description.data != NULL) {
            effects_put_string(out, function->description);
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

const struct library *catalog_add(lua_State *lua, struct catalog *catalog, struct bytes code,
                                  bool replace)
{
    struct script_run *run = script_run_of(lua);
    const struct library *other;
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
    for (uint32_t i = 0; i < library.functions_count; i++) {
        struct bytes name = library.functions[i].name;
        if (catalog_find(lua, catalog, name, &other) != NULL) {
            reply_error_with_argument(&run->reply, "ERR Function ", name, " already exists");
            return NULL;
        }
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
