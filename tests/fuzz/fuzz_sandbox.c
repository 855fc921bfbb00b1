/* tests/fuzz/fuzz_sandbox.c - generated Lua programs, run as EVAL and FCALL with the real timer.
 *
 * Input: three bytes choose the limits, the command, and whether the command is abandoned. Each
 * further byte chooses a rule of the grammar below. Whatever the program does, no time slice is
 * long, the reply is well-formed, the next script works, and all memory is freed. The limits use
 * CPU time, so the point at which a program is aborted varies between runs. */
#include "node/io/script_timer.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/fuzz_replies.h"
#include "tests/lib/fakes/script_host.h"

#include <stdio.h>
#include <time.h>

enum {
    DEPTH_MAX = 12,
    SLICE_NS_MAX = 200 * 1000 * 1000, /* Of CPU time: a hundred regular slices. */
    TRIES_MAX = 3,                    /* A slice that is too long must be so in every try. */
};

enum { MARK_REPLY, MARK_ERROR, MARK_OUT_OF_TIME, MARK_OUT_OF_MEMORY, MARK_ABANDONED };

const char *const FUZZ_MARKS[] = {"reply",         "error",     "out_of_time",
                                  "out_of_memory", "abandoned", NULL};

/* ---- The grammar. $x stands for a rule of symbol x, whose first rule ends the recursion. ---- */

static const char *const STATEMENTS[] = {"do end",
                                         "$s $s",
                                         "$s $s $s",
                                         "$p $p $p",
                                         "$p $s",
                                         "$v = $e",
                                         "$v = $t",
                                         "$v = $q",
                                         "$v = $f",
                                         "t[$e] = $e",
                                         "if $e then $s else $s end",
                                         "for i = 1, $n do $s end",
                                         "for i = 1, $n do t[$k] = $e end",
                                         "for i = 1, $n do t[$k] = true end",
                                         "for k, v in pairs($t) do $s end",
                                         "for k in pairs(t) do t[k] = nil end",
                                         "for k in string.gmatch($q, $m) do $s end",
                                         "while true do $s end",
                                         "while true do $p end",
                                         "do return $e end",
                                         "error($e)",
                                         "$l($a)",
                                         "for i = 1, $n do t = {t, t} end",
                                         "local function h(...) $s end xpcall(h, h)",
                                         "local function r(...) $s r(1, ...) end r()",
                                         "setmetatable(t, {$o = $f, $o = $f, __mode = 'kv'})",
                                         "collectgarbage($g, $n)"};

static const char *const PROTECTED[] = {
    "pcall(error)",
    "pcall(function(...) $s end)",
    "a = select(2, pcall($l, $a))",
    "b = select(2, pcall(function(...) return $c end))",
    "xpcall(function(...) $s end, $f)",
    "xpcall(function(...) return $c end, $f)",
    "coroutine.resume(coroutine.create(function(...) $s end), $a)"};

static const char *const EXPRESSIONS[] = {
    "i",         "$v",         "$n",         "$q",         "$t",         "$f",    "$c",
    "$c",        "nil",        "true",       "...",        "cjson.null", "#$t",   "($q < $q)",
    "($q + $n)", "($e == $e)", "($e .. $e)", "($e or $e)", "($t)[$e]",   "$l($a)"};

