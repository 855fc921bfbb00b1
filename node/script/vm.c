#include "node/script/vm.h"

#include "base/fiber.h"

#include <lauxlib.h>
#include <lua.h>

enum {
    /* Lua allows about 225 nested C calls, and the largest frame holds a luaL_Buffer of 8 KiB. The
     * rest is for the recursive libraries, for the host's commands and for sanitizers. */
    STACK_SIZE = 8 << 20,
    WORK_NS = 10,         /* The duration of a unit of work if there is no clock. */
    WORK_PER_CHECK = 512, /* Units between two readings of the clock. */
    /* Instructions between two calls of the hook. One instruction can compare or parse a whole
     * string, so the interval shrinks as the largest block grows, to cover about HOOK_BYTES. */
    HOOK_INTERVAL_MAX = 256,
    HOOK_INTERVAL_MIN = 4,
    HOOK_BYTES = 8 << 20,
    /* An interpreter above either bound is replaced, which also empties its cache. */
    HEAP_KEEP_MAX = 8 << 20,
    CACHE_COUNT_MAX = 1024,
    SCRATCH_KEEP_MAX = 64 * 1024,
    COMPILE_STEP_SIZE = 64, /* Source bytes that the parser reads between two charges. */
};

struct vm {
    lua_State *lua;
    struct fiber *fiber;
    uint64_t (*clock_ns)(void);
    struct vm_task task;
    enum vm_status status;
    struct prng prng;
    struct buf scratch;
    size_t heap_size, heap_max;
    int hook_interval;           /* For the main thread. A coroutine has HOOK_INTERVAL_MIN. */
    uint64_t work, checked_work; /* All work so far, and its value at the last check. */
    uint64_t slice_start_ns;
    uint64_t used_ns, used_max_ns; /* The duration of the task's earlier slices, and the limit. */
    uint32_t cache_count;
    bool interruptible; /* The fiber is running, outside vm_pcall_uninterrupted. */
    bool tainted;
    /* The parser has a buffer that only the fiber's stack refers to. If a task ends inside the
     * parser, vm_free makes the parser fail, so that the parser frees that buffer. */
    bool compiling, cancelling_parser;
};

static struct vm *vm_of(lua_State *lua)
{
    void *vm;

    lua_getallocf(lua, &vm);
    return vm;
}

static uint64_t now_ns(const struct vm *vm)
{
    return vm->clock_ns != NULL ? vm->clock_ns() : vm->work * WORK_NS;
}

static void suspend(struct vm *vm, enum vm_status status)
{
    vm->status = status;
    vm->interruptible = false;
    fiber_suspend(vm->fiber);
    vm->interruptible = !vm->cancelling_parser;
}

static void check_time(struct vm *vm)
{
    vm->checked_work = vm->work;
    if (vm->interruptible && now_ns(vm) - vm->slice_start_ns >= VM_SLICE_NS) {
        suspend(vm, VM_PREEMPTED);
    }
}

static void charge(struct vm *vm, size_t work)
{
    vm->work += work;
    if (vm->work - vm->checked_work >= WORK_PER_CHECK) {
        check_time(vm);
    }
}

static void on_instructions(lua_State *lua, lua_Debug *unused)
{
    struct vm *vm = vm_of(lua);

    (void)unused;
    vm->work += (uint64_t)lua_gethookcount(lua);
    check_time(vm);
}

static void set_hook_interval(struct vm *vm, size_t interval)
{
    vm->hook_interval = (int)MAX(interval, HOOK_INTERVAL_MIN);
    lua_sethook(vm->lua, on_instructions, LUA_MASKCOUNT, vm->hook_interval);
}

/* Lua is prepared for any growing allocation to fail, so its heap is consistent at that point, and
 * lua_close can free the heap of a task that was stopped there. */
