#include "redis/script/vm.h"

#include "base/fiber.h"
#include "base/list.h"
#include "base/time_units.h"

#include <lauxlib.h>
#include <lua.h>

enum {
    /* The C stack may take half of the memory limit, within these bounds. Lua allows about 225
     * nested C calls, and the largest frame holds a luaL_Buffer of 8 KiB. */
    STACK_LIMIT_MIN = 4 << 20,
    STACK_LIMIT_MAX = 32 << 20,
    STACK_RESERVE = 4 << 20, /* For growth between two checks, the host's commands and signals. */
    STACK_ROOM_MIN = 256 << 10,
    WORK_NS = 10,         /* The duration of a unit of work if there is no clock. */
    WORK_PER_CHECK = 512, /* Units between two readings of the clock. */
    /* Instructions between two calls of the hook. One instruction can compare or parse a whole
     * string, and vm_interrupt can shorten the interval only for the main thread. */
    HOOK_INTERVAL = 256,
    HOOK_INTERVAL_COROUTINE = 4,
    /* One instruction can also call hundreds of C functions as metamethods. */
    HOOK_MASK_URGENT = LUA_MASKCOUNT | LUA_MASKCALL,
    /* An interpreter above either bound is replaced, which also empties its cache. */
    HEAP_KEEP_MAX = 8 << 20,
    LARGE_INPUT_SIZE = 1 << 20,
    CACHE_COUNT_MAX = 1024,
    SCRATCH_KEEP_MAX = 64 * 1024,
    COMPILE_STEP_SIZE = 64, /* Source bytes that the parser reads between two charges. */
    FREE_STEP_COUNT = 32 * 1024,
};

struct vm {
    lua_State *lua;
    struct fiber *fiber;
    struct vm_io io;
    struct vm_task task;
    enum vm_status status;
    struct prng prng;
    struct buf scratch;
    struct list blocks; /* The Lua heap. Each block starts with its link. */
    size_t heap_size, heap_max;
    uintptr_t stack_start;
    size_t stack_peak, stack_max;
    uint64_t work;
    volatile uint64_t check_work; /* The value of `work` at which the next check is due. */
    uint64_t slice_start_ns, slice_ns;
    uint64_t used_ns, used_max_ns; /* The duration of the task's earlier slices, and the limit. */
    uint64_t allowed_ns;           /* What vm_allow_time has added to that limit. */
    uint32_t cache_count;
    volatile bool is_running; /* Control is on the fiber. */
    bool tainted;
    void (*nested)(void *context); /* If not NULL, the next allocation calls this first. */
    void *nested_context;
};

static struct vm *vm_of(lua_State *lua)
{
    void *vm;

    lua_getallocf(lua, &vm);
    return vm;
}

static uint64_t now_ns(const struct vm *vm)
{
    return vm->io.clock_ns != NULL ? vm->io.clock_ns() : vm->work * WORK_NS;
}

static size_t stack_size(const struct vm *vm)
{
    return vm->stack_start - (uintptr_t)__builtin_frame_address(0);
}

static void suspend(struct vm *vm, enum vm_status status)
{
    vm->status = status;
    vm->is_running = false;
    fiber_suspend(vm->fiber);
    vm->is_running = true;
}

/* An error handler runs on top of the frames that raised the error, so nested handlers multiply the
 * depth of any recursion. Only a limit on the whole stack bounds that product. */
static void check_limits(struct vm *vm)
{
    vm->check_work = vm->work + WORK_PER_CHECK;
    vm->stack_peak = MAX(vm->stack_peak, stack_size(vm));
    if (stack_size(vm) > vm->stack_max) {
        suspend(vm, VM_OUT_OF_MEMORY);
    }
    if (now_ns(vm) - vm->slice_start_ns >= vm->slice_ns) {
        suspend(vm, VM_PREEMPTED);
    }
}

static void charge(struct vm *vm, size_t work)
{
    vm->work += work;
    if (vm->work >= vm->check_work) {
        check_limits(vm);
    }
}

static void on_instructions(lua_State *lua, lua_Debug *unused)
{
    struct vm *vm = vm_of(lua);
    int count = lua_gethookcount(lua);

    (void)unused;
    if (count == 1) {
        lua_sethook(lua, on_instructions, LUA_MASKCOUNT, HOOK_INTERVAL);
    }
    vm->work += (uint64_t)count;
    check_limits(vm);
}