static const char *const CALLS[] = {"type(i)",
                                    "string.find($q, $m)",
                                    "string.find($q, $q, 1, true)",
                                    "string.match($q, $m)",
                                    "string.gsub($q, $m, $e)",
                                    "string.gsub($q, $m, $f)",
                                    "string.format('%q%99.99f%s', $q, $n, $q)",
                                    "string.byte($q, 1, $n)",
                                    "string.dump($f)",
                                    "tonumber($q)",
                                    "unpack($t, 1, $n)",
                                    "next($t)",
                                    "table.sort($t)",
                                    "table.sort($t, $f)",
                                    "table.concat($t, $q)",
                                    "table.insert($t, $n, $e)",
                                    "table.remove($t, 1)",
                                    "table.foreach($t, $f)",
                                    "table.maxn($t)",
                                    "loadstring($q)",
                                    "loadstring($z)",
                                    "load($f)",
                                    "coroutine.wrap($f)($a)",
                                    "coroutine.yield($a)",
                                    "cjson.encode($e)",
                                    "cjson.decode($q)",
                                    "cjson.decode(cjson.encode($t))",
                                    "cmsgpack.pack($a)",
                                    "cmsgpack.unpack($q)",
                                    "cmsgpack.unpack(cmsgpack.pack($t))",
                                    "struct.unpack($q, $q)",
                                    "struct.pack('!8 i3 s c0 d', $n, $q, $q, $n)",
                                    "redis.call($r)",
                                    "redis.pcall($r)",
                                    "redis.sha1hex($q)",
                                    "redis.log(3, $a)",
                                    "redis.setresp(3)",
                                    "($f)($a)"};

static const char *const NUMBERS[] = {"1",    "0",     "-1",    "3",    "70",    "300",
                                      "7999", "40000", "1e6",   "2^31", "-2^31", "2^53",
                                      "0.5",  "(1/0)", "(0/0)", "i"};

static const char *const STRINGS[] = {"'a'",
                                      "''",
                                      "'1'",
                                      "'\\0'",
                                      "'\\r\\n'",
                                      "'['",
                                      "'\\145'",
                                      "'\\\\u00e9'",
                                      "'c0'",
                                      "$m",
                                      "$z",
                                      "tostring($v)",
                                      "($q .. $q)",
                                      "string.rep($q, $n)",
                                      "string.rep($q, $n)",
                                      "similar(i)",
                                      "('[' .. string.rep('\"\\\\/\",1,', $n) .. '{}]')"};

/* Sources that are slow to parse, or that reach a limit of the parser. */
static const char *const SOURCES[] = {"'return 1'",
                                      "[==[$s]==]",
                                      "string.rep('do local a end ', 33000)",
                                      "('return ' .. string.rep('a or ', $n) .. 'a')",
                                      "('return ' .. string.rep('(', $n))",
                                      "string.rep('a = function() end ', $n)",
                                      "('return {' .. string.rep('1,', $n) .. '}')"};

static const char *const PATTERNS[] = {"'.'",
                                       "'(.-)%1'",
                                       "'%b[]'",
                                       "'%f[%w]()'",
                                       "'[^%s]*$'",
                                       "'('",
                                       "string.rep('a?', 3000)",
                                       "(string.rep('.*', 20) .. 'b')",
                                       "('[' .. string.rep('%d', $n) .. ']')"};

static const char *const TABLES[] = {"t",
                                     "{}",
                                     "{$a}",
                                     "{[$k] = $e}",
                                     "{err = $q}",
                                     "{ok = $q}",
                                     "{map = $t}",
                                     "{set = $t}",
                                     "{double = $n}",
                                     "{big_number = $q}",
                                     "{verbatim_string = {format = $q, string = $q}}",
                                     "_G",
                                     "fill($n, function(i, ...) return $e end)",
                                     "fill(300, similar)",
                                     "fill($n, similar)",
                                     "setmetatable({}, {$o = $f})"};

/* The last two rules collide in every table, and only in a table of 2^16 entries. */
static const char *const KEYS[] = {"i",
                                   "-i",
                                   "2^i",
                                   "similar(i)",
                                   "{}",
                                   "$e",
                                   "halves(2^30 - i, 2^30 + i)",
                                   "halves(i * 65535 % 2^32, 2^30)"};

static const char *const COMMANDS[] = {"'get', $q",
                                       "'set', $q, $q",
                                       "'incr', 'n'",
                                       "'rpush', 'l', unpack($t)",
                                       "'lrange', 'l', 0, -1",
                                       "'hset', 'h', $q, $q",
                                       "'hgetall', 'h'",
                                       "'zadd', 'z', $n, $q",
                                       "'zrange', 'z', 0, -1, 'withscores'",
                                       "'sadd', 's', $q",
                                       "'smembers', 's'",
                                       "'echo', $q",
                                       "'select', $n",
                                       "'set', 'k', 1, $q",
                                       "$a"};

