/* node/command/data/string.h - declarations of string.c. */
#pragma once

#include "node/session/env.h"

/* When a value ends to be: words EX, PX, EXAT, PXAT with a number. */
enum expiry_unit { EXPIRY_NONE, EXPIRY_EX, EXPIRY_PX, EXPIRY_EXAT, EXPIRY_PXAT };
enum expiry_fault { EXPIRY_GOOD, EXPIRY_NOT_INTEGER, EXPIRY_INVALID };

enum run run_get(struct invocation *in);
enum run run_strlen(struct invocation *in);
enum expiry_unit expiry_unit_of(struct bytes word);
/* Unix ms, where EXPIRY_GOOD is returned. */
enum expiry_fault expiry_read(const struct clients *clients, enum expiry_unit unit,
                              struct bytes number, int64_t *out);
void expiry_refuse(struct reply *reply, enum expiry_fault fault, const char *command);
/* Unix ms, or false after answering as Redis: invalid expire time in 'set' command. */
bool expiry_parse(struct invocation *in, enum expiry_unit unit, struct bytes number, int64_t *out);
/* False, answered, for a value over max-value-bytes. */
bool value_fits(struct invocation *in, struct bytes value);
enum run run_set(struct invocation *in);
enum run run_setex(struct invocation *in);
