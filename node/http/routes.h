/* node/http/routes.h - the paths of the HTTP server, and who may request them.
 *
 * The table in routes.c maps a path to its handler. Before a handler that runs commands is called,
 * the request passes the checks of access.h, and its credentials are sent to its session. */
#pragma once

#include "node/http/exchange.h"

/* Return the path of row `index` of the table, or NULL after the last. A final '*' matches any
 * suffix. */
const char *routes_path(unsigned index);
/* Process the request line and the headers. Afterwards the exchange has a response, awaits
 * replies, or is ready for its body. */
void routes_on_headers(struct exchange *exchange);
/* Call the handler of a complete request that has no response and awaits no replies. Afterwards
 * the exchange has a response or awaits replies. */
void routes_on_request(struct exchange *exchange);
