/* txn/scheduler/token.h - the records in which an idempotency token keeps a program's output.
 *
 * A token is an id and an owner, and the tokens of different owners are independent. Version 1.0
 * knows only the id, and must find the output if it gets the repetition. The first owner of an id
 * therefore uses the record of 1.0, and labels it:
 *
 *     record    database                     name                    value
 *     first     KEY_DATABASE_TOKENS          id                      an output
 *     label     KEY_DATABASE_TOKEN_LABELS    id                      the owner of `first`
 *     further   KEY_DATABASE_FURTHER_TOKENS  id | "{" id "}" | owner the output of another owner
 *
 * A first record without a label is from 1.0 and counts for every owner. A token without an owner
 * is from 1.0, and has only the first record. The records of a token
 * share a slot, unless its id has braces that form no hash tag. Pure. */
#pragma once

#include "txn/scheduler/view.h"

enum { TXN_TOKEN_KEYS_MAX = 3 };

/* Set `keys` to the keys of the token's records, allocated from `arena`. Return their number. */
uint32_t txn_token_keys(const struct txn_token *token, struct arena *arena,
                        struct bytes keys[TXN_TOKEN_KEYS_MAX]);
/* Look up the stored output, like txn_view_get. `*output` is set only for TXN_GET_FOUND. */
enum txn_get txn_token_find(const struct txn_token *token, struct txn_view *view,
                            struct bytes *output);
/* Store `output` until `expiry_ms`, in Unix ms. The running program must have got TXN_GET_ABSENT
 * from txn_token_find. txn_view_outcome tells whether the view has refused a write. */
void txn_token_store(const struct txn_token *token, struct txn_view *view, struct bytes output,
                     int64_t expiry_ms);
