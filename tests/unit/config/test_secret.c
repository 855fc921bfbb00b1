/* tests/unit/config/test_secret.c - which MACs and proofs a node accepts. */
#include "config/secret.h"

#include "config/options.h"
#include "ring/membership/change_request.h"
#include "tests/lib/unit.h"

#include <string.h>

static struct options signer, verifier;

static void set_secrets(struct options *options, const char *own, const char *accepted)
{
    options->secret_size = strlen(own);
    memcpy(options->secret, own, strlen(own));
    options->accept_secret_size = strlen(accepted);
    memcpy(options->accept_secret, accepted, strlen(accepted));
}

static enum secret verdict(const char *secret, const char *label)
{
    uint8_t mac[SECRET_MAC_SIZE];

    set_secrets(&signer, secret, "");
    secret_sign(&signer, SECRET_OWN, label, BYTES_LITERAL("text"), mac);
    return secret_verify(&verifier, "hello", BYTES_LITERAL("text"), (struct bytes){mac, 8});
}

TEST(a_mac_is_valid_for_one_purpose_under_either_secret)
{
    set_secrets(&verifier, "old", "new");
    ck_assert(verdict("old", "hello") == SECRET_OWN);
    ck_assert(verdict("new", "hello") == SECRET_ACCEPTED);
    ck_assert(verdict("other", "hello") == SECRET_UNKNOWN);
    ck_assert(verdict("old", "refused") == SECRET_UNKNOWN);
    set_secrets(&verifier, "old", "");
    ck_assert(verdict("", "hello") == SECRET_UNKNOWN);
}

TEST(a_join_proof_is_valid_for_one_request)
{
    struct change_request join = {
        .member = {.ring = {.name = "n4", .weight = 1}, .address = "a:1"}};
    char proof[SECRET_JOIN_PROOF_SIZE + 1];

    set_secrets(&signer, "new", "");
    secret_sign_join(&signer, SECRET_OWN, &join, proof);
    set_secrets(&verifier, "", "");
    ck_assert(!secret_verify_join(&verifier, &join, bytes_of(proof)));
    ck_assert(secret_verify_join(&verifier, &join, bytes_of("")));
    set_secrets(&verifier, "old", "new");
    ck_assert(secret_verify_join(&verifier, &join, bytes_of(proof)));
    ck_assert(!secret_verify_join(&verifier, &join, bytes_of("")));
    join.member.address[0] = 'b';
    ck_assert(!secret_verify_join(&verifier, &join, bytes_of(proof)));
}

UNIT_MAIN(a_mac_is_valid_for_one_purpose_under_either_secret, a_join_proof_is_valid_for_one_request)
