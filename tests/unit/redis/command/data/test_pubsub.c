/* Tests of publish and subscribe: replies (byte for byte as redis-server 7.0.15), ordering, limits
 * and forwarding to other nodes. */
#include "tests/lib/fakes/clients_fake.h"

#include "tests/lib/unit.h"

/* An exchange on two connections, recorded from redis-server 7.0.15: the sender, its command, its
 * reply, and what the other connection receives. ~ stands for CRLF. */
static const struct {
    uint64_t client;
    const char *line, *reply, *other;
} EXCHANGE[] = {
    /* clang-format off */
    {1, "UNSUBSCRIBE",
     "*3~$11~unsubscribe~$-1~:0~",
     ""},
    {1, "PUNSUBSCRIBE",
     "*3~$12~punsubscribe~$-1~:0~",
     ""},
    {1, "SUNSUBSCRIBE",
     "*3~$12~sunsubscribe~$-1~:0~",
     ""},
    {1, "UNSUBSCRIBE x y",
     "*3~$11~unsubscribe~$1~x~:0~*3~$11~unsubscribe~$1~y~:0~",
     ""},
    {1, "SUBSCRIBE c d c",
     "*3~$9~subscribe~$1~c~:1~*3~$9~subscribe~$1~d~:2~*3~$9~subscribe~$1~c~:2~",
     ""},
    {1, "GET x",
     "-ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are"
     " allowed in this context~",
     ""},
    {1, "HELLO 3",
     "-ERR Can't execute 'hello': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET a"
     "re allowed in this context~",
     ""},
    {1, "CLIENT LIST",
     "-ERR Can't execute 'client|list': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / R"
     "ESET are allowed in this context~",
     ""},
    {1, "CLIENT",
     "-ERR wrong number of arguments for 'client' command~",
     ""},
    {1, "FOO",
     "-ERR unknown command 'FOO', with args beginning with: ~",
     ""},
    {1, "PING",
     "*2~$4~pong~$0~~",
     ""},
    {1, "PING hi",
     "*2~$4~pong~$2~hi~",
     ""},
    {1, "PING a b",
     "-ERR wrong number of arguments for 'ping' command~",
     ""},
    {1, "SUBSCRIBE",
     "-ERR wrong number of arguments for 'subscribe' command~",
     ""},
    {1, "PSUBSCRIBE c* c?",
     "*3~$10~psubscribe~$2~c*~:3~*3~$10~psubscribe~$2~c?~:4~",
     ""},
    {1, "SSUBSCRIBE s1 s2 s1",
     "*3~$10~ssubscribe~$2~s1~:1~*3~$10~ssubscribe~$2~s2~:2~*3~$10~ssubscribe~$2~s1~:2~",
     ""},
    {2, "PUBLISH c m",
     ":2~",
     "*3~$7~message~$1~c~$1~m~*4~$8~pmessage~$2~c*~$1~c~$1~m~"},
    {2, "PUBLISH d \"\"",
     ":1~",
     "*3~$7~message~$1~d~$0~~"},
    {2, "PUBLISH nobody m",
     ":0~",
     ""},
    {2, "SPUBLISH s1 x",
     ":1~",
     "*3~$8~smessage~$2~s1~$1~x~"},
    {2, "SPUBLISH c x",
     ":0~",
     ""},
    {2, "PUBSUB CHANNELS",
     "*2~$1~c~$1~d~",
     ""},
    {2, "PUBSUB CHANNELS c*",
     "*1~$1~c~",
     ""},
    {2, "PUBSUB CHANNELS a b",
     "-ERR unknown subcommand or wrong number of arguments for 'CHANNELS'. Try PUBSUB HELP.~",
     ""},
    {2, "PUBSUB NUMSUB",
     "*0~",
     ""},
    {2, "PUBSUB NUMSUB c x",
     "*4~$1~c~:1~$1~x~:0~",
     ""},
    {2, "PUBSUB NUMPAT",
     ":2~",
     ""},
    {2, "PUBSUB NUMPAT x",
     "-ERR wrong number of arguments for 'pubsub|numpat' command~",
     ""},
    {2, "PUBSUB SHARDCHANNELS s1*",
     "*1~$2~s1~",
     ""},
    {2, "PUBSUB SHARDCHANNELS s* x",
     "-ERR unknown subcommand or wrong number of arguments for 'SHARDCHANNELS'. Try PUBSUB HELP.~",
     ""},
    {2, "PUBSUB SHARDNUMSUB s1 q",
     "*4~$2~s1~:1~$1~q~:0~",
     ""},
    {2, "PUBSUB SHARDNUMSUB",
     "*0~",
     ""},
    {2, "PUBSUB",
     "-ERR wrong number of arguments for 'pubsub' command~",
     ""},
    {2, "PUBSUB FOO",
     "-ERR unknown subcommand 'FOO'. Try PUBSUB HELP.~",
     ""},
    {2, "PUBLISH a",
     "-ERR wrong number of arguments for 'publish' command~",
     ""},
    {2, "SUBSCRIBE c",
     "*3~$9~subscribe~$1~c~:1~",
     ""},
    {2, "PSUBSCRIBE c*",
     "*3~$10~psubscribe~$2~c*~:2~",
     ""},
    {1, "PING",
     "*2~$4~pong~$0~~",
     ""},
    {2, "UNSUBSCRIBE",
     "*3~$11~unsubscribe~$1~c~:1~",
     ""},
    {2, "PUNSUBSCRIBE",
     "*3~$12~punsubscribe~$2~c*~:0~",
     ""},
    {1, "UNSUBSCRIBE nope",
     "*3~$11~unsubscribe~$4~nope~:4~",
     ""},
    {1, "UNSUBSCRIBE d",
     "*3~$11~unsubscribe~$1~d~:3~",
     ""},
    {1, "PUNSUBSCRIBE c?",
     "*3~$12~punsubscribe~$2~c?~:2~",
     ""},
    {1, "PUNSUBSCRIBE",
     "*3~$12~punsubscribe~$2~c*~:1~",
     ""},
    {1, "UNSUBSCRIBE",
     "*3~$11~unsubscribe~$1~c~:0~",
     ""},
    {1, "GET x",
     "-ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are"
     " allowed in this context~",
     ""},
    {1, "SUNSUBSCRIBE s1",
     "*3~$12~sunsubscribe~$2~s1~:1~",
     ""},
    {1, "SUNSUBSCRIBE",
     "*3~$12~sunsubscribe~$2~s2~:0~",
     ""},
    {1, "GET x",
     "$-1~",
     ""},
    {1, "SUBSCRIBE z",
     "*3~$9~subscribe~$1~z~:1~",
     ""},
    {1, "RESET",
     "+RESET~",
     ""},
    {2, "PUBLISH z m",
     ":0~",
     ""},
    {1, "GET x",
     "$-1~",
     ""},
    {2, "HELLO 3",
     "%7~$6~server~$5~redis~$7~version~$5~8.4.0~$5~proto~:3~$2~",
     ""},
    {2, "UNSUBSCRIBE",
     ">3~$11~unsubscribe~_~:0~",
     ""},
    {2, "SUBSCRIBE c",
     ">3~$9~subscribe~$1~c~:1~",
     ""},
    {2, "PSUBSCRIBE c* d*",
     ">3~$10~psubscribe~$2~c*~:2~>3~$10~psubscribe~$2~d*~:3~",
     ""},
    {2, "GET x",
     "_~",
     ""},
    {2, "PING",
     "+PONG~",
     ""},
    {2, "PING x",
     "$1~x~",
     ""},
    {2, "PUBLISH c self",
     ">3~$7~message~$1~c~$4~self~>4~$8~pmessage~$2~c*~$1~c~$4~self~:2~",
     ""},
    {2, "CLIENT REPLY OFF",
     "",
     ""},
    {2, "PSUBSCRIBE e*",
     ">3~$10~psubscribe~$2~e*~:4~",
     ""},
    {1, "PUBLISH e1 m",
     ":1~",
     ">4~$8~pmessage~$2~e*~$2~e1~$1~m~"},
    {2, "CLIENT REPLY ON",
     "+OK~",
     ""},
    {2, "UNSUBSCRIBE",
     ">3~$11~unsubscribe~$1~c~:3~",
     ""},
    {2, "PUNSUBSCRIBE e*",
     ">3~$12~punsubscribe~$2~e*~:2~",
     ""},
    {2, "SSUBSCRIBE q",
     ">3~$10~ssubscribe~$1~q~:1~",
     ""},
    {1, "SPUBLISH q m",
     ":1~",
     ">3~$8~smessage~$1~q~$1~m~"},
    {2, "HELLO 2",
     "*14~$6~server~$5~redis~$7~version~$5~8.4.0~$5~proto~:2~$2~",
     ""},
    {2, "GET x",
     "-ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are"
     " allowed in this context~",
     ""},
    {2, "PING",
     "*2~$4~pong~$0~~",
     ""},
    {2, "RESET",
     "+RESET~",
     ""},
    {1, "PUBLISH c m",
     ":0~",
     ""},
    /* clang-format on */
};

