/* node/command/data/scan.h - declarations of scan.c. */
#pragma once

#include "node/command/data/fanout.h"

/* Why a walk ended early; nothing lent is kept. */
void walk_fail(struct walk *walk, const struct op_result *result);
void walk_pump(struct call *call);
/* Begin a walk through the call's database, and go on until something is in flight or it is over
 * and the call is answered and finished (node/command/data/scan.c). */
struct walk *walk_new(struct invocation *in, enum walk_kind kind);
enum run run_keys(struct invocation *in);
enum run run_scan(struct invocation *in);
enum run run_randomkey(struct invocation *in);
enum run run_dbsize(struct invocation *in);
enum run run_cluster_getkeysinslot(struct invocation *in);
enum run run_cluster_countkeysinslot(struct invocation *in);
