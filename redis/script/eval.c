#include "redis/script/eval.h"

#include "redis/acl/acl.h"
#include "redis/script/sandbox.h"
#include "redis/script/scripts.h"
#include "redis/script/vm.h"

#include <ctype.h>
#include <lua.h>

#define RECORD_SCRIPT "script"
#define RECORD_INDEX "index"
#define LOCAL_SCRIPT "unstored"
#define DIGITS "0123456789abcdef"

enum { ENTRY_SIZE = 1 + SCRIPT_SHA_SIZE };

struct script {
    char sha[SCRIPT_SHA_SIZE + 1];
    struct bytes source;
    bool has_shebang;
    unsigned flags; /* Bits of enum sandbox_flag. */
};

/* ---- Storage ---- */

static void delete_script(lua_State *lua, const uint8_t *entry)
{
    char sha[SCRIPT_SHA_SIZE + 1] = "";

    memcpy(sha, entry + 1, SCRIPT_SHA_SIZE);
    script_record_put(lua, RECORD_SCRIPT, sha, NULL);
}

static bool can_delete_script(lua_State *lua, const uint8_t *entry)
{
    char sha[SCRIPT_SHA_SIZE + 1] = "";

    memcpy(sha, entry + 1, SCRIPT_SHA_SIZE);
    return script_record_is_writable(lua, RECORD_SCRIPT, sha);
}

/* Return the entry that makes room for a new one, or NULL if the index has room. A script whose
 * record cannot be deleted is passed over, because the call would fail with it. */
static const uint8_t *choose_eviction(lua_State *lua, struct bytes index, bool loaded)
{
    size_t count = index.size / ENTRY_SIZE, implicit_count = 0;

    for (size_t i = 0; i < count; i++) {
        implicit_count += index.data[i * ENTRY_SIZE] == 0;
    }
    if (count < EVAL_INDEX_MAX && (loaded || implicit_count < EVAL_INDEX_IMPLICIT_MAX)) {
        return NULL;
    }
    for (uint8_t is_loaded = 0; is_loaded <= 1; is_loaded++) {
        for (size_t i = 0; i < count; i++) {
            const uint8_t *entry = index.data + i * ENTRY_SIZE;
            if (entry[0] == is_loaded && can_delete_script(lua, entry)) {
                return entry;
            }
        }
    }
    return index.data;
}

/* Store a script. `loaded` is true for SCRIPT LOAD, whose scripts are evicted last. */
static void store(lua_State *lua, const struct script *script, bool loaded)
{
    const char digit[] = {script->sha[0], '\0'};
    struct bytes index, source;
    bool exists = script_record_get(lua, RECORD_SCRIPT, script->sha, &source);

    if (exists && !loaded) {
        return;
    }
    script_record_get(lua, RECORD_INDEX, digit, &index);
    const uint8_t *evicted = exists ? NULL : choose_eviction(lua, index, loaded);
    struct buf *updated = vm_scratch(lua);
    for (size_t at = 0; at + ENTRY_SIZE <= index.size; at += ENTRY_SIZE) {
        const uint8_t *entry = index.data + at;
        bool same = memcmp(entry + 1, script->sha, SCRIPT_SHA_SIZE) == 0;
        if (same && exists && entry[0] == 1) {
            return;
        }
        if (entry == evicted) {
            delete_script(lua, entry);
        } else if (!same) {
            buf_put(updated, entry, ENTRY_SIZE);
        }
    }
    buf_put_u8(updated, loaded);
    buf_put(updated, script->sha, SCRIPT_SHA_SIZE);
    index = buf_bytes(updated);
    script_record_put(lua, RECORD_INDEX, digit, &index);
    if (!exists) {
        script_record_put(lua, RECORD_SCRIPT, script->sha, &script->source);
    }
}

static bool can_store(lua_State *lua, const char *sha)
{
    const char digit[] = {sha[0], '\0'};

    return script_record_is_writable(lua, RECORD_SCRIPT, sha) &&
           script_record_is_writable(lua, RECORD_INDEX, digit);
}

static bool is_reader(const struct data_context *context)
{
    const struct acl_user *user =
        context->restricted ? acl_find(context->host.acl, context->user) : NULL;

    return context->restricted && (user == NULL || !acl_may_write_keys(user));
}

/* Make a script known to EVALSHA. While it cannot be stored, only this node knows it, as in Redis.
 * A script that is too large for that is unknown after EVAL, and makes SCRIPT LOAD fail. A user who
 * may write no key must not fill the disks or evict the loaded scripts of others. Return false if
 * the script is too large for such a user. */
