/* redis/types/effects.h - the side effects that a command buffers until its transaction commits.
 *
 * The node that executes a command encodes its effects, and the client's node performs them once.
 * Each effect is: kind u8 | tag u8 | number varint | first | second, where each string is a varint
 * size and its bytes. Pure. */
#pragma once

#include "base/bytes.h"

/* The numbers are on the wire. */
enum side_effect_kind {
    EFFECT_EVENT,   /* tag: database; number: enum notify_class; first: event; second: key. */
    EFFECT_PUBLISH, /* tag: 1 for a shard channel; first: channel; second: message; number: 1 if the
                       reply is to be the number of receivers. */
    /* number: keyspace hits. The last result of a program adds first: the
     * program's uses of keys (key_uses.h); second: if there is a limit of size, a varint with the
     * bytes by which it has shrunk keys. */
    EFFECT_HITS,
    EFFECT_MISSES, /* number: keyspace misses. */
    /* A script has called a command. tag: enum effect_call; number: database; first: the command's
     * full name; second: for MONITOR, its arguments as command_args_pack writes them, or empty. */
    EFFECT_CALL,
    EFFECT_DENIED, /* tag: enum acl_denial; first: the command, key or channel that was denied. */
    /* The client is to block (blocking.h). tag: the type, and 128 if independent; number: the
     * timeout in ms; first: the group and the keys, packed; second: the command to retry, packed.
     */
    EFFECT_BLOCK,
    EFFECT_UNDO,    /* Releases before 3.0 add it to a blocking pop. It is ignored. */
    EFFECT_WRITTEN, /* first: an encoded key for which clients may be waiting. */
    EFFECT_FLUSH,   /* Ignored. It occurs in the results that earlier releases have stored. */
    EFFECT_EXPIRED_FIELDS, /* number: the expired hash fields that were removed. */
    /* The client has tracking on (cache_effects.h). tag: enum cache_use; number: the stored expiry
     * time; first: the encoded key; second: its stored state. */
    EFFECT_TRACKED,
    EFFECT_TIME, /* While users compete. number: the microseconds for which the program has run. */
    /* Accompanies EFFECT_BLOCK. first: the condition; number: retry_ms. */
    EFFECT_BLOCK_CONDITION,
    EFFECT_KINDS_COUNT,
};

enum effect_call { EFFECT_CALL_OK, EFFECT_CALL_FAILED, EFFECT_CALL_REJECTED };

struct side_effect {
    enum side_effect_kind kind;
    uint8_t tag;
    uint64_t number;
    struct bytes first, second;
};

/* Append an effect to `effects`. Do nothing if `effects` is NULL. */
void effects_add(struct buf *effects, const struct side_effect *effect);
/* Read the next effect, whose strings point into the input. Return false at the end of the input,
 * or with in->failed set if the effect is malformed or a field is out of range. */
bool effects_next(struct reader *in, struct side_effect *effect);
