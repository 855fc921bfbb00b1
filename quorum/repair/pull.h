/* quorum/repair/pull.h - anti-entropy: requests the writes that this node has missed, and merges
 * the responses. */
#pragma once

#include "base/base.h"

struct anti_entropy;
struct message;

void pull_on_response(struct anti_entropy *anti_entropy, uint16_t from,
                      const struct message *response);
/* Since when do we lack what each owner has? */
void pull_update_lag(struct anti_entropy *anti_entropy, uint16_t index);
void pull_request(struct anti_entropy *anti_entropy);