void vm_interrupt(struct vm *vm, bool is_in_lua)
{
    if (!vm->is_running) {
        return;
    }
    vm->check_work = 0;
    lua_sethook(vm->lua, on_instructions, HOOK_MASK_URGENT, 1); /* Allowed in a signal handler. */
    if (is_in_lua) {
        check_limits(vm);
    }
}

uintptr_t vm_library_address(void)
{
    return (uintptr_t)lua_newstate;
}

static void *allocate(void *context, void *old, size_t old_size, size_t size)
{
    struct vm *vm = context;
    struct list *block = old != NULL ? (struct list *)old - 1 : NULL;
    void (*nested)(void *) = vm->nested;

    if (nested != NULL) {
        vm->nested = NULL;
        nested(vm->nested_context);
    }
    if (size > old_size && vm->is_running) {
        if (size - old_size > vm->heap_max - MIN(vm->heap_size, vm->heap_max)) {
            suspend(vm, VM_OUT_OF_MEMORY);
        }
        charge(vm, 8 + size / 64);
    }
    if (block != NULL) {
        vm->heap_size -= sizeof(*block) + old_size;
        list_remove(block);
    }
    if (size == 0) {
        mem_free(block);
        return NULL;
    }
    vm->heap_size += sizeof(*block) + size;
    block = mem_resize(block, sizeof(*block) + size);
    list_push_back(&vm->blocks, block);
    return block + 1;
}

static int run_task(lua_State *lua)
{
    lua_settop(lua, 0);
    return vm_of(lua)->task.main(lua);
}

static void run_tasks(void *context)
{
    struct vm *vm = context;

    vm->stack_start = (uintptr_t)__builtin_frame_address(0);
    vm->is_running = true;
    for (;;) {
        suspend(vm, lua_cpcall(vm->lua, run_task, NULL) == 0 ? VM_FINISHED : VM_FAILED);
    }
}

struct vm *vm_new(struct vm_io io)
{
    struct vm *vm = mem_alloc_zero(1, sizeof(*vm));

    vm->io = io;
    vm->status = VM_FINISHED;
    buf_init(&vm->scratch, SIZE_MAX);
    list_init(&vm->blocks);
    vm->lua = lua_newstate(allocate, vm);
    vm->fiber = fiber_new(STACK_LIMIT_MAX + STACK_RESERVE, run_tasks, vm);
    lua_sethook(vm->lua, on_instructions, LUA_MASKCOUNT, HOOK_INTERVAL);
    return vm;
}

bool vm_free_some(struct vm *vm)
{
    ASSERT(!vm->is_running);
    vm->status = VM_FAILED;
    for (unsigned i = 0; i < FREE_STEP_COUNT && !list_empty(&vm->blocks); i++) {
        struct list *block = vm->blocks.next;
        list_remove(block);
        mem_free(block);
    }
    return list_empty(&vm->blocks);
}

void vm_free(struct vm *vm)
{
    while (!vm_free_some(vm)) {
    }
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
    vm->stack_max = MIN(MAX(task->memory_max / 2, STACK_LIMIT_MIN), STACK_LIMIT_MAX);
    vm->used_ns = vm->allowed_ns = 0;
    vm->used_max_ns = task->time_max_ms * NS_PER_MS;
    prng_init(&vm->prng, task->seed);
    vm_allow_input(vm->lua, task->input_size);
}

void vm_allow_time(struct vm *vm, uint64_t time_ns)
{
    vm->allowed_ns = MIN(vm->allowed_ns + time_ns, vm->used_ns);
}

void vm_allow_input(lua_State *lua, size_t size)
{
    struct vm *vm = vm_of(lua);

    size = size < LARGE_INPUT_SIZE ? 0 : MIN(size, vm->task.input_max);
    vm->task.input_max -= size;
    vm->task.memory_max += size;
    vm->heap_max += size;
}

static void watch(const struct vm *vm, struct vm *running)
{
    if (vm->io.watch != NULL) {
        vm->io.watch(running);
    }
}

