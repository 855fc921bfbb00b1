#include "config/secret.h"

#include "base/hash.h"
#include "base/hex.h"
#include "config/options.h"
#include "ring/host.h"
#include "ring/membership/change_request.h"

#include <stdio.h>
#include <string.h>

void secret_sign(const struct options *options, enum secret which, const char *label,
                 struct bytes text, uint8_t out[SECRET_MAC_SIZE])
{
    struct bytes secret = {options->secret, options->secret_size};
    struct buf message;

    ASSERT(which != SECRET_UNKNOWN);
    if (which == SECRET_ACCEPTED && options->accept_secret_size > 0) {
        secret = (struct bytes){options->accept_secret, options->accept_secret_size};
    }
    buf_init(&message, SIZE_MAX);
    buf_put_bytes(&message, bytes_of(label));
    buf_put_bytes(&message, text);
    hash_hmac_sha256(secret, buf_bytes(&message), out);
    buf_release(&message);
}

enum secret secret_verify(const struct options *options, const char *label, struct bytes text,
                          struct bytes mac)
{
    uint8_t expected[SECRET_MAC_SIZE];

    ASSERT(mac.size >= 8);
    ASSERT(mac.size <= SECRET_MAC_SIZE);
    for (enum secret which = SECRET_OWN; which != SECRET_UNKNOWN; which++) {
        secret_sign(options, which, label, text, expected);
        if (hash_equal(expected, mac.data, mac.size)) {
            return which;
        }
    }
    return SECRET_UNKNOWN;
}

void secret_sign_join(const struct options *options, enum secret which,
                      const struct change_request *join, char out[SECRET_JOIN_PROOF_SIZE + 1])
{
    const struct ring_member *ring = &join->member.ring;
    uint8_t mac[SECRET_MAC_SIZE];
    struct buf text;

    buf_init(&text, SIZE_MAX);
    buf_printf(&text, "|%s|%s|%s|%u|%s", ring->name, join->member.address, ring->rack, ring->weight,
               join->replaces);
    if (join->instances > 1) {
        buf_printf(&text, "|%u", join->instances);
    }
    secret_sign(options, which, "join", buf_bytes(&text), mac);
    buf_release(&text);
    hex_encode(mac, sizeof(mac), out);
}

bool secret_verify_join(const struct options *options, const struct change_request *join,
                        struct bytes proof)
{
    char expected[SECRET_JOIN_PROOF_SIZE + 1];

    if (proof.size != SECRET_JOIN_PROOF_SIZE) {
        return proof.size == 0 && options->secret_size == 0;
    }
    for (enum secret which = SECRET_OWN; which != SECRET_UNKNOWN; which++) {
        secret_sign_join(options, which, join, expected);
        if (hash_equal((const uint8_t *)expected, proof.data, proof.size)) {
            return true;
        }
    }
    return false;
}

bool secret_is_missing(const struct options *options, const char *name)
{
    return options->secret_file[0] == '\0' && options->allow_open != ALLOW_OPEN_YES &&
           (options->secret_size == 0 || !host_is_same(name, options->node_name));
}

bool secret_is_missing_in(const struct options *options, const struct configuration *configuration)
{
    for (uint16_t i = 0; i < configuration->members_count; i++) {
        const struct configured_member *member = &configuration->members[i];
        if (member->status != MEMBER_GONE && strcmp(member->ring.name, options->node_name) != 0 &&
            secret_is_missing(options, member->ring.name)) {
            return true;
        }
    }
    return false;
}
