/* tests/unit/node/peer/test_delivery.c - when, and in which order, missing messages are passed
 * over.
 */
#include "node/peer/delivery.h"

#include "base/time_units.h"
#include "tests/lib/unit.h"

struct scene {
    struct node_env env;
    struct delivery delivery;
    char delivered[8];
};

static void on_due(void *context, uint64_t token, const void *message)
{
    struct scene *scene = context;

    (void)message;
    scene->delivered[strlen(scene->delivered)] = (char)token;
}

/* Let a message arrive that follows the one with the previous id. */
static void arrive(struct scene *scene, uint64_t id, char name)
{
    const uint64_t previous = id - 1;
    const struct publication message = {.order = {id, &previous, 1}};

    ck_assert(!delivery_admit(&scene->delivery, &message,
                              (struct callback){on_due, scene, (uint64_t)name}));
}

static void run_at(struct scene *scene, uint64_t seconds, uint64_t received_seconds)
{
    scene->env.now.ns = seconds * NS_PER_SECOND;
    delivery_set_received(&scene->delivery, received_seconds * NS_PER_SECOND);
    timers_run(scene->env.timers, scene->env.now);
}

TEST(two_messages_that_each_follow_a_lost_one_keep_their_order)
{
    struct scene *scene = mem_alloc_zero(1, sizeof(*scene));

    scene->env.timers = timers_new((struct timers_options){.rank = 0});
    scene->delivery.env = &scene->env;
    delivery_init(&scene->delivery);
    run_at(scene, 1, 1);
    arrive(scene, 4, 'b');
    run_at(scene, 5, 1); /* The transaction of the message 2 is still in flight. */
    arrive(scene, 2, 'a');
    ck_assert_str_eq(scene->delivered, "");
    run_at(scene, 5, 5);
    ck_assert_str_eq(scene->delivered, "ab");
    ck_assert_uint_eq(scene->delivery.passed_over, 2);
    timers_stop(scene->env.timers);
    delivery_release(&scene->delivery);
    timers_free(scene->env.timers);
    mem_free(scene);
}

UNIT_MAIN(two_messages_that_each_follow_a_lost_one_keep_their_order)
