#include "node/tls/session.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <pthread.h>

enum { RECORD_ALERT = 21, RECORD_HANDSHAKE = 22 }; /* Content types (RFC 8446 section 5.1). */

/* OpenSSL does not renew keys by itself, and AES-GCM is safe for 2^24.5 records under one key (RFC
 * 8446 section 5.5). A busy peer connection sends that many within an hour. */
enum { RECORDS_PER_KEY = 1 << 22 };

struct tls_session {
    SSL *ssl;
    struct bytes input; /* What OpenSSL has yet to read in the current call. */
    struct buf *output; /* Where OpenSSL writes in the current call. */
    const char *error;  /* NULL until the session fails. */
    size_t records;     /* Sent under the current key. */
    bool has_input, is_established;
};

/* --- The BIO through which OpenSSL reads `input` and writes `output` -------------------------- */

static BIO_METHOD *bio_method;

static int bio_read(BIO *bio, char *out, size_t size, size_t *done)
{
    struct tls_session *session = BIO_get_data(bio);

    BIO_clear_retry_flags(bio);
    *done = MIN(size, session->input.size);
    if (*done == 0) {
        BIO_set_retry_read(bio);
        return 0;
    }
    memcpy(out, session->input.data, *done);
    session->input.data += *done;
    session->input.size -= *done;
    return 1;
}

static int bio_write(BIO *bio, const char *data, size_t size, size_t *done)
{
    struct tls_session *session = BIO_get_data(bio);

    buf_put(session->output, data, size);
    *done = size;
    return 1;
}

static long bio_control(BIO *bio, int command, long number, void *pointer)
{
    (void)bio, (void)number, (void)pointer;
    return command == BIO_CTRL_FLUSH;
}

static void bio_method_init(void)
{
    bio_method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "ringfort");
    ASSERT(bio_method != NULL);
    BIO_meth_set_read_ex(bio_method, bio_read);
    BIO_meth_set_write_ex(bio_method, bio_write);
    BIO_meth_set_ctrl(bio_method, bio_control);
}

/* --- Sessions --------------------------------------------------------------------------------- */

static struct tls_session *session_new(SSL_CTX *context)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    struct tls_session *session = mem_alloc_zero(1, sizeof(*session));

    pthread_once(&once, bio_method_init);
    BIO *bio = BIO_new(bio_method);
    session->ssl = SSL_new(context);
    ASSERT(bio != NULL);
    ASSERT(session->ssl != NULL);
    BIO_set_data(bio, session);
    BIO_set_init(bio, 1);
    SSL_set_bio(session->ssl, bio, bio);
    SSL_set_mode(session->ssl, SSL_MODE_RELEASE_BUFFERS); /* Saves 34 kB per idle connection. */
    return session;
}

struct tls_session *tls_session_accept(SSL_CTX *context)
{
    struct tls_session *session = session_new(context);

    SSL_set_accept_state(session->ssl);
    return session;
}

struct tls_session *tls_session_connect(SSL_CTX *context, const char *server_name)
{
    struct tls_session *session = session_new(context);
    SSL *ssl = session->ssl;

    SSL_set_connect_state(ssl);
    if (server_name != NULL &&
        X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), server_name) != 1 &&
        (SSL_set1_host(ssl, server_name) != 1 || SSL_set_tlsext_host_name(ssl, server_name) != 1)) {
        session->error = "the server name is invalid";
    }
    ERR_clear_error();
    return session;
}

void tls_session_free(struct tls_session *session)
{
    if (session != NULL) {
        SSL_free(session->ssl);
        mem_free(session);
    }
}

static bool uses_secret(const SSL *ssl)
{
    return SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl)) != NULL; /* See psk.c. */
}

