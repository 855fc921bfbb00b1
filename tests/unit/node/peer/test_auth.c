/* tests/unit/node/peer/test_auth.c - the challenge-response between a dialer and an acceptor. */
#include "node/peer/auth.h"

#include <string.h>

#include "tests/lib/unit.h"

struct side {
    struct node_env env;
    struct peer_auth auth;
    struct bytes hello;
    uint64_t tag;
};

/* Create one side of a connection that has signed its HELLO. `seed` determines the nonce. */
static struct side *side_new(bool is_dialer, const char *secret, uint8_t seed)
{
    struct side *side = mem_alloc_zero(1, sizeof(*side));
    struct options *options = mem_alloc_zero(1, sizeof(*options));
    const uint8_t seed_bytes[32] = {seed};

    options->secret_size = strlen(secret);
    memcpy(options->secret, secret, options->secret_size);
    node_env_init(&side->env, options);
    mem_free(options);
    node_env_seed(&side->env, seed_bytes);
    peer_auth_init(&side->auth, &side->env, is_dialer);
    peer_auth_draw_nonce(&side->auth);
    side->hello = BYTES_LITERAL("hello body");
    side->tag = peer_auth_sign_hello(&side->auth, side->hello);
    return side;
}

static void side_free(struct side *side)
{
    peer_auth_release(&side->auth);
    node_env_release(&side->env);
    mem_free(side);
}

static void receive_hello(struct side *to, const struct side *from)
{
    peer_auth_on_hello(&to->auth, from->hello,
                       (struct bytes){from->auth.nonce, PEER_AUTH_NONCE_SIZE});
}

static bool accepts_proof(struct side *verifier, const struct side *prover)
{
    uint8_t proof[SECRET_MAC_SIZE];

    peer_auth_sign_proof(&prover->auth, proof);
    return peer_auth_verify_proof(&verifier->auth, (struct bytes){proof, sizeof(proof)});
}

TEST(two_sides_with_one_secret_authenticate_and_exchange_a_key)
{
    struct side *dialer = side_new(true, "secret", 1), *acceptor = side_new(false, "secret", 2);
    const uint8_t plain[PEER_AUTH_KEY_SIZE] = {1, 2, 3};
    uint8_t key[PEER_AUTH_KEY_SIZE] = {1, 2, 3};

    ck_assert(peer_auth_verify_hello(&acceptor->auth, dialer->hello, dialer->tag));
    ck_assert(!peer_auth_verify_hello(&acceptor->auth, BYTES_LITERAL("altered"), dialer->tag));
    receive_hello(acceptor, dialer);
    receive_hello(dialer, acceptor);
    ck_assert(accepts_proof(dialer, acceptor));
    ck_assert(accepts_proof(acceptor, dialer));
    peer_auth_mask_key(&dialer->auth, true /* sends */, key);
    ck_assert_mem_ne(key, plain, sizeof(key));
    peer_auth_mask_key(&acceptor->auth, false /* sends */, key);
    ck_assert_mem_eq(key, plain, sizeof(key));
    side_free(dialer);
    side_free(acceptor);
}

TEST(another_secret_fails_the_tag_and_the_proof)
{
    struct side *dialer = side_new(true, "guess", 1), *acceptor = side_new(false, "secret", 2);

    ck_assert(!peer_auth_verify_hello(&acceptor->auth, dialer->hello, dialer->tag));
    receive_hello(acceptor, dialer);
    receive_hello(dialer, acceptor);
    ck_assert(!accepts_proof(acceptor, dialer));
    ck_assert(!accepts_proof(dialer, acceptor));
    side_free(dialer);
    side_free(acceptor);
}

TEST(a_proof_can_be_neither_replayed_nor_reflected)
{
    struct side *dialer = side_new(true, "secret", 1), *acceptor = side_new(false, "secret", 2);
    struct side *later = side_new(false, "secret", 3);

    receive_hello(acceptor, dialer);
    receive_hello(dialer, acceptor);
    receive_hello(later, dialer);
    ck_assert(!accepts_proof(later, dialer));
    ck_assert(!accepts_proof(acceptor, acceptor));
    side_free(dialer);
    side_free(acceptor);
    side_free(later);
}

TEST(a_refusal_is_valid_only_for_the_hello_that_it_answers)
{
    struct side *dialer = side_new(true, "secret", 1), *acceptor = side_new(false, "secret", 2);
    struct side *later = side_new(true, "secret", 3);
    struct bytes reason = BYTES_LITERAL("reason");

    receive_hello(acceptor, dialer);
    uint64_t tag = peer_auth_sign_refusal(&acceptor->auth, reason);
    ck_assert(peer_auth_verify_refusal(&dialer->auth, reason, tag));
    ck_assert(!peer_auth_verify_refusal(&dialer->auth, BYTES_LITERAL("altered"), tag));
    ck_assert(!peer_auth_verify_refusal(&later->auth, reason, tag));
    side_free(dialer);
    side_free(acceptor);
    side_free(later);
}

UNIT_MAIN(two_sides_with_one_secret_authenticate_and_exchange_a_key,
          another_secret_fails_the_tag_and_the_proof, a_proof_can_be_neither_replayed_nor_reflected,
          a_refusal_is_valid_only_for_the_hello_that_it_answers)