static void *allocate(void *context, void *old, size_t old_size, size_t size)
{
    struct vm *vm = context;

    if (size == 0) {
        vm->heap_size -= old_size;
        mem_free(old);
        return NULL;
    }
    if (size > old_size && vm->interruptible) {
        if (size - old_size > vm->heap_max - MIN(vm->heap_size, vm->heap_max)) {
            suspend(vm, VM_OUT_OF_MEMORY);
        }
        charge(vm, 8 + size / 64);
    }
    if (size > old_size && vm->cancelling_parser) {
        return NULL;
    }
    if (old == NULL && size * (size_t)vm->hook_interval > HOOK_BYTES) {
        set_hook_interval(vm, HOOK_BYTES / size);
    }
    vm->heap_size += size - old_size;
    return mem_resize(old, size);
}

static int run_task(lua_State *lua)
{
    lua_settop(lua, 0);
    return vm_of(lua)->task.main(lua);
}

static void run_tasks(void *context)
{
    struct vm *vm = context;

    vm->interruptible = true;
    for (;;) {
        suspend(vm, lua_cpcall(vm->lua, run_task, NULL) == 0 ? VM_FINISHED : VM_FAILED);
    }
}

struct vm *vm_new(uint64_t (*clock_ns)(void))
{
    struct vm *vm = mem_alloc_zero(1, sizeof(*vm));

    vm->clock_ns = clock_ns;
    vm->status = VM_FINISHED;
    buf_init(&vm->scratch, SIZE_MAX);
    vm->lua = lua_newstate(allocate, vm);
    vm->fiber = fiber_new(STACK_SIZE, run_tasks, vm);
    set_hook_interval(vm, HOOK_INTERVAL_MAX);
    return vm;
}

void vm_free(struct vm *vm)
{
    ASSERT(!vm->interruptible);
    if (vm->compiling) {
        vm->cancelling_parser = true;
        fiber_resume(vm->fiber);
        vm->cancelling_parser = false;
    }
    lua_close(vm->lua);
    ASSERT(vm->heap_size == 0);
    fiber_free(vm->fiber);
    buf_release(&vm->scratch);
    mem_free(vm);
}

void vm_start(struct vm *vm, const struct vm_task *task)
{
    ASSERT(vm->status == VM_FINISHED);
    vm->task = *task;
    vm->status = VM_WAITING;
    vm->heap_max = vm->heap_size + task->memory_max;
    vm->used_ns = 0;
    vm->used_max_ns = task->time_max_ms * 1000000;
    prng_init(&vm->prng, task->seed);
}

enum vm_status vm_resume(struct vm *vm)
{
    ASSERT(vm->status == VM_WAITING || vm->status == VM_PREEMPTED);
    vm->slice_start_ns = now_ns(vm);
    fiber_resume(vm->fiber);
    vm->used_ns += now_ns(vm) - vm->slice_start_ns;
    if (vm->status == VM_FINISHED) {
        buf_clear_shrink(&vm->scratch, SCRATCH_KEEP_MAX);
    } else if (vm->status <= VM_WAITING && vm->used_ns > vm->used_max_ns) {
        vm->status = VM_OUT_OF_TIME;
    }
    return vm->status;
}

bool vm_is_reusable(const struct vm *vm)
{
    return vm->status == VM_FINISHED && !vm->tainted && vm->heap_size <= HEAP_KEEP_MAX &&
           vm->cache_count <= CACHE_COUNT_MAX;
}

uint64_t vm_used_ns(const struct vm *vm)
{
    return vm->used_ns;
}

size_t vm_heap_size(const struct vm *vm)
{
    return vm->heap_size;
}

uint32_t vm_cache_count(const struct vm *vm)
{
    return vm->cache_count;
}

void *vm_context(lua_State *lua)
{
    return vm_of(lua)->task.context;
}

struct prng *vm_prng(lua_State *lua)
{
    return &vm_of(lua)->prng;
}

void vm_charge(lua_State *lua, size_t work)
{
    charge(vm_of(lua), work);
}

void vm_adopt_coroutine(lua_State *coroutine)
{
    lua_sethook(coroutine, on_instructions, LUA_MASKCOUNT, HOOK_INTERVAL_MIN);
}

