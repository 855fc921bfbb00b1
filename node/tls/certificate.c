#include "node/tls/certificate.h"

#include "base/hash.h"

#include <openssl/ssl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>

enum { RETRY_POLLS = 10, DESCRIPTION_SIZE = 384 };

/* Return a number that changes when one of the files is written or replaced. stat(2) follows
 * symbolic links, through which Kubernetes and certbot publish new files. */
static uint64_t files_version(const struct options_tls *options)
{
    const char *const paths[] = {options->cert_file, options->key_file, options->ca_cert_file};
    uint64_t facts[ARRAY_COUNT(paths)][4] = {{0}};

    for (size_t i = 0; i < ARRAY_COUNT(paths); i++) {
        struct stat status;
        if (stat(paths[i], &status) == 0) {
            facts[i][0] = status.st_ino;
            facts[i][1] = (uint64_t)status.st_size;
            facts[i][2] = (uint64_t)status.st_ctim.tv_sec;
            facts[i][3] = (uint64_t)status.st_ctim.tv_nsec;
        }
    }
    return hash_xxh3((struct bytes){(const uint8_t *)facts, sizeof(facts)});
}

static int64_t seconds_until(const ASN1_TIME *time)
{
    int days = 0, seconds = 0;

    (void)ASN1_TIME_diff(&days, &seconds, NULL /* now */, time); /* A malformed time is now. */
    return (int64_t)days * 86400 + seconds;
}

static bool describe(const SSL_CTX *context, char out[DESCRIPTION_SIZE])
{
    const X509 *x509 = SSL_CTX_get0_certificate(context);
    bool is_early = seconds_until(X509_get0_notBefore(x509)) > 0;
    bool is_expired = seconds_until(X509_get0_notAfter(x509)) < 0;
    char subject[256], date[32] = "?";
    struct tm time;

    (void)X509_NAME_oneline(X509_get_subject_name(x509), subject, sizeof(subject));
    if (ASN1_TIME_to_tm(is_early ? X509_get0_notBefore(x509) : X509_get0_notAfter(x509), &time)) {
        (void)strftime(date, sizeof(date), "%Y-%m-%d %H:%M:%S", &time);
    }
    snprintf(out, DESCRIPTION_SIZE, "%s %s %s UTC", subject,
             is_early     ? "is not valid before"
             : is_expired ? "has expired at"
                          : "expires at",
             date);
    return !is_early && !is_expired;
}

static int64_t expiry_s(const X509 *x509)
{
    struct tm time;

    return ASN1_TIME_to_tm(X509_get0_notAfter(x509), &time) ? (int64_t)timegm(&time) : 0;
}

/* An expired authority beside a newer one is normal while authorities are replaced. */
static uint64_t first_expiry_ms(SSL_CTX *context)
{
    STACK_OF(X509_OBJECT) *trusted = X509_STORE_get0_objects(SSL_CTX_get_cert_store(context));
    int64_t first_s = expiry_s(SSL_CTX_get0_certificate(context)), authority_s = INT64_MIN;
    STACK_OF(X509) *chain = NULL;

    (void)SSL_CTX_get0_chain_certs(context, &chain);
    for (int i = 0; i < sk_X509_num(chain); i++) {
        first_s = MIN(first_s, expiry_s(sk_X509_value(chain, i)));
    }
    for (int i = 0; i < sk_X509_OBJECT_num(trusted); i++) {
        const X509 *authority = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(trusted, i));
        if (authority != NULL) {
            authority_s = MAX(authority_s, expiry_s(authority));
        }
    }
    if (authority_s != INT64_MIN) {
        first_s = MIN(first_s, authority_s);
    }
    return (uint64_t)MAX(first_s, (int64_t)1) * 1000;
}

bool certificate_load(struct certificate *certificate, const struct options_tls *options,
                      char error[TLS_ERROR_SIZE])
{
    uint64_t version = files_version(options); /* A change during the load is seen later. */
    SSL_CTX *context = tls_context_new_server(options, error);
    char description[DESCRIPTION_SIZE];

    if (context != NULL && certificate->context != NULL && !describe(context, description)) {
        snprintf(error, TLS_ERROR_SIZE, "tls-cert-file %s: the certificate %s", options->cert_file,
                 description);
        tls_context_free(context);
        context = NULL;
    }
    if (context == NULL) {
        if (version == files_version(&certificate->options)) { /* The current files have failed. */
            certificate->loaded_version = version;
            certificate->polls_until_retry = RETRY_POLLS;
        }
        return false;
    }
    tls_context_free(certificate->context);
    *certificate =
        (struct certificate){context, *options, version, version, first_expiry_ms(context), 0};
    return true;
}

struct certificate certificate_copy(const struct certificate *certificate)
{
    int result = SSL_CTX_up_ref(certificate->context);

    ASSERT(result == 1);
    return *certificate;
}

void certificate_release(struct certificate *certificate)
{
    tls_context_free(certificate->context);
    certificate->context = NULL;
}

bool certificate_is_due(struct certificate *certificate)
{
    uint64_t version = files_version(&certificate->options);
    bool is_stable = version == certificate->polled_version;

    certificate->polled_version = version;
    if (version != certificate->loaded_version) {
        return is_stable;
    }
    return certificate->polls_until_retry > 0 && --certificate->polls_until_retry == 0;
}

int64_t certificate_seconds_left(const struct certificate *certificate)
{
    return seconds_until(X509_get0_notAfter(SSL_CTX_get0_certificate(certificate->context)));
}

uint64_t certificate_expiry_ms(const struct certificate *certificate)
{
    return certificate->expiry_ms;
}

bool certificate_describe(const struct certificate *certificate, char out[TLS_ERROR_SIZE])
{
    return describe(certificate->context, out);
}
