#include "config/tls_options.h"

#include "config/options.h"

enum err tls_options_check(const struct options *options, struct buf *error)
{
    const struct options_tls *tls = &options->tls;
    bool has_cert = tls->cert_file[0] != '\0', has_key = tls->key_file[0] != '\0';
    bool has_ca = tls->ca_cert_file[0] != '\0';
    bool verifies = has_cert && options->has_tls_auth_clients && tls->auth_clients != TLS_AUTH_NO;
    const struct {
        bool is_broken;
        const char *message;
    } rules[] = {
        {has_cert && !has_key, "tls-cert-file needs tls-key-file"},
        {has_key && !has_cert, "tls-key-file needs tls-cert-file"},
        {has_ca && !has_cert, "tls-ca-cert-file needs tls-cert-file and tls-key-file"},
        {tls->http && !has_cert, "tls-http needs tls-cert-file and tls-key-file"},
        {verifies && !has_ca, "tls-auth-clients needs tls-ca-cert-file to verify the clients"},
        {options->accept_secret_file[0] != '\0' && options->secret_file[0] == '\0',
         "accept-secret-file needs secret-file"},
    };

    for (size_t i = 0; i < ARRAY_COUNT(rules); i++) {
        if (rules[i].is_broken) {
            buf_printf(error, "%s", rules[i].message);
            return ERR_INVALID;
        }
    }
    return OK;
}
