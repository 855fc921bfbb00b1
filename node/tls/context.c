#include "node/tls/context.h"

#include "config/options.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { TICKET_LIFETIME_S = 300 };

/* Write "WHAT PATH PROBLEM" to `error`, and return false. */
static bool fail(char error[TLS_ERROR_SIZE], const char *what, const char *path,
                 const char *problem)
{
    snprintf(error, TLS_ERROR_SIZE, "%s %s %s", what, path, problem);
    ERR_clear_error();
    return false;
}

/* OpenSSL would block on a FIFO, and its errors do not tell a missing file from a malformed one. */
static bool check_readable(const char *what, const char *path, char error[TLS_ERROR_SIZE])
{
    struct stat status;
    char problem[128];

    if (stat(path, &status) != 0 || access(path, R_OK) != 0) {
        snprintf(problem, sizeof(problem), "cannot be read: %s", strerror(errno));
        return fail(error, what, path, problem);
    }
    return S_ISREG(status.st_mode) || fail(error, what, path, "is not a regular file");
}

/* Without this callback, OpenSSL would prompt on the terminal. */
static int refuse_passphrase(char *out, int size, int is_writing, void *context)
{
    (void)out, (void)size, (void)is_writing, (void)context;
    return -1;
}

static SSL_CTX *context_new(const SSL_METHOD *method)
{
    SSL_CTX *context = SSL_CTX_new(method);

    ASSERT(context != NULL);
    SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
    SSL_CTX_set_default_passwd_cb(context, refuse_passphrase);
    return context;
}

/* A file, and the name by which errors refer to it. */
struct file {
    const char *what, *path;
};

static bool load_identity(SSL_CTX *context, struct file cert, struct file key,
                          char error[TLS_ERROR_SIZE])
{
    if (!check_readable(cert.what, cert.path, error) ||
        !check_readable(key.what, key.path, error)) {
        return false;
    }
    /* The key comes first: OpenSSL then drops it if the certificate does not match. */
    if (SSL_CTX_use_PrivateKey_file(context, key.path, SSL_FILETYPE_PEM) != 1) {
        return fail(error, key.what, key.path, "holds no unencrypted private key in PEM format");
    }
    if (SSL_CTX_use_certificate_chain_file(context, cert.path) != 1) {
        int reason = ERR_GET_REASON(ERR_peek_last_error());
        bool is_weak = reason == SSL_R_EE_KEY_TOO_SMALL || reason == SSL_R_CA_KEY_TOO_SMALL ||
                       reason == SSL_R_CA_MD_TOO_WEAK;
        return fail(error, cert.what, cert.path,
                    is_weak ? "uses a key or a signature that is too weak"
                            : "holds no certificate in PEM format");
    }
    return SSL_CTX_check_private_key(context) == 1 ||
           fail(error, key.what, key.path, "does not match the certificate");
}

static bool load_authorities(SSL_CTX *context, struct file ca, char error[TLS_ERROR_SIZE])
{
    return check_readable(ca.what, ca.path, error) &&
           (SSL_CTX_load_verify_file(context, ca.path) == 1 ||
            fail(error, ca.what, ca.path, "holds no certificate in PEM format"));
}

/* The portable archive has Debian's OpenSSL, whose directory of authorities other systems lack. A
 * system may also have no authorities at all. */
static void load_system_authorities(SSL_CTX *context)
{
    static const char *const BUNDLES[] = {
        "/etc/ssl/certs/ca-certificates.crt", /* Arch and Gentoo */
        "/etc/pki/tls/certs/ca-bundle.crt",   /* RHEL and Amazon Linux */
        "/etc/ssl/ca-bundle.pem",             /* SUSE */
    };
    bool is_found = getenv(X509_get_default_cert_file_env()) != NULL ||
                    getenv(X509_get_default_cert_dir_env()) != NULL ||
                    access(X509_get_default_cert_dir(), F_OK) == 0;

    (void)SSL_CTX_set_default_verify_paths(context);
    for (size_t i = 0; i < ARRAY_COUNT(BUNDLES) && !is_found; i++) {
        is_found = SSL_CTX_load_verify_file(context, BUNDLES[i]) == 1;
    }
    ERR_clear_error();
}

SSL_CTX *tls_context_new_client(const struct tls_client_options *options,
                                char error[TLS_ERROR_SIZE])
{
    SSL_CTX *context = context_new(TLS_client_method());
    const struct file ca = {"the CA file", options->ca_file};
    const struct file cert = {"the certificate file", options->cert_file};
    const struct file key = {"the key file",
                             options->key_file != NULL ? options->key_file : options->cert_file};
    bool is_ok = cert.path == NULL || load_identity(context, cert, key, error);

    if (is_ok && !options->is_insecure) {
        SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
        if (ca.path != NULL) {
            is_ok = load_authorities(context, ca, error);
        } else {
            load_system_authorities(context);
        }
    }
    if (is_ok && options->trusts_own_cert && cert.path != NULL) {
        X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN);
        is_ok = load_authorities(context, cert, error);
    }
    if (!is_ok) {
        SSL_CTX_free(context);
        return NULL;
    }
    return context;
}

SSL_CTX *tls_context_new_server(const struct options_tls *options, char error[TLS_ERROR_SIZE])
{
    static const unsigned char NAME[] = "ringfort";
    SSL_CTX *context = context_new(TLS_server_method());
    const struct file ca = {"tls-ca-cert-file", options->ca_cert_file};

    if (!load_identity(context, (struct file){"tls-cert-file", options->cert_file},
                       (struct file){"tls-key-file", options->key_file}, error) ||
        (ca.path[0] != '\0' && !load_authorities(context, ca, error))) {
        SSL_CTX_free(context);
        return NULL;
    }
    if (ca.path[0] != '\0' && options->auth_clients != TLS_AUTH_NO) {
        int required = options->auth_clients == TLS_AUTH_YES ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0;
        SSL_CTX_set_verify(context, SSL_VERIFY_PEER | required, NULL);
    }
    /* Resumption uses only tickets, which take no memory. Their key belongs to the context, so a
     * reload invalidates them. */
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_session_id_context(context, NAME, sizeof(NAME));
    SSL_CTX_set_num_tickets(context, 1);
    SSL_CTX_set_timeout(context, TICKET_LIFETIME_S);
    return context;
}

void tls_context_free(SSL_CTX *context)
{
    SSL_CTX_free(context);
}
