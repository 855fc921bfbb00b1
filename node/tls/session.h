/* node/tls/session.h - one TLS connection, as a filter between plaintext and ciphertext.
 *
 * A session never touches a socket and never blocks. The caller passes in what it has read, and
 * writes out what the session appends to `output`, in order. Between calls, a session holds at most
 * one incomplete record and no plaintext, so the readiness of the socket alone tells whether there
 * is input. Every buffer passed in must be able to grow without limit. */
#pragma once

#include "base/bytes.h"

struct ssl_ctx_st;
struct tls_session;

enum { TLS_RECORD_SIZE = 16 * 1024 }; /* The most plaintext in one record. */

enum tls_status {
    TLS_OK,
    TLS_CLOSED, /* The other side has ended its half of the connection. */
    TLS_FAILED, /* The session is unusable; see tls_session_error(). */
};

/* Return the server side of a new connection. The session takes a reference to `context`. */
struct tls_session *tls_session_accept(struct ssl_ctx_st *context);
/* Return the client side of a new connection. Unless `server_name` is NULL, the server's
 * certificate must be valid for that host name or IP address. The handshake begins with the first
 * tls_session_receive(), whose input may be empty. */
struct tls_session *tls_session_connect(struct ssl_ctx_st *context, const char *server_name);
/* Return whether the first bytes of a connection look like a TLS record. */
bool tls_is_record(struct bytes first);
/* Free the session. NULL is allowed. */
void tls_session_free(struct tls_session *session);
/* Consume all of `input`. Append the data of complete records to `plaintext`, and handshake
 * messages and alerts to `output`. Both may have grown whatever the result is. */
MUST_CHECK enum tls_status tls_session_receive(struct tls_session *session, struct bytes input,
                                               struct buf *plaintext, struct buf *output);
/* Encrypt `plaintext` and append the records to `output`. The session must be established. Return
 * false if it has failed. */
MUST_CHECK bool tls_session_send(struct tls_session *session, struct bytes plaintext,
                                 struct buf *output);
/* Append the alert that ends this side's half of an established connection. */
void tls_session_end(struct tls_session *session, struct buf *output);
/* Return whether the handshake has been completed. */
bool tls_session_is_established(const struct tls_session *session);
/* Return whether this side has rejected the other side's certificate. */
bool tls_session_rejected_certificate(const struct tls_session *session);
/* Return whether the other side has sent anything. */
bool tls_session_has_input(const struct tls_session *session);
/* Return why the session has failed, or NULL if it has not. The text is static. */
const char *tls_session_error(const struct tls_session *session);