static struct fake *new_fake(void)
{
    struct fake *fake = fake_new(1);

    fake_start(fake);
    for (uint64_t i = 1; i <= 4; i++) {
        fake_open(fake, i, LISTENER_STANDALONE);
    }
    return fake;
}

/* Copy `text` to `out`, replacing each CRLF by ~. */
static void shorten(const char *text, char *out)
{
    while (*text != '\0') {
        bool end = text[0] == '\r' && text[1] == '\n';
        *out++ = end ? '~' : *text;
        text += end ? 2 : 1;
    }
    *out = '\0';
}

TEST(replies_match_a_recorded_redis_exchange)
{
    static char text[1 << 16];
    struct fake *fake = new_fake();

    for (size_t i = 0; i < ARRAY_COUNT(EXCHANGE); i++) {
        shorten(fake_ask(fake, EXCHANGE[i].client, EXCHANGE[i].line), text);
        if (strncmp(EXCHANGE[i].line, "HELLO", 5) == 0 && text[0] != '-') {
            strstr(text, "id~:")[0] = '\0'; /* Client ids differ. */
        }
        ck_assert_msg(strcmp(text, EXCHANGE[i].reply) == 0, "%zu %s: %s", i, EXCHANGE[i].line,
                      text);
        shorten(fake_read(fake, 3 - EXCHANGE[i].client), text);
        ck_assert_msg(strcmp(text, EXCHANGE[i].other) == 0, "%zu %s, other: %s", i,
                      EXCHANGE[i].line, text);
    }
    fake_free(fake);
}

