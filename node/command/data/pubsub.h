/* node/command/data/pubsub.h - declarations of pubsub.c. */
#pragma once

#include "node/session/env.h"

enum run run_subscribe(struct invocation *in);
enum run run_unsubscribe(struct invocation *in);
enum run run_publish(struct invocation *in);
enum run run_pubsub_channels(struct invocation *in);
enum run run_pubsub_numsub(struct invocation *in);
enum run run_pubsub_numpat(struct invocation *in);
