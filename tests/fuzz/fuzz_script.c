/* tests/fuzz/fuzz_script.c - the libraries of scripts that parse untrusted bytes.
 *
 * Input: one byte selects cmsgpack, struct, patterns or cjson. For struct and patterns, a NUL
 * separates the format from the data. Each mode is a Lua function that returns whether the library
 * accepted the input, and that raises an error if a property does not hold. */
#include "redis/script/sandbox.h"
#include "redis/script/scripts.h"
#include "redis/script/vm.h"
#include "tests/fuzz/fuzz.h"

#include <lua.h>

enum { INPUT_SIZE_MAX = 4096 };

const char *const FUZZ_MARKS[] = {"msgpack_refused", "msgpack_taken",   "struct_refused",
                                  "struct_taken",    "pattern_refused", "pattern_taken",
                                  "json_refused",    "json_taken",      NULL};

static const char *const MODES[] = {
    /* A decoded value can be encoded, and a round trip does not make it longer. The first one can,
     * because it replaces deeply nested tables by nil, which turns an array into a map. */
    "local ok, _, value = pcall(cmsgpack.unpack_one, (...)) "
    "if not ok then return false end "
    "ok, value = pcall(cmsgpack.unpack, cmsgpack.pack(value)) "
    "if not ok then return true end "
    "local first = cmsgpack.pack(value) "
    "local again, copy = pcall(cmsgpack.unpack, first) "
    "assert(not again or #cmsgpack.pack(copy) <= #first) return true",
    /* Unpacking stays inside the data, and consumes the size of the format. */
    "local _, format, data = ... "
    "local values = {pcall(struct.unpack, format, data)} "
    "if not values[1] then return false end "
    "local fixed, size = pcall(struct.size, format) "
    "assert(values[#values] <= #data + 1 and (not fixed or values[#values] == size + 1)) "
    "pcall(struct.pack, format, unpack(values, 2)) return true",
    /* Replacing each match by itself changes nothing. */
    "local _, pattern, data = ... "
    "pcall(string.find, data, pattern) pcall(string.match, data, pattern, -3) "
    "local ok, copy = pcall(string.gsub, data, pattern, '%0') "
    "assert(not ok or copy == data) return ok",
    "local ok, value = pcall(cjson.decode, (...)) "
    "return ok and pcall(cjson.encode, value)",
};

static int check_input(lua_State *lua)
{
    struct bytes input = script_run_of(lua)->argv[0];
    unsigned mode = fuzz_mode(&input, ARRAY_COUNT(MODES));
    size_t head = input.size > 0 ? strnlen((const char *)input.data, input.size) : 0;

    sandbox_open(lua);
    ASSERT(vm_compile(lua, bytes_of(MODES[mode]), "=mode"));
    vm_push_bytes(lua, input);
    vm_push_bytes(lua, (struct bytes){input.data, head});
    vm_push_bytes(lua, head < input.size
                           ? (struct bytes){input.data + head + 1, input.size - head - 1}
                           : (struct bytes){0});
    lua_call(lua, 3, 1);
    fuzz_mark(2 * mode + (lua_toboolean(lua, -1) != 0));
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = {data, MIN(size, INPUT_SIZE_MAX)};
    struct script_run run = {.argv = &input, .argc = 1};
    struct vm *vm = vm_new((struct vm_io){0});
    enum vm_status status;

    vm_start(vm,
             &(struct vm_task){
                 .main = check_input, .context = &run, .time_max_ms = 4, .memory_max = 1 << 20});
    while ((status = vm_resume(vm, VM_SLICE_NS)) == VM_PREEMPTED) {
    }
    ASSERT(status != VM_FAILED);
    vm_free(vm);
    return 0;
}
