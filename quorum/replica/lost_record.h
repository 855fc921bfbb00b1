/* quorum/replica/lost_record.h - detects that this replica has silently lost a record, from what
 * other replicas hold.
 *
 * coordinator/query.c explains why a lost record of siblings is dangerous. */
#pragma once

#include "base/base.h"

struct dotset;
struct health;
struct message;
struct object;
struct version;

/* Suspect a loss if another replica holds a sibling whose dot we have applied, and `object`, our
 * record, has nothing that could have replaced it. `holder` is that replica's dot set, or NULL if
 * the set is unknown or object_has_unapplied holds for that replica's record. */
void lost_record_check(struct health *health, uint16_t partition, const struct object *object,
                       const struct version *versions, uint32_t count, const struct dotset *holder);
/* Record that the partition has certainly lost a record, unless it is already unverified. */
void lost_record_confirm(struct health *health, uint16_t partition);
/* Confirm a loss if the coordinator has detected one and `object`, the local record, lacks a
 * version of `repair` that it must hold. Only suspect it if a write may have replaced that, or if
 * `object` has a version that the other replicas have outvoted. */
void lost_record_on_repair(struct health *health, const struct message *repair,
                           const struct object *object);
/* Suspect a loss if `object`, the local record, lacks an applied sibling that `write` leaves in
 * place. The loss is certain if the record is empty, the sibling has no TTL and `from` has applied
 * all local writes, because `from` would otherwise have seen the sibling's removal. */
void lost_record_on_write(struct health *health, uint16_t from, const struct message *write,
                          const struct object *object);
/* Call lost_record_check without a dot set, so that the scrub decides. The call must precede any
 * change to `object`. */
void lost_record_on_versions(struct health *health, uint16_t partition, const struct object *object,
                             const struct version *versions, uint32_t count);
