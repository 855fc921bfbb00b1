/* The scripting commands over a view that is a plain map. No clock is used, so the limits and the
 * time slices depend only on the work done. */
#include "redis/acl/acl.h"
#include "redis/script/scripts.h"

#include "redis/script/eval.h"
#include "tests/lib/fakes/script_host.h"
#include "tests/lib/unit.h"

#include <time.h>

struct fixture {
    struct script_host host;
    struct bytes wanted; /* The key that the view has asked for, if records are loaded on demand. */
    const struct txn_view *stored; /* If not NULL, its writes are the records that are loaded. */
    unsigned yields_count;
    uint64_t script_size_max; /* The most memory that a suspended script has reported. */
    unsigned log_count;
    char log[64];
};

static void on_log(void *context, enum script_log_level level, const char *text)
{
    struct fixture *f = context;

    f->log_count++;
    snprintf(f->log, sizeof(f->log), "%d %s", (int)level, text);
}

static void on_load(void *context, uint32_t index, struct bytes key)
{
    struct fixture *f = CONTAINER_OF(context, struct fixture, host);

    (void)index;
    f->wanted = arena_copy_bytes(&f->host.arena, key);
}

static struct fixture *fixture_new(bool loads_on_demand)
{
    struct fixture *f = mem_alloc_zero(1, sizeof(*f));

    script_host_init(&f->host, &(struct scripts_io){.log = on_log, .context = f});
    script_host_new_view(&f->host, loads_on_demand ? on_load : NULL);
    f->host.options.script_max_time_ms = 20;
    f->host.options.script_max_memory_bytes = 8 << 20;
    return f;
}

static void fixture_free(struct fixture *f)
{
    script_host_release(&f->host);
    mem_free(f);
}

/* Run a command to its end. Return its reply with spaces for line ends, or "abort" and the error. A
 * record that is loaded on demand is absent, unless f->stored has it. */
static const char *finish(struct fixture *f, struct started *s)
{
    struct txn_savepoint savepoint = txn_view_begin(f->host.context.view);

    buf_clear(&f->host.output);
    for (f->yields_count = 0; !runner_resume(s->runner) && !data_has_failed(&s->context);
         f->yields_count++) {
        f->script_size_max = MAX(f->script_size_max, s->context.script_size);
        if (f->wanted.size > 0) {
            const struct txn_view_entry *entry =
                f->stored != NULL ? txn_view_find(f->stored, f->wanted) : NULL;
            struct txn_record record = {.key = f->wanted, .live = entry != NULL && entry->live};
            if (record.live) {
                record.value = entry->value->bytes;
            }
            txn_view_supply(f->host.context.view, &record);
            f->wanted.size = 0;
        }
    }
    const struct data_context context = s->context;
    started_free(s);
    f->host.context.database = context.database;
    if (data_has_failed(&context)) {
        txn_view_rollback(f->host.context.view, savepoint, false);
        return arena_printf(&f->host.arena, "abort %.*s", (int)context.abort_error.size,
                            (const char *)context.abort_error.data);
    }
    char *text = arena_alloc_zero(&f->host.arena, f->host.output.size), *to = text;
    for (size_t i = 0; i + 2 < f->host.output.size; i++) {
        if (f->host.output.data[i] != '\r') {
            *to++ = f->host.output.data[i] == '\n' ? ' ' : (char)f->host.output.data[i];
        }
    }
    return text;
}

static const char *run_bytes(struct fixture *f, const struct bytes *argv, uint32_t argc)
{
    return finish(f, started_new(&f->host, argv, argc));
}

static const char *run_words(struct fixture *f, const char *const *words)
{
    struct bytes argv[8];
    uint32_t argc = 0;

    for (; words[argc] != NULL; argc++) {
        argv[argc] = bytes_of(words[argc]);
    }
    return run_bytes(f, argv, argc);
}

#define RUN(f, ...) run_words((f), (const char *const[]){__VA_ARGS__, NULL})
#define EVAL(f, source) RUN((f), "EVAL", (source), "0")

static void expect_part(const char *source, const char *reply, const char *part)
{
    ck_assert_msg(strstr(reply, part) != NULL, "%s: \"%s\" lacks \"%s\"", source, reply, part);
}

/* Each row is a script and its whole reply, or after '~' a part of the reply. */
static void expect_rows(struct fixture *f, const char *const (*rows)[2], size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const char *reply = EVAL(f, rows[i][0]);
        if (rows[i][1][0] == '~') {
            expect_part(rows[i][0], reply, rows[i][1] + 1);
        } else {
            ck_assert_msg(strcmp(reply, rows[i][1]) == 0, "%s: %s", rows[i][0], reply);
        }
    }
}

TEST(values_and_errors_are_converted_as_in_redis)
{
    static const char *const RESP2[][2] = {
        {"return {1, -2.7, 'x', true, false, {ok='a\\nb'}, nil, 8}", "*6 :1 :-2 $1 x :1 $-1 +a b"},
        {"return {{map={k=1}}, {set={m=1}}, {double=1.5}, {big_number='7'}}",
         "*4 *2 $1 k :1 *1 $1 m $3 1.5 $1 7"},
        {"return {redis.call('set', 'k', 2^53), redis.call('mget', 'k', 'none')}",
         "*2 +OK *2 $16 9007199254740992 $-1"},
        {"return redis.call('exists', ('k'):rep(7997):byte(1, -1))", ":0"},
        {"return redis.pcall('nothing')", "-ERR Unknown Redis command called from script"},
        {"return redis.call('multi')",
         "~-ERR This Redis command is not allowed from script script"},
        {"return redis.call('eval', 'return 1', 0)", "~not allowed from script"},
        {"return {pcall(redis.call, 'incrby', 'k', 'x')}",
         "*2 $-1 $43 ERR value is not an integer or out of range"},
        {"\nerror('x')", "~-ERR user_script:2: x script: "},
        {"\n\nredis.call()", "~, on @user_script:3."},
        {"error({})", "~-ERR unknown error script: "},
        {"return redis.error_reply('oops')", "-ERR oops"},
        {"return (", "~-ERR Error compiling script (new function): user_script:1:"},
        {"local t = {} t[1] = t return t", "~*1 -ERR reached lua stack limit"},
        {"#!lua flags=no-writes\nredis.call('del', 'k')", "~not allowed from read-only scripts"},
        {"redis.log(redis.LOG_WARNING, 'a\\nb', 1)", "$-1"},
    };
    static const char *const RESP3[][2] = {
        {"return {true, false, {map={k=1}}, {set={m=1}}, {double=1.5}, {big_number='7'}}",
         "*6 :1 _ %1 $1 k :1 ~1 $1 m ,1.5 (7"},
        {"return {verbatim_string={format='txt', string='a'}}", "=5 txt:a"},
        {"redis.setresp(3) return {redis.call('get', 'none') == nil, false}", "*2 #t #f"},
    };
    struct fixture *f = fixture_new(false);

    expect_rows(f, RESP2, ARRAY_COUNT(RESP2));
    ck_assert_str_eq(f->log, "3 script: a b 1");
    ck_assert_str_eq(RUN(f, "EVAL", "return {KEYS, ARGV}", "1", "k", "a"), "*2 *1 $1 k *1 $1 a");
    f->host.resp = 3;
    expect_rows(f, RESP3, ARRAY_COUNT(RESP3));
    fixture_free(f);
}