static void receive_from_peer(struct fake *fake, enum channel_kind kind, const char *channel,
                              const char *message)
{
    struct publication publication = {
        .kind = kind, .channel = bytes_of(channel), .message = bytes_of(message)};
    clients_on_published(fake->clients, fake->now, &publication);
}

TEST(messages_are_sent_to_and_received_from_peers)
{
    struct fake *fake = new_fake();

    fake_ask(fake, 1, "SUBSCRIBE c");
    fake_ask(fake, 1, "SSUBSCRIBE s");
    ck_assert_str_eq(fake_ask(fake, 2, "PUBLISH c m"), ":1\r\n");
    ck_assert_str_eq(fake_ask(fake, 2, "SPUBLISH nobody m"), ":0\r\n");
    buf_put_u8(&fake->other_nodes, 0);
    ck_assert_str_eq((char *)fake->other_nodes.data, "0:c=m 2:nobody=m ");
    fake_read(fake, 1);
    receive_from_peer(fake, CHANNEL_NAME, "c", "far");
    receive_from_peer(fake, CHANNEL_SHARD, "c", "no");
    receive_from_peer(fake, CHANNEL_SHARD, "s", "sfar");
    ck_assert_str_eq(fake_read(fake, 1), "*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$3\r\nfar\r\n"
                                         "*3\r\n$8\r\nsmessage\r\n$1\r\ns\r\n$4\r\nsfar\r\n");
    ck_assert_uint_eq(fake->published, 2); /* A peer's message is not forwarded again. */
    fake_free(fake);
}

TEST(a_message_follows_what_its_publisher_wrote_before)
{
    struct fake *fake = new_fake();

    fake_ask(fake, 1, "SUBSCRIBE c");
    fake->later = true;
    fake_send(fake, 2, "SET k v\r\nPUBLISH c new\r\nPING\r\n");
    ck_assert_str_eq(fake_read(fake, 1), "");
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$3\r\nnew\r\n");
    ck_assert_str_eq(fake_read(fake, 2), "+OK\r\n:1\r\n+PONG\r\n");
    fake_free(fake);
}

