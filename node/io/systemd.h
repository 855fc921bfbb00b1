/* node/io/systemd.h - reports the state of a node to systemd (Type=notify).
 *
 * Each report is one datagram to the socket that NOTIFY_SOCKET names, as sd_notify(3) specifies.
 * Without that variable nothing is sent. The variable stays set, because a node can execute itself
 * again. Reports never block. A lost status is sent again by the next call of systemd_report.
 *
 * With WatchdogSec, systemd restarts a node whose keep-alives stop. The event loop sends them, so
 * they prove that it runs. Opening or closing the store and joining a cluster can block for any
 * time, so a thread sends them during those steps.
 *
 * The service of several instances (cli/service.h) takes the place of systemd for its members. */
#pragma once

#include "base/bytes.h"

#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <sys/types.h>

enum {
    SYSTEMD_STATUS_SIZE = 160,
    SYSTEMD_KEEP_ALIVES = 4, /* Within the watchdog's timeout. */
    /* The answer to systemd_report_caught_up. A process without a handler ignores this signal. */
    SYSTEMD_HOST_CAUGHT_UP = SIGURG,
};

/* A report that a child process has sent. */
struct systemd_message {
    pid_t pid;
    bool is_ready, has_caught_up;
    char status[SYSTEMD_STATUS_SIZE]; /* Empty if the report has none. */
};

/* The last report that was delivered. Zero is the initial state. */
struct systemd {
    char message[256];
};

/* A thread that sends keep-alives. Zero is the initial state. */
struct systemd_keeper {
    pthread_t thread;
    sem_t stop;
    bool is_running;
};

/* Return whether a service manager expects reports. */
bool systemd_is_listening(void);
/* Report one line of status, unless it is unchanged. `is_ready` also ends the startup of the unit.
 * systemd has no way to undo that, so a later loss of readiness changes only the status. */
void systemd_report(struct systemd *systemd, bool is_ready, struct bytes status);
/* Report a step of the startup that can take long, such as "opening the store". */
void systemd_report_starting(const char *step);
/* Tell the service of several instances that this member has caught up. It answers with the signal
 * SYSTEMD_HOST_CAUGHT_UP once all members have. Repeat the report until then. */
void systemd_report_caught_up(void);
/* Report that the process is about to exit. Not for a restart within the process, which systemd
 * would end with SIGKILL after its stop timeout. */
void systemd_report_stopping(void);
/* Return the time between keep-alives in ms, a quarter of the watchdog's timeout. Return 0 if no
 * watchdog watches this process. */
uint64_t systemd_keep_alive_ms(void);
/* Send one keep-alive. */
void systemd_keep_alive(void);
/* Send keep-alives from a thread until systemd_keeper_stop, if there is a watchdog. */
void systemd_keeper_start(struct systemd_keeper *keeper);
/* End the thread, if it runs, and wait for it. */
void systemd_keeper_stop(struct systemd_keeper *keeper);

/* Open a socket on which this process receives the reports of its children, and write the
 * environment variable that names it. Return the descriptor, or -1 with errno set. */
int systemd_open_socket(char variable[64]);
/* Read one report from that socket without blocking. Return false if there is none. Any local
 * process can send one, so the caller must check the pid, which the kernel supplies. */
bool systemd_receive(int fd, struct systemd_message *out);