TEST(libraries_have_their_documented_behaviour)
{
    static const char *const ROWS[][2] = {
        {"return cjson.encode(cjson.decode('[1,{\"a\":null}]'))", "$14 [1,{\"a\":null}]"},
        {"return cjson.decode('{')", "~user_script:1: Expected object key string"},
        {"return {bit.tohex(255, -2), bit.bxor(5, 1), bit.tohex(1, -2^31)}",
         "*3 $2 FF :4 $8 00000001"},
        {"return {bit.tobit(2^32 + 5), bit.tobit(2^31), bit.tobit(2.5), bit.tobit(-3.5), "
         "bit.bnot(0)}",
         "*5 :5 :-2147483648 :2 :-4 :-1"},
        {"return {bit.band(14, 7, -1), bit.bor(1, 2, 8), bit.bxor(1, 3, 7), bit.bswap(0x80)}",
         "*4 :6 :11 :5 :-2147483648"},
        {"return {bit.lshift(1, 33), bit.rshift(-256, 28), bit.arshift(-256, 4), "
         "bit.rol(2^31 + 1, 1), bit.ror(6, 1), bit.ror(6, 0), bit.rol(6, -1)}",
         "*7 :2 :15 :-16 :3 :3 :6 :3"},
        {"return bit.tohex(-2) .. bit.tohex(0xabc, 2) .. bit.tohex(1, 0) .. bit.tohex(10, 99)",
         "$18 fffffffebc0000000a"},
        {"bit.lshift(1)", "~bad argument #2 to 'lshift' (number expected, got no value)"},
        {"return cmsgpack.pack({1, -33, 'a'}, {[2]=true}, 1.5, 2^32) == "
         "'\\147\\1\\208\\223\\161a\\129\\2\\195\\202\\63\\192\\0\\0\\207\\0\\0\\0\\1\\0\\0\\0\\0'",
         ":1"},
        {"return {cmsgpack.unpack_limit(cmsgpack.pack(-70000, {'x'}, 3), 2)}",
         "*3 :8 :-70000 *1 $1 x"},
        {"return cmsgpack.unpack('\\221\\255\\255\\255\\255')", "~Missing bytes in input."},
        {"return cmsgpack.unpack(('\\145'):rep(5000))", "~nested too deeply"},
        {"return struct.pack('>H<i3sc2', 258, -2, 'a', 'bcd') == '\\1\\2\\254\\255\\255a\\0bc'",
         ":1"},
        {"return {struct.unpack('bBc0d', '\\255\\2ab' .. struct.pack('d', 7))}",
         "*4 :-1 $2 ab :7 :13"},
        {"return {struct.size('!bd'), struct.size('bd')}", "*2 :16 :9"},
        {"return struct.unpack('i', 'abcd', 2)", "~data string too short"},
        {"local t = {3, 1} table.insert(t, 2) table.insert(t, 1, 9) table.sort(t) "
         "return {table.remove(t, 1), table.remove(t), t}",
         "*3 :1 :9 *2 :2 :3"},
        {"return {(('a'):rep(65535) .. 'bc'):find('bc', 1, true)}", "*2 :65536 :65537"},
        {"return ('ab'):rep(3) .. (''):rep(2^40) .. ('x'):rep(-1)", "$6 ababab"},
        {"local parts = {'return ', '4'} return load(function() return table.remove(parts, 1) "
         "end)()",
         ":4"},
        {"math.randomseed(5) local a = math.random(1e9) math.randomseed(5) "
         "return a == math.random(1e9) and a ~= math.random(1e9)",
         ":1"},
        {"local n = 0 for _ in pairs(struct) do n = n + 1 end return n", ":3"},
        {"return ('%s%%%-3d%q%5.1f%s'):format('01', '02', '03', '0x4', '05')",
         "$17 01%2  \"03\"  4.005"},
        {"return {math.max('1', 3, '2'), string.char('65'), bit.bor('1', 2)}", "*3 :3 $1 A :3"},
        {"math.min(1, 'x')", "~bad argument #2 to 'min' (number expected, got string)"},
        {"string.format('%d %', 1, 2)", "~invalid option"},
        {"return table.concat({1, 'b', 2.5}, ', ') .. table.concat({'x', 'y'}, 0, 2)",
         "$10 1, b, 2.5y"},
        {"return table.concat({}) .. table.concat({[2^31-1]='z'}, '', 2^31-1, 2^31-1)", "$1 z"},
        {"table.concat({1, {}})", "~invalid value (table) at index 2 in table for 'concat'"},
    };
    struct fixture *f = fixture_new(false);

    expect_rows(f, ROWS, ARRAY_COUNT(ROWS));
    fixture_free(f);
}

