/* node/tls/context.h - OpenSSL contexts for connections that are authenticated with certificates.
 *
 * A context holds the certificates and settings from which sessions (session.h) are created. It is
 * reference counted, so a session keeps working after its context has been replaced and freed. All
 * files are in PEM format. TLS 1.2 is the oldest version that is accepted. */
#pragma once

#include "base/base.h"

struct options_tls;
struct ssl_ctx_st;

enum { TLS_ERROR_SIZE = 1024 };

struct tls_client_options {
    const char *ca_file;   /* The trusted authorities; NULL for those of the system. */
    const char *cert_file; /* The client certificate and its chain; NULL for none. */
    const char *key_file;  /* Its private key; NULL if cert_file contains the key. */
    bool trusts_own_cert;  /* Also accept a server that presents a certificate of cert_file. */
    bool is_insecure;      /* Accept any server certificate. */
};

/* Return a context for clients, or NULL with a message in `error` if a file cannot be used. */
struct ssl_ctx_st *tls_context_new_client(const struct tls_client_options *options,
                                          char error[TLS_ERROR_SIZE]);
/* Return a context for a node's listeners, or NULL with a message in `error` if a file cannot be
 * used. Clients are asked for a certificate only if there is a tls-ca-cert-file. */
struct ssl_ctx_st *tls_context_new_server(const struct options_tls *options,
                                          char error[TLS_ERROR_SIZE]);
/* Drop the caller's reference. NULL is allowed. */
void tls_context_free(struct ssl_ctx_st *context);
