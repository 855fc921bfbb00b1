/* tests/unit/redis/command/test_client_search.c - the filters of CLIENT LIST and CLIENT KILL, and
 * the connections of another node. */
#include "redis/session/session.h"
#include "tests/lib/fakes/clients_fake.h"

/* Return the ids that CLIENT LIST shows to client 1, as in "1 3". */
static const char *ids_of(struct fake *fake, const char *filter)
{
    static char ids[256];
    const char *at = fake_ask(fake, 1, arena_printf(&fake->kept, "CLIENT LIST %s", filter));
    size_t size = 0;

    ck_assert_msg(at[0] == '$', "%s: %s", filter, at);
    ids[0] = '\0';
    while ((at = strstr(at, "\nid=")) != NULL) {
        at += strlen("\nid=");
        size += (size_t)snprintf(ids + size, sizeof(ids) - size, "%s%llu", size == 0 ? "" : " ",
                                 strtoull(at, NULL, 10));
    }
    return ids;
}

TEST(each_filter_and_its_negation_select_the_right_connections)
{
    static const char *const CASES[][3] = {
        /* The filter, its matches, and those of its negation. */
        {"ID 3 1 3", "1 3", "2"},      {"TYPE pubsub", "3", "1 2"},
        {"TYPE primary", "", "1 2 3"}, {"ADDR [::1]:7", "2", "1 3"},
        {"IP ::1", "2", "1 3"},        {"IP 127.0.0", "", "1 2 3"},
        {"USER app", "2", "1 3"},      {"LADDR 127.0.0.1:7101", "3", "1 2"},
        {"NAME worker", "2", "1 3"},   {"NAME \"\"", "", "1 2 3"},
        {"LIB-NAME lib", "2", "1 3"},  {"LIB-VER 1.0", "3", "1 2"},
        {"FLAGS Pe", "3", "1 2"},      {"FLAGS N", "1", "2 3"},
        {"CAPA r", "2", "1 3"},        {"DB 5", "2", "1 3"},
        {"MAXAGE 10", "1 2", NULL},    {"IDLE 10", "2", NULL},
        {"SKIPME yes", "2 3", NULL},   {"ID 1 2 DB 0 ID 3", "1 3", NULL},
    };
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect(fake, "ACL SETUSER app on >p +@all", "+OK\r\n");
    clients_on_open(fake->clients, fake->now, 2, LISTENER_STANDALONE, "[::1]:7");
    fake_ask(fake, 2, "AUTH app p\r\nSELECT 5\r\nCLIENT SETNAME worker\r\nCLIENT NO-EVICT on");
    fake_ask(fake, 2, "CLIENT SETINFO lib-name lib\r\nCLIENT CAPA other redirect");
    fake->now.ns += 10000000000;
    fake_open(fake, 3, LISTENER_CLUSTER);
    fake_ask(fake, 3, "CLIENT SETINFO lib-ver 1.0\r\nCLIENT NO-EVICT on\r\nSUBSCRIBE c");
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        ck_assert_str_eq(ids_of(fake, CASES[i][0]), CASES[i][1]);
        if (CASES[i][2] != NULL) {
            ck_assert_str_eq(ids_of(fake, arena_printf(&fake->kept, "NOT-%s", CASES[i][0])),
                             CASES[i][2]);
        }
    }
    expect(fake, "CLIENT LIST NOT-IDLE 1", "-ERR syntax error\r\n");
    expect(fake, "CLIENT LIST MAXAGE 0", "-ERR maxage should be greater than 0\r\n");
    expect(fake, "CLIENT LIST NOT-DB 16", "-ERR NOT-DB number should be between 0 and 15\r\n");
    expect(fake, "CLIENT KILL FLAGS Z", "-ERR Unknown flags found in the provided filter: Z\r\n");
    expect(fake, "CLIENT KILL MAXAGE 10", ":1\r\n");
    ck_assert_str_eq(ids_of(fake, ""), "1 3");
    fake_free(fake);
}
END_TEST

enum { REMOTE_COUNT = 1000, REMOTE_FIRST = 1000 /* The fake sees no output of these clients. */ };

/* Return a fake whose member n2 has REMOTE_COUNT connections. */
static struct fake *fake_with_second(void)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->second = fake_new(2);
    fake->second->view.self = 1;
    fake_start(fake->second);
    for (unsigned i = 0; i < REMOTE_COUNT; i++) {
        fake_open(fake->second, REMOTE_FIRST + i, LISTENER_STANDALONE);
    }
    return fake;
}

