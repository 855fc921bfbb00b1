/* node/http/assets.h - serves the files of the web console, which are embedded in the program.
 *
 * The files are those of node/http/console/ and Debian's Chart.js. They contain no data about the
 * cluster, so they need no login. */
#pragma once

#include "node/http/exchange.h"

#define ASSETS_PATH "/console/"

/* Respond with the page for "/", with the file NAME for ASSETS_PATH NAME, and otherwise with 404.
 */
void assets_serve(struct exchange *exchange);
