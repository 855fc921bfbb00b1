/* tests/unit/keyspace/notify/test_feeds.c - the times that the renewals of a feed name. */
#include "base/time_units.h"
#include "keyspace/notify/feeds.h"
#include "quorum/env/env.h"
#include "quorum/vnode/locks.h"
#include "quorum/vnode/vnodes.h"

#include "tests/lib/unit.h"

static unsigned renewals_count;

/* Both ends of the feed have the same clock. */
static void receive(void *context, const struct message *message)
{
    const struct env *env = context;

    if (message->feed.received != 0) {
        ck_assert_uint_le(message->feed.number, env->now.ns);
        ck_assert_uint_ge(message->feed.number, env->now.ns - 10 * NS_PER_MS);
        renewals_count++;
    }
}

/* The process is paused after it has read the clock, and then reads a ping that was sent later. */
TEST(a_pause_before_a_ping_does_not_lengthen_the_lease)
{
    const uint64_t sent_ns = 5 * NS_PER_SECOND;
    struct options config = {0};
    struct env env = {.config = &config,
                      .options.partitions_count = 1,
                      .timers = timers_new((struct timers_options){0}),
                      .now.ns = NS_PER_SECOND};
    struct vnodes vnodes = {.env = &env};
    struct locks locks = {.env = &env};
    struct feeds feeds;
    struct message message = {.type = MESSAGE_TRACK, .track.kind = TRACK_OPEN};

    list_init(&locks.holders);
    feeds_init(&feeds, &vnodes);
    feeds.locks = &locks;
    feeds.send_local = receive;
    feeds.context = &env;
    feeds_on_message(&feeds, 0, &message);
    message.track = (struct message_track){
        .kind = TRACK_PING, .sequence = 2, .number = sent_ns, .wants_renewals = true};
    feeds_on_message(&feeds, 0, &message);
    for (env.now.ns = sent_ns; env.now.ns < sent_ns + NS_PER_SECOND; env.now.ns += NS_PER_MS) {
        timers_run(env.timers, env.now);
    }
    ck_assert_uint_ge(renewals_count, 2);
    feeds_release(&feeds);
    timers_free(env.timers);
}
END_TEST

UNIT_MAIN(a_pause_before_a_ping_does_not_lengthen_the_lease)