TEST(pushes_come_between_replies_that_wait)
{
    struct fake *fake = new_fake();

    fake->options.consistency = CONSISTENCY_QUORUM; /* The reads can end in any order. */
    fake_ask(fake, 1, "HELLO 3");
    fake_ask(fake, 1, "SUBSCRIBE c");
    fake->later = true;
    fake_send(fake, 1, "GET a\r\nGET b\r\n");
    fake_ask(fake, 2, "PUBLISH c m");
    ck_assert_str_eq(fake_read(fake, 1), ">3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n");
    fake_answer(fake, 1);
    fake_ask(fake, 2, "PUBLISH c n");
    fake_answer(fake, 0);
    ck_assert_str_eq(fake_read(fake, 1), ">3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nn\r\n_\r\n_\r\n");
    fake_free(fake);
}

TEST(disconnecting_removes_subscriptions)
{
    struct fake *fake = new_fake();

    fake_ask(fake, 1, "SUBSCRIBE a b");
    fake_ask(fake, 3, "PSUBSCRIBE a*");
    fake_ask(fake, 4, "SSUBSCRIBE a");
    ck_assert_str_eq(fake_ask(fake, 2, "CLIENT KILL TYPE pubsub"), ":3\r\n");
    ck_assert(fake->of[1].closed && fake->of[3].closed && fake->of[4].closed);
    ck_assert_str_eq(fake_ask(fake, 2, "PUBLISH a m"), ":0\r\n");
    ck_assert_str_eq(fake_ask(fake, 2, "PUBSUB CHANNELS"), "*0\r\n");
    ck_assert_str_eq(fake_ask(fake, 2, "PUBSUB NUMPAT"), ":0\r\n");
    ck_assert_str_eq(fake_ask(fake, 2, "PUBSUB SHARDCHANNELS"), "*0\r\n");
    fake_free(fake);
}

/* Sixty patterns turn one PUBLISH into sixty messages before the I/O layer can apply its limit. */
TEST(a_subscriber_flooded_in_one_step_is_closed)
{
    struct fake *fake = fake_new(1);

    fake->options.pubsub_output_max_bytes = 4096;
    fake_start(fake);
    for (uint64_t i = 1; i <= 3; i++) {
        fake_open(fake, i, LISTENER_STANDALONE);
    }
    char line[128] = "PSUBSCRIBE c";
    for (size_t i = strlen(line); i < 72; i++) {
        line[i] = '*';
        ck_assert_int_eq(fake_ask(fake, 1, line)[0], '*');
    }
    fake_ask(fake, 2, "SUBSCRIBE c");
    fake->pushed = 0;
    fake_ask(fake, 3, "PUBLISH c 01234567890123456789012345678901234567890123456789012345678901");
    ck_assert(fake->of[1].closed);
    ck_assert(!fake->of[2].closed);
    ck_assert_uint_gt(fake->pushed, 10);
    ck_assert_uint_lt(fake->pushed, 45); /* 4096 bytes hold fewer than 45 of the 60. */
    ck_assert_str_eq(fake_ask(fake, 3, "PUBSUB NUMPAT"), ":0\r\n");
    ck_assert_str_eq(fake_ask(fake, 3, "GET k"), "$-1\r\n");
    fake_free(fake);
}

/* Return the tot-mem field of CLIENT INFO. */
static unsigned long memory_of(struct fake *fake, unsigned client)
{
    const char *field = strstr(fake_ask(fake, client, "CLIENT INFO"), "tot-mem=");

    ck_assert_ptr_nonnull(field);
    return strtoul(field + strlen("tot-mem="), NULL, 10);
}

TEST(subscriptions_count_toward_connection_memory)
{
    struct fake *fake = new_fake();
    char line[2048] = "SUBSCRIBE ";

    fake_ask(fake, 1, "HELLO 3");
    memset(line + strlen(line), 'c', 1000);
    fake_ask(fake, 1, line);
    unsigned long with = memory_of(fake, 1);
    fake_ask(fake, 1, "UNSUBSCRIBE");
    ck_assert_uint_gt(with, memory_of(fake, 1) + 1000);
    fake_free(fake);
}

