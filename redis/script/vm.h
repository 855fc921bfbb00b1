/* redis/script/vm.h - one Lua interpreter that can be suspended or aborted at any point.
 *
 * Lua 5.1 cannot yield across pcall, a metamethod or a C function, so the interpreter runs on a
 * fiber. Its instructions, its allocations and the loops of its libraries are charged as work. When
 * a time slice is used up, the fiber is suspended. When a limit is exceeded, the fiber is never
 * resumed and the interpreter is freed. No Lua error is raised, so a script cannot catch the abort.
 *
 * Some steps of Lua, such as the rehash of a table with colliding keys, can take minutes without
 * calling back. The shell therefore calls vm_interrupt from a timer signal, which suspends the
 * fiber in the middle of such a step. The Lua state may then be inconsistent, so it is never
 * closed: the module keeps a list of its blocks, and frees them without running Lua or any
 * finalizer.
 *
 * Code on the fiber can be dropped inside any Lua API call and any vm_charge, so it must not hold
 * memory that only its own stack refers to. Each level of a recursion must call vm_charge, which
 * also guards the C stack. */
#pragma once

#include "base/bytes.h"
#include "base/prng.h"
#include "base/time_units.h"

struct lua_State;
struct vm;

enum { VM_SLICE_NS = 2 * NS_PER_MS };

enum vm_status {
    VM_FINISHED,      /* The task has returned. The interpreter can run another task. */
    VM_PREEMPTED,     /* The time slice is used up. */
    VM_WAITING,       /* The task has called vm_wait. */
    VM_OUT_OF_TIME,   /* After this and the following values, the interpreter can only be freed. */
    VM_OUT_OF_MEMORY, /* The heap, the C stack or a buffer would exceed the limit. */
    VM_FAILED,        /* The task has called vm_fail, or has raised an unprotected Lua error. */
};

/* The services of the shell. Each may be NULL. */
struct vm_io {
    uint64_t (*clock_ns)(void); /* Monotonic. Without it, a unit of work is 10 ns. */
    /* Called with the interpreter before each time slice, and with NULL after it. */
    void (*watch)(struct vm *vm);
};

struct vm_task {
    int (*main)(struct lua_State *lua); /* Runs on the fiber, with an empty Lua stack. */
    void *context;                      /* For vm_context. */
    uint64_t time_max_ms;
    size_t memory_max; /* Bytes by which the heap may grow, including uncollected garbage. */
    size_t input_size; /* Bytes of the arguments, which count as in vm_allow_input. */
    size_t input_max;  /* Bytes by which large inputs may raise `memory_max`. */
    uint64_t seed;     /* For vm_prng. */
};

/* -- For the owner. */

/* Create an interpreter without any library. */
struct vm *vm_new(struct vm_io io);
/* Free as much of the heap as fits in a time slice, and return true if nothing is left. The
 * interpreter can only be freed afterwards. Not from its own fiber. */
bool vm_free_some(struct vm *vm);
/* Free the interpreter, in any state. Not from its own fiber. */
void vm_free(struct vm *vm);
/* Give a task to a new or finished interpreter. The task starts in vm_resume. */
void vm_start(struct vm *vm, const struct vm_task *task);
/* Give the task back up to `time_ns` of the time that it has used. It cannot save up time. */
void vm_allow_time(struct vm *vm, uint64_t time_ns);
/* Run the task for at most about `slice_ns`, which is VM_SLICE_NS or less. */
enum vm_status vm_resume(struct vm *vm, uint64_t slice_ns);
/* Return true if the last task has finished and has left nothing that could affect the next. */
bool vm_is_reusable(const struct vm *vm);
/* Return the time in ns that the current or last task has run. */
uint64_t vm_used_ns(const struct vm *vm);
/* Return the bytes of the Lua heap, the scratch buffer and the used part of the C stack. */
size_t vm_heap_size(const struct vm *vm);
/* Return the bytes of all Lua objects, as Lua counts them. */
size_t vm_objects_size(const struct vm *vm);
/* Return the number of entries that vm_cache_put has added. */
uint32_t vm_cache_count(const struct vm *vm);

/* -- For a signal handler on the thread that is inside vm_resume. */

/* Make the task check its time at its next instruction, call or charge. If `is_in_lua`, the signal
 * has interrupted the code of the Lua library: this call then checks at once, and may never return.
 * The C library cannot be suspended, so a loop that spends its time there must call vm_charge. */
void vm_interrupt(struct vm *vm, bool is_in_lua);
/* Return the address of a function of the Lua library. */
uintptr_t vm_library_address(void);

/* -- For code on the fiber. `lua` is any thread of the interpreter. */

/* Return the context of the running task. */
void *vm_context(struct lua_State *lua);
/* Return the task's random number generator. */
struct prng *vm_prng(struct lua_State *lua);
/* Account for `work` units, each about one Lua instruction. The call may suspend or abort. */
void vm_charge(struct lua_State *lua, size_t work);
/* Make a new coroutine check the time often enough for strings of any size. */
void vm_adopt_coroutine(struct lua_State *coroutine);
/* Suspend the task with VM_WAITING. */
void vm_wait(struct lua_State *lua);
/* Suspend the task like vm_wait. `vm` is its struct vm. */
void vm_suspend(void *vm);
/* Abort the task with VM_FAILED. */
NORETURN void vm_fail(struct lua_State *lua);
/* Abort the task with VM_OUT_OF_MEMORY if a buffer of `size` bytes exceeds the memory limit. */
void vm_check_size(struct lua_State *lua, size_t size);
/* Raise the memory limit for an input of `size` bytes that the task receives, if that is large. */
void vm_allow_input(struct lua_State *lua, size_t size);
/* Return the time in ns that the task has run so far, without its suspensions. */
uint64_t vm_running_ns(struct lua_State *lua);
/* Lower the time limit to `time_ms` from now, or with 0 restore the limit of the task. */
void vm_restrict_time(struct lua_State *lua, uint64_t time_ms);
/* Note that the task has changed a setting of the interpreter, which must not be reused. */
void vm_taint(struct lua_State *lua);
/* Return an empty buffer that the interpreter owns. It is valid until Lua code runs again. */
struct buf *vm_scratch(struct lua_State *lua);
/* Extend the scratch buffer by `size` bytes and return their address. Abort at the memory limit. */
uint8_t *vm_scratch_reserve(struct lua_State *lua, size_t size);
/* Compile source text like luaL_loadbuffer: push a function and return true, or push a message and
 * return false. Bytecode is refused, because Lua 5.1 cannot verify it. */
bool vm_compile(struct lua_State *lua, struct bytes source, const char *name);
/* Push the cached value of `key` and return true, or push nothing and return false. */
bool vm_cache_get(struct lua_State *lua, const char *key);
/* Cache the value on top of the stack under `key`, and leave the value there. */
void vm_cache_put(struct lua_State *lua, const char *key);
/* Push a copy of `bytes` as a Lua string. */
void vm_push_bytes(struct lua_State *lua, struct bytes bytes);
/* Push `bytes` like vm_push_bytes. If the string is new, call `nested` after Lua has searched for
 * it and before Lua stores it, and return true. `nested` may create other strings, but not this
 * one, and must pop them. The collector must be stopped, and the Lua stack must have room. */
bool vm_push_bytes_nested(struct lua_State *lua, struct bytes bytes, void (*nested)(void *context),
                          void *context);
/* Return true if the C stack is well below its limit. */
bool vm_has_stack_room(struct lua_State *lua);
/* Return the string or number at `index` like luaL_checklstring. A NUL follows the bytes. */
struct bytes vm_check_bytes(struct lua_State *lua, int index);
