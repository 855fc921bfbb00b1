/* tests/unit/redis/acl/test_isolation.c - one user can neither observe nor disturb another. */
#include "redis/pubsub/pubsub.h"
#include "tests/lib/fakes/clients_fake.h"

enum { APP = 1, ADMIN = 2 };

static struct fake *fake_with_app(const char *channels)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake_open(fake, ADMIN, LISTENER_STANDALONE);
    expect(fake,
           arena_printf(&fake->kept, "ACL SETUSER app on nopass ~app:* %s +@all -@dangerous",
                        channels),
           "+OK\r\n");
    expect(fake, "AUTH app x", "+OK\r\n");
    return fake;
}

TEST(no_client_can_publish_on_a_channel_of_the_server)
{
    static const char *const CHANNELS[] = {"+switch-master",
                                           "+sdown",
                                           "-odown",
                                           "+slave",
                                           "+sentinel",
                                           "+slave-reconf-done",
                                           "__sentinel__:hello",
                                           "__redis__:invalidate"};
    static const char *const FORMS[][2] = {
        {"PUBLISH ", " m"},
        {"SPUBLISH ", " m"},
        {"MULTI\r\nSET app:k v\r\nPUBLISH ", " m\r\nEXEC"},
        {"EVAL \"return redis.call('publish', ARGV[1], 'm')\" 0 ", ""}};
    struct fake *fake = fake_with_app("&*");

    fake_ask(fake, ADMIN, "PSUBSCRIBE *");
    for (size_t i = 0; i < ARRAY_COUNT(CHANNELS); i++) {
        for (size_t j = 0; j < ARRAY_COUNT(FORMS); j++) {
            const char *request =
                arena_printf(&fake->kept, "%s%s%s", FORMS[j][0], CHANNELS[i], FORMS[j][1]);
            ck_assert_ptr_nonnull(strstr(fake_ask(fake, APP, request), "only the server"));
        }
    }
    ck_assert_str_eq(fake_read(fake, ADMIN), "");
    ck_assert_uint_eq(fake->published, 0);
    expect(fake, "PUBLISH +15550100 m", ":1\r\n");
    fake->options.sentinel_master_names[0] = '\0';
    expect(fake, "PUBLISH +sdown m", ":1\r\n");
    fake_free(fake);
}
END_TEST

TEST(the_greeting_of_a_client_does_not_fill_the_log_of_denials)
{
    struct fake *fake = fake_with_app("&*");

    expect_of(fake, ADMIN, "ACL SETUSER app -@connection", "+OK\r\n");
    expect_prefix(fake, "CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type none", "-NOPERM");
    expect_of(fake, ADMIN, "ACL LOG", "*0\r\n");
    expect_prefix(fake, "CLIENT ID", "-NOPERM");
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, ADMIN, "ACL LOG"), "client|id"));
    fake_free(fake);
}
END_TEST

TEST(keyspace_notifications_follow_the_key_patterns)
{
    struct fake *fake = fake_with_app("&*");

    expect_prefix(fake, "PUBLISH __keyevent@0__:expired session:1", "-NOPERM");
    expect_prefix(fake, "PUBLISH __keyspace@0__:session:1 del", "-NOPERM");
    expect(fake, "PUBLISH __keyspace@0__:app:1 del", ":0\r\n");
    expect_of(fake, ADMIN, "CONFIG SET notify-keyspace-events KEA", "+OK\r\n");
    fake_ask(fake, APP, "PSUBSCRIBE *");
    fake_ask(fake, APP, "SUBSCRIBE __keyevent@0__:set");
    fake_ask(fake, ADMIN, "SET session:1 v");
    ck_assert_str_eq(fake_read(fake, APP), "");
    fake_ask(fake, ADMIN, "SET app:1 v");
    const char *heard = fake_read(fake, APP);
    ck_assert_ptr_nonnull(strstr(heard, "__keyspace@0__:app:1\r\n"));
    ck_assert_ptr_nonnull(strstr(heard, "__keyevent@0__:set\r\n$5\r\napp:1\r\n"));
    fake_free(fake);
}
END_TEST