TEST(a_script_cannot_leave_the_sandbox_or_affect_the_next_script)
{
    static const char *const MISSING[] = {"io",      "package",  "debug", "require",
                                          "dofile",  "loadfile", "print", "getfenv",
                                          "setfenv", "newproxy", "module"};
    static const char *const WRITES[] = {"x = 1",
                                         "_G.redis = 1",
                                         "redis.call = 1",
                                         "rawset(_G, 'x', 1)",
                                         "rawset(string, 'len', 1)",
                                         "table.insert(math, 1)",
                                         "setmetatable(_G, nil)",
                                         "getmetatable(_G).__index = 1",
                                         "getmetatable('').__index = 1",
                                         "getmetatable('').__index.len = 1",
                                         "select(2, pairs(cjson)).encode = 1",
                                         "rawget(_G, 'bit').band = 1",
                                         "loadstring('x = 1')()",
                                         "coroutine.wrap(function() x = 1 end)()"};
    static const char *const ROWS[][2] = {
        {"return {loadstring(string.dump(function() end))}", "*0"},
        {"local code = string.dump(function() end) "
         "return select(2, load(function() local c = code code = nil return c end))",
         "~binary chunks are not allowed"},
        {"\033Lua", "~binary chunks are not allowed"},
        {"cjson.encode_max_depth(1) return cjson.encode({{}})", "~excessive nesting"},
        {"return cjson.encode({{}})", "$4 [{}]"},
        {"cjson.decode_max_depth(1e9) cjson.decode(('['):rep(1e5))", "~too many nested data"},
        {"return unpack({}, -2^31, 2^31 - 1)", "~too many results"},
        {"local t = {1} t[-2^31] = 2 return t[-2^31]", ":2"},
        {"local function f() return (('a'):gsub('a', f)) end return f()", "~C stack overflow"},
        {"return ('a'):rep(3000):find(('a?'):rep(3000))", "~pattern too complex"},
    };
    struct fixture *f = fixture_new(false);

    for (size_t i = 0; i < ARRAY_COUNT(MISSING); i++) {
        expect_part(MISSING[i], EVAL(f, arena_printf(&f->host.arena, "return %s", MISSING[i])),
                    "nonexistent global variable");
    }
    for (size_t i = 0; i < ARRAY_COUNT(WRITES); i++) {
        expect_part(WRITES[i], EVAL(f, WRITES[i]), "Attempt to modify a readonly table");
    }
    expect_rows(f, ROWS, ARRAY_COUNT(ROWS));
    fixture_free(f);
}

#define SHARED_TABLES "local t = {} for i = 1, 15 do t = {t, t, t, t, t, t} end "
#define LONG_NUMBERS "local s, t = ('0'):rep(1e5), {} for i = 1, 500 do t[i] = s end "

TEST(long_work_is_sliced_and_then_aborted_despite_pcall)
{
    static const char *const ENDLESS[] = {
        "while true do end",
        "while true do pcall(function() while true do end end) end",
        "xpcall(error, function() while true do end end)",
        "coroutine.wrap(function() while true do end end)()",
        "table.sort({1, 2}, function() while true do end end)",
        "while true do redis.call('get', 'k') end",
        "pcall(string.find, ('a'):rep(60), ('a*'):rep(30) .. 'b')",
        "string.gsub(('('):rep(1e5), '%b()', '')",
        "table.insert({}, -2^31, nil)",
        "load(math.random)",
        "xpcall(function() loadstring(('a = 1 '):rep(1e5)) end, error)",
        "local s = ('x'):rep(1e6) while true do s:find('y', 1, true) end",
        SHARED_TABLES "cjson.encode(t)",
        SHARED_TABLES "return t",
        SHARED_TABLES "cmsgpack.pack(t)",
        /* The timer cannot suspend the C library, which does nearly all of this work. */
        LONG_NUMBERS "math.max(unpack(t))",
        LONG_NUMBERS "math.min(unpack(t))",
        LONG_NUMBERS "string.char(unpack(t))",
        LONG_NUMBERS "bit.band(unpack(t))",
        LONG_NUMBERS "bit.bor(unpack(t))",
        LONG_NUMBERS "bit.bxor(unpack(t))",
        LONG_NUMBERS "string.format(('%%%-2d'):rep(500), unpack(t))",
        "local t = {} for i = 1, 1e5 do t[i] = 1e9 end table.concat(t)",
    };
    struct fixture *f = fixture_new(false);

    f->host.options.script_max_time_ms = 19; /* With the time for its keys, that is ten slices. */
    for (size_t i = 0; i < ARRAY_COUNT(ENDLESS); i++) {
        const char *source =
            arena_printf(&f->host.arena, "redis.call('set', 'k', 1) %s", ENDLESS[i]);
        expect_part(source, EVAL(f, source), "abort ERR the script ran for longer than script-max");
        ck_assert_uint_ge(f->yields_count, 5);
        ck_assert_str_eq(RUN(f, "GET", "k"), "$-1");
    }
    fixture_free(f);
}

TEST(the_memory_limit_aborts_despite_pcall_and_frees_everything)
{
    static const char *const GREEDY[] = {
        "pcall(string.rep, 'x', 2^50)",
        "local s = 'x' while true do pcall(function() s = s .. s end) end",
        "local t = {} while true do t[#t + 1] = {} end",
        "loadstring(('a = function() end '):rep(1e5))",
        "pcall(struct.pack, '!1073741824 c0c0', ('x'):rep(5e6), ('x'):rep(5e6))",
        "local s = ('x'):rep(7e6) pcall(cjson.decode, '[' .. ('{},'):rep(4e4) .. '1]')",
        "local s, t = ('x'):rep(1e6), {} for i = 1, 100 do t[i] = s end return t",
        "local s = ('x'):rep(1e6) cjson.encode({s, s, s, s, s, s, s, s, s})",
        "local s = ('x'):rep(1e6) redis.pcall('pfadd', 'k', s, s, s, s, s, s, s, s, s)",
        /* Each handler runs on top of the C frames of the call that has failed. */
        "local function h() ('a'):rep(3000):find(('a?'):rep(3000)) end xpcall(h, h)",
    };
    size_t before = mem_used();
    struct fixture *f = fixture_new(false);

    f->host.options.script_max_time_ms = 1000;
    for (size_t i = 0; i < ARRAY_COUNT(GREEDY); i++) {
        expect_part(GREEDY[i], EVAL(f, GREEDY[i]), "abort ERR the script needs more than script-");
    }
    fixture_free(f);
    ck_assert_uint_eq(mem_used(), before);
}

/* Each limit stops the script at another allocation. */
TEST(an_abort_at_any_allocation_frees_everything)
{
    static const char SOURCE[] =
        "local t = {} for i = 1, 40 do "
        "t[i], t['k' .. i] = coroutine.wrap(function(...) "
        "return loadstring('return {' .. i .. ', function() end}')(), select(2, pcall(error, i)) "
        "end)(i) t[-i] = cjson.decode(cjson.encode({i, ('x'):rep(i):gsub('.', '%0%0')})) "
        "if i % 9 == 0 then for j = 1, i - 1 do t[j] = nil end end end";
    size_t before = mem_used();
    struct fixture *f = fixture_new(false);

    for (f->host.options.script_max_memory_bytes = 0; strcmp(EVAL(f, SOURCE), "$-1") != 0;) {
        f->host.options.script_max_memory_bytes += 97;
        ck_assert_uint_lt(f->host.options.script_max_memory_bytes, 1 << 20);
    }
    fixture_free(f);
    ck_assert_uint_eq(mem_used(), before);
}

