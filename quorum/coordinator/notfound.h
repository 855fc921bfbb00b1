/* quorum/coordinator/notfound.h - not-found confirmation: queries one more replica before it
 * reports a key as absent. */
#pragma once

#include "base/base.h"

struct coordinator;
struct object;
struct request;

/* Ask more than R owners: where one would be this node, which holds nothing; and what time it is
 * where something ends soon. */
void notfound_extend_query(struct coordinator *coordinator, struct request *request);
/* Before this causal write another owner has to be asked whether it is the first one of its key. */
bool notfound_must_query(struct coordinator *coordinator, struct request *request,
                         const struct object *object);
/* It was asked. */
void notfound_on_responses(struct coordinator *coordinator, const struct request *request,
                           const struct object *object);
/* Be content with R again. Return false when that was so already. */
bool notfound_restore_quorum(struct request *request);
/* Return true if the wait for additional replicas has just ended, so that R responses suffice. */
bool notfound_on_timer(struct coordinator *coordinator, struct request *request);
