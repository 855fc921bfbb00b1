#include "node/peer/auth.h"

#include "base/hash.h"

#include <string.h>

enum { TAG_SIZE = 8 };

_Static_assert((int)PEER_AUTH_KEY_SIZE <= (int)SECRET_MAC_SIZE, "one MAC must cover the key");

void peer_auth_init(struct peer_auth *auth, struct node_env *env, bool is_dialer)
{
    *auth = (struct peer_auth){.env = env, .is_dialer = is_dialer, .secret = SECRET_UNKNOWN};
    buf_init(&auth->hello, PEER_AUTH_FRAME_SIZE_MAX);
    buf_init(&auth->peer_hello, PEER_AUTH_FRAME_SIZE_MAX);
}

void peer_auth_release(struct peer_auth *auth)
{
    buf_release(&auth->hello);
    buf_release(&auth->peer_hello);
}

static uint64_t sign_tag(const struct peer_auth *auth, const char *label, struct bytes text)
{
    uint8_t mac[SECRET_MAC_SIZE];

    secret_sign(&auth->env->options, SECRET_OWN, label, text, mac);
    return be64_at(mac);
}

static bool verify_tag(const struct peer_auth *auth, const char *label, struct bytes text,
                       uint64_t tag)
{
    uint8_t mac[TAG_SIZE];

    be64_set(mac, tag);
    return secret_verify(&auth->env->options, label, text, (struct bytes){mac, sizeof(mac)}) !=
           SECRET_UNKNOWN;
}

/* Return `nonce` followed by `rest`, in the step arena. */
static struct bytes after_nonce(const struct peer_auth *auth, const uint8_t *nonce,
                                struct bytes rest)
{
    uint8_t *text = arena_alloc(&auth->env->step, PEER_AUTH_NONCE_SIZE + rest.size);

    memcpy(text, nonce, PEER_AUTH_NONCE_SIZE);
    if (rest.size > 0) {
        memcpy(text + PEER_AUTH_NONCE_SIZE, rest.data, rest.size);
    }
    return (struct bytes){text, PEER_AUTH_NONCE_SIZE + rest.size};
}

/* Return the dialer's nonce, the acceptor's nonce and `rest`, in the step arena. */
static struct bytes after_nonces(const struct peer_auth *auth, struct bytes rest)
{
    const uint8_t *dialer = auth->is_dialer ? auth->nonce : auth->peer_nonce;
    const uint8_t *acceptor = auth->is_dialer ? auth->peer_nonce : auth->nonce;

    ASSERT(auth->hello_sent);
    return after_nonce(auth, dialer, after_nonce(auth, acceptor, rest));
}

void peer_auth_draw_nonce(struct peer_auth *auth)
{
    struct bytes seed = {auth->env->seed, sizeof(auth->env->seed)};
    uint8_t mac[SECRET_MAC_SIZE];

    ASSERT(!auth->hello_sent);
    /* The generator's output is predictable, so the nonce is a keyed hash of that output. */
    node_env_random(auth->env, auth->nonce, sizeof(auth->nonce));
    hash_hmac_sha256(seed, (struct bytes){auth->nonce, sizeof(auth->nonce)}, mac);
    memcpy(auth->nonce, mac, sizeof(auth->nonce));
}

uint64_t peer_auth_sign_hello(struct peer_auth *auth, struct bytes body)
{
    ASSERT(!auth->hello_sent);
    auth->hello_sent = true;
    buf_put_bytes(&auth->hello, body);
    return sign_tag(auth, "hello", body);
}

bool peer_auth_verify_hello(const struct peer_auth *auth, struct bytes body, uint64_t tag)
{
    return verify_tag(auth, "hello", body, tag);
}

void peer_auth_on_hello(struct peer_auth *auth, struct bytes body, struct bytes nonce)
{
    ASSERT(auth->peer_hello.size == 0);
    ASSERT(nonce.size == sizeof(auth->peer_nonce));
    memcpy(auth->peer_nonce, nonce.data, nonce.size);
    buf_put_bytes(&auth->peer_hello, body);
}

void peer_auth_sign_proof(const struct peer_auth *auth, uint8_t out[SECRET_MAC_SIZE])
{
    ASSERT(auth->peer_hello.size > 0);
    secret_sign(&auth->env->options, SECRET_OWN, auth->is_dialer ? "dialer" : "acceptor",
                after_nonces(auth, buf_bytes(&auth->hello)), out);
}

bool peer_auth_verify_proof(struct peer_auth *auth, struct bytes proof)
{
    ASSERT(auth->peer_hello.size > 0);
    ASSERT(proof.size == SECRET_MAC_SIZE);
    auth->secret = secret_verify(&auth->env->options, auth->is_dialer ? "acceptor" : "dialer",
                                 after_nonces(auth, buf_bytes(&auth->peer_hello)), proof);
    return auth->secret != SECRET_UNKNOWN;
}

uint64_t peer_auth_sign_refusal(const struct peer_auth *auth, struct bytes reason)
{
    ASSERT(auth->peer_hello.size > 0);
    return sign_tag(auth, "refused", after_nonce(auth, auth->peer_nonce, reason));
}

bool peer_auth_verify_refusal(const struct peer_auth *auth, struct bytes reason, uint64_t tag)
{
    return auth->hello_sent &&
           verify_tag(auth, "refused", after_nonce(auth, auth->nonce, reason), tag);
}

void peer_auth_mask_key(const struct peer_auth *auth, bool sends, uint8_t key[PEER_AUTH_KEY_SIZE])
{
    uint8_t pad[SECRET_MAC_SIZE];

    ASSERT(auth->secret != SECRET_UNKNOWN);
    secret_sign(&auth->env->options, sends ? SECRET_OWN : auth->secret,
                sends == auth->is_dialer ? "key of dialer" : "key of acceptor",
                after_nonces(auth, (struct bytes){NULL, 0}), pad);
    for (size_t i = 0; i < PEER_AUTH_KEY_SIZE; i++) {
        key[i] ^= pad[i];
    }
}