TEST(a_script_is_suspended_inside_pcall_until_its_record_arrives)
{
    struct fixture *f = fixture_new(true);

    ck_assert_str_eq(RUN(f, "EVAL",
                         "local n = redis.call('incr', 'a') "
                         "return {n, pcall(string.gsub, 'bc', '.', function(key) "
                         "return redis.call('incr', key) + redis.call('incr', 'a') end)}",
                         "0"),
                     "*4 :1 :1 $2 34 :2");
    ck_assert_uint_eq(f->yields_count, 2 /* the script and its index */ + 3);
    fixture_free(f);
}

TEST(other_scripts_run_beside_a_busy_script_until_it_is_killed)
{
    const struct bytes argv[] = {BYTES_LITERAL("EVAL"), BYTES_LITERAL("while true do end"),
                                 BYTES_LITERAL("0")};
    struct fixture *f = fixture_new(false);

    expect_part("idle", RUN(f, "SCRIPT", "KILL"), "-NOTBUSY");
    struct started *busy = started_new(&f->host, argv, 3);
    ck_assert(!runner_resume(busy->runner));
    ck_assert_str_eq(EVAL(f, "return 1"), ":1");
    expect_part("function", RUN(f, "FUNCTION", "KILL"), "-NOTBUSY");
    ck_assert_str_eq(RUN(f, "SCRIPT", "KILL"), "+OK");
    ck_assert_str_eq(finish(f, busy), "abort ERR Script killed by user with SCRIPT KILL...");

    /* A suspended script may outlive the pool. */
    busy = started_new(&f->host, argv, 3);
    ck_assert(!runner_resume(busy->runner));
    fixture_free(f);
    started_free(busy);
}

TEST(script_flush_frees_all_idle_interpreters)
{
    const struct bytes argv[] = {
        BYTES_LITERAL("EVAL"), BYTES_LITERAL("for i = 1, 1e6 do end return 2"), BYTES_LITERAL("0")};
    struct fixture *f = fixture_new(false);
    struct started *busy = started_new(&f->host, argv, 3);

    ck_assert(!runner_resume(busy->runner));
    ck_assert_str_eq(EVAL(f, "return 1"), ":1");
    ck_assert_str_eq(finish(f, busy), ":2");
    ck_assert_str_eq(RUN(f, "SCRIPT", "FLUSH"), "+OK");
    ck_assert_uint_eq(scripts_stats(f->host.context.host.scripts).heap_size, 0);
    fixture_free(f);
}

TEST(a_user_with_some_keys_sees_and_kills_only_its_own_function)
{
    const struct bytes argv[] = {BYTES_LITERAL("FCALL"), BYTES_LITERAL("f"), BYTES_LITERAL("0"),
                                 BYTES_LITERAL("hush")};
    struct fixture *f = fixture_new(false);
    struct data_context *context = &f->host.context;
    struct acl *acl = acl_new(&COMMAND_TABLE, "");
    struct buf error = arena_buf(&f->host.arena, 1024);

    ck_assert(
        acl_load(acl, BYTES_LITERAL("user a ~a:* +@scripting\nuser b ~b:* +@scripting"), &error));
    (void)RUN(f, "FUNCTION", "LOAD",
              "#!lua name=l\nredis.register_function('f', function() while true do end end)");
    context->host.acl = acl;
    context->restricted = true;
    context->user = BYTES_LITERAL("a");
    struct started *busy = started_new(&f->host, argv, 4);
    ck_assert(!runner_resume(busy->runner));
    context->user = BYTES_LITERAL("b");
    ck_assert_ptr_null(strstr(RUN(f, "FUNCTION", "STATS"), "hush"));
    expect_part("another user", RUN(f, "FUNCTION", "KILL"), "-NOTBUSY");
    context->user = BYTES_LITERAL("a");
    expect_part("the same user", RUN(f, "FUNCTION", "STATS"), "hush");
    ck_assert_str_eq(RUN(f, "FUNCTION", "KILL"), "+OK");
    expect_part("killed", finish(f, busy), "killed");
    fixture_free(f);
    acl_free(acl);
}

/* A clock that advances by one time slice whenever it is read. */
static uint64_t fast_clock_ns(void)
{
    static uint64_t now_ns;

    return now_ns += 2 * 1000 * 1000;
}

static struct vm *watched;

static void watch(struct vm *vm)
{
    watched = vm;
}

/* Act like a timer that fires outside the Lua library whenever the clock is read. */
static uint64_t interrupting_clock_ns(void)
{
    if (watched != NULL) {
        vm_interrupt(watched, false /* is_in_lua */);
    }
    return fast_clock_ns();
}

TEST(an_interrupt_ends_the_slice_at_the_next_instruction)
{
    static const char *const SOURCES[] = {
        "local s = '1' for i = 1, 50 do local n = s + 0 end",
        "coroutine.wrap(function() local s = '1' for i = 1, 50 do local n = s + 0 end end)()"};
    const struct scripts_io io = {.vm = {interrupting_clock_ns, watch}};

    for (size_t i = 0; i < ARRAY_COUNT(SOURCES); i++) {
        struct fixture *f = fixture_new(false);
        scripts_free(f->host.context.host.scripts);
        f->host.context.host.scripts = scripts_new(&io, 1);
        f->host.options.script_max_time_ms = 1000000;
        EVAL(f, "return 1");
        EVAL(f, "return 1");
        unsigned overhead = f->yields_count;
        ck_assert_str_eq(EVAL(f, SOURCES[i]), "$-1");
        EVAL(f, SOURCES[i]);
        ck_assert_uint_ge(f->yields_count, overhead + 25);
        fixture_free(f);
    }
}

/* One instruction calls the metamethod 59 times, and each call parses a string. */
#define CONCATENATION                                                                              \
    "local s, t = '1', setmetatable({}, {__concat = select}) "                                     \
    "local f = loadstring('local s, t = ... return ' .. ('s .. '):rep(59) .. 't') "

TEST(an_interrupt_ends_the_slice_at_the_next_call_of_a_c_function)
{
    static const char *const SOURCES[][2] = {{CONCATENATION "pcall(f)", CONCATENATION "f(s, t)"},
                                             {CONCATENATION "coroutine.resume(coroutine.create(f))",
                                              CONCATENATION
                                              "coroutine.resume(coroutine.create(f), s, t)"}};
    const struct scripts_io io = {.vm = {interrupting_clock_ns, watch}};

    for (size_t i = 0; i < ARRAY_COUNT(SOURCES); i++) {
        unsigned yields_count[2];
        for (size_t j = 0; j < 2; j++) {
            struct fixture *f = fixture_new(false);
            scripts_free(f->host.context.host.scripts);
            f->host.context.host.scripts = scripts_new(&io, 1);
            f->host.options.script_max_time_ms = 1000000;
            ck_assert_str_eq(EVAL(f, SOURCES[i][j]), "$-1");
            yields_count[j] = f->yields_count;
            fixture_free(f);
        }
        ck_assert_uint_ge(yields_count[1], yields_count[0] + 25);
    }
}

