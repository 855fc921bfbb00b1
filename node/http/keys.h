/* node/http/keys.h - GET, PUT and DELETE of /v1/keys/KEY, translated into commands.
 *
 *     GET                        GET, PTTL           PUT ?context=C      RF.SET
 *     GET ?siblings              RF.GET              DELETE ?context=C   RF.DEL
 *     PUT                        SET                 DELETE              DEL
 *
 * A write with If-Match or If-None-Match reads the value and evaluates the condition. It then
 * writes with SET NX, SET IFEQ or DELIFEQ, which apply only if the value is still the same, and
 * starts again otherwise. docs/clients/http.md describes the interface. */
#pragma once

#include "node/http/exchange.h"

#define KEYS_PATH "/v1/keys/"

/* Handle a request whose path starts with KEYS_PATH and whose session is authenticated. */
void keys_handle(struct exchange *exchange);
