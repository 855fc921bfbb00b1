/* node/io/tls_reload.h - keeps the node's certificate current, and logs what happens to it.
 *
 * The certificate is reloaded on SIGHUP, on CONFIG SET of a tls-* option, and when its files
 * change. Without tls-cert-file, every function does nothing. */
#pragma once

#include "node/io/log.h"
#include "node/tls/certificate.h"

struct tls_reload {
    struct log *log;
    struct certificate certificate;
    char last_error[TLS_ERROR_SIZE]; /* Of the last automatic reload, which is logged once. */
    uint64_t ticks_until_warning;    /* Until the expiry is checked again. */
};

/* Load the certificate for the first time. `log` is borrowed. Return false after logging an
 * error. */
MUST_CHECK bool tls_reload_init(struct tls_reload *reload, struct log *log,
                                const struct options *options);
/* Free the certificate. */
void tls_reload_release(struct tls_reload *reload);
/* Read the current files again, and log the outcome. */
void tls_reload_now(struct tls_reload *reload);
/* Switch to other options; this is the `load` of a struct tls_loader for a struct tls_reload. */
MUST_CHECK bool tls_reload_with(void *context, const struct options_tls *options,
                                struct buf *error);
/* Reload changed files, and warn once a day if the certificate expires within two weeks. Call once
 * a second. */
void tls_reload_tick(struct tls_reload *reload);
