/* node/cluster/handshake.h - the handshake between members, for the other parts of the node. */
#pragma once

#include "node/env/state.h"

void hello_send(struct node *node, struct connection *connection);
void hello_on_hello(struct node *node, struct connection *connection, const struct frame *frame);
void hello_on_proof(struct node *node, struct connection *connection, struct bytes body);
void hello_on_refused(struct node *node, struct connection *connection, const struct frame *frame);
/* Encrypt (`sends`) or decrypt the token-signing key in place, for one direction of an established
 * connection. The pad is a MAC of both nonces under the sender's secret. */
void hello_mask_key(struct node *node, const struct connection *connection, bool sends,
                    uint8_t key[16]);

/* How others reach our peer port. */
const char *hello_address(const struct node *node);
/* This is our end of a connection; NULL: unknown. */
void hello_note_own(struct connection *connection, const char *address);
/* The address in digits of our cluster face, for clients that do not resolve its name: the one that
 * it listens on, else `own_ip`, where connections with members end here. "": it is not known. */
void hello_cluster_ip(const struct node *node, const char own_ip[48], char out[48]);