TEST(listings_show_only_what_the_user_may_read)
{
    struct fake *fake = fake_with_app("&app:*");

    for (unsigned i = 0; i < 40; i++) {
        fake_ask(fake, ADMIN, arena_printf(&fake->kept, "SET session:%u v", i));
    }
    expect(fake, "RANDOMKEY", "$-1\r\n");
    fake_ask(fake, ADMIN, "SET app:1 v\r\nSUBSCRIBE app:c private");
    for (unsigned i = 0; i < 20; i++) {
        fake->now.ns++; /* A scan takes a whole turn of its user. */
        expect(fake, "RANDOMKEY", "$5\r\napp:1\r\n");
    }
    fake->now.ns++;
    expect(fake, "SCAN 0 COUNT 1000", "*2\r\n$1\r\n0\r\n*1\r\n$5\r\napp:1\r\n");
    expect(fake, "PUBSUB CHANNELS", "*1\r\n$5\r\napp:c\r\n");
    expect(fake, "PUBSUB NUMSUB app:c private",
           "*4\r\n$5\r\napp:c\r\n:1\r\n$7\r\nprivate\r\n:0\r\n");
    fake_free(fake);
}
END_TEST

/* The ways in which a key reaches a user who has not named it. */
static const struct {
    const char *before, *after; /* What the user sends before and after the key is written. */
    bool has_value;
} WAYS[] = {
    {"PING", "SCAN 0 COUNT 1000", false},
    {"PING", "KEYS *", false},
    {"PING", "RANDOMKEY", false},
    {"PSUBSCRIBE __keyspace*", "PING", false},
    {"SUBSCRIBE __keyevent@0__:set", "PING", false},
    {"PING", "PUBSUB CHANNELS", false},
    {"PING", "ACL LOG", false},
    {"MONITOR", "PING", true},
    {"PING", "SLOWLOG GET 100", true},
    {"PING", "COMMANDLOG GET 100 slow", true},
};

/* Return whether a user with `rules` learns of the key "secret" in one of these ways. */
static bool learns(const char *rules, size_t way, unsigned database)
{
    struct fake *fake = fake_with_app("&*");
    struct arena *arena = &fake->kept;

    fake->options.slowlog_slower_than_us = 0;
    expect_of(fake, ADMIN, "CONFIG SET notify-keyspace-events KEA", "+OK\r\n");
    expect_of(fake, ADMIN, "ACL SETUSER app +@all -acl|setuser", "+OK\r\n");
    ck_assert_int_ne(fake_ask(fake, APP, WAYS[way].before)[0], '-');
    expect_of(fake, ADMIN, arena_printf(arena, "ACL SETUSER app %s", rules), "+OK\r\n");
    fake_ask(fake, ADMIN, arena_printf(arena, "SELECT %u\r\nSET secret v", database));
    fake_ask(fake, ADMIN, "ACL SETUSER other on nopass &* +get +subscribe\r\nAUTH other x");
    fake_ask(fake, ADMIN,
             arena_printf(arena, "GET secret\r\nSUBSCRIBE __keyspace@%u__:secret", database));
    fake->now.ns++; /* A scan takes a whole turn of its user. */
    bool has_learned = strstr(fake_read(fake, APP), "secret") != NULL;
    has_learned = has_learned || strstr(fake_ask(fake, APP, WAYS[way].after), "secret") != NULL;
    fake_free(fake);
    return has_learned;
}

TEST(a_key_is_shown_only_through_a_selector_that_reads_it)
{
    static const struct {
        const char *rules;
        bool sees_name, sees_value, only_listens;
    } USERS[] = {
        {"\"(%R~* +get)\"", true, true, false},
        {"\"(~* +exists)\"", true, false, false},
        {"\"(%R~* +psubscribe)\"", false, false, true},
        {"\"(%R~* +@all -@read)\"", false, false, true},
        {"\"(~* +function|load)\"", false, false, false},
        {"\"(%R~* +dbsize +set +ping)\"", false, false, false},
        {"\"(%W~* +get)\"", false, false, false},
        {"\"(~* +@all -@read)\"", false, false, false},
        {"~* -@read", false, false, false},
    };

    for (size_t way = 0; way < ARRAY_COUNT(WAYS); way++) {
        for (size_t i = 0; i < ARRAY_COUNT(USERS); i++) {
            bool sees_name = USERS[i].sees_name || (USERS[i].only_listens &&
                                                    strstr(WAYS[way].before, "SUBSCRIBE") != NULL);
            ck_assert_msg(learns(USERS[i].rules, way, 0) ==
                              (WAYS[way].has_value ? USERS[i].sees_value : sees_name),
                          "%s: %s, %s", USERS[i].rules, WAYS[way].before, WAYS[way].after);
        }
    }
}
END_TEST

TEST(a_key_of_another_database_is_shown_only_to_a_user_that_may_select_it)
{
    for (size_t way = 0; way < ARRAY_COUNT(WAYS); way++) {
        if (WAYS[way].has_value || strstr(WAYS[way].before, "PSUBSCRIBE") != NULL) {
            ck_assert(learns("~* -select +select|3", way, 3));
            ck_assert(!learns("~* -select +select|2", way, 3));
        }
    }
}
END_TEST

