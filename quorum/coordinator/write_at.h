/* quorum/coordinator/write_at.h - writes whose timestamp was chosen in advance, as for MSET. */
#pragma once

#include "base/base.h"

struct coordinator;
struct object;
struct request;

/* The first owner is about to be asked; `object`: what is held here. */
void write_at_before_query(const struct coordinator *coordinator, struct request *request,
                           const struct object *object);
/* May a request with a stamp write now? False: it goes on by itself: as a read, since it was
 * overtaken, with the answers of all owners, or at another one. It may be gone. */
bool write_at_allows(struct coordinator *coordinator, struct request *request,
                     const struct object *object);
/* The same where nobody was asked. A value that lasts may rank above it: that stays. False: it
 * begins again with two rounds, or at another owner. */
bool write_at_allows_single_phase(struct coordinator *coordinator, struct request *request,
                                  const struct object *object);
/* An owner does not answer. Where all were to, nothing is written here, and true is returned. */
bool write_at_refuses(struct coordinator *coordinator, struct request *request);
