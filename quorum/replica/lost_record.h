/* quorum/replica/lost_record.h - detects that this replica has silently lost a record, from what
 * other replicas hold.
 *
 * coordinator/notfound.c explains why a lost record of siblings is dangerous. */
#pragma once

#include "base/base.h"

struct health;
struct message;
struct object;
struct version;

/* Suspect a loss if another replica holds a sibling whose dot we have applied, and `object`, our
 * record, is empty. `sure` means that the other replica has applied all of our writes. */
void lost_record_check(struct health *health, uint16_t partition, const struct object *object,
                       const struct version *versions, uint32_t count, bool sure);
/* A record has vanished from this disk, and others may have. */
void lost_record_confirm(struct health *health, uint16_t partition);
/* The same, if `object` lacks what its coordinator says must be here. */
void lost_record_on_repair(struct health *health, const struct message *repair,
                           const struct object *object);
/* A write comes, and says what stands beside it. Where `object`, all that is here of the key, is
 * empty and our clock has one of these dots, something has vanished, if `from` has applied all that
 * we have: it would hold nothing that a write has ended which is gone itself. But what expires may
 * be gone where the clock is ahead. */
void lost_record_on_write(struct health *health, uint16_t from, const struct message *delta,
                          const struct object *object);
/* Somebody else holds these versions: the same, if they are no older than what our clock knows. So
 * our own disk has to tell. To be called before anything new is stored there. */
void lost_record_on_versions(struct health *health, uint16_t partition, const struct object *object,
                             const struct version *versions, uint32_t count);