/* Return whether the user "app" learns of the word "secret" in a request of another user. */
static bool learns_from(const char *const form[2], const char *command)
{
    static const char *const LOGS[] = {"SLOWLOG GET 100", "COMMANDLOG GET 100 slow", "ACL LOG"};
    struct fake *fake = fake_with_app("&*");

    fake->options.slowlog_slower_than_us = 0;
    expect_of(fake, ADMIN, "ACL SETUSER app +@all -acl|setuser", "+OK\r\n");
    expect_of(fake, ADMIN, "ACL SETUSER default resetchannels", "+OK\r\n");
    expect(fake, "MONITOR", "+OK\r\n");
    const char *request = arena_printf(&fake->kept, "%s%s%s", form[0], command, form[1]);
    ck_assert_str_ne(fake_ask(fake, ADMIN, request), "");
    bool has_learned = strstr(fake_read(fake, APP), "secret") != NULL;
    for (size_t i = 0; i < ARRAY_COUNT(LOGS); i++) {
        has_learned |= strstr(fake_ask(fake, APP, LOGS[i]), "secret") != NULL;
    }
    fake_free(fake);
    return has_learned;
}

TEST(a_malformed_command_reveals_no_other_key)
{
    static const char *const FORMS[][2] = {{"", ""},
                                           {"RF.WITH R 2 ", ""},
                                           {"MULTI\r\n", "\r\nEXEC"},
                                           {"EVAL \"return redis.pcall(unpack(ARGV))\" 0 ", ""}};
    static const char *const COMMANDS[] = {
        "ZUNION 1x app:a secret",
        "ZUNION 1 app:a secret",
        "ZUNION 3 app:a secret",
        "ZUNIONSTORE app:b 1.5 app:a secret",
        "SINTERCARD 01 app:a secret",
        "LMPOP 1 app:a secret LEFT",
        "BZMPOP 0 1x app:a secret MIN",
        "MSETEX 1 app:a 1 secret 2",
        "MSET app:a secret app:b",
        "XREAD STREAMS app:a secret 0",
        "BLPOP app:a secret",
        "SET app:a 1 secret 2",
        "GET app:a secret",
        "NOSUCH app:a secret",
        "SORT_RO app:a STORE secret",
        "SORT app:a STORE secret STORE app:b",
        "SORT app:a BY secret*",
        "GEORADIUS app:a 0 0 1 m STORE secret STOREDIST app:b",
        "SUBSCRIBE __keyspace@0__:secret",
    };

    for (size_t form = 0; form < ARRAY_COUNT(FORMS); form++) {
        ck_assert_msg(learns_from(FORMS[form], "SET app:a secret"), "%s", FORMS[form][0]);
        ck_assert(learns_from(FORMS[form], "ZUNION 2 app:a app:secret"));
        for (size_t i = 0; i < ARRAY_COUNT(COMMANDS); i++) {
            ck_assert_msg(!learns_from(FORMS[form], COMMANDS[i]), "%s%s", FORMS[form][0],
                          COMMANDS[i]);
        }
    }
}
END_TEST

#define LIBRARY "\"#!lua name=l\\nredis.register_function('f', function() return 1 end)\""

TEST(a_user_with_some_keys_cannot_replace_shared_code)
{
    static const char *const REFUSED[] = {"FUNCTION DELETE l", "FUNCTION FLUSH", "SCRIPT FLUSH",
                                          "FUNCTION RESTORE x FLUSH", "FUNCTION RESTORE x REPLACE"};
    struct fake *fake = fake_with_app("");

    expect(fake, "FUNCTION LOAD " LIBRARY, "$1\r\nl\r\n");
    expect(fake, "FUNCTION DELETE x", ""); /* The user "default" is open to everybody. */
    fake->now.ns += 1000000000;
    timers_run(fake->clients->timers, fake->now);
    ck_assert_str_eq(fake_read(fake, APP), "-ERR Library not found\r\n");
    expect_of(fake, ADMIN, "ACL SETUSER default >secret", "+OK\r\n");
    expect_prefix(fake, "FUNCTION LOAD REPLACE " LIBRARY, "-NOPERM");
    for (size_t i = 0; i < ARRAY_COUNT(REFUSED); i++) {
        expect_prefix(fake, REFUSED[i], "-NOPERM");
    }
    expect(fake, "FCALL f 0", ":1\r\n");
    expect_of(fake, ADMIN, "ACL SETUSER app \"(~* +function|load)\"", "+OK\r\n");
    expect(fake, "FUNCTION LOAD REPLACE " LIBRARY, "");
    fake->now.ns += 1000000000; /* A removal of code waits for the leases of the nodes. */
    timers_run(fake->clients->timers, fake->now);
    ck_assert_str_eq(fake_read(fake, 1), "$1\r\nl\r\n");
    expect_prefix(fake, "GET private", "-NOPERM");
    fake_free(fake);
}
END_TEST

