/* config/secret.h - message authentication with the secret that the members of a cluster
 * share.
 *
 * A MAC is HMAC-SHA256(secret, label | text) (RFC 2104). The label names the purpose, and no label
 * is a prefix of another, so a MAC made for one purpose is useless for any other. A node signs with
 * the secret of `secret-file` and also accepts that of `accept-secret-file`, which lets an operator
 * rotate the secret. node/tls/psk.h derives its keys in the same way. Without `secret-file` the
 * secret is empty.
 *
 * Any process that reaches the peer port of a node without a secret can act as a member, and so
 * needs no password. A node whose user "default" needs one therefore has no members for which
 * secret_is_missing holds. Pure. */
#pragma once

#include "base/bytes.h"

struct options;
struct change_request;
struct configuration;

/* The end of each message that refuses a password together with unauthenticated members. */
#define SECRET_ADVICE                                                                              \
    "any process could act as a member and read all data. Stop all nodes, and give them the same " \
    "secret-file (see `ringfort create-secret`), or set allow-open yes to accept the risk"

enum { SECRET_MAC_SIZE = 32, SECRET_JOIN_PROOF_SIZE = 2 * SECRET_MAC_SIZE };

enum secret {
    SECRET_OWN,      /* From secret-file. */
    SECRET_ACCEPTED, /* From accept-secret-file; the node's own secret if that is not set. */
    SECRET_UNKNOWN,  /* Only as a result: neither secret made the MAC. */
};

/* Write the MAC of `label` and `text` under the secret `which` to `out`. */
void secret_sign(const struct options *options, enum secret which, const char *label,
                 struct bytes text, uint8_t out[SECRET_MAC_SIZE]);
/* Return the secret that made `mac`, which is the first 8 to SECRET_MAC_SIZE bytes of a MAC. The
 * caller fixes that size. The comparison takes constant time. */
enum secret secret_verify(const struct options *options, const char *label, struct bytes text,
                          struct bytes mac);
/* Write the PROOF argument of RF.JOIN to `out`: the MAC of the name, address, rack, weight and
 * replaced member of `join`, as hexadecimal digits with a terminating zero. */
void secret_sign_join(const struct options *options, enum secret which,
                      const struct change_request *join, char out[SECRET_JOIN_PROOF_SIZE + 1]);
/* Return whether `proof` was made for `join` with a secret that this node accepts. A node without a
 * secret also accepts an empty proof. */
bool secret_verify_join(const struct options *options, const struct change_request *join,
                        struct bytes proof);
/* Return whether this node cannot authenticate the member `name`, and allow-open does not accept
 * that. A secret that is not from secret-file is known only to the members of this host. */
bool secret_is_missing(const struct options *options, const char *name);
/* Return whether secret_is_missing holds for another member in `configuration`. */
bool secret_is_missing_in(const struct options *options, const struct configuration *configuration);