TEST(the_buffer_of_a_library_counts_as_memory_of_the_script)
{
    struct fixture *f = fixture_new(false);

    f->host.options.script_max_time_ms = 1000;
    EVAL(f, "local s, t = ('x'):rep(1e4), {} for i = 1, 400 do t[i] = s end "
            "t[401] = type pcall(cjson.encode, t) for i = 1, 1e6 do end");
    ck_assert_uint_ge(f->script_size_max, 4000000);
    fixture_free(f);
}

TEST(a_reply_of_few_large_elements_is_built_in_slices)
{
    enum { COUNT = 40 };
    struct fixture *f = fixture_new(false);
    struct bytes argv[2 + COUNT] = {BYTES_LITERAL("HMGET"), BYTES_LITERAL("h")};

    for (size_t i = 2; i < ARRAY_COUNT(argv); i++) {
        argv[i] = BYTES_LITERAL("f");
    }
    ck_assert_str_eq(EVAL(f, "return redis.call('hset', 'h', 'f', ('x'):rep(1e6))"), ":1");
    struct started *s = started_new(&f->host, argv, ARRAY_COUNT(argv));
    buf_clear(&f->host.output);
    while (f->host.output.size <= 1000000) {
        ck_assert(!runner_resume(s->runner));
        ck_assert(!data_has_failed(&s->context));
    }
    ck_assert_uint_lt(f->host.output.size, COUNT / 2 * 1000000);
    started_free(s);
    fixture_free(f);
}

/* Reading the weights takes 64 MB of work, and comparing them 192 MB. */
TEST(a_sort_by_long_weights_runs_in_slices)
{
    struct fixture *f = fixture_new(false);

    EVAL(f, "redis.call('set', 'w', ('x'):rep(1e6)) "
            "for i = 1, 64 do redis.call('rpush', 'l', 'w') end");
    ck_assert_str_eq(RUN(f, "SORT", "l", "BY", "*", "ALPHA", "LIMIT", "0", "1"), "*1 $1 w");
    ck_assert_uint_ge(f->yields_count, 13);
    fixture_free(f);
}

TEST(each_distinct_key_adds_time_and_an_endless_script_is_still_stopped)
{
    static const char *const ROWS[][2] = {
        {"for i = 1, 1e4 do redis.call('GET', i) end return 1", ":1"},
        {"for i = 1, 1e4 do redis.call('GET', 1) end return 1", "~script-max-time-ms"},
        {"while true do for i = 1, 100 do redis.call('GET', i) end end", "~script-max-time-ms"},
        {"for i = 1, 1e4 do redis.call('GET', i) end for i = 1, 5e6 do end", "~script-max-time-ms"},
    };
    struct fixture *f = fixture_new(false);

    expect_rows(f, ROWS, ARRAY_COUNT(ROWS));
    fixture_free(f);
}

TEST(no_error_handler_runs_inside_the_parser)
{
    struct fixture *f = fixture_new(false);

    f->host.options.script_max_time_ms = 1000;
    expect_part("parser",
                EVAL(f, "local source = ('do local a end '):rep(33000) "
                        "return {xpcall(function() return select(2, loadstring(source)) end, "
                        "function() while true do end end)}"),
                "too many local variables");
    fixture_free(f);
}

TEST(a_large_heap_is_freed_in_slices)
{
    static const char SOURCE[] = "local t = {} for i = 1, 2e5 do t[i] = {} end "
                                 "redis.log(redis.LOG_WARNING, 'end')";
    const struct bytes argv[] = {BYTES_LITERAL("EVAL"), BYTES_LITERAL(SOURCE), BYTES_LITERAL("0")};
    struct fixture *f = fixture_new(false);

    f->host.options.script_max_time_ms = 1000;
    f->host.options.script_max_memory_bytes = 64 << 20;
    struct started *s = started_new(&f->host, argv, 3);
    while (f->log_count == 0) {
        ck_assert(!runner_resume(s->runner));
    }
    ck_assert_str_eq(finish(f, s), "$-1");
    ck_assert_uint_ge(f->yields_count, 4);
    fixture_free(f);
}

TEST(a_large_reply_of_short_elements_raises_the_memory_limit)
{
    struct fixture *f = fixture_new(false);

    f->host.options.script_max_time_ms = 10000;
    EVAL(f, "for i = 1, 40 do local t = {} for j = 1, 1000 do t[j] = 'wp:posts:cache:' .. i .. ':' "
            ".. j end "
            "redis.call('rpush', 'l', unpack(t)) end");
    f->host.options.script_max_memory_bytes = 1 << 20;
    ck_assert_str_eq(EVAL(f, "return #redis.call('lrange', 'l', 0, -1)"), ":40000");
    fixture_free(f);
}

TEST(the_log_of_scripts_is_limited_in_lines_and_bytes)
{
    struct fixture *f = fixture_new(false);

    f->host.options.script_max_time_ms = 1000;
    EVAL(f, "for i = 1, 80 do redis.log(redis.LOG_DEBUG, i) redis.log(redis.LOG_NOTICE, i) end");
    scripts_tick(f->host.context.host.scripts, 999999999);
    EVAL(f, "for i = 1, 70 do redis.log(redis.LOG_NOTICE, i) end");
    ck_assert_uint_eq(f->log_count, 100);
    scripts_tick(f->host.context.host.scripts, 1000000000);
    expect_part("count", f->log, "3 suppressed 50 lines of redis.log");

    f->log_count = 0;
    EVAL(f, "for i = 1, 100 do redis.log(redis.LOG_NOTICE, ('x'):rep(1000)) end");
    ck_assert_uint_eq(f->log_count, 32);
    fixture_free(f);
}

/* Lua hashes every second byte of these strings, and none of the digits. */
#define SIMILAR_FORMAT "%u/%u/%u/%u/%u/0123456789012345678901234567890123456789"

/* Since GCC 13, AddressSanitizer moves local variables to a pool of frames. It searches the whole
 * pool at each call of a deep recursion, which would dominate the times below. */
const char *__asan_default_options(void);
const char *__asan_default_options(void)
{
    return "detect_stack_use_after_return=0";
}

enum { SIMILAR_COUNT = 20000, SIMILAR_SIZE = 50 };

/* Run `source` with SIMILAR_COUNT strings in ARGV, or one JSON array of them. If `is_similar` is
 * false, the digits move to the bytes that Lua hashes. Return the CPU time. */
