/* redis/command/admin/sync.h - SYNC and REPLCONF, with which a client fetches an RDB file.
 *
 * SYNC replies with the export of the whole cluster. No stream of commands follows,
 * so a client that announces itself as a replica is refused: its copy would silently grow stale. */
#pragma once

#include "redis/session/env.h"

/* REPLCONF option value...: record the options of the connection's next SYNC. */
enum run run_replconf(struct invocation *in);
/* SYNC: reply with `$EOF:` and a mark that ends the file if the client has announced `capa eof`,
 * and otherwise with the size of the file, which takes an additional pass over the data. Newlines
 * may precede the reply. A failure before the file is an error reply, and a later one closes the
 * connection and is logged. */
enum run run_sync(struct invocation *in);