static unsigned count_lines(const char *text)
{
    unsigned count = 0;

    for (; (text = strchr(text, '\n')) != NULL; text++) {
        count += strncmp(text, "\nid=", strlen("\nid=")) == 0;
    }
    return count;
}

TEST(a_long_list_arrives_in_pages_while_connections_close)
{
    struct fake *fake = fake_with_second();
    unsigned requests = 1;

    fake->later = true;
    expect(fake, "CLIENT LIST\r\nPING", "");
    fake_answer(fake, 0);
    for (unsigned i = 0; i < REMOTE_COUNT / 2;
         i++) { /* Among them is the start of the next page. */
        clients_on_closed(fake->second->clients, fake->now, REMOTE_FIRST + i + 1);
    }
    for (; fake->pending_count > 0; requests++) {
        fake_answer(fake, 0);
    }
    const char *text = fake_read(fake, 1);
    ck_assert_uint_ge(requests, 4);
    ck_assert_uint_eq(fake->pending_peak, 1);
    ck_assert_ptr_null(strstr(strstr(text, "id=8796093022209 ") + 1, "id=8796093022209 "));
    ck_assert_uint_eq(count_lines(strstr(text, "\nid=8796093022710 ")), REMOTE_COUNT / 2 - 1);
    ck_assert_str_eq(text + strlen(text) - strlen("+PONG\r\n"), "+PONG\r\n");
    fake_free(fake->second);
    fake_free(fake);
}
END_TEST

TEST(a_list_above_the_output_limit_is_an_error)
{
    struct fake *fake = fake_with_second();

    ck_assert_uint_eq(count_lines(fake_ask(fake, 1, "CLIENT LIST")), 1 + REMOTE_COUNT);
    fake->options.client_output_max_bytes = 128 * 1024;
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "CLIENT LIST"), "client-output-max-bytes"));
    ck_assert_str_eq(ids_of(fake, "ID 8796093022210 1 -1 99999999999999999"), "1 8796093022210");
    fake_free(fake->second);
    fake_free(fake);
}
END_TEST

TEST(a_node_with_unconfirmed_users_kills_no_connection_of_another_node)
{
    struct fake *fake = fake_with_second();

    fake->view.users = USERS_UNCONFIRMED;
    expect(fake, "CLIENT KILL TYPE normal", ":0\r\n");
    ck_assert_uint_eq(sessions_count(fake->second->clients), REMOTE_COUNT);
    fake_free(fake->second);
    fake_free(fake);
}
END_TEST

TEST(a_malformed_request_of_another_node_does_nothing)
{
    const struct bytes requests[] = {
        BYTES_LITERAL(""),          BYTES_LITERAL("\1"),       BYTES_LITERAL("\0\4"),
        BYTES_LITERAL("\0\1\11ID"), BYTES_LITERAL("\0\1\2ID"), BYTES_LITERAL("\0\1\2DB\1x"),
    };
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    struct buf out = arena_buf(&fake->kept, 64);

    for (size_t i = 0; i < ARRAY_COUNT(requests); i++) {
        ck_assert(
            !clients_respond(fake->clients, fake->now, SERVER_TOPIC_CLIENTS, requests[i], &out));
    }
    expect(fake, "PING", "+PONG\r\n");
    fake_free(fake);
}
END_TEST

TEST(the_largest_id_is_exact_in_javascript)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    struct session *session = sessions_find(fake->clients, 1);

    fake->view.self = CONFIGURATION_MEMBERS_MAX - 1;
    session->number = sessions_first_number(INT64_MAX) + 1000000000000;
    ck_assert_uint_lt(session_client_id(session), 1ULL << 53);
    ck_assert_uint_eq(client_id_member(session_client_id(session)), fake->view.self);
    fake->view.self = 0;
    session->number = 1;
    fake_free(fake);
}
END_TEST

UNIT_MAIN(each_filter_and_its_negation_select_the_right_connections,
          a_long_list_arrives_in_pages_while_connections_close,
          a_list_above_the_output_limit_is_an_error,
          a_node_with_unconfirmed_users_kills_no_connection_of_another_node,
          a_malformed_request_of_another_node_does_nothing, the_largest_id_is_exact_in_javascript)