static clock_t run_with_strings(const char *source, bool is_json, bool is_similar)
{
    struct fixture *f = fixture_new(false);
    struct bytes *argv = ARENA_ARRAY(&f->host.arena, struct bytes, 3 + SIMILAR_COUNT);
    struct buf json;

    f->host.options.script_max_time_ms = 10000;
    f->host.options.script_max_memory_bytes = 64 << 20;
    buf_init(&json, SIZE_MAX);
    argv[0] = BYTES_LITERAL("EVAL");
    argv[1] = bytes_of(source);
    argv[2] = BYTES_LITERAL("0");
    for (unsigned i = 0; i < SIMILAR_COUNT; i++) {
        const char *text =
            arena_printf(&f->host.arena, "%s" SIMILAR_FORMAT, is_similar ? "" : "/", i / 10000,
                         i / 1000 % 10, i / 100 % 10, i / 10 % 10, i % 10);
        argv[3 + i] = (struct bytes){(const uint8_t *)text, SIMILAR_SIZE};
        buf_printf(&json, "%c\"%.*s\\/\\/\"", i == 0 ? '[' : ',', SIMILAR_SIZE, text);
    }
    buf_put_u8(&json, ']');
    if (is_json) {
        argv[3] = buf_bytes(&json);
    }
    clock_t start_time = clock();
    ck_assert_str_eq(run_bytes(f, argv, is_json ? 4 : 3 + SIMILAR_COUNT), ":20000");
    clock_t time = clock() - start_time;
    buf_release(&json);
    fixture_free(f);
    return time;
}

/* One chain of all strings would make the first run about a hundred times slower. */
TEST(similar_strings_take_about_as_long_as_different_ones)
{
    static const char *const SOURCES[] = {
        "return #cjson.decode(ARGV[1])",
        "return #ARGV",
        "local packed = cmsgpack.pack(ARGV):gsub('89', 'yz') return #cmsgpack.unpack((packed))",
    };

    for (size_t i = 0; i < ARRAY_COUNT(SOURCES); i++) {
        ck_assert_int_lt(run_with_strings(SOURCES[i], i == 0, true),
                         10 * run_with_strings(SOURCES[i], i == 0, false));
    }
}

/* Lua compares strings by address, so a second copy of a string would differ from the first. */
TEST(similar_strings_are_created_once)
{
    static const char SOURCE[] =
        "local function text(i) return ('%04d/'):format(i % 700) .. ('x'):rep(200) end "
        "local kept, parts = {text(3), text(699)}, {} "
        "for i = 1, 1000 do parts[i] = ('%04d'):format(i % 700) end "
        "local tail = '\\\\/' .. ('x'):rep(200) .. '\"' "
        "local t = cjson.decode('[\"' .. table.concat(parts, tail .. ',\"') .. tail .. ']') "
        "local function check(t) collectgarbage() "
        "for i = 1, 1000 do assert(t[i] == text(i)) end end "
        "check(t) assert(t[3] == kept[1] and t[703] == kept[1] and t[699] == kept[2]) "
        "local packed = cmsgpack.pack(t) redis.call('rpush', 'l', unpack(t)) t = nil "
        "collectgarbage() check(cmsgpack.unpack(packed)) "
        "collectgarbage() check(redis.call('lrange', 'l', 0, -1))";
    struct fixture *f = fixture_new(false);

    f->host.options.script_max_time_ms = 1000;
    ck_assert_str_eq(EVAL(f, SOURCE), "$-1");
    fixture_free(f);
}

/* The expected texts are those of Redis 7.0. */
TEST(json_is_read_and_written_as_in_redis)
{
    static const char *const ROWS[][2] = {
        {"return cjson.encode(cjson.decode([[ [\"\\u00e9\\ud83d\\ude00\\/\\u0001\\n\"] ]]))",
         "$20 [\"\303\251\360\237\230\200\\/\\u0001\\n\"]"},
        {"return cjson.decode('[0x10, +1, -2e1, true, false]')", "*5 :16 :1 :-20 :1 $-1"},
        {"cjson.decode_invalid_numbers(false) cjson.decode('01')", "~found invalid number at"},
        {"cjson.decode([[\"\\ud83d\"]])", "~found invalid unicode escape code at character 2"},
        {"cjson.decode('\"a')", "~found unexpected end of string at character 3"},
        {"cjson.decode('[1 2]')", "~comma or array end but found T_NUMBER at character 4"},
        {"cjson.decode('{\"a\",')", "~Expected colon but found T_COMMA at character 5"},
        {"cjson.decode('1 x')", "~Expected the end but found invalid token at character 3"},
        {"cjson.decode(('['):rep(1001))", "~nested data structures (1001) at character 1001"},
        {"return cjson.encode({{[3]=0.1}, {[1.5]=2^53}})",
         "$44 [[null,null,0.1],{\"1.5\":9.007199254741e+15}]"},
        {"cjson.encode({[11]=1})", "~Cannot serialise table: excessively sparse array"},
        {"cjson.encode_sparse_array(true) return cjson.encode({[11]=1})", "$8 {\"11\":1}"},
        {"return {cjson.encode_sparse_array()}", "*3 $-1 :2 :10"},
        {"cjson.encode(1/0)", "~Cannot serialise number: must not be NaN or Inf"},
        {"cjson.encode_invalid_numbers('null') return cjson.encode(1/0)", "$4 null"},
        {"cjson.encode({[true]=1})", "~boolean: table key must be a number or string"},
        {"cjson.encode(type)", "~Cannot serialise function: type not supported"},
        {"local own = cjson.new() own.encode_number_precision(2) "
         "return {own.encode(1/8), cjson.encode(1/8), own.null == cjson.null}",
         "*3 $4 0.12 $5 0.125 :1"},
        {"cjson.encode_number_precision(15)", "~expected integer between 1 and 14"},
    };
    struct fixture *f = fixture_new(false);

    expect_rows(f, ROWS, ARRAY_COUNT(ROWS));
    fixture_free(f);
}

TEST(many_short_scripts_yield_too)
{
    struct fixture *f = fixture_new(false);
    unsigned yields_count = 0;

    for (unsigned i = 0; i < 100; i++) {
        EVAL(f, "for i = 1, 20000 do end");
        yields_count += f->yields_count;
    }
    ck_assert_uint_ge(yields_count, 8);
    fixture_free(f);
}