TEST(subscriptions_have_a_bound)
{
    struct fake *fake = new_fake();
    char line[64];
    unsigned taken = 0;

    ck_assert_str_eq(fake_ask(fake, 2, "CONFIG SET pubsub-max-bytes 100kb"), "+OK\r\n");
    do {
        snprintf(line, sizeof(line), "SUBSCRIBE channel:%u", taken++);
    } while (fake_ask(fake, 1, line)[0] == '*');
    ck_assert_uint_gt(taken, 300);
    ck_assert_uint_lt(taken, 1000);
    ck_assert_str_eq(fake_ask(fake, 3, "SUBSCRIBE a b"),
                     "-ERR the subscriptions of this node would need more than pubsub-max-bytes of "
                     "memory\r\n");
    ck_assert_str_eq(fake_ask(fake, 3, "GET k"), "$-1\r\n"); /* Subscribed to neither a nor b. */
    fake_ask(fake, 1, "UNSUBSCRIBE");
    ck_assert_str_eq(fake_ask(fake, 3, "SUBSCRIBE a"),
                     "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n");
    fake_free(fake);
}

TEST(cluster_mode_requires_shard_channels_in_one_slot)
{
    struct fake *fake = new_fake();

    fake_open(fake, 5, LISTENER_CLUSTER);
    ck_assert_str_eq(fake_ask(fake, 5, "SSUBSCRIBE a b"),
                     "-CROSSSLOT Keys in request don't hash to the same slot\r\n");
    ck_assert_int_eq(fake_ask(fake, 5, "SSUBSCRIBE {a}1 {a}2")[0], '*');
    ck_assert_int_eq(fake_ask(fake, 5, "SUBSCRIBE a b")[0], '*');
    fake_free(fake);
}

TEST(a_write_pause_delays_publish)
{
    struct fake *fake = new_fake();

    fake_ask(fake, 1, "SUBSCRIBE c");
    fake_ask(fake, 2, "CLIENT PAUSE 100 WRITE LOCAL");
    ck_assert_str_eq(fake_ask(fake, 3, "PUBLISH c m"), "");
    ck_assert_str_eq(fake_ask(fake, 4, "FUNCTION FLUSH"), "");
    ck_assert_str_eq(fake_ask(fake, 2, "CLIENT UNPAUSE"), "+OK\r\n");
    ck_assert_str_eq(fake_read(fake, 3), ":1\r\n");
    fake->now.ns += 1000000000; /* A removal of code waits for the leases of the nodes. */
    timers_run(fake->clients->timers, fake->now);
    ck_assert_str_eq(fake_read(fake, 4), "+OK\r\n");
    fake_free(fake);
}

TEST(clients_and_statistics_show_subscriptions)
{
    struct fake *fake = new_fake();

    fake_ask(fake, 1, "SUBSCRIBE a b");
    fake_ask(fake, 1, "PSUBSCRIBE a*");
    fake_ask(fake, 1, "SSUBSCRIBE a b c");
    const char *listed = fake_ask(fake, 2, "CLIENT LIST TYPE pubsub");
    ck_assert_ptr_nonnull(strstr(listed, " flags=P db=0 sub=2 psub=1 ssub=3 "));
    ck_assert_ptr_null(strstr(strstr(listed, "id=") + 1, "\nid="));
    ck_assert_ptr_nonnull(
        strstr(fake_ask(fake, 2, "INFO stats"),
               "pubsub_channels:2\r\npubsub_patterns:1\r\npubsubshard_channels:3\r\n"));
    fake_free(fake);
}

