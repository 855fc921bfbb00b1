/* node/command/data/keyspace.h - declarations of keyspace.c. */
#pragma once

#include "node/session/env.h"

enum run run_type(struct invocation *in);
enum run run_ttl(struct invocation *in);
enum run run_exists(struct invocation *in);
enum run run_mget(struct invocation *in);
enum run run_del(struct invocation *in);
enum run run_mset(struct invocation *in);
