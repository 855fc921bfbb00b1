/* redis/resp/redis_names.h - the names of all commands of Redis 7.0.15, supported or not.
 *
 * ACL rules accept every name in this list, and an unsupported command gets a specific error. */
#pragma once

/* Commands and subcommands, such as "client|id", in lower case and sorted. */
extern const char *const REDIS_COMMANDS[];
extern const unsigned REDIS_COMMANDS_COUNT;
