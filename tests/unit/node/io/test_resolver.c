/* tests/unit/node/io/test_resolver.c - dialing host names, with a getaddrinfo that the test
 * controls.
 */
#include "node/io/peer.h"

#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/lib/unit.h"

static struct loop loop;
static struct peer_set peers;
static struct options options;
static struct log logger;
static sem_t slow_gate;
static _Atomic(const char *) answers; /* Numeric addresses with spaces between; NULL: EAI_AGAIN. */
static int listener;
static unsigned port;
static enum event_type outcome;

struct answer {
    struct addrinfo info;
    struct sockaddr_storage address;
};

int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
                struct addrinfo **out)
{
    char text[64];
    int size;

    (void)hints;
    if (strncmp(host, "slow", 4) == 0) {
        sem_wait(&slow_gate);
    }
    const char *at = answers;
    for (*out = NULL; at != NULL && sscanf(at, "%63s%n", text, &size) == 1; at += size) {
        struct answer *answer = mem_alloc_zero(1, sizeof(*answer));
        if (uv_ip4_addr(text, atoi(service), (struct sockaddr_in *)&answer->address) != 0) {
            uv_ip6_addr(text, atoi(service), (struct sockaddr_in6 *)&answer->address);
        }
        answer->info.ai_addr = (struct sockaddr *)&answer->address;
        answer->info.ai_addrlen = sizeof(struct sockaddr_in6);
        *out = &answer->info;
        out = &answer->info.ai_next;
    }
    return at == NULL ? EAI_AGAIN : 0;
}

void freeaddrinfo(struct addrinfo *info)
{
    while (info != NULL) {
        struct addrinfo *next = info->ai_next;
        mem_free(info);
        info = next;
    }
}

static void on_event(void *context, struct event *event)
{
    (void)context;
    if (event->type == EVENT_PEER_OPEN || event->type == EVENT_PEER_FAILED) {
        outcome = event->type;
        loop_stop(&loop);
    }
}

static void on_iteration_end(void *context)
{
    for (struct event *event; (event = loop_next_deferred(&loop)) != NULL;) {
        on_event(context, event);
    }
}

static void given(void)
{
    struct sockaddr_in address;
    socklen_t size = sizeof(address);

    options_init(&options);
    log_init(&logger, &options);
    sem_init(&slow_gate, 0, 0);
    loop_init(&loop, (struct loop_callbacks){NULL, on_event, on_iteration_end,
                                             .on_slice = on_iteration_end});
    peer_set_init(&peers, &loop, &logger, &options, 64);
    uv_ip4_addr("127.0.0.1", 0, &address);
    listener = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert_int_eq(bind(listener, (struct sockaddr *)&address, size), 0);
    ck_assert_int_eq(listen(listener, 16), 0);
    ck_assert_int_eq(getsockname(listener, (struct sockaddr *)&address, &size), 0);
    port = ntohs(address.sin_port);
}

static void released(void)
{
    peer_set_close(&peers);
    loop_release(&loop);
    peer_set_release(&peers);
    close(listener);
}

static bool dials(const char *host)
{
    char address[64];

    snprintf(address, sizeof(address), "%s:%u", host, port);
    peer_set_dial(&peers, 1, address);
    loop_run(&loop);
    return outcome == EVENT_PEER_OPEN;
}

/* A dial fails while an old answer is cached. The test's time limit bounds the attempts. */
static void dial_until_open(const char *host)
{
    while (!dials(host)) {
        usleep(20000);
    }
}

TEST(a_lookup_may_outlast_a_dial_and_delays_no_other_name)
{
    struct resolved found;
    char other[32];

    given();
    answers = "127.0.0.1";
    for (int i = 0; i < 8; i++) { /* More than libuv's thread pool holds. */
        snprintf(other, sizeof(other), "slow%d:1", i);
        resolver_find(&peers.resolver, other, RESOLVER_SEND, &found);
    }
    ck_assert(!dials("slow"));
    dial_until_open("fast");
    for (int i = 0; i < 9; i++) { /* Exactly one lookup for each slow name. */
        sem_post(&slow_gate);
    }
    dial_until_open("slow");
    released();
}

TEST(dead_addresses_are_skipped)
{
    given();
    answers = "::1 127.0.0.2 127.0.0.1";
    for (int i = 0; i < 3; i++) {
        ck_assert(dials("member"));
    }
    released();
}

TEST(a_name_may_fail_at_first_and_change_later)
{
    given();
    answers = NULL;
    ck_assert(!dials("member"));
    answers = "127.0.0.2";
    ck_assert(!dials("moved"));
    answers = "127.0.0.1";
    dial_until_open("member");
    dial_until_open("moved");
    released();
}

UNIT_MAIN(a_lookup_may_outlast_a_dial_and_delays_no_other_name, dead_addresses_are_skipped,
          a_name_may_fail_at_first_and_change_later)
