/* node/http/console.h - the requests that the web console makes.
 *
 * Each handler runs commands as the user who has logged in, so the ACL decides what the user sees
 * and may do. The page is in node/http/console/, and assets.h serves it. */
#pragma once

#include "node/http/exchange.h"

/* Respond with RF.STATUS JSON. */
void console_status(struct exchange *exchange);
/* Respond with RF.RING JSON. */
void console_ring(struct exchange *exchange);
/* Respond with RF.ACTIVITY for the optional parameter `seconds`. */
void console_activity(struct exchange *exchange);
/* Respond with the replicas and the siblings of the key that the parameters `hex` and `db` name.
 * A POST has the former as its body. Values are truncated, and those of a large key are not read.
 */
void console_key(struct exchange *exchange);
/* Submit RF.PAUSE. The status is 204 once the members have agreed, and 202 if the caller must
 * repeat the request. */
void console_pause(struct exchange *exchange);
/* Submit RF.RESUME, and respond like console_pause. */
void console_resume(struct exchange *exchange);
/* Run the commands in the lines of the body in the database of the parameter `db`, and respond with
 * a JSON array of their replies. A line has the arguments in hexadecimal, separated by commas. The
 * status is 400 unless all commands are among the few reads that the views need. */
void console_read(struct exchange *exchange);
/* Run the command in the body with RF.WITH TRACE JSON, in the database of the parameter `db`. The
 * body has the arguments in hexadecimal, separated by commas. Respond with the beginning of the
 * reply and with the trace. */
void console_trace(struct exchange *exchange);
