/* node/http/access.h - decides whether an HTTP request may run commands, and as which user.
 *
 * The user and password come from Basic authentication (RFC 7617), and the session checks them as
 * it checks AUTH. A request without credentials runs as "default" if that user needs no password.
 *
 * A browser sends requests on behalf of any web page, with remembered credentials. A request from
 * another origin is therefore refused. A node without a password serves only loopback clients, and
 * only under a host name that an attacker's DNS server cannot control, unless allow-open is yes.
 * A node that requires client certificates runs no commands for plain HTTP. */
#pragma once

#include "node/http/exchange.h"

/* Set the response to 401 or 403, or start the authentication of the exchange's session. If that
 * succeeds, the exchange ends up without a response and without awaited replies. With
 * `is_operator`, the session may use the slots beyond max-clients. */
void access_authenticate(struct exchange *exchange, bool is_operator);
/* If the request has credentials and may run commands, queue a login and return true. Otherwise
 * return false, and set no response. */
bool access_queue_login(struct exchange *exchange, bool is_operator);