/* Return `count` copies of `letter`. */
static const char *repeated(struct fake *fake, char letter, size_t count)
{
    char *text = ARENA_ARRAY(&fake->kept, char, count + 1);

    text[count] = '\0';
    return memset(text, letter, count);
}

TEST(expensive_patterns_disconnect_only_their_own_user)
{
    struct fake *fake = fake_with_app("&*");
    const struct publication publication = {.channel = bytes_of(repeated(fake, 'a', 40000))};

    fake_ask(fake, APP,
             arena_printf(&fake->kept, "PSUBSCRIBE *%sb *a", repeated(fake, 'a', 20000)));
    for (unsigned i = 0; i < 1000; i++) {
        fake_ask(fake, APP, arena_printf(&fake->kept, "PSUBSCRIBE %u", i));
    }
    fake_ask(fake, ADMIN, "PSUBSCRIBE *a *z");
    clients_on_published(fake->clients, fake->now, &publication);
    ck_assert(fake->of[APP].closed);
    ck_assert(!fake->of[ADMIN].closed);
    ck_assert_ptr_nonnull(strstr(fake_read(fake, ADMIN), "pmessage"));
    fake_free(fake);
}
END_TEST

/* Repeat `command` with 500 new names until it fails. */
static void use_up(struct fake *fake, const char *command)
{
    struct buf line;
    const char *reply = "";

    buf_init(&line, SIZE_MAX);
    for (unsigned number = 0; reply[0] != '-';) {
        buf_clear(&line);
        buf_printf(&line, "%s", command);
        for (unsigned i = 0; i < 500; i++) {
            buf_printf(&line, " %u", number++);
        }
        buf_put_u8(&line, 0);
        reply = fake_ask(fake, APP, (const char *)line.data);
    }
    buf_release(&line);
}

TEST(a_user_cannot_use_up_the_subscriptions)
{
    struct fake *fake = fake_with_app("&*");

    use_up(fake, "PSUBSCRIBE");
    ck_assert_uint_eq(fake->clients->pubsub->counts[CHANNEL_PATTERN], PUBSUB_PATTERNS_MAX / 2);
    fake_ask(fake, APP, "PUNSUBSCRIBE");
    while (fake->clients->pubsub->bytes > 0) { /* So many patterns take several steps. */
        fake->now.ns++;
        timers_run(fake->clients->timers, fake->now);
    }
    fake->now.ns++;
    timers_run(fake->clients->timers, fake->now);
    fake->options.pubsub_max_bytes = 1 << 20;
    use_up(fake, "SUBSCRIBE");
    ck_assert_uint_le(fake->clients->pubsub->bytes, 1 << 19);
    fake_ask(fake, ADMIN, "ACL SETUSER other on nopass &* +@pubsub\r\nAUTH other x");
    expect_of(fake, ADMIN, "SUBSCRIBE c", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n");
    fake_free(fake);
}
END_TEST

TEST(a_user_that_only_reads_cannot_store_large_code)
{
    struct fake *fake = fake_with_app("");
    const char *load =
        arena_printf(&fake->kept, "*3\r\n$8\r\nFUNCTION\r\n$4\r\nLOAD\r\n$140000\r\n%s",
                     repeated(fake, '-', 140000));

    expect_prefix(fake, load, "-ERR Missing library metadata");
    expect_of(fake, ADMIN, "ACL SETUSER app -@write +@scripting", "+OK\r\n");
    expect_prefix(fake, load, "-NOPERM");
    expect(fake, "FUNCTION LOAD " LIBRARY, "$1\r\nl\r\n");
    fake_free(fake);
}
END_TEST

UNIT_MAIN(a_malformed_command_reveals_no_other_key,
          a_key_is_shown_only_through_a_selector_that_reads_it,
          a_key_of_another_database_is_shown_only_to_a_user_that_may_select_it,
          expensive_patterns_disconnect_only_their_own_user, a_user_cannot_use_up_the_subscriptions,
          a_user_that_only_reads_cannot_store_large_code,
          no_client_can_publish_on_a_channel_of_the_server,
          the_greeting_of_a_client_does_not_fill_the_log_of_denials,
          keyspace_notifications_follow_the_key_patterns, listings_show_only_what_the_user_may_read,
          a_user_with_some_keys_cannot_replace_shared_code)