enum vm_status vm_resume(struct vm *vm, uint64_t slice_ns)
{
    ASSERT(vm->status == VM_WAITING || vm->status == VM_PREEMPTED);
    vm->slice_start_ns = now_ns(vm);
    vm->slice_ns = slice_ns;
    watch(vm, vm);
    fiber_resume(vm->fiber);
    watch(vm, NULL);
    vm->used_ns += now_ns(vm) - vm->slice_start_ns;
    if (vm->status == VM_FINISHED) {
        buf_clear_shrink(&vm->scratch, SCRATCH_KEEP_MAX);
    } else if (vm->status <= VM_WAITING && vm->used_ns > vm->used_max_ns + vm->allowed_ns) {
        vm->status = VM_OUT_OF_TIME;
    }
    return vm->status;
}

bool vm_is_reusable(const struct vm *vm)
{
    return vm->status == VM_FINISHED && !vm->tainted && vm_heap_size(vm) <= HEAP_KEEP_MAX &&
           vm->cache_count <= CACHE_COUNT_MAX;
}

uint64_t vm_used_ns(const struct vm *vm)
{
    return vm->used_ns;
}

size_t vm_heap_size(const struct vm *vm)
{
    return vm->heap_size + vm->scratch.capacity + vm->stack_peak;
}

size_t vm_objects_size(const struct vm *vm)
{
    return (size_t)lua_gc(vm->lua, LUA_GCCOUNT, 0) * 1024 +
           (size_t)lua_gc(vm->lua, LUA_GCCOUNTB, 0);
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
    lua_sethook(coroutine, on_instructions, HOOK_MASK_URGENT, HOOK_INTERVAL_COROUTINE);
}

void vm_suspend(void *vm)
{
    ASSERT(((struct vm *)vm)->is_running);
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

uint64_t vm_running_ns(lua_State *lua)
{
    const struct vm *vm = vm_of(lua);

    return vm->used_ns + now_ns(vm) - vm->slice_start_ns;
}

void vm_restrict_time(lua_State *lua, uint64_t time_ms)
{
    struct vm *vm = vm_of(lua);

    vm->used_max_ns = vm->task.time_max_ms * NS_PER_MS;
    if (time_ms > 0) {
        vm->used_max_ns = MIN(vm->used_max_ns, vm->used_ns + time_ms * NS_PER_MS);
    }
}

void vm_taint(lua_State *lua)
{
    vm_of(lua)->tainted = true;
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

struct compilation {
    struct reader source;
    const char *name;
};

static const char *read_source(lua_State *lua, void *context, size_t *size)
{
    struct reader *source = context;
    struct bytes step = reader_bytes(source, MIN(reader_left(source), COMPILE_STEP_SIZE));

    vm_charge(lua, WORK_PER_CHECK);
    *size = step.size;
    return (const char *)step.data;
}

static int run_parser(lua_State *lua)
{
    struct compilation *compilation = lua_touserdata(lua, 1);

    (void)lua_load(lua, read_source, &compilation->source, compilation->name);
    return 1;
}

bool vm_compile(lua_State *lua, struct bytes source, const char *name)
{
    struct compilation compilation = {reader_of(source), name};

    if (source.size > 0 && source.data[0] == (uint8_t)LUA_SIGNATURE[0]) {
        lua_pushliteral(lua, "binary chunks are not allowed");
        return false;
    }
    /* The parser raises some errors, such as "too many local variables", through the current error
     * handler. A protected call without a handler keeps the code of scripts out of the parser. */
    lua_pushcfunction(lua, run_parser);
    lua_pushlightuserdata(lua, &compilation);
    return lua_pcall(lua, 1, 1, 0) == 0 && lua_isfunction(lua, -1);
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

bool vm_push_bytes_nested(lua_State *lua, struct bytes bytes, void (*nested)(void *context),
                          void *context)
{
    struct vm *vm = vm_of(lua);

    vm->nested = nested;
    vm->nested_context = context;
    vm_push_bytes(lua, bytes);
    bool is_new = vm->nested == NULL;
    vm->nested = NULL;
    return is_new;
}

bool vm_has_stack_room(lua_State *lua)
{
    const struct vm *vm = vm_of(lua);

    return stack_size(vm) + STACK_ROOM_MIN < vm->stack_max;
}

struct bytes vm_check_bytes(lua_State *lua, int index)
{
    size_t size;
    const char *data = luaL_checklstring(lua, index, &size);

    return (struct bytes){(const uint8_t *)data, size};
}
