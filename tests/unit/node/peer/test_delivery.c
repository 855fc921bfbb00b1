/* tests/unit/node/peer/test_delivery.c - when, and in which order, missing messages are passed
 * over.
 */
#include "node/peer/delivery.h"

#include "base/time_units.h"
#include "tests/lib/unit.h"

struct scene {
    struct node_env env;
    struct delivery delivery;
    char delivered[2 * PUBLICATION_TURNS_MAX];
    size_t step_end; /* The step is long once so many messages have been delivered. */
};

static void on_due(void *context, uint64_t token, const void *message)
{
    struct scene *scene = context;
    const struct publication *publication = message;

    scene->delivered[strlen(scene->delivered)] = publication->is_late ? '!' : (char)token;
}

static bool step_is_long(void *context)
{
    const struct scene *scene = context;

    return strlen(scene->delivered) >= scene->step_end;
}

static struct scene *scene_new(void)
{
    struct scene *scene = mem_alloc_zero(1, sizeof(*scene));

    scene->env.timers = timers_new((struct timers_options){.rank = 0});
    scene->delivery =
        (struct delivery){.env = &scene->env, .step_is_long = step_is_long, .context = scene};
    scene->step_end = SIZE_MAX;
    delivery_init(&scene->delivery);
    return scene;
}

static void scene_free(struct scene *scene)
{
    timers_stop(scene->env.timers);
    delivery_release(&scene->delivery);
    timers_free(scene->env.timers);
    mem_free(scene);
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
    struct scene *scene = scene_new();

    run_at(scene, 1, 1);
    arrive(scene, 4, 'b');
    run_at(scene, 5, 1); /* The transaction of the message 2 is still in flight. */
    arrive(scene, 2, 'a');
    ck_assert_str_eq(scene->delivered, "");
    run_at(scene, 5, 5);
    ck_assert_str_eq(scene->delivered, "ab");
    ck_assert_uint_eq(scene->delivery.passed_over, 2);
    scene_free(scene);
}
END_TEST

static bool admit_unordered(struct scene *scene, char name)
{
    return delivery_admit(&scene->delivery, &(struct publication){.kind = CHANNEL_NAME},
                          (struct callback){on_due, scene, (uint64_t)name});
}

TEST(the_messages_after_a_long_step_queue_in_their_order)
{
    struct scene *scene = scene_new();

    scene->step_end = 0;
    ck_assert(!admit_unordered(scene, 'a'));
    scene->step_end = 2;
    ck_assert(!admit_unordered(scene, 'b'));
    ck_assert(!admit_unordered(scene, 'c'));
    run_at(scene, 1, 1);
    ck_assert_str_eq(scene->delivered, "ab");
    scene->step_end = SIZE_MAX;
    ck_assert(!admit_unordered(scene, 'd'));
    run_at(scene, 2, 2);
    ck_assert_str_eq(scene->delivered, "abcd");
    ck_assert(admit_unordered(scene, 'e'));
    scene_free(scene);
}
END_TEST

TEST(a_message_is_late_only_after_many_long_steps)
{
    enum { COUNT = PUBLICATION_TURNS_MAX + 2 };
    struct scene *scene = scene_new();

    scene->step_end = 0;
    for (unsigned i = 0; i < COUNT; i++) {
        ck_assert(!admit_unordered(scene, 'a'));
    }
    for (unsigned i = 1; i <= COUNT; i++) {
        run_at(scene, i, i);
    }
    ck_assert_str_eq(scene->delivered + COUNT - 2, "a!");
    scene_free(scene);
}
END_TEST

UNIT_MAIN(two_messages_that_each_follow_a_lost_one_keep_their_order,
          the_messages_after_a_long_step_queue_in_their_order,
          a_message_is_late_only_after_many_long_steps)