static const char *const FUNCTIONS[] = {"type",
                                        "function(...) $s end",
                                        "function(...) return $e end",
                                        "function(...) $p end",
                                        "function() while true do end end",
                                        "$l",
                                        "$v"};

/* `library` has every function that a script can reach. */
static const char *const LIBRARY[] = {"type", "library[$b % #library + 1]"};
static const char *const ARGUMENTS[] = {"i",      "$e",     "$q",         "$q, $n",
                                        "$t, $e", "$e, $e", "$e, $e, $e", "$n, $n, $a"};
static const char *const VARIABLES[] = {"a", "b"};
static const char *const EVENTS[] = {"__index", "__newindex", "__call",     "__concat",
                                     "__lt",    "__eq",       "__tostring", "__gc"};
static const char *const GC_OPTIONS[] = {"'collect'", "'step'", "'stop'", "'setpause'",
                                         "'setstepmul'"};

#define SYMBOL(letter, rules) [(letter) - 'a'] = {(rules), ARRAY_COUNT(rules)}

/* $b is the next input byte as a number. */
static const struct {
    const char *const *rules;
    unsigned count;
} SYMBOLS[26] = {SYMBOL('s', STATEMENTS), SYMBOL('p', PROTECTED), SYMBOL('e', EXPRESSIONS),
                 SYMBOL('c', CALLS),      SYMBOL('n', NUMBERS),   SYMBOL('q', STRINGS),
                 SYMBOL('z', SOURCES),    SYMBOL('m', PATTERNS),  SYMBOL('t', TABLES),
                 SYMBOL('k', KEYS),       SYMBOL('r', COMMANDS),  SYMBOL('f', FUNCTIONS),
                 SYMBOL('l', LIBRARY),    SYMBOL('a', ARGUMENTS), SYMBOL('v', VARIABLES),
                 SYMBOL('o', EVENTS),     SYMBOL('g', GC_OPTIONS)};

static const char PROGRAM[] =
    "local a, b, t, i, library = 'a', 2, {3, 1, 2}, 1, {}\n"
    "for _, group in ipairs({_G, string, table, math, coroutine, bit, cjson, cmsgpack, struct, "
    "redis}) do "
    "for _, f in pairs(group) do if type(f) == 'function' then library[#library + 1] = f end end "
    "end\n"
    "local function fill(n, f) local t = {} for i = 1, n do t[i] = f(i) end return t end\n"
    "local function similar(i) return ('%05d'):format(i) .. ('x'):rep(251) end\n"
    "local function halves(low, high) return (struct.unpack('d', struct.pack('I4I4', low, high))) "
    "end\n"
    "$p $p $p $p $s return $e";

static void expand(const char *rule, struct bytes *input, unsigned depth, struct buf *out)
{
    for (; *rule != '\0'; rule++) {
        if (rule[0] != '$' || rule[1] < 'a' || rule[1] > 'z') {
            buf_put_u8(out, (uint8_t)*rule);
        } else if (*++rule == 'b') {
            buf_printf(out, "%u", fuzz_mode(input, 256));
        } else {
            unsigned choice = depth < DEPTH_MAX ? fuzz_mode(input, SYMBOLS[*rule - 'a'].count) : 0;
            expand(SYMBOLS[*rule - 'a'].rules[choice], input, depth + 1, out);
        }
    }
}

/* ---- Running ---- */

static uint64_t slice_ns_max; /* The CPU time of the longest slice of the current input. */

