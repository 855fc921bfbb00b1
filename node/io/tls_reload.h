/* node/io/tls_reload.h - keeps the node's certificate current, and logs what happens to it.
 *
 * The certificate is reloaded on SIGHUP, on CONFIG SET of a tls-* option, and when its files
 * change. Without tls-cert-file, every function does nothing.
 *
 * The files may be on a device that hangs, so a job in libuv's thread pool checks and reads them.
 * Only the first load and CONFIG SET, whose reply reports the outcome, read them in the caller. */
#pragma once

#include "node/io/log.h"
#include "node/tls/certificate.h"

#include <uv.h>

/* One check of the files. A worker owns it while it runs. */
struct tls_reload_job {
    uv_work_t work;
    struct certificate certificate; /* A copy, which replaces the original afterwards. */
    bool reads_files;               /* Set beforehand to read them even if they are unchanged. */
    bool is_loaded;
    char error[TLS_ERROR_SIZE];
};

struct tls_reload {
    uv_loop_t *uv;
    struct log *log;
    struct certificate certificate;
    char last_error[TLS_ERROR_SIZE]; /* Of the last automatic reload, which is logged once. */
    uint64_t ticks_until_warning;    /* Until the expiry is checked again. */
    bool is_requested;               /* The next job must read the files. */
    bool is_running;
    bool is_job_obsolete; /* CONFIG SET has replaced the certificate since the job began. */
    struct tls_reload_job job;
};

/* Load the certificate for the first time. `uv` and `log` are borrowed. Return false after logging
 * an error. */
MUST_CHECK bool tls_reload_init(struct tls_reload *reload, uv_loop_t *uv, struct log *log,
                                const struct options *options);
/* Free the certificate. The loop must have run until it had no work. */
void tls_reload_release(struct tls_reload *reload);
/* Start to read the current files again, and later log the outcome. */
void tls_reload_now(struct tls_reload *reload);
/* Switch to other options; this is the `load` of a struct tls_loader for a struct tls_reload. */
MUST_CHECK bool tls_reload_with(void *context, const struct options_tls *options, bool is_trial,
                                struct buf *error);
/* Reload changed files, and warn once a day if the certificate expires within two weeks. Call once
 * a second. */
void tls_reload_tick(struct tls_reload *reload);
