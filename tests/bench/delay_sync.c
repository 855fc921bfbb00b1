/* tests/bench/delay_sync.c - runs a program whose syncs take a fixed time and reach no disk.
 *
 *     delay_sync MICROSECONDS PROGRAM [ARGUMENT...]
 *
 * A preloaded library cannot intercept the calls of a static program such as etcd. A seccomp filter
 * therefore hands fsync and fdatasync to a child process, which answers them after the delay
 * (seccomp_unotify(2)). Syncs of several threads overlap. The program keeps this process's id. */
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "base/time_units.h"

enum { CONCURRENT_SYNCS_MAX = 4 };

static int listener;
static struct timespec delay;
static pthread_mutex_t turn = PTHREAD_MUTEX_INITIALIZER; /* Only one thread wakes for a call. */

static void fail(const char *what)
{
    perror(what);
    exit(1);
}

static int install_filter(void)
{
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
    };
    struct sock_fprog program = {sizeof(rules) / sizeof(rules[0]), rules};
    /* A signal must not interrupt a sync that has begun, as it does not interrupt a real one. */
    unsigned long flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_SPEC_ALLOW |
                          SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;

    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0) {
        return -1;
    }
    return (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &program);
}

static void *answer_syncs(void *unused)
{
    for (;;) {
        struct seccomp_notif call = {0};
        pthread_mutex_lock(&turn);
        int result = ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call);
        if (result != 0 && errno != ENOENT && errno != EINTR) { /* ENOENT: the caller has left. */
            fail("delay_sync: receiving a call");
        }
        pthread_mutex_unlock(&turn);
        if (result == 0) {
            nanosleep(&delay, NULL);
            (void)ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND,
                        &(struct seccomp_notif_resp){.id = call.id});
        }
    }
    return unused;
}

static void supervise(pid_t parent)
{
    pthread_t thread;

    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent) {
        exit(1);
    }
    (void)prctl(PR_SET_TIMERSLACK, 1);
    for (int i = 1; i < CONCURRENT_SYNCS_MAX; i++) {
        if (pthread_create(&thread, NULL, answer_syncs, NULL) != 0) {
            fail("delay_sync: creating a thread");
        }
    }
    (void)answer_syncs(NULL);
}

int main(int count, char **arguments)
{
    if (count < 3) {
        (void)fputs("usage: delay_sync MICROSECONDS PROGRAM [ARGUMENT...]\n", stderr);
        return 2;
    }
    uint64_t delay_ns = strtoull(arguments[1], NULL, 10) * NS_PER_US;
    delay = (struct timespec){(time_t)(delay_ns / NS_PER_SECOND), (long)(delay_ns % NS_PER_SECOND)};
    listener = install_filter();
    if (listener < 0) {
        fail("delay_sync: installing the seccomp filter, which needs Linux 5.19");
    }
    pid_t parent = getpid(), child = fork();
    if (child < 0) {
        fail("delay_sync: fork");
    }
    if (child == 0) {
        supervise(parent);
    }
    execvp(arguments[2], arguments + 2); /* This closes the listener. */
    fail(arguments[2]);
}
