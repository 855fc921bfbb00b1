/* node/tls/certificate.h - the certificate that a node presents to clients, and its reloading.
 *
 * The module owns the context for new client connections. A reload builds a whole new context and
 * replaces the old one only if every file is usable, so a bad certificate changes nothing. Open
 * connections keep the context with which they began. */
#pragma once

#include "config/options.h"
#include "node/tls/context.h"

/* A zeroed struct has no certificate. */
struct certificate {
    struct ssl_ctx_st *context; /* NULL without TLS. */
    struct options_tls options; /* Those of `context`. */
    uint64_t loaded_version;    /* Of the files, when they were last read. */
    uint64_t polled_version;    /* Of the files, at the last certificate_is_due(). */
    uint64_t expiry_ms;
    unsigned polls_until_retry; /* After a failed reload; otherwise 0. */
};

/* Load the files of `options`, which must name a certificate. Return false, keeping the current
 * context, with a message in `error` if a file is unusable, or if a reload finds a certificate
 * outside its period of validity. The first load accepts such a certificate, because the node must
 * still serve its peers. */
MUST_CHECK bool certificate_load(struct certificate *certificate, const struct options_tls *options,
                                 char error[TLS_ERROR_SIZE]);
/* Return a copy of a loaded certificate, which another thread may use. The caller releases it. */
struct certificate certificate_copy(const struct certificate *certificate);
/* Free the context. */
void certificate_release(struct certificate *certificate);
/* Return whether the files should be loaded again. Call once a second. A change counts once the
 * files have been the same for two calls, so that a certificate and its key are replaced together.
 * A failed reload is due again after ten calls. */
bool certificate_is_due(struct certificate *certificate);
/* Return the seconds until the loaded certificate expires, which are negative after that. */
int64_t certificate_seconds_left(const struct certificate *certificate);
/* Return the time in Unix ms from which clients cannot connect, or 0 without a certificate. That is
 * when the certificate or one of its chain expires, or the last of the trusted authorities. */
uint64_t certificate_expiry_ms(const struct certificate *certificate);
/* Describe the loaded certificate, such as "/CN=db1 expires at 2027-01-31 12:00:00 UTC". Return
 * whether it is within its period of validity. */
bool certificate_describe(const struct certificate *certificate, char out[TLS_ERROR_SIZE]);
