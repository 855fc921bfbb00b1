/* The timer suspends an interpreter inside a step of Lua that never calls back. */
#include "node/io/script_timer.h"

#include "redis/script/vm.h"
#include "tests/lib/unit.h"

#include <lua.h>

enum { KEYS_COUNT = 1 << 15 };

/* A clock that advances by one time slice whenever it is read. */
static uint64_t fast_clock_ns(void)
{
    static uint64_t now_ns;

    return now_ns += VM_SLICE_NS;
}

/* Lua hashes a number as the sum of its halves, modulo the size of the table minus one. These keys
 * fill a table without collisions, and all collide when the last key doubles its size. That one
 * insertion takes 500 million steps. */
static int grow_table(lua_State *lua)
{
    bool *is_rehashing = vm_context(lua);

    lua_newtable(lua);
    for (uint32_t i = 0; i <= KEYS_COUNT; i++) {
        const uint32_t high = 0x40000000, low = i * (2 * KEYS_COUNT - 1) - high;
        union {
            uint64_t bits;
            double number;
        } key = {(uint64_t)high << 32 | low};
        lua_pushnumber(lua, key.number);
        lua_pushboolean(lua, true);
        *is_rehashing = i == KEYS_COUNT;
        lua_rawset(lua, -3);
    }
    return 0;
}

TEST(a_rehash_of_colliding_keys_is_suspended_and_abandoned)
{
#ifndef __SANITIZE_THREAD__
    size_t before = mem_used();
    bool is_rehashing = false;

    ck_assert(script_timer_init());
    struct vm *vm = vm_new((struct vm_io){fast_clock_ns, script_timer_watch});
    vm_start(vm, &(struct vm_task){.main = grow_table,
                                   .context = &is_rehashing,
                                   .time_max_ms = UINT32_MAX,
                                   .memory_max = 64 << 20});
    /* The allocation of the larger table accounts for one of these suspensions. */
    for (unsigned count = 0; count < 4; count += is_rehashing) {
        ck_assert_int_eq(vm_resume(vm, VM_SLICE_NS), VM_PREEMPTED);
    }
    vm_free(vm);
    ck_assert_uint_eq(mem_used(), before);
#else
    (void)fast_clock_ns;
    (void)grow_table;
#endif
}

UNIT_MAIN(a_rehash_of_colliding_keys_is_suspended_and_abandoned)