static bool remember(lua_State *lua, const struct script *script, bool loaded)
{
    bool exists = script_record_lookup(lua, RECORD_SCRIPT, script->sha, NULL);
    bool is_limited = (loaded || !exists) && is_reader(script_run_of(lua)->context);

    if (exists && (!loaded || is_limited)) {
        return true;
    }
    if (is_limited && script->source.size > EVAL_READER_SIZE_MAX) {
        return false;
    }
    if (can_store(lua, script->sha) ||
        (!exists && !script_local_put(lua, LOCAL_SCRIPT, script->sha, script->source) && loaded)) {
        store(lua, script, loaded && !is_limited);
    }
    return true;
}

/* Find the source of a script, unless `source` is NULL. SCRIPT FLUSH cannot reach a script that was
 * never stored, so such a script is forgotten as soon as its client can store it. */
static bool find(lua_State *lua, const char *sha, struct bytes *source)
{
    return script_record_lookup(lua, RECORD_SCRIPT, sha, source) ||
           (!can_store(lua, sha) && script_local_get(lua, LOCAL_SCRIPT, sha, source));
}

/* Copy a SHA-1 in lower case. Return false if the argument cannot be one. */
static bool parse_sha(struct bytes argument, char sha[SCRIPT_SHA_SIZE + 1])
{
    if (argument.size != SCRIPT_SHA_SIZE) {
        return false;
    }
    for (size_t i = 0; i < SCRIPT_SHA_SIZE; i++) {
        sha[i] = (char)tolower(argument.data[i]);
    }
    sha[SCRIPT_SHA_SIZE] = '\0';
    return strspn(sha, DIGITS) == SCRIPT_SHA_SIZE;
}

/* ---- Compiling ---- */

/* Parse a first line such as "#!lua flags=no-writes,allow-stale". */
static bool parse_shebang(struct bytes line, struct reply *reply, unsigned *flags)
{
    struct bytes word = sandbox_next_word(&line, " \t\r");

    if (!bytes_equal(word, BYTES_LITERAL("#!lua"))) {
        reply_error_with_argument(reply, "ERR Unexpected engine in script shebang: ", word, "");
        return false;
    }
    while ((word = sandbox_next_word(&line, " \t\r")).size > 0) {
        if (!bytes_starts_with(word, BYTES_LITERAL("flags="))) {
            reply_error_with_argument(reply, "ERR Unknown lua shebang option: ", word, "");
            return false;
        }
        struct bytes names = {word.data + 6, word.size - 6}, name;
        while ((name = sandbox_next_word(&names, ",")).size > 0) {
            if (sandbox_flag_of(name) == 0) {
                reply_error_with_argument(reply, "ERR Unexpected flag in script shebang: ", name,
                                          "");
                return false;
            }
            *flags |= sandbox_flag_of(name);
        }
    }
    return true;
}

/* Set the script's flags and push its function. Otherwise reply with an error and return false. */
static bool compile(lua_State *lua, struct script *script)
{
    struct reply *reply = &script_run_of(lua)->reply;
    struct bytes body = script->source;

    script->has_shebang = bytes_starts_with(body, BYTES_LITERAL("#!"));
    if (script->has_shebang) {
        const uint8_t *end = memchr(body.data, '\n', MIN(body.size, SANDBOX_SHEBANG_MAX));
        if (end == NULL) {
            reply_error(reply, "ERR Invalid script shebang");
            return false;
        }
        struct bytes line = {body.data, (size_t)(end - body.data)};
        if (!parse_shebang(line, reply, &script->flags)) {
            return false;
        }
        body = (struct bytes){end, body.size - line.size}; /* Line numbers stay the same. */
    }
    sandbox_open(lua);
    if (vm_cache_get(lua, script->sha)) {
        return true;
    }
    if (!vm_compile(lua, body, "@user_script")) {
        reply_error_printf(reply, "ERR Error compiling script (new function): %s",
                           lua_tostring(lua, -1));
        return false;
    }
    vm_cache_put(lua, script->sha);
    return true;
}

/* ---- Commands ---- */

static void execute(lua_State *lua, const struct script *script, uint32_t keys_count)
{
    if (!script->has_shebang || sandbox_apply_flags(lua, script->flags, keys_count)) {
        sandbox_call(lua, script->sha, keys_count);
    }
}

