#include "node/tls/psk.h"

#include "config/secret.h"

#include <openssl/rand.h>
#include <openssl/ssl.h>

enum { IDENTITY_SIZE = 16, SALT_SIZE = 16, TAG_SIZE = 16, NONCE_SIZE = 12 };

static_assert(SALT_SIZE + TAG_SIZE == PSK_DATAGRAM_OVERHEAD, "the header states the format");

static const char IDENTITY_LABEL[] = "tls identity";
/* OpenSSL resumes a session only if it has the same id context as the connection. */
static const uint8_t ID_CONTEXT[] = "ringfort peer";

/* --- Connections ------------------------------------------------------------------------------ */

static const struct options *options_of(const SSL *ssl)
{
    return SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl));
}

/* OpenSSL represents a pre-shared key as a session to be resumed. */
static SSL_SESSION *key_of(SSL *ssl, enum secret which)
{
    static const uint8_t AES_128_GCM_SHA256[] = {0x13, 0x01};
    SSL_SESSION *session = SSL_SESSION_new();
    uint8_t key[SECRET_MAC_SIZE];

    secret_sign(options_of(ssl), which, "tls key", (struct bytes){0}, key);
    bool is_ok = session != NULL && SSL_SESSION_set1_master_key(session, key, sizeof(key)) == 1 &&
                 SSL_SESSION_set_cipher(session, SSL_CIPHER_find(ssl, AES_128_GCM_SHA256)) == 1 &&
                 SSL_SESSION_set1_id_context(session, ID_CONTEXT, sizeof(ID_CONTEXT)) == 1 &&
                 SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION) == 1;
    ASSERT(is_ok);
    return session;
}

static int offer_key(SSL *ssl, const EVP_MD *digest, const unsigned char **identity, size_t *size,
                     SSL_SESSION **session)
{
    static thread_local uint8_t mac[SECRET_MAC_SIZE]; /* OpenSSL copies it after this call. */

    MAYBE(digest != NULL); /* The only cipher suite has the key's digest. */
    secret_sign(options_of(ssl), SECRET_OWN, IDENTITY_LABEL, (struct bytes){0}, mac);
    *identity = mac;
    *size = IDENTITY_SIZE;
    *session = key_of(ssl, SECRET_OWN);
    return 1;
}

/* Without a key the handshake fails, because the acceptor has no certificate to fall back on. */
static int find_key(SSL *ssl, const unsigned char *identity, size_t size, SSL_SESSION **session)
{
    enum secret which = size != IDENTITY_SIZE
                            ? SECRET_UNKNOWN
                            : secret_verify(options_of(ssl), IDENTITY_LABEL, (struct bytes){0},
                                            (struct bytes){identity, size});

    *session = which == SECRET_UNKNOWN ? NULL : key_of(ssl, which);
    return 1;
}

SSL_CTX *psk_context_new(const struct options *options)
{
    SSL_CTX *context = SSL_CTX_new(TLS_method());

    ASSERT(options->secret_size > 0);
    bool is_ok = context != NULL && SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) == 1 &&
                 SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256") == 1 &&
                 SSL_CTX_set_num_tickets(context, 0) == 1 &&
                 SSL_CTX_set_session_id_context(context, ID_CONTEXT, sizeof(ID_CONTEXT)) == 1 &&
                 SSL_CTX_set_app_data(context, (void *)(uintptr_t)options) == 1;
    ASSERT(is_ok);
    SSL_CTX_clear_options(context, SSL_OP_ALLOW_NO_DHE_KEX | SSL_OP_ENABLE_MIDDLEBOX_COMPAT);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    /* No authority is trusted, so an acceptor that ignores the key and presents a certificate is
     * rejected. */
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    SSL_CTX_set_psk_use_session_callback(context, offer_key);
    SSL_CTX_set_psk_find_session_callback(context, find_key);
    return context;
}

/* --- Datagrams -------------------------------------------------------------------------------- */

/* Encrypt or decrypt `in` into `out` with the key of `salt`. The caller finishes and frees the
 * result. */
static EVP_CIPHER_CTX *cipher_run(const struct options *options, enum secret which,
                                  const uint8_t *salt, bool encrypts, struct bytes in, uint8_t *out)
{
    static const uint8_t NONCE[NONCE_SIZE] = {0};
    EVP_CIPHER_CTX *cipher = EVP_CIPHER_CTX_new();
    uint8_t key[SECRET_MAC_SIZE];
    int size;

    ASSERT(options->secret_size > 0);
    secret_sign(options, which, "datagram key", (struct bytes){salt, SALT_SIZE}, key);
    bool is_ok = cipher != NULL &&
                 EVP_CipherInit_ex(cipher, EVP_aes_256_gcm(), NULL, key, NONCE, encrypts) == 1 &&
                 EVP_CipherUpdate(cipher, out, &size, in.data, (int)in.size) == 1;
    ASSERT(is_ok);
    return cipher;
}

struct bytes psk_seal_datagram(const struct options *options, struct bytes plaintext, uint8_t *out)
{
    uint8_t *tag = out + SALT_SIZE + plaintext.size;
    int size;

    bool is_ok = RAND_bytes(out, SALT_SIZE) == 1;
    EVP_CIPHER_CTX *cipher =
        cipher_run(options, SECRET_OWN, out, true /* encrypts */, plaintext, out + SALT_SIZE);
    is_ok = is_ok && EVP_CipherFinal_ex(cipher, tag, &size) == 1 &&
            EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_GET_TAG, TAG_SIZE, tag) == 1;
    ASSERT(is_ok);
    EVP_CIPHER_CTX_free(cipher);
    return (struct bytes){out, plaintext.size + PSK_DATAGRAM_OVERHEAD};
}

struct bytes psk_open_datagram(const struct options *options, struct bytes sealed, uint8_t *out)
{
    if (sealed.size <= PSK_DATAGRAM_OVERHEAD) {
        return (struct bytes){0};
    }
    const struct bytes text = {sealed.data + SALT_SIZE, sealed.size - PSK_DATAGRAM_OVERHEAD};
    enum secret last = options->accept_secret_size > 0 ? SECRET_ACCEPTED : SECRET_OWN;
    uint8_t tag[TAG_SIZE];
    bool is_authentic = false;

    memcpy(tag, text.data + text.size, TAG_SIZE);
    for (enum secret which = SECRET_OWN; which <= last && !is_authentic; which++) {
        EVP_CIPHER_CTX *cipher =
            cipher_run(options, which, sealed.data, false /* encrypts */, text, out);
        int size;
        is_authentic = EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_SET_TAG, TAG_SIZE, tag) == 1 &&
                       EVP_CipherFinal_ex(cipher, out + text.size, &size) == 1;
        EVP_CIPHER_CTX_free(cipher);
    }
    return is_authentic ? (struct bytes){out, text.size} : (struct bytes){0};
}