void vm_suspend(void *vm)
{
    ASSERT(((struct vm *)vm)->interruptible);
    suspend(vm, VM_WAITING);
}

void vm_wait(lua_State *lua)
{
    vm_suspend(vm_of(lua));
}

void vm_fail(lua_State *lua)
{
    for (;;) {
        suspend(vm_of(lua), VM_FAILED);
    }
}

void vm_check_size(lua_State *lua, size_t size)
{
    struct vm *vm = vm_of(lua);

    if (size > vm->task.memory_max) {
        suspend(vm, VM_OUT_OF_MEMORY);
    }
}

void vm_restrict_time(lua_State *lua, uint64_t time_ms)
{
    struct vm *vm = vm_of(lua);

    vm->used_max_ns = vm->task.time_max_ms * 1000000;
    if (time_ms > 0) {
        vm->used_max_ns = MIN(vm->used_max_ns, vm->used_ns + time_ms * 1000000);
    }
}

void vm_taint(lua_State *lua)
{
    vm_of(lua)->tainted = true;
}

int vm_pcall_uninterrupted(lua_State *lua, int arguments_count, int results_count)
{
    struct vm *vm = vm_of(lua);

    ASSERT(vm->interruptible);
    vm->interruptible = false;
    int status = lua_pcall(lua, arguments_count, results_count, 0);
    vm->interruptible = true;
    if (vm->heap_size > vm->heap_max) {
        suspend(vm, VM_OUT_OF_MEMORY);
    }
    check_time(vm);
    return status;
}

struct buf *vm_scratch(lua_State *lua)
{
    struct vm *vm = vm_of(lua);

    buf_clear(&vm->scratch);
    return &vm->scratch;
}

uint8_t *vm_scratch_reserve(lua_State *lua, size_t size)
{
    struct vm *vm = vm_of(lua);

    vm_check_size(lua, size);
    vm_check_size(lua, vm->scratch.size + size + 1);
    charge(vm, 1 + size / 64);
    /* The additional byte gives even an empty buffer an address. */
    uint8_t *at = buf_reserve(&vm->scratch, size + 1);
    vm->scratch.size--;
    return at;
}

static const char *read_source(lua_State *lua, void *context, size_t *size)
{
    struct reader *source = context;
    struct bytes step = reader_bytes(source, MIN(reader_left(source), COMPILE_STEP_SIZE));

    vm_charge(lua, WORK_PER_CHECK);
    *size = vm_of(lua)->cancelling_parser ? 0 : step.size;
    return (const char *)step.data;
}

bool vm_compile(lua_State *lua, struct bytes source, const char *name)
{
    struct vm *vm = vm_of(lua);
    struct reader reader = reader_of(source);

    if (source.size > 0 && source.data[0] == (uint8_t)LUA_SIGNATURE[0]) {
        lua_pushliteral(lua, "binary chunks are not allowed");
        return false;
    }
    vm->compiling = true;
    int status = lua_load(lua, read_source, &reader, name);
    vm->compiling = false;
    if (vm->cancelling_parser) {
        vm_fail(lua);
    }
    return status == 0;
}

bool vm_cache_get(lua_State *lua, const char *key)
{
    lua_getfield(lua, LUA_REGISTRYINDEX, key);
    if (lua_isnil(lua, -1)) {
        lua_pop(lua, 1);
        return false;
    }
    return true;
}

void vm_cache_put(lua_State *lua, const char *key)
{
    lua_pushvalue(lua, -1);
    lua_setfield(lua, LUA_REGISTRYINDEX, key);
    vm_of(lua)->cache_count++;
}

void vm_push_bytes(lua_State *lua, struct bytes bytes)
{
    lua_pushlstring(lua, bytes.size > 0 ? (const char *)bytes.data : "", bytes.size);
}

struct bytes vm_check_bytes(lua_State *lua, int index)
{
    size_t size;
    const char *data = luaL_checklstring(lua, index, &size);

    return (struct bytes){(const uint8_t *)data, size};
}