/* Explain the failures that an operator can correct, and use OpenSSL's text for the others. */
static const char *describe_failure(const SSL *ssl, unsigned long code)
{
    int reason = ERR_GET_LIB(code) == ERR_LIB_SSL ? ERR_GET_REASON(code) : 0;

    if (uses_secret(ssl) &&
        (reason == SSL_R_NO_SUITABLE_SIGNATURE_ALGORITHM || reason == SSL_R_NO_SHARED_CIPHER ||
         reason == SSL_R_BINDER_DOES_NOT_VERIFY || reason == SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE)) {
        return "the two sides do not have the same secret-file";
    }
    switch (reason) {
    case SSL_R_CERTIFICATE_VERIFY_FAILED:
        return X509_verify_cert_error_string(SSL_get_verify_result(ssl));
    case SSL_R_DECRYPTION_FAILED_OR_BAD_RECORD_MAC:
    case SSL_R_WRONG_VERSION_NUMBER:
        return "the data was modified or injected in transit";
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
        return "the client sent no certificate (tls-auth-clients)";
    case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED:
        return "the server requires a client certificate";
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
        return "the other side does not trust the issuer of this side's certificate";
    case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
        return "the other side reports that this side's certificate has expired";
    default:
        return ERR_reason_error_string(code) != NULL ? ERR_reason_error_string(code)
                                                     : "TLS protocol error";
    }
}

/* Classify the `result` of an OpenSSL call that made no progress. */
static enum tls_status session_status(struct tls_session *session, int result)
{
    int kind = SSL_get_error(session->ssl, result);

    if (kind == SSL_ERROR_WANT_READ) {
        return TLS_OK;
    }
    if (kind == SSL_ERROR_ZERO_RETURN && session->is_established) {
        return TLS_CLOSED;
    }
    session->error = describe_failure(session->ssl, ERR_peek_last_error());
    ERR_clear_error(); /* The queue is shared by all sessions of the thread. */
    return TLS_FAILED;
}

static enum tls_status read_records(struct tls_session *session, struct buf *plaintext)
{
    while (session->input.size > 0 || SSL_pending(session->ssl) > 0) {
        size_t size = 0;
        uint8_t *space = buf_reserve(plaintext, TLS_RECORD_SIZE);
        int result = SSL_read_ex(session->ssl, space, TLS_RECORD_SIZE, &size);
        plaintext->size -= TLS_RECORD_SIZE - size;
        if (result != 1) {
            return session_status(session, result);
        }
    }
    return TLS_OK;
}

bool tls_is_record(struct bytes first)
{
    return first.size > 0 && (first.data[0] == RECORD_HANDSHAKE || first.data[0] == RECORD_ALERT);
}

enum tls_status tls_session_receive(struct tls_session *session, struct bytes input,
                                    struct buf *plaintext, struct buf *output)
{
    if (!session->has_input && input.size > 0) {
        session->has_input = true;
        if (!tls_is_record(input)) {
            session->error = uses_secret(session->ssl)
                                 ? "the other side does not use TLS, so it has no secret-file"
                                 : "the other side does not use TLS";
        }
    }
    if (session->error != NULL) {
        return TLS_FAILED;
    }
    session->input = input;
    session->output = output;
    int result = session->is_established ? 1 : SSL_do_handshake(session->ssl);
    session->is_established = result == 1;
    enum tls_status status =
        result == 1 ? read_records(session, plaintext) : session_status(session, result);
    session->input = (struct bytes){0};
    return status;
}

bool tls_session_send(struct tls_session *session, struct bytes plaintext, struct buf *output)
{
    size_t size;

    ASSERT(session->is_established);
    session->output = output;
    session->records += plaintext.size / TLS_RECORD_SIZE + 1;
    if (session->records >= RECORDS_PER_KEY && SSL_version(session->ssl) == TLS1_3_VERSION) {
        session->records = 0;
        (void)SSL_key_update(session->ssl, SSL_KEY_UPDATE_NOT_REQUESTED);
        ERR_clear_error();
    }
    if (session->error == NULL && plaintext.size > 0 &&
        SSL_write_ex(session->ssl, plaintext.data, plaintext.size, &size) != 1) {
        session->error = describe_failure(session->ssl, ERR_peek_last_error());
        ERR_clear_error();
    }
    return session->error == NULL;
}

void tls_session_end(struct tls_session *session, struct buf *output)
{
    if (session->is_established && session->error == NULL) {
        session->output = output;
        (void)SSL_shutdown(session->ssl); /* The reply is not awaited. */
        ERR_clear_error();
    }
}

bool tls_session_is_established(const struct tls_session *session)
{
    return session->is_established;
}

bool tls_session_rejected_certificate(const struct tls_session *session)
{
    return SSL_get_verify_mode(session->ssl) != SSL_VERIFY_NONE &&
           SSL_get_verify_result(session->ssl) != X509_V_OK;
}

bool tls_session_has_input(const struct tls_session *session)
{
    return session->has_input;
}

const char *tls_session_error(const struct tls_session *session)
{
    return session->error;
}
