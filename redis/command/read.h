/* redis/command/read.h - a lone read of one key: a quorum read, then the command's pure
 * function.
 *
 * The record that the read returns is all of a small string or collection. A command that needs a
 * page, or the bytes of a separate string of large-value-bytes, becomes a transaction (but see
 * data/large_read.h). */
#pragma once

#include "redis/session/env.h"

/* Run a command that reads one key, such as GETRANGE. */
enum run run_read(struct invocation *in);
/* Do the same for a command such as TTL, which needs no bytes of a string. */
enum run run_read_metadata(struct invocation *in);
/* Do the same for a command such as HGET, which checks nothing before it asks for its key if its
 * arity is 3. */
enum run run_read_head(struct invocation *in);
/* Run a read, whose arguments were kept, again as a transaction, which finishes the call. The hits
 * and misses that it has counted so far are taken back. */
void read_again_as_transaction(struct call *call, uint32_t hits, uint32_t misses);
/* Do that for a read that has found a head or an omitted value, and will reply with about `size`
 * bytes. A large reply first waits for its turn (call_await_turn). */
void read_pages(struct call *call, uint64_t size);
/* OBJECT IDLETIME and OBJECT FREQ. */
enum run run_object_access(struct invocation *in);
