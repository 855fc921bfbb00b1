/* quorum/transfer/kinds.h - finds the kind of a transfer by the number in its stored record. */
#pragma once

#include "quorum/record/transfer_reason.h"

struct transfer_kind;

/* The row with which a transfer continues after a restart. That of TRANSFER_NONE is NULL. */
extern const struct transfer_kind *const TRANSFER_KINDS[TRANSFER_REASONS];
