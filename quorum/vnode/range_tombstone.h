/* quorum/vnode/range_tombstone.h - FLUSHDB and FLUSHALL: one version that deletes all keys of a
 * database in a partition.
 *
 * model/range_tombstone_model.py is the specification. A range tombstone is a version of a special
 * key, and is read, replicated, logged and collected like any other. Its payload is the dot set
 * that a read quorum had applied, and a label u64 that identifies the command. The low 16 bits of
 * the label are 0, or in cluster mode, where a client flushes node by node, the member plus 1.
 *
 * While a vnode holds a range tombstone, every record of the database must pass through
 * range_tombstone_apply before use; store.c does this for cached records. Versions with the listed
 * dots are removed, and an implied tombstone with the range tombstone's dot and rank is added. Like
 * a DEL, the implied tombstone outranks older writes that the quorum had not seen. The sweep
 * rewrites the affected records, and the range tombstone can be collected afterwards.
 *
 * An implied tombstone is stored only if read repair brings it before the range tombstone arrives.
 * Its flag keeps its dot out of the dot set, because that dot stands for more than one key. */
#pragma once

#include "base/bytes.h"
#include "quorum/record/dotset.h"

struct arena;
struct buf;
struct range_tombstone;
struct reader;
struct object;
struct version;
struct vnode;
struct vnodes;

/* Return the payload of a range tombstone that deletes the dots `gone`, allocated from `arena`. A
 * `label` of 0 is omitted. */
struct bytes range_tombstone_encode(const struct dotset *gone, uint64_t label, struct arena *arena);
/* Decode a range tombstone. Return false if `version` is not a valid one; otherwise the caller
 * releases `out->gone`. */
bool range_tombstone_decode(const struct version *version, uint8_t database,
                            struct range_tombstone *out);
/* Return true if `version` is a valid range tombstone that deletes `dot`. */
bool range_tombstone_includes(const struct version *version, struct dot dot);
/* Return the version that stores `range`, with its payload in `arena`. */
struct version range_tombstone_version(const struct range_tombstone *range, struct arena *arena);
/* Append a range tombstone: actor u64, counter u64, timestamp u64, the origin like the dot,
 * label u64, database u8 and the dot set. */
void range_tombstone_put(const struct range_tombstone *range, struct buf *out);
/* Read what range_tombstone_put has written. Return false if it is malformed; otherwise the caller
 * releases `out->gone`. */
bool range_tombstone_get(struct reader *in, struct range_tombstone *out);
/* Return the range tombstone with this dot that the vnode holds, or NULL. */
const struct range_tombstone *range_tombstone_find(const struct vnode *vnode, struct dot dot);
/* Replace the range tombstones of the key's database with those in `object`, written in batch
 * `sequence` (0: before the start). Return true if one of them is new. */
bool range_tombstones_replace(struct vnodes *vnodes, struct bytes key, const struct object *object,
                              uint64_t sequence);
/* If `range` covers `key`, remove the versions that it deletes from `object` and add its implied
 * tombstone. `vector` is the dot set of the vnode that holds `range`. */
void range_tombstone_apply_one(const struct range_tombstone *range, const struct dotset *vector,
                               struct bytes key, struct object *object, struct arena *arena);
/* Apply the vnode's range tombstones to `object`. With `implied`, add their implied tombstones;
 * without, produce the form that is stored. */
void range_tombstone_apply(struct vnodes *vnodes, struct bytes key, struct object *object,
                           bool implied);
/* Return the vnode's dot set plus the dots that range tombstones delete for `key`. The result may
 * point to `scratch`, which is always initialized and which the caller releases. */
const struct dotset *range_tombstone_dots(const struct vnodes *vnodes, struct bytes key,
                                          struct dotset *scratch);
/* Return true if a range tombstone under `key` deletes every other dot that the vnode has applied
 * or stored. The partition then has no live key in its database. */
bool range_tombstone_deletes_all(const struct vnodes *vnodes, struct bytes key);
/* Return the batch that must be durable before the effect of range tombstones on `key` is
 * revealed. */
uint64_t range_tombstone_sequence(const struct vnodes *vnodes, struct bytes key);
/* Return true if the range tombstones of the key's partition changed in batch `sequence` or later.
 * A scan that began then may return keys that a since collected range tombstone had deleted. */
bool range_tombstone_changed(const struct vnodes *vnodes, struct bytes key, uint64_t sequence);
/* Return true if a range tombstone applies to `key`. Set `arrived` to the batch of the newest one,
 * or to 0 if all are from before the start. */
bool range_tombstone_covers(const struct vnodes *vnodes, struct bytes key, uint64_t *arrived);
/* Return the implied tombstone of `object` if its flush has not reached this vnode for seconds, or
 * else NULL. The only node that stored the flush may have lost it, and the tombstone could then
 * never be collected. Its dot cannot be adopted like an orphan, because it stands for other keys
 * too. A tombstone directly above it can replace it: no transaction can still take that rank. */
const struct version *range_tombstone_find_stranded(const struct vnodes *vnodes, struct bytes key,
                                                    const struct object *object);