static uint64_t cpu_ns(void)
{
    struct timespec now;

    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static void on_log(void *context, enum script_log_level level, const char *text)
{
    (void)context;
    (void)level;
    ASSERT(strchr(text, '\n') == NULL);
}

static bool contains(struct bytes text, const char *part)
{
    return text.size > 0 && memmem(text.data, text.size, part, strlen(part)) != NULL;
}

/* Run a command of three words for at most `slices_max` time slices, and return its mark. */
static unsigned run(struct script_host *host, const struct bytes argv[3], unsigned slices_max)
{
    struct started *started = started_new(host, argv, 3);
    bool is_done = false;

    buf_clear(&host->output);
    for (; slices_max > 0 && !is_done && !data_has_failed(&started->context); slices_max--) {
        uint64_t start_ns = cpu_ns();
        is_done = runner_resume(started->runner);
        uint64_t slice_ns = cpu_ns() - start_ns;
        slice_ns_max = MAX(slice_ns_max, slice_ns);
    }
    struct bytes error = started->context.abort_error;
    started_free(started);
    if (is_done) {
        ASSERT(replies_count(buf_bytes(&host->output)) == 1);
        return host->output.data[0] == '-' ? MARK_ERROR : MARK_REPLY;
    }
    return contains(error, "max-time")     ? MARK_OUT_OF_TIME
           : contains(error, "max-memory") ? MARK_OUT_OF_MEMORY
                                           : MARK_ABANDONED;
}

/* Generate a program into `source`, and run it. Return the CPU time of the longest slice. */
static uint64_t try_input(struct bytes input, struct buf *source)
{
    static const uint32_t TIMES_MS[] = {1, 3, 3, 5, 5, 10, 10, 60};
    const struct scripts_io io = {.vm = {cpu_ns, script_timer_watch}, .log = on_log};
    struct script_host *host = mem_alloc(sizeof(*host));
    const struct bytes zero = BYTES_LITERAL("0");
    unsigned limits = fuzz_mode(&input, 64), form = fuzz_mode(&input, 8);
    unsigned slices_max = fuzz_mode(&input, 16) == 15 ? 2 : UINT32_MAX;

    script_host_init(host, &io);
    slice_ns_max = 0;
    host->options.script_max_time_ms = TIMES_MS[limits % 8];
    host->options.script_max_memory_bytes = (128 << 10) << limits / 8;
    host->resp = (uint8_t)(2 + form % 2);
    buf_clear(source);
    if (form < 6) {
        expand(PROGRAM, &input, 0, source);
        fuzz_mark(run(host, (struct bytes[]){BYTES_LITERAL("EVAL"), buf_bytes(source), zero},
                      slices_max));
    } else {
        /* Top-level code sees no library, so it mostly fails. */
        expand("#!lua name=l\nredis.register_function('f', function(...) ", &input, 0, source);
        expand(PROGRAM, &input, 0, source);
        expand(form == 6 ? " end)" : " end) local a, b, t, i = '', 2, {}, 1 $s", &input, 0, source);
        unsigned mark = run(
            host,
            (struct bytes[]){BYTES_LITERAL("FUNCTION"), BYTES_LITERAL("LOAD"), buf_bytes(source)},
            UINT32_MAX);
        fuzz_mark(mark != MARK_REPLY
                      ? mark
                      : run(host,
                            (struct bytes[]){BYTES_LITERAL("FCALL"), BYTES_LITERAL("f"), zero},
                            slices_max));
    }

    options_init(&host->options);
    script_host_new_view(host, NULL);
    run(host,
        (struct bytes[]){BYTES_LITERAL("EVAL"),
                         BYTES_LITERAL("return cjson.encode({{1/3, #ARGV}})"), zero},
        UINT32_MAX);
    ASSERT(contains(buf_bytes(&host->output), "[[0.33333333333333,0]]"));
    script_host_release(host);
    mem_free(host);
    return slice_ns_max;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    size_t before = mem_used();
    struct buf source;

    ASSERT(script_timer_init());
    buf_init(&source, SIZE_MAX);
    for (unsigned tries = 1; try_input((struct bytes){data, size}, &source) > SLICE_NS_MAX;
         tries++) {
        fprintf(stderr, "a time slice of this program was too long:\n%.*s\n", (int)source.size,
                (const char *)source.data);
        ASSERT(tries < TRIES_MAX);
    }
    buf_release(&source);
    ASSERT(mem_used() == before);
    return 0;
}