TEST(stored_scripts_are_bounded_and_loaded_ones_are_evicted_last)
{
    struct fixture *f = fixture_new(false);
    const char *loaded = RUN(f, "SCRIPT", "LOAD", "return 'kept'") + strlen("$40 ");
    const char *evaluated = EVAL(f, "return redis.sha1hex('return 0')") + strlen("$40 ");

    EVAL(f, "return 0");
    ck_assert_str_eq(RUN(f, "EVALSHA", evaluated, "0"), ":0");
    for (unsigned i = 1; i < 4 * 16 * EVAL_INDEX_IMPLICIT_MAX; i++) {
        EVAL(f, arena_printf(&f->host.arena, "return %u", i));
    }
    ck_assert_uint_le(scripts_stats(f->host.context.host.scripts).cached_count, 1024);
    ck_assert_str_eq(RUN(f, "SCRIPT", "EXISTS", loaded, evaluated, "x"), "*3 :1 :0 :0");
    ck_assert_str_eq(RUN(f, "EVALSHA_RO", loaded, "0"), "$4 kept");
    ck_assert_str_eq(RUN(f, "SCRIPT", "FLUSH"), "+OK");
    expect_part("flushed", RUN(f, "EVALSHA", loaded, "0"), "-NOSCRIPT");
    for (uint32_t i = 0; i < txn_view_count(f->host.context.view); i++) {
        ck_assert(!txn_view_entry(f->host.context.view, i)->live);
    }
    fixture_free(f);
}

#define LIBRARY(name, function, result)                                                            \
    "#!lua name=" name "\nredis.register_function('" function "', function(keys, args) "           \
    "return " result " end)"

/* The scheduler queues and routes a transaction by the keys that it has used. */
TEST(a_call_uses_no_record_of_its_code)
{
    struct fixture *f = fixture_new(false);
    const char *sha = RUN(f, "SCRIPT", "LOAD", "return 1") + strlen("$40 ");
    const char *const calls[][4] = {
        {"EVAL", "return 1", "0"}, {"EVALSHA", sha, "0"}, {"FCALL", "f", "0"}};

    RUN(f, "FUNCTION", "LOAD", LIBRARY("a", "f", "1"));
    struct txn_view *stored = f->host.context.view;
    f->host.context.view = NULL;
    script_host_new_view(&f->host, on_load);
    f->stored = stored;
    for (size_t i = 0; i < ARRAY_COUNT(calls); i++) {
        uint32_t used_count;
        ck_assert_str_eq(run_words(f, calls[i]), ":1");
        (void)txn_view_used(f->host.context.view, &used_count);
        ck_assert_uint_eq(used_count, 0);
    }
    txn_view_free(stored);
    fixture_free(f);
}

/* Work ends a time slice, so a call that decodes 20,000 functions yields. */
TEST(a_call_does_not_pay_for_other_libraries)
{
    struct fixture *f = fixture_new(false);
    unsigned yields_count = 0;

    f->host.options.script_max_time_ms = 10000;
    for (int i = 0; i < 20; i++) {
        RUN(f, "FUNCTION", "LOAD",
            arena_printf(&f->host.arena,
                         "#!lua name=l%d\nfor i = 1, 1000 do redis.register_function('f%d_' .. i, "
                         "function() return %d + i end) end",
                         i, i, i * 1000));
    }
    ck_assert_str_eq(RUN(f, "FUNCTION", "LOAD", LIBRARY("a", "F7_500", "1")),
                     "-ERR Function F7_500 already exists");
    struct txn_view *stored = f->host.context.view;
    f->host.context.view = NULL;
    script_host_new_view(&f->host, on_load);
    f->stored = stored;
    for (int i = 0; i < 2; i++) { /* These fetch the copy, and build its index. */
        ck_assert_str_eq(RUN(f, "FCALL", "f19_1", "0"), ":19001");
        ck_assert_uint_gt(f->yields_count, 0);
    }
    for (int i = 1; i <= 1000; i++) {
        ck_assert_str_eq(RUN(f, "FCALL", arena_printf(&f->host.arena, "F19_%d", i), "0"),
                         arena_printf(&f->host.arena, ":%d", 19000 + i));
        ck_assert_uint_le(f->yields_count, 1);
        yields_count += f->yields_count;
    }
    ck_assert_uint_lt(yields_count, 100);
    ck_assert_str_eq(RUN(f, "FCALL", "f19_1001", "0"), "-ERR Function not found");
    txn_view_free(stored);
    fixture_free(f);
}

TEST(a_cluster_client_can_repeat_a_change_of_the_libraries)
{
    struct fixture *f = fixture_new(false);

    ck_assert_str_eq(RUN(f, "FUNCTION", "LOAD", LIBRARY("a", "f", "1")), "$1 a");
    expect_part("standalone", RUN(f, "FUNCTION", "LOAD", LIBRARY("a", "f", "1")), "already exists");
    f->host.context.cluster_mode = true;
    ck_assert_str_eq(RUN(f, "FUNCTION", "LOAD", LIBRARY("a", "f", "1")), "$1 a");
    expect_part("other code", RUN(f, "FUNCTION", "LOAD", LIBRARY("a", "f", "2")), "already exists");
    ck_assert_str_eq(RUN(f, "FCALL", "f", "0"), ":1");
    ck_assert_str_eq(RUN(f, "FUNCTION", "DELETE", "a"), "+OK");
    ck_assert_str_eq(RUN(f, "FUNCTION", "DELETE", "a"), "+OK");
    fixture_free(f);
}
END_TEST

