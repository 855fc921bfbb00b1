/* node/systemd/notify.h - reports the state of a node to systemd (Type=notify).
 *
 * Each report is one datagram to the socket that NOTIFY_SOCKET names, as sd_notify(3) specifies.
 * Without that variable nothing is sent. The variable stays set, because a node can execute itself
 * again. Reports never block. A lost status is sent again by the next call of systemd_report. */
#pragma once

#include "base/bytes.h"

/* The last report that was delivered. Zero is the initial state. */
struct systemd {
    char message[256];
};

/* Return whether a service manager expects reports. */
bool systemd_is_listening(void);
/* Report one line of status, unless it is unchanged. `is_ready` also ends the startup of the unit.
 * systemd has no way to undo that, so a later loss of readiness changes only the status. */
void systemd_report(struct systemd *systemd, bool is_ready, struct bytes status);
/* Report a step of the startup that can take long, such as "opening the store". */
void systemd_report_starting(const char *step);
/* Report that the process is about to exit. Not for a restart within the process, which systemd
 * would end with SIGKILL after its stop timeout. */
void systemd_report_stopping(void);
