/* tests/sim/check/changes.h - a consumer of the change stream that keeps a copy of the keys s0, s1
 * and so on of one database.
 *
 * The client of scans.h sends its commands between its own writes, and compares the copy with them
 * whenever the consumer has caught up. The consumer loses some acknowledgements, and repeats old
 * ones. */
#pragma once

#include "base/prng.h"
#include "tests/lib/harnesses/resp_client.h"

enum { COPIED_KEYS_COUNT = 256, COPIED_ABSENT = 0, COPIED_HASH = -1 };

enum consumer_step { CONSUMER_CREATES, CONSUMER_READS, CONSUMER_ACKNOWLEDGES };

enum consumer_result { CONSUMER_CONTINUES, CONSUMER_CAUGHT_UP, CONSUMER_INVALID_REPLY };

struct sim_consumer {
    unsigned database;
    enum consumer_step step;
    int64_t copy[COPIED_KEYS_COUNT]; /* The number in each string, or one of the constants. */
    struct buf token, old_token;
    bool has_flush, has_fallen_behind; /* It has been sent such a reset. */
};

/* Initialize a consumer that has not been created in the cluster yet. */
void sim_consumer_init(struct sim_consumer *consumer, unsigned database);
/* Free the memory. */
void sim_consumer_release(struct sim_consumer *consumer);
/* Return the next command, as a line in `arena`. */
const char *sim_consumer_command(struct sim_consumer *consumer, struct prng *prng,
                                 struct arena *arena);
/* Handle the reply to that command. */
enum consumer_result sim_consumer_on_reply(struct sim_consumer *consumer,
                                           const struct resp_value *reply);