TEST(functions_are_loaded_replaced_dumped_and_restored_as_a_whole)
{
    struct fixture *f = fixture_new(false);

    ck_assert_str_eq(RUN(f, "FUNCTION", "LOAD", LIBRARY("a", "f", "keys[1] .. args[1]")), "$1 a");
    ck_assert_str_eq(RUN(f, "FCALL", "F", "1", "x", "y"), "$2 xy");
    expect_part("ro", RUN(f, "FCALL_RO", "f", "0"), "with write flag");
    ck_assert_str_eq(RUN(f, "FUNCTION", "LOAD", LIBRARY("a", "g", "1")),
                     "-ERR Library 'a' already exists");
    ck_assert_str_eq(RUN(f, "FUNCTION", "LOAD", LIBRARY("b", "f", "1")),
                     "-ERR Function f already exists");
    expect_part("load", RUN(f, "FUNCTION", "LOAD", "#!lua name=c\nredis.call('ping')"), "'call'");
    expect_part("loop", RUN(f, "FUNCTION", "LOAD", "#!lua name=c\nwhile 1 do end"), "LOAD timeout");
    RUN(f, "FUNCTION", "LOAD", "REPLACE", LIBRARY("a", "f", "math.abs(-2)"));
    ck_assert_str_eq(RUN(f, "FCALL", "f", "0"), ":2");

    RUN(f, "FUNCTION", "DUMP");
    const uint8_t *start =
        (const uint8_t *)memchr(f->host.output.data, '\n', f->host.output.size) + 1;
    struct bytes payload = {start, f->host.output.size - (size_t)(start - f->host.output.data) - 2};
    const struct bytes restore[] = {BYTES_LITERAL("FUNCTION"), BYTES_LITERAL("RESTORE"),
                                    arena_copy_bytes(&f->host.arena, payload),
                                    BYTES_LITERAL("FLUSH")};
    ck_assert_str_eq(RUN(f, "FUNCTION", "DELETE", "a"), "+OK");
    RUN(f, "FUNCTION", "LOAD", LIBRARY("b", "f", "3"));
    ck_assert_str_eq(run_bytes(f, restore, 3), "-ERR Function f already exists");
    ck_assert_str_eq(RUN(f, "FCALL", "f", "0"), ":3");
    ck_assert_str_eq(run_bytes(f, restore, 4), "+OK");
    ck_assert_str_eq(RUN(f, "FUNCTION", "LIST"),
                     "*1 *6 $12 library_name $1 a $6 engine $3 LUA $9 functions *1 *6 $4 name $1 f "
                     "$11 description $-1 $5 flags *0");
    ck_assert_str_eq(RUN(f, "FUNCTION", "FLUSH"), "+OK");
    for (uint32_t i = 0; i < txn_view_count(f->host.context.view); i++) {
        ck_assert(!txn_view_entry(f->host.context.view, i)->live);
    }
    fixture_free(f);
}

TEST(a_script_resumes_after_selecting_a_database_without_transactions)
{
    static const char SOURCE[] = "redis.call('set', KEYS[1], 1) redis.call('select', 1) "
                                 "for i = 1, 1e6 do end "
                                 "redis.call('select', 0) return redis.call('incr', KEYS[1])";
    struct fixture *f = fixture_new(false);

    f->host.options.script_max_time_ms = 1000;
    f->host.options.databases[1].consistency_set = true;
    f->host.options.databases[1].consistency = CONSISTENCY_QUORUM;
    ck_assert_str_eq(RUN(f, "EVAL", SOURCE, "1", "k"), ":2");
    ck_assert_uint_gt(f->yields_count, 0);
    fixture_free(f);
}

TEST(scripts_have_the_additions_of_redis_7_2_and_valkey)
{
    static const char *const ROWS[][2] = {
        {"return {server == redis, server.REDIS_VERSION, server.REDIS_VERSION_NUM}",
         "*3 :1 $5 8.4.0 :525312"},
        {"return server.call('echo', 0.1)", "$3 0.1"},
        {"return {server.call('blpop', 'l', 0), server.call('xread', 'block', 0, 'streams', 's', "
         "'$')}",
         "*2 $-1 $-1"},
        {"local start = os.clock() while os.clock() < start + 0.002 do end return 1", ":1"},
        {"return os.exit", "$-1"},
        {"server.call = nil", "~readonly table"},
    };
    struct fixture *f = fixture_new(false);

    expect_rows(f, ROWS, ARRAY_COUNT(ROWS));
    RUN(f, "FUNCTION", "LOAD",
        "#!lua name=l\nserver.register_function('f', function() return server.call('ping') end)");
    ck_assert_str_eq(RUN(f, "FCALL", "f", "0"), "+PONG");
    const char *sha = RUN(f, "SCRIPT", "LOAD", "return 7") + strlen("$40 ");
    ck_assert_str_eq(RUN(f, "SCRIPT", "SHOW", sha), "$8 return 7");
    ck_assert_str_eq(RUN(f, "SCRIPT", "SHOW", "7"), "-NOSCRIPT No matching script.");
    fixture_free(f);
}
END_TEST

#define WORDY_LIBRARY(name)                                                                        \
    "#!lua name=" name "\nfor i = 1, 800 do redis.register_function{function_name = '" name        \
    "' .. i, "                                                                                     \
    "callback = function() end, description = ('x'):rep(1000)} end"

TEST(the_list_of_functions_has_a_size_limit)
{
    struct fixture *f = fixture_new(false);

    ck_assert_str_eq(RUN(f, "FUNCTION", "LOAD", WORDY_LIBRARY("a")), "$1 a");
    ck_assert_str_eq(RUN(f, "FUNCTION", "LOAD", WORDY_LIBRARY("b")), "$1 b");
    ck_assert_ptr_nonnull(strstr(RUN(f, "FUNCTION", "LOAD", WORDY_LIBRARY("c")), "exceed 2 MB"));
    ck_assert_str_eq(RUN(f, "FUNCTION", "LOAD", "REPLACE", WORDY_LIBRARY("b")), "$1 b");
    fixture_free(f);
}
END_TEST

UNIT_MAIN(the_list_of_functions_has_a_size_limit,
          a_user_with_some_keys_sees_and_kills_only_its_own_function,
          a_cluster_client_can_repeat_a_change_of_the_libraries,
          values_and_errors_are_converted_as_in_redis, libraries_have_their_documented_behaviour,
          a_script_cannot_leave_the_sandbox_or_affect_the_next_script,
          long_work_is_sliced_and_then_aborted_despite_pcall,
          the_memory_limit_aborts_despite_pcall_and_frees_everything,
          an_abort_at_any_allocation_frees_everything,
          a_script_is_suspended_inside_pcall_until_its_record_arrives,
          other_scripts_run_beside_a_busy_script_until_it_is_killed, many_short_scripts_yield_too,
          script_flush_frees_all_idle_interpreters,
          an_interrupt_ends_the_slice_at_the_next_instruction,
          an_interrupt_ends_the_slice_at_the_next_call_of_a_c_function,
          the_buffer_of_a_library_counts_as_memory_of_the_script,
          a_reply_of_few_large_elements_is_built_in_slices, a_sort_by_long_weights_runs_in_slices,
          each_distinct_key_adds_time_and_an_endless_script_is_still_stopped,
          no_error_handler_runs_inside_the_parser, a_large_heap_is_freed_in_slices,
          a_large_reply_of_short_elements_raises_the_memory_limit,
          the_log_of_scripts_is_limited_in_lines_and_bytes,
          similar_strings_take_about_as_long_as_different_ones, similar_strings_are_created_once,
          json_is_read_and_written_as_in_redis,
          stored_scripts_are_bounded_and_loaded_ones_are_evicted_last,
          a_call_uses_no_record_of_its_code, a_call_does_not_pay_for_other_libraries,
          functions_are_loaded_replaced_dumped_and_restored_as_a_whole,
          a_script_resumes_after_selecting_a_database_without_transactions,
          scripts_have_the_additions_of_redis_7_2_and_valkey)
