/* node/peer/auth.h - mutual authentication of one peer connection with the cluster's secret.
 *
 * The protocol is a challenge-response. Each side sends a HELLO with a nonce, and then a PROOF:
 *
 *     MAC(role | dialer's nonce | acceptor's nonce | own HELLO)      (node/config/secret.h)
 *
 * HELLO and REFUSED frames also carry a 64-bit MAC, the tag, so that a node reveals nothing to a
 * process without the secret. A tag can be replayed, so only the PROOF authenticates a connection.
 * node/cluster/handshake.h sends the frames. */
#pragma once

#include "node/config/secret.h"
#include "node/env/env.h"

enum {
    PEER_AUTH_NONCE_SIZE = 16,
    PEER_AUTH_KEY_SIZE = 16,
    PEER_AUTH_FRAME_SIZE_MAX = 2048, /* The largest frame accepted before authentication. */
};

struct peer_auth {
    struct node_env *env;
    bool is_dialer;
    bool hello_sent;
    enum secret secret; /* The secret that made the peer's proof; SECRET_UNKNOWN until then. */
    uint8_t nonce[PEER_AUTH_NONCE_SIZE], peer_nonce[PEER_AUTH_NONCE_SIZE];
    struct buf hello, peer_hello; /* The bodies of both HELLO frames, which the proofs cover. */
};

/* Prepare the authentication of a new connection. */
void peer_auth_init(struct peer_auth *auth, struct node_env *env, bool is_dialer);
/* Free the stored HELLO bodies. peer_auth_mask_key remains usable, and so does this function. */
void peer_auth_release(struct peer_auth *auth);
/* Draw this side's nonce, which the caller puts into its HELLO. */
void peer_auth_draw_nonce(struct peer_auth *auth);
/* Store the body of this side's HELLO and return its tag. */
uint64_t peer_auth_sign_hello(struct peer_auth *auth, struct bytes body);
/* Return whether `tag` was made for this HELLO body with an accepted secret. */
bool peer_auth_verify_hello(const struct peer_auth *auth, struct bytes body, uint64_t tag);
/* Store the body of the peer's HELLO and the nonce in it. */
void peer_auth_on_hello(struct peer_auth *auth, struct bytes body, struct bytes nonce);
/* Write this side's proof. Both HELLO frames must have been exchanged. */
void peer_auth_sign_proof(const struct peer_auth *auth, uint8_t out[SECRET_MAC_SIZE]);
/* Return whether the peer's proof of SECRET_MAC_SIZE bytes is valid. */
MUST_CHECK bool peer_auth_verify_proof(struct peer_auth *auth, struct bytes proof);
/* Return the tag of a refusal, which is bound to the peer's nonce. */
uint64_t peer_auth_sign_refusal(const struct peer_auth *auth, struct bytes reason);
/* Return whether a refusal answers this side's HELLO and was made with an accepted secret. */
bool peer_auth_verify_refusal(const struct peer_auth *auth, struct bytes reason, uint64_t tag);
/* Encrypt (`sends`) or decrypt a key in place on an authenticated connection. The pad is a MAC of
 * both nonces under the sender's secret, so each direction may carry only one distinct key. */
void peer_auth_mask_key(const struct peer_auth *auth, bool sends, uint8_t key[PEER_AUTH_KEY_SIZE]);