/* The events that redis-server 7.0.15 publishes with notify-keyspace-events KEAmn. */
static const struct {
    const char *line, *events;
} EVENTS[] = {
    {"SET a 1", "new set"},
    {"SET a 2", "set"},
    {"SET a 3 EX 100", "set expire"},
    {"SET a 3 KEEPTTL", "set"},
    {"SET a 3 GET", "set"},
    {"SETEX a 100 x", "set expire"},
    {"PSETEX a 100000 x", "set expire"},
    {"MSET a 1", "set"},
    {"GET a", ""},
    {"DEL a nope", "del"},
    {"DEL a", ""},
    {"GET a", "keymiss"},
    {"EXISTS a", "keymiss"},
    {"TTL a", "keymiss"},
    {"TYPE a", "keymiss"},
    {"STRLEN a", "keymiss"},
    {"MEMORY USAGE a", ""},
    {"SET a 1", "new set"},
    {"UNLINK a", "del"},
    {"SET a 1", "new set"},
    {"INCR a", "incrby"},
    {"FLUSHALL", ""},
    {"INCR a", "new incrby"},
    {"DECRBY a 3", "incrby"},
    {"INCRBYFLOAT a 1.5", "incrbyfloat"},
};

TEST(keyspace_events_match_redis)
{
    struct fake *fake = new_fake();

    ck_assert_str_eq(fake_ask(fake, 2, "CONFIG SET notify-keyspace-events KEAmn"), "+OK\r\n");
    for (size_t i = 0; i < ARRAY_COUNT(EVENTS); i++) {
        struct buf expected;
        buf_init(&expected, 4096);
        char events[64];
        snprintf(events, sizeof(events), "%s", EVENTS[i].events);
        for (char *word = strtok(events, " "); word != NULL; word = strtok(NULL, " ")) {
            buf_printf(&expected, "0:__keyspace@0__:a=%s 0:__keyevent@0__:%s=a ", word, word);
        }
        buf_put_u8(&expected, 0);
        buf_clear(&fake->other_nodes);
        fake_ask(fake, 2, EVENTS[i].line);
        buf_put_u8(&fake->other_nodes, 0);
        ck_assert_msg(strcmp((char *)fake->other_nodes.data, (char *)expected.data) == 0, "%s: %s",
                      EVENTS[i].line, (char *)fake->other_nodes.data);
        buf_release(&expected);
    }
    fake_free(fake);
}

TEST(only_enabled_events_of_successful_writes_are_published)
{
    struct fake *fake = new_fake();

    fake_ask(fake, 1, "PSUBSCRIBE __key*");
    fake_ask(fake, 2, "SET a 1");
    ck_assert_str_eq(fake_read(fake, 1), ""); /* Off by default. */
    fake_ask(fake, 2, "CONFIG SET notify-keyspace-events E$");
    fake_ask(fake, 2, "SELECT 3");
    fake_ask(fake, 2, "SET a 1 EX 10");
    ck_assert_str_eq(fake_read(fake, 1), "*4\r\n$8\r\npmessage\r\n$6\r\n__key*\r\n"
                                         "$18\r\n__keyevent@3__:set\r\n$1\r\na\r\n");
    fake_ask(fake, 2, "DEL a");
    ck_assert_str_eq(fake_read(fake, 1), "");
    fake->outcome = OUTCOME_UNCERTAIN;
    fake_ask(fake, 2, "SET a 1");
    ck_assert_str_eq(fake_read(fake, 1), "");
    fake_free(fake);
}

/* LeakSanitizer checks that requests in flight at shutdown are freed. */
TEST(events_in_flight_at_shutdown_are_freed)
{
    struct fake *fake = new_fake();

    fake_ask(fake, 2, "CONFIG SET notify-keyspace-events KEA");
    fake->later = true;
    fake_ask(fake, 2, "SET a 1");
    fake_free(fake);
}

TEST(the_primary_of_a_slot_publishes_its_expiry_events)
{
    struct fake *fake = new_fake();

    fake_ask(fake, 2, "CONFIG SET notify-keyspace-events Ex");
    for (unsigned down = 1; down <= FAKE_MEMBERS; down++) { /* At last, no member is down. */
        for (unsigned i = 1; i < FAKE_MEMBERS; i++) {
            fake->members[i].live = fake->members[i].connected = i != down;
        }
        for (unsigned i = 0; i < 100; i++) {
            struct bytes name = bytes_of(arena_printf(&fake->kept, "key:%u", i));
            const uint16_t *replicas =
                place_replicas(&fake->place, slot_partition(slot_of(name), 64 /* partitions */));
            unsigned primary = replicas[0] != down ? replicas[0] : replicas[1];
            fake->published = 0;
            clients_on_removed(fake->clients, fake->now, key_encode(&fake->kept, 0, name),
                               PURGE_EXPIRED_KEY);
            ck_assert_uint_eq(fake->published, primary == fake->view.self);
        }
    }
    fake_free(fake);
}

