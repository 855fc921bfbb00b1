/* Compares the pattern functions with those of the Lua library, on random patterns and subjects. */
#include "redis/script/lib_pattern.h"

#include "redis/script/vm.h"
#include "tests/lib/unit.h"

#include <lauxlib.h>
#include <lua.h>
#include <lualib.h>

static const char COMPARISON[] =
    "local ours = ... "
    "local ITEMS = {'a', 'b', '.', '*', '+', '-', '?', '(', ')', '()', '(a*)', '(.)', '^', '$', "
    "  '%a', '%S', '%z', '%1', '%2', '%b()', '%f[a]', '[a-c]', '[^a]', '[]]', '[%d-]', '[', '%'} "
    "local LETTERS = {'a', 'a', 'b', '(', ')', ' ', '1', ']', '-', '\\0'} "
    "local state = 1 "
    "local function below(n) state = state * 48271 % 2147483647 return state % n end "
    "local function text(parts, n) "
    "  local s = '' for _ = 1, below(n) do s = s .. parts[1 + below(#parts)] end return s end "
    "local function show(...) "
    "  local s = '' for i = 1, select('#', ...) do s = s .. '|' .. tostring((select(i, ...))) end "
    "  return s end "
    "local function all(gmatch, s, p) "
    "  local r = '' for a, b in gmatch(s, p) do r = r .. show(a, b) end return r end "
    "local function results(lib, s, p, at) return show(pcall(lib.find, s, p, at)) .. "
    "  show(pcall(lib.find, s, p, at, true)) .. show(pcall(lib.match, s, p, at)) .. "
    "  show(pcall(lib.gsub, s, p, '<%1%0%%>')) .. show(pcall(lib.gsub, s, p, show, at)) .. "
    "  show(pcall(lib.gsub, s, p, {a = 'x', b = false})) .. show(pcall(all, lib.gmatch, s, p)) end "
    "for _ = 1, 10000 do "
    "  local s, p, at = text(LETTERS, 9), text(ITEMS, 6), below(14) - 4 "
    "  local expected, actual = results(string, s, p, at), results(ours, s, p, at) "
    "  if expected ~= actual then "
    "    error(('%q %q %d: %q, not %q'):format(s, p, at, actual, expected)) end "
    "end";

static int compare(lua_State *lua)
{
    luaL_openlibs(lua);
    ck_assert(vm_compile(lua, bytes_of(COMPARISON), "=comparison"));
    lua_newtable(lua);
    lib_pattern_register(lua);
    if (lua_pcall(lua, 1, 0, 0) != 0) {
        ck_abort_msg("%s", lua_tostring(lua, -1));
    }
    return 0;
}

TEST(results_and_errors_equal_those_of_the_lua_library)
{
    struct vm *vm = vm_new((struct vm_io){0});
    enum vm_status status;

    vm_start(vm, &(struct vm_task){.main = compare, .time_max_ms = 60000, .memory_max = 1 << 24});
    while ((status = vm_resume(vm, VM_SLICE_NS)) == VM_PREEMPTED) {
    }
    ck_assert_int_eq(status, VM_FINISHED);
    vm_free(vm);
}

UNIT_MAIN(results_and_errors_equal_those_of_the_lua_library)
