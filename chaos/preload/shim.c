/* chaos/preload/shim.c - an LD_PRELOAD library that records disk operations and injects faults.
 *
 * Every call that changes a file below CRASH_ROOT is appended to the journal (shim.h), from which
 * powercut.py reconstructs the directory after a power failure. The k-th call of a class can be
 * made to fail. The shim issues raw system calls, so it does not depend on other preloaded
 * libraries or sanitizers.
 *
 * One lock covers each operation and its journal record, so the journal has the kernel's order. The
 * lock is released during a sync, which does not block other threads in production either.
 *
 * The shim does not see writes through stdio (RocksDB's LOG file) or mmap. The scripts detect
 * omissions by comparing the replayed journal with the real directory. */
#include "chaos/preload/shim_state.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

struct shim shim = {.lock = PTHREAD_MUTEX_INITIALIZER, .journal = -1};

void shim_die(const char *words)
{
    ssize_t written = syscall(SYS_write, 2, words, strlen(words));
    (void)written;
    syscall(SYS_exit_group, 99);
    __builtin_unreachable();
}

__attribute__((constructor)) static void shim_start(void)
{
    const char *path = getenv("CRASH_CONTROL");
    shim.root = getenv("CRASH_ROOT");
    if (path == NULL || shim.root == NULL || getenv("CRASH_JOURNAL") == NULL) {
        shim_die("crash shim: CRASH_ROOT, CRASH_JOURNAL and CRASH_CONTROL must be set\n");
    }
    shim.root_size = strlen(shim.root);
    int fd = (int)syscall(SYS_openat, AT_FDCWD, path, O_RDWR | O_CLOEXEC);
    if (fd < 0) {
        shim_die("crash shim: CRASH_CONTROL cannot be opened\n");
    }
    shim.control = mmap(NULL, sizeof(*shim.control), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (shim.control == MAP_FAILED) {
        shim_die("crash shim: CRASH_CONTROL cannot be mapped\n");
    }
    syscall(SYS_close, fd);
    shim.journal = (int)syscall(SYS_openat, AT_FDCWD, getenv("CRASH_JOURNAL"),
                                O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
    if (shim.journal < 0) {
        shim_die("crash shim: CRASH_JOURNAL cannot be opened\n");
    }
    shim.syncs = (uint64_t)getpid() << 32;
}

void shim_enter(void)
{
    pthread_mutex_lock(&shim.lock);
    __atomic_store_n(&shim.control->is_inside, 1, __ATOMIC_SEQ_CST);
    while (__atomic_load_n(&shim.control->is_held, __ATOMIC_SEQ_CST) != 0) {
        __atomic_store_n(&shim.control->is_inside, 0, __ATOMIC_SEQ_CST);
        pause(); /* Wait to be killed. */
    }
}

void shim_leave(void)
{
    __atomic_store_n(&shim.control->is_inside, 0, __ATOMIC_SEQ_CST);
    pthread_mutex_unlock(&shim.lock);
}

/* --- the journal ------------------------------------------------------------------------------ */

void shim_record(enum shim_type type, uint64_t file, uint64_t at, const void *data, size_t size)
{
    struct shim_record header = {(uint32_t)type, (uint32_t)size, file, at};
    struct iovec parts[] = {{&header, sizeof(header)}, {(void *)(uintptr_t)data, size}};
    if (syscall(SYS_writev, shim.journal, parts, 2) != (ssize_t)(sizeof(header) + size)) {
        shim_die("crash shim: the journal cannot be written\n");
    }
    __atomic_add_fetch(&shim.control->journal_size, sizeof(header) + size, __ATOMIC_SEQ_CST);
}

void shim_record_paths(enum shim_type type, const char *from, const char *to)
{
    char both[2 * PATH_MAX];
    size_t size = strlen(from);
    memcpy(both, from, size + 1);
    if (to != NULL) {
        memcpy(both + size + 1, to, strlen(to));
        size += 1 + strlen(to);
    }
    shim_record(type, 0, 0, both, size);
}

/* --- names ------------------------------------------------------------------------------------ */

bool shim_is_watched(int at, const char *given, char path[PATH_MAX])
{
    char text[2 * PATH_MAX] = "";
    if (shim.journal < 0 || given == NULL) {
        return false; /* The program is still being loaded. */
    }
    if (given[0] != '/') {
        char link[64];
        snprintf(link, sizeof(link), at == AT_FDCWD ? "/proc/self/cwd" : "/proc/self/fd/%d", at);
        ssize_t size = syscall(SYS_readlinkat, AT_FDCWD, link, text, PATH_MAX - 1);
        text[size < 0 ? 0 : size] = '\0';
    }
    snprintf(text + strlen(text), PATH_MAX, "/%s", given);
    size_t used = 0;
    for (size_t i = 0; text[i] != '\0' && used + 1 < PATH_MAX; i++) {
        if (text[i] != '/' || (text[i + 1] != '/' && text[i + 1] != '\0')) {
            path[used++] = text[i];
        }
    }
    path[used] = '\0';
    return strncmp(path, shim.root, shim.root_size) == 0 &&
           (path[shim.root_size] == '/' || path[shim.root_size] == '\0');
}

void shim_fd_path(int fd, char path[PATH_MAX])
{
    char link[64];
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    ssize_t size = syscall(SYS_readlinkat, AT_FDCWD, link, path, PATH_MAX - 1);
    path[size < 0 ? 0 : size] = '\0';
}

/* --- faults ----------------------------------------------------------------------------------- */

static void injected(const char *call, int fd, const char *path)
{
    char name[PATH_MAX];
    if (path == NULL) {
        shim_fd_path(fd, name);
        path = name;
    }
    char words[PATH_MAX + 32];
    int size = snprintf(words, sizeof(words), "%s %s", call, path);
    if (shim.control->injected == 0) {
        shim.control->injected_at = shim.control->journal_size;
        snprintf(shim.control->injected_words, sizeof(shim.control->injected_words), "%.*s",
                 (int)sizeof(shim.control->injected_words) - 1, words);
        (void)prctl(PR_GET_NAME, shim.control->injected_thread);
    }
    shim_record(SHIM_INJECTED, 0, shim.control->fault_call, words, (size_t)size);
    __atomic_add_fetch(&shim.control->injected, 1, __ATOMIC_SEQ_CST);
}

static bool is_counted_thread(void)
{
    char name[16] = "";
    return shim.control->only_thread[0] == '\0' ||
           (prctl(PR_GET_NAME, name) == 0 && strcmp(name, shim.control->only_thread) == 0);
}

enum shim_verdict shim_judge(enum shim_class class, const char *call, int fd, const char *path)
{
    if (shim.control->armed == 0 || !is_counted_thread()) {
        return SHIM_GO_ON;
    }
    uint64_t number = ++shim.control->calls[class];
    if (shim.is_full && class != SHIM_CLASS_SYNC && strcmp(call, "unlink") != 0 &&
        strcmp(call, "ftruncate") != 0 && strcmp(call, "open to read") != 0) {
        injected(call, fd, path);
        errno = ENOSPC;
        return SHIM_FAIL;
    }
    if (shim.control->fault_call == 0 || shim.control->fault_class != class ||
        (number != shim.control->fault_call &&
         (shim.control->fault != SHIM_FAULT_STAYS || number < shim.control->fault_call))) {
        return SHIM_GO_ON;
    }
    injected(call, fd, path);
    if (shim.control->fault == SHIM_FAULT_CUT) {
        (void)kill(getpid(), SIGKILL);
    }
    shim.is_full = shim.control->fault == SHIM_FAULT_FULL;
    if (shim.control->fault == SHIM_FAULT_SHORT || shim.is_full) {
        return SHIM_HALVE;
    }
    errno = (int)shim.control->error;
    return SHIM_FAIL;
}

bool shim_is_refused(enum shim_class class, const char *call, int fd, const char *path)
{
    enum shim_verdict verdict = shim_judge(class, call, fd, path);
    if (verdict == SHIM_HALVE && shim.is_full) {
        errno = ENOSPC;
        return true;
    }
    return verdict == SHIM_FAIL;
}
