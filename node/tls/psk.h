/* node/tls/psk.h - protects the traffic between members with keys derived from the cluster secret.
 *
 * Connections use TLS 1.3 with an external pre-shared key and an ephemeral Diffie-Hellman exchange
 * (RFC 8446 section 2.2, psk_dhe_ke), so they need no certificates and have forward secrecy. The
 * key and its identity are MACs of the secret (config/secret.h). A dialer offers the key of
 * `secret-file`, and an acceptor also knows that of `accept-secret-file`.
 *
 * Gossip must reach a member whose connection is broken, so datagrams are encrypted one by one:
 *
 *     salt (16 random bytes) | AES-256-GCM ciphertext | tag (16 bytes)
 *
 * The key is the MAC of the salt. It is used once, so the nonce is zero. gossip/datagram.h rejects
 * replays. Every function requires options with a secret. */
#pragma once

#include "config/options.h"

struct ssl_ctx_st;

enum { PSK_DATAGRAM_OVERHEAD = 32 };

/* Return a context for both sides of peer connections; free it with tls_context_free(). `options`
 * must outlive the context and its sessions. */
struct ssl_ctx_st *psk_context_new(const struct options *options);
/* Encrypt a datagram into `out`, which has space for PSK_DATAGRAM_OVERHEAD more bytes, and return
 * the result. */
struct bytes psk_seal_datagram(const struct options *options, struct bytes plaintext, uint8_t *out);
/* Decrypt a datagram into `out`, which has space for all of `sealed`, and return the plaintext. The
 * result is empty unless the datagram was sealed with an accepted secret and is unmodified. */
struct bytes psk_open_datagram(const struct options *options, struct bytes sealed, uint8_t *out);