static int eval(lua_State *lua)
{
    struct script_run *run = script_run_of(lua);
    struct script script = {.source = run->argv[1]};
    uint32_t keys_count;

    if (!sandbox_parse_keys_count(lua, ERROR_NOT_INTEGER, &keys_count)) {
        return 0;
    }
    script_sha(lua, script.source, script.sha);
    if (compile(lua, &script)) {
        if (!run->read_only) {
            (void)remember(lua, &script, false /* loaded */);
        }
        execute(lua, &script, keys_count);
    }
    return 0;
}

static int evalsha(lua_State *lua)
{
    struct script_run *run = script_run_of(lua);
    struct script script = {0};
    uint32_t keys_count = 0;

    if (run->argv[1].size == SCRIPT_SHA_SIZE &&
        !sandbox_parse_keys_count(lua, ERROR_NOT_INTEGER, &keys_count)) {
        return 0;
    }
    if (!parse_sha(run->argv[1], script.sha) || !find(lua, script.sha, &script.source)) {
        reply_error(&run->reply, "NOSCRIPT No matching script. Please use EVAL.");
        run->context->skipped_count++;
    } else if (compile(lua, &script)) {
        execute(lua, &script, keys_count);
    }
    return 0;
}

static int script_load(lua_State *lua)
{
    struct script_run *run = script_run_of(lua);
    struct script script = {.source = run->argv[2]};

    script_sha(lua, script.source, script.sha);
    if (!compile(lua, &script)) {
        return 0;
    }
    if (remember(lua, &script, true /* loaded */)) {
        reply_bulk_text(&run->reply, script.sha);
    } else {
        reply_error_printf(&run->reply,
                           "NOPERM a user that may write no key can load scripts of at most %d "
                           "bytes; use EVAL_RO",
                           EVAL_READER_SIZE_MAX);
    }
    return 0;
}

static int script_exists(lua_State *lua)
{
    struct script_run *run = script_run_of(lua);
    char sha[SCRIPT_SHA_SIZE + 1];

    for (uint32_t i = 2; i < run->argc; i++) {
        vm_charge(lua, 8);
        if (parse_sha(run->argv[i], sha)) {
            script_record_request_lookup(lua, RECORD_SCRIPT, sha);
        }
    }
    reply_array(&run->reply, run->argc - 2);
    for (uint32_t i = 2; i < run->argc; i++) {
        vm_charge(lua, 8);
        reply_integer(&run->reply, parse_sha(run->argv[i], sha) && find(lua, sha, NULL));
    }
    return 0;
}

static int script_show(lua_State *lua)
{
    struct script_run *run = script_run_of(lua);
    char sha[SCRIPT_SHA_SIZE + 1];
    struct bytes source;

    if (parse_sha(run->argv[2], sha) && find(lua, sha, &source)) {
        reply_bulk(&run->reply, source);
    } else {
        reply_error(&run->reply, "NOSCRIPT No matching script.");
    }
    return 0;
}

static int script_flush(lua_State *lua)
{
    for (const char *digit = DIGITS; *digit != '\0'; digit++) {
        script_record_request(lua, RECORD_INDEX, (const char[]){*digit, '\0'});
    }
    for (const char *digit = DIGITS; *digit != '\0'; digit++) {
        const char name[] = {*digit, '\0'};
        struct bytes index;
        if (script_record_get(lua, RECORD_INDEX, name, &index)) {
            for (size_t at = 0; at + ENTRY_SIZE <= index.size; at += ENTRY_SIZE) {
                delete_script(lua, index.data + at);
            }
            script_record_put(lua, RECORD_INDEX, name, NULL);
        }
    }
    script_discard_interpreters(lua);
    reply_ok(&script_run_of(lua)->reply);
    return 0;
}

void apply_eval(struct data_call *call)
{
    scripts_run(call, eval);
}

void apply_evalsha(struct data_call *call)
{
    scripts_run(call, evalsha);
}

void apply_script_load(struct data_call *call)
{
    scripts_run(call, script_load);
}

void apply_script_exists(struct data_call *call)
{
    scripts_run(call, script_exists);
}

void apply_script_show(struct data_call *call)
{
    scripts_run(call, script_show);
}

void apply_script_flush(struct data_call *call)
{
    if (call->argc > 3 || (call->argc == 3 && !bytes_match_option(call->argv[2], "SYNC") &&
                           !bytes_match_option(call->argv[2], "ASYNC"))) {
        reply_error(call->reply, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
        return;
    }
    scripts_run(call, script_flush);
}

void apply_script_kill(struct data_call *call)
{
    scripts_kill(call->context->host.scripts, call->command->variant == 1,
                 call->context->restricted ? &call->context->user : NULL, call->reply);
}