static const char *const CLASSES[][2] = {{"KEA", "AKE"}, {"KEAmn", "AKEm"},        {"g$xE", "g$xE"},
                                         {"A", "A"},     {"Klshzxetdm$gn", "AKm"}, {"", ""}};

TEST(classes_are_shown_as_redis_shows_them)
{
    struct fake *fake = new_fake();
    char line[128];

    for (size_t i = 0; i < ARRAY_COUNT(CLASSES); i++) {
        snprintf(line, sizeof(line), "CONFIG SET notify-keyspace-events \"%s\"", CLASSES[i][0]);
        ck_assert_str_eq(fake_ask(fake, 1, line), "+OK\r\n");
        snprintf(line, sizeof(line), "*2\r\n$22\r\nnotify-keyspace-events\r\n$%zu\r\n%s\r\n",
                 strlen(CLASSES[i][1]), CLASSES[i][1]);
        ck_assert_str_eq(fake_ask(fake, 1, "CONFIG GET notify-keyspace-events"), line);
    }
    ck_assert_str_eq(fake_ask(fake, 1, "CONFIG SET notify-keyspace-events KEQ"),
                     "-ERR CONFIG SET failed (possibly related to argument "
                     "'notify-keyspace-events') - Invalid event class character. Use "
                     "'Ag$lshzxeKEtmdn'.\r\n");
    fake_free(fake);
}

/* Socket.IO servers count each other with NUMSUB. */
TEST(numsub_counts_all_nodes_in_standalone_mode)
{
    struct fake *fake = fake_new(1);
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake_open(fake, 2, LISTENER_CLUSTER);
    fake_open(fake, 3, LISTENER_STANDALONE);
    fake_ask(fake, 3, "SUBSCRIBE a");
    fake->second = fake_ready(LISTENER_STANDALONE);
    fake_open(fake->second, 2, LISTENER_STANDALONE);
    fake_ask(fake->second, 1, "SUBSCRIBE a b");
    fake_ask(fake->second, 2, "SUBSCRIBE a b");
    ck_assert_str_eq(fake_ask(fake, 1, "PUBSUB NUMSUB a b\r\nPING"),
                     "*4\r\n$1\r\na\r\n:3\r\n$1\r\nb\r\n:2\r\n+PONG\r\n");
    ck_assert_str_eq(fake_ask(fake, 2, "PUBSUB NUMSUB a"), "*2\r\n$1\r\na\r\n:1\r\n");
    fake_free(fake->second);
    fake_free(fake);
}
END_TEST

TEST(a_malformed_request_for_subscribers_is_refused)
{
    const struct bytes requests[] = {BYTES_LITERAL(""), BYTES_LITERAL("\1"), BYTES_LITERAL("\3"),
                                     BYTES_LITERAL("\0\0"), BYTES_LITERAL("\0\0\0\0\2x")};
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    struct buf out = arena_buf(&fake->kept, 64);

    for (size_t i = 0; i < ARRAY_COUNT(requests); i++) {
        ck_assert(!clients_respond(fake->clients, fake->now, SERVER_TOPIC_SUBSCRIBERS, requests[i],
                                   &out));
    }
    fake_free(fake);
}
END_TEST

UNIT_MAIN(numsub_counts_all_nodes_in_standalone_mode,
          a_malformed_request_for_subscribers_is_refused, keyspace_events_match_redis,
          only_enabled_events_of_successful_writes_are_published,
          events_in_flight_at_shutdown_are_freed, the_primary_of_a_slot_publishes_its_expiry_events,
          classes_are_shown_as_redis_shows_them, replies_match_a_recorded_redis_exchange,
          messages_are_sent_to_and_received_from_peers,
          a_message_follows_what_its_publisher_wrote_before, pushes_come_between_replies_that_wait,
          disconnecting_removes_subscriptions, a_subscriber_flooded_in_one_step_is_closed,
          subscriptions_count_toward_connection_memory, subscriptions_have_a_bound,
          cluster_mode_requires_shard_channels_in_one_slot, a_write_pause_delays_publish,
          clients_and_statistics_show_subscriptions)
