/* tests/unit/node/http/test_node_states.c - every command and HTTP path, in every state of a node.
 *
 * The requests are derived from the command table and from the table of routes, so a new row is
 * covered without a change here. The arguments are those of COMMAND DOCS. No request may end the
 * process, and a node that is not serving must not run a command that needs it to serve. */
#include "base/time_units.h"
#include "node/http/routes.h"
#include "node/wiring.h"
#include "redis/command/table.h"

#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

enum { MEMBERS = 3, SPARE = 3, HOSTS = 4 };
enum { WORDS_MAX = 64, REQUESTS_MAX = 2048, OPTIONAL_VARIANTS = 3 };
enum form { FORM_PLAIN, FORM_MULTI, FORM_SCRIPT, FORMS_COUNT };

static const uint64_t FOREVER_NS = 100000 * NS_PER_SECOND;

struct request {
    const struct command *command; /* NULL for one of EXTRAS. */
    const char *words[WORDS_MAX];
    unsigned count;
};

struct world {
    struct cluster cluster;
    unsigned target;
    uint64_t watched_id; /* The connection whose output is collected. */
    struct buf output;
    bool is_closed; /* The node has closed that connection. */
    unsigned page_status;
    struct buf *page;
};

static struct arena memory;
static struct request requests[REQUESTS_MAX];
static unsigned requests_count;
static char current[256]; /* What to print if an assertion of the node fails. */

static void on_abort(int number)
{
    fprintf(stderr, "the last request: %s\n", current);
    signal(number, SIG_DFL);
}

/* ---- The cluster ---- */

static bool on_effect(struct cluster *cluster, unsigned index, struct effect *effect)
{
    struct world *world = CONTAINER_OF(cluster, struct world, cluster);

    (void)index;
    if (effect->type == EFFECT_CLIENT_SEND && effect->client_send.id == world->watched_id) {
        buf_put_bytes(&world->output, effect->client_send.bytes);
    } else if (effect->type == EFFECT_CLIENT_CLOSE) {
        world->is_closed |= effect->client_close.id == world->watched_id;
    } else if (effect->type == EFFECT_HTTP_RESPONSE) {
        world->page_status = effect->http_response.status;
        buf_put_bytes(world->page, effect->http_response.body);
    }
    return true;
}

static void run_ms(struct world *world, uint64_t ms)
{
    cluster_run(&world->cluster, ms * NS_PER_MS);
}

static struct node *target_of(const struct world *world)
{
    return world->cluster.hosts[world->target].core;
}

static void world_init(struct world *world)
{
    struct cluster *cluster = &world->cluster;

    *world = (struct world){.target = 2};
    buf_init(&world->output, SIZE_MAX);
    cluster_init(cluster, HOSTS);
    cluster_set_members(cluster, MEMBERS);
    cluster->hooks.effect = on_effect;
    cluster->options->partitions = 4;
    cluster->options->enable_debug_command = DEBUG_COMMAND_YES;
    cluster->now_ns = cluster->stats_ns = NS_PER_SECOND;
    for (unsigned i = 0; i < HOSTS; i++) {
        /* A script that waits for an interpreter runs in every iteration of the event loop. */
        cluster->hosts[i].turn_ns = NS_PER_MS / 4;
    }
    for (unsigned i = 0; i < MEMBERS; i++) {
        cluster_start(cluster, i);
    }
    run_ms(world, 500);
    struct resp_value reply = cluster_call(cluster, 0, 0, "MSET k 1 other 2");
    ck_assert(resp_is_simple(&reply, "OK"));
}

static void world_release(struct world *world)
{
    cluster_release(&world->cluster);
    buf_release(&world->output);
}

/* ---- The requests ---- */

/* Commands whose effect depends on more than the types of their arguments. */
static const char *const EXTRAS[] = {
    "CONFIG SET maxmemory 1gb",
    "CONFIG SET maxclients 9000",
    "CONFIG SET loglevel notice",
    "CONFIG SET trace-one-in 1",
    "CONFIG GET *",
    "RF.CONFIG RESET maxmemory",
    "INFO everything",
    "CLIENT TRACKING ON BCAST",
    "CLIENT LIST",
    "RF.WITH TRACE GET k",
    "RF.WITH TRACE EXEC",
    "RF.JOIN n9 10.0.0.9:8379 rack 1 LEVEL 1 PLAN",
    "RF.REBALANCE n1 2 PLAN",
    "RF.SETN 2 PLAN",
    "SUBSCRIBE +switch-master",
};

static const char *value_of(struct bytes name, struct bytes type)
{
    static const char *const VALUES[][2] = {
        {"node", "n2"},         {"address", "10.0.0.9:8379"},
        {"script", "return 1"}, {"pattern", "*"},
        {"cursor", "0"},        {"from", ""},
        {"to", "\xff"},         {"dot-set", ""},
        {"rule", "on"},         {"protover", "3"},
    };

    for (size_t i = 0; i < ARRAY_COUNT(VALUES); i++) {
        if (bytes_equal(name, bytes_of(VALUES[i][0]))) {
            return VALUES[i][1];
        }
    }
    return bytes_equal(type, BYTES_LITERAL("key")) ? "k" : "1";
}

static void add_word(struct request *request, struct bytes word)
{
    ck_assert_uint_lt(request->count, WORDS_MAX);
    request->words[request->count++] = arena_printf(&memory, "%.*s", (int)word.size, word.data);
}

/* Append one argument of COMMAND DOCS. Variant 0 has no optional arguments, and each further one
 * takes the next of all alternatives. */
static void add_argument(struct request *request, const struct resp_value *argument,
                         unsigned variant)
{
    const struct resp_value *flags = resp_field(argument, "flags");
    const struct resp_value *token = resp_field(argument, "token");
    const struct resp_value *children = resp_field(argument, "arguments");
    struct bytes type = resp_field(argument, "type")->text;

    if (variant == 0 && flags != NULL && resp_is_simple(&flags->items[0], "optional")) {
        return;
    }
    if (token != NULL) {
        add_word(request, token->text);
    }
    if (bytes_equal(type, BYTES_LITERAL("oneof"))) {
        add_argument(request, &children->items[variant % children->items_count], variant);
    } else if (children != NULL) {
        for (uint32_t i = 0; i < children->items_count; i++) {
            add_argument(request, &children->items[i], variant);
        }
    } else if (!bytes_equal(type, BYTES_LITERAL("pure-token"))) {
        add_word(request, bytes_of(value_of(resp_field(argument, "name")->text, type)));
    }
}

/* Begin a request with the words of `text`, which spaces or '|' separate. */
static struct request *begin_request(const struct command *command, const char *text)
{
    ck_assert_uint_lt(requests_count, REQUESTS_MAX);
    struct request *request = &requests[requests_count++];

    *request = (struct request){.command = command};
    for (size_t size; *text != '\0'; text += size + (text[size] != '\0')) {
        size = strcspn(text, " |");
        add_word(request, (struct bytes){(const uint8_t *)text, size});
    }
    return request;
}

static bool is_same(const struct request *a, const struct request *b)
{
    bool same = a->count == b->count;

    for (unsigned i = 0; same && i < a->count; i++) {
        same = strcmp(a->words[i], b->words[i]) == 0;
    }
    return same;
}

static void add_row(struct cluster *cluster, const struct command *command)
{
    struct resp_value docs = cluster_call(cluster, 0, 0, "COMMAND DOCS %s", command->name);
    unsigned first = requests_count;

    ck_assert_msg(docs.items_count == 2, "%s: %.*s", command->name, (int)docs.text.size,
                  docs.text.data);
    const struct resp_value *arguments = resp_field(&docs.items[1], "arguments");
    for (unsigned variant = 0; variant <= OPTIONAL_VARIANTS; variant++) {
        struct request *request = begin_request(command, command->name);
        for (uint32_t i = 0; arguments != NULL && i < arguments->items_count; i++) {
            add_argument(request, &arguments->items[i], variant);
        }
        while ((int)request->count < abs(command->arity)) {
            add_word(request, BYTES_LITERAL("1"));
        }
        bool is_repeated = false;
        for (const struct request *other = &requests[first]; other < request; other++) {
            is_repeated = is_repeated || is_same(other, request);
        }
        requests_count -= is_repeated;
    }
}

/* They are not in the table, but each has an unindented line in the help. */
static void add_debug_subcommands(struct cluster *cluster)
{
    struct resp_value help = cluster_call(cluster, 0, 0, "DEBUG HELP");

    ck_assert_uint_gt(help.items_count, 1);
    for (uint32_t i = 1; i < help.items_count; i++) {
        struct bytes text = help.items[i].text;
        const char *line = arena_printf(&memory, "%.*s", (int)text.size, text.data);
        if (line[0] != ' ') {
            const char *name = arena_printf(&memory, "DEBUG %.*s", (int)strcspn(line, " "), line);
            (void)begin_request(NULL, name);
            add_word(begin_request(NULL, name), BYTES_LITERAL("0"));
        }
    }
}

static void list_requests(void)
{
    struct world world;

    signal(SIGABRT, on_abort);
    arena_init(&memory, 4096);
    requests_count = 0;
    world_init(&world);
    for (unsigned i = 0; i < COMMAND_TABLE.count; i++) {
        add_row(&world.cluster, &COMMAND_TABLE.rows[i]);
    }
    add_debug_subcommands(&world.cluster);
    for (size_t i = 0; i < ARRAY_COUNT(EXTRAS); i++) {
        (void)begin_request(NULL, EXTRAS[i]);
    }
    world_release(&world);
}

/* Send a request on a new connection, and return that. */
static uint64_t send_request(struct world *world, const struct request *request, enum form form,
                             enum listener_mode mode)
{
    struct bytes words[3 + WORDS_MAX] = {BYTES_LITERAL("EVAL"),
                                         BYTES_LITERAL("return redis.pcall(unpack(ARGV))"),
                                         BYTES_LITERAL("0")};
    unsigned first = form == FORM_SCRIPT ? 0 : 3;
    struct buf text;

    for (unsigned i = 0; i < request->count; i++) {
        words[3 + i] = bytes_of(request->words[i]);
    }
    snprintf(current, sizeof(current), "%s %s, form %d, listener %d", request->words[0],
             request->count > 1 ? request->words[1] : "", form, mode);
    buf_init(&text, SIZE_MAX);
    buf_printf(&text, "%s", form == FORM_MULTI ? "MULTI\r\n" : "");
    resp_client_command(&text, words + first, 3 + request->count - first);
    buf_printf(&text, "%s", form == FORM_MULTI ? "EXEC\r\n" : "");
    uint64_t id = cluster_connect(&world->cluster, world->target, mode);
    world->watched_id = id;
    buf_clear(&world->output);
    cluster_send(&world->cluster, world->target, id, buf_bytes(&text));
    buf_release(&text);
    return id;
}

/* ---- HTTP ---- */

static unsigned get_page(void *context, struct bytes path, struct buf *out)
{
    struct world *world = context;

    world->page = out;
    world->page_status = 0;
    cluster_deliver(&world->cluster, world->target,
                    &(struct event){.type = EVENT_HTTP_REQUEST, .http_request = {path}});
    return world->page_status;
}

/* Run the commands of an exchange. Return false if the node does not reply. */
static bool run_commands(struct world *world, struct exchange *exchange)
{
    while (exchange->next != NULL) {
        cluster_send(&world->cluster, world->target, world->watched_id,
                     buf_bytes(&exchange->commands));
        buf_clear(&exchange->commands);
        for (unsigned i = 0; i < 20 && exchange_lacks_replies(exchange); i++) {
            run_ms(world, 1);
            ck_assert(world->output.size == 0 ||
                      exchange_feed(exchange, buf_bytes(&world->output)));
            buf_clear(&world->output);
        }
        if (exchange_lacks_replies(exchange)) {
            return false;
        }
        exchange_continue(exchange);
    }
    return true;
}

/* Return the status, or 0 if there is no response soon. */
static unsigned send_http(struct world *world, const char *method, const char *path,
                          const char *body)
{
    const struct exchange_host host = {world->cluster.options, get_page, world};
    struct exchange exchange;

    snprintf(current, sizeof(current), "%s %s %s", method, path, body);
    exchange_init(&exchange, &host, method, path, "127.0.0.1:1");
    routes_on_headers(&exchange);
    world->watched_id = cluster_connect(&world->cluster, world->target, exchange.listener_mode);
    buf_clear(&world->output);
    if (run_commands(world, &exchange) && exchange.status == 0) {
        buf_printf(&exchange.body, "%s", body);
        routes_on_request(&exchange);
        (void)run_commands(world, &exchange);
    }
    unsigned status = exchange.status;
    exchange_release(&exchange);
    cluster_disconnect(&world->cluster, world->target, world->watched_id);
    return status;
}

static void send_all_http(struct world *world)
{
    static const char *const METHODS[] = {"GET", "HEAD", "POST", "PUT", "DELETE"};
    /* The key k, GET k and SCAN 0, in the encodings of the console. */
    static const char *const BODIES[] = {"6b", "474554,6b", "5343414e,30"};
    struct buf pages;

    for (unsigned i = 0; routes_path(i) != NULL; i++) {
        char path[128];
        snprintf(path, sizeof(path), "%s", routes_path(i));
        if (path[strlen(path) - 1] == '*') {
            path[strlen(path) - 1] = 'k';
        }
        for (unsigned j = 0; j < ARRAY_COUNT(METHODS) * ARRAY_COUNT(BODIES); j++) {
            (void)send_http(world, METHODS[j % ARRAY_COUNT(METHODS)], path,
                            BODIES[j / ARRAY_COUNT(METHODS)]);
        }
    }
    buf_init(&pages, SIZE_MAX);
    (void)get_page(world, BYTES_LITERAL("/unknown"), &pages); /* The reply lists the paths. */
    buf_put_u8(&pages, 0);
    for (char *rest = (char *)pages.data, *word; (word = strsep(&rest, ", \n")) != NULL;) {
        if (word[0] == '/') {
            (void)send_http(world, "GET", word, "");
        }
    }
    buf_release(&pages);
}

/* ---- The states ---- */

struct state {
    void (*enter)(struct world *world);
    enum node_state node_state;
    bool serves;
    enum member_status status;
};

static void restart(struct world *world)
{
    cluster_kill(&world->cluster, world->target, false /* power */);
    cluster_start(&world->cluster, world->target);
}

static void wipe(struct world *world, unsigned index)
{
    cluster_kill(&world->cluster, index, true /* power */);
    storage_close(cluster_take_directory(&world->cluster, index).storage);
}

/* Restart the node, and let its disk hang once it is in `state`. Commands wait for 5 seconds. */
static void hang_in(struct world *world, enum node_state state)
{
    struct host *host = &world->cluster.hosts[world->target];

    host->sync_ns = FOREVER_NS;
    host->scan_ns = 100 * NS_PER_SECOND;
    restart(world);
    while (target_of(world)->env.state != state) {
        run_ms(world, 20000);
    }
    run_ms(world, 5100);
}

static void enter_loading_meta(struct world *world)
{
    hang_in(world, NODE_LOADING_META);
}

static void enter_loading_log(struct world *world)
{
    hang_in(world, NODE_LOADING_LOG);
}

static void enter_identifying(struct world *world)
{
    hang_in(world, NODE_IDENTIFYING);
}

static void enter_waiting_for_peers(struct world *world)
{
    cluster_kill(&world->cluster, 0, false /* power */);
    cluster_kill(&world->cluster, 1, false /* power */);
    wipe(world, world->target);
    cluster_start(&world->cluster, world->target);
    run_ms(world, 5100);
}

static void enter_unconfirmed_users(struct world *world)
{
    (void)cluster_call(&world->cluster, 0, 0, "ACL SETUSER someone on nopass");
    run_ms(world, 100);
    cluster_kill(&world->cluster, 0, false /* power */);
    cluster_kill(&world->cluster, 1, false /* power */);
    restart(world);
    run_ms(world, 5100);
}

/* This is also the state of a node that was removed, until it hears of that and exits. */
static void enter_without_quorum(struct world *world)
{
    cluster_kill(&world->cluster, 0, false /* power */);
    cluster_kill(&world->cluster, 1, false /* power */);
    run_ms(world, 100);
}

static void slow_down_sources(struct world *world)
{
    for (unsigned i = 0; i < MEMBERS; i++) {
        world->cluster.hosts[i].scan_ns = i != world->target ? FOREVER_NS : NS_PER_MS;
    }
}

static void enter_rebuilding(struct world *world)
{
    slow_down_sources(world);
    wipe(world, world->target);
    cluster_start(&world->cluster, world->target);
    run_ms(world, 5100);
}

static void admit(struct world *world, unsigned weight)
{
    struct host *host = &world->cluster.hosts[SPARE];
    struct resp_value reply = {0};

    for (unsigned i = 0; i < 100 && reply.type != RESP_BULK; i++) {
        run_ms(world, 10);
        reply = cluster_call(&world->cluster, 0, 0, "RF.JOIN %s %s \"\" %u LEVEL %u", host->name,
                             host->address, weight, host->feature_level);
    }
    ck_assert_int_eq(reply.type, RESP_BULK);
    buf_put_bytes(&host->admission, reply.text);
    host->is_initial = false;
    world->target = SPARE;
}

static void enter_router(struct world *world)
{
    admit(world, 0);
    cluster_start(&world->cluster, SPARE);
    run_ms(world, 2000);
}

/* The node is admitted, but the members are gone before it has reached them. */
static void enter_admitted(struct world *world)
{
    admit(world, 1);
    for (unsigned i = 0; i < MEMBERS; i++) {
        cluster_kill(&world->cluster, i, false /* power */);
    }
    cluster_start(&world->cluster, SPARE);
    run_ms(world, 5100);
}

static void enter_receiving_partitions(struct world *world)
{
    admit(world, 1);
    slow_down_sources(world);
    cluster_start(&world->cluster, SPARE);
    run_ms(world, 2000);
}

static void stop(struct world *world)
{
    cluster_deliver(&world->cluster, world->target, &(struct event){.type = EVENT_STOP});
}

/* The stop waits for a write that never becomes durable. */
static void enter_stopping(struct world *world)
{
    world->cluster.hosts[world->target].sync_ns = FOREVER_NS;
    (void)send_request(world, &(struct request){.words = {"INCR", "k"}, .count = 2}, FORM_PLAIN,
                       LISTENER_STANDALONE);
    stop(world);
}

static void enter_stopping_before_serving(struct world *world)
{
    enter_waiting_for_peers(world);
    stop(world);
}

/* A node that has left answers for a few more seconds. */
static void enter_left(struct world *world)
{
    for (unsigned i = 0; i < 1000 && !node_has_left(target_of(world)); i++) {
        (void)cluster_call(&world->cluster, 0, 0, "RF.LEAVE n3 FORCE");
        run_ms(world, 100);
    }
}

static bool is_in(const struct world *world, const struct state *state)
{
    struct node *node = target_of(world);

    return node != NULL && node->env.state == state->node_state && !shutdown_is_final(node) &&
           view_cache_get(&node->view)->serving == state->serves &&
           node->members.items[node->members.self].status == state->status;
}

/* Start again if a command or the passing of time has ended the state. */
static void keep_in(struct world *world, const struct state *state)
{
    if (!is_in(world, state)) {
        world_release(world);
        world_init(world);
        state->enter(world);
        ck_assert_msg(is_in(world, state), "the node is not in the expected state");
    }
}

static void check_refused(const struct world *world, const struct command *command)
{
    bool needs_service = command != NULL && (command_accesses_data(command) ||
                                             command->traits.admission.needs_service);

    ck_assert_msg(!needs_service || world->output.size == 0 ||
                      (world->output.size > 8 && memcmp(world->output.data, "-LOADING", 8) == 0),
                  "%s: %.*s", current, (int)world->output.size, (const char *)world->output.data);
}

static void check_state(struct state state)
{
    struct world world;

    list_requests();
    world_init(&world);
    state.enter(&world);
    for (unsigned i = 0; i < requests_count; i++) {
        uint64_t ids[FORMS_COUNT * LISTENERS_COUNT];
        unsigned count = 0;
        keep_in(&world, &state);
        for (unsigned j = 0; j < ARRAY_COUNT(ids) && is_in(&world, &state); j++) {
            enum form form = j % FORMS_COUNT;
            enum listener_mode mode = j / FORMS_COUNT;
            ids[count++] = send_request(&world, &requests[i], form, mode);
            if (!state.serves && form == FORM_PLAIN && mode == LISTENER_STANDALONE) {
                check_refused(&world, requests[i].command);
            }
        }
        run_ms(&world, 10);
        for (unsigned j = 0; j < count; j++) {
            cluster_disconnect(&world.cluster, world.target, ids[j]);
        }
    }
    keep_in(&world, &state);
    send_all_http(&world);
    keep_in(&world, &state);
    ck_assert_uint_eq(send_http(&world, "GET", "/healthz", ""), 200);
    run_ms(&world, 3000);
    world_release(&world);
    arena_release(&memory);
}

TEST(no_request_ends_a_node_that_reads_its_store)
{
    check_state((struct state){enter_loading_meta, NODE_LOADING_META, false, MEMBER_ACTIVE});
    check_state((struct state){enter_loading_log, NODE_LOADING_LOG, false, MEMBER_ACTIVE});
    check_state((struct state){enter_identifying, NODE_IDENTIFYING, false, MEMBER_ACTIVE});
}
END_TEST

TEST(no_request_ends_a_node_that_waits_for_its_peers)
{
    check_state((struct state){enter_waiting_for_peers, NODE_BOOTSTRAPPING, false, MEMBER_ACTIVE});
    check_state((struct state){enter_without_quorum, NODE_SERVING, true, MEMBER_ACTIVE});
    check_state((struct state){enter_unconfirmed_users, NODE_SERVING, false, MEMBER_ACTIVE});
}
END_TEST

TEST(no_request_ends_a_node_that_rebuilds)
{
    check_state((struct state){enter_rebuilding, NODE_SERVING, false, MEMBER_ACTIVE});
}
END_TEST

TEST(no_request_ends_a_node_that_joins)
{
    check_state((struct state){enter_admitted, NODE_BOOTSTRAPPING, false, MEMBER_JOINING});
    check_state((struct state){enter_receiving_partitions, NODE_SERVING, true, MEMBER_ACTIVE});
}
END_TEST

TEST(no_request_ends_a_router)
{
    check_state((struct state){enter_router, NODE_SERVING, true, MEMBER_ACTIVE});
}
END_TEST

TEST(no_request_ends_a_node_that_stops)
{
    check_state((struct state){enter_stopping, NODE_STOPPING, false, MEMBER_ACTIVE});
}
END_TEST

TEST(no_request_ends_a_node_that_has_left)
{
    check_state((struct state){enter_left, NODE_SERVING, true, MEMBER_GONE});
}
END_TEST

/* ---- Changes of the state ---- */

static void stay(struct world *world)
{
    (void)world;
}

static void leave(struct world *world)
{
    enter_left(world);
    ck_assert(node_has_left(target_of(world)));
}

/* A peer reports that the node has lost data. */
static void lose_data(struct world *world)
{
    struct node *node = target_of(world);

    durability_begin_rebuild(&node->durability, node->durability.marker.epoch + 1, "a test");
    actor_replace(&node->actor);
    link_close_all(&node->links);
}

/* Send all requests at once, and change the state while they wait or run. */
static void check_change(void (*before)(struct world *), void (*change)(struct world *))
{
    /* These would end the others, or make a change of their own. */
    static const char SKIPPED[] = "shutdown client|kill client|pause rf.leave rf.remove rf.setn "
                                  "rf.pause rf.cancel rf.recover rf.rebalance";
    struct world world;
    enum form form = FORM_PLAIN;

    world_init(&world);
    before(&world);
    for (unsigned i = 0; i < requests_count; i++) {
        const struct request *request = &requests[i];
        /* The variants of a row take the forms in turn. */
        form = i > 0 && request->command == requests[i - 1].command ? (form + 1) % FORMS_COUNT : 0;
        if (request->command == NULL ||
            !command_has_word(SKIPPED, bytes_of(request->command->name))) {
            (void)send_request(&world, request, form,
                               i % 4 == 0 ? LISTENER_CLUSTER : LISTENER_STANDALONE);
        }
    }
    snprintf(current, sizeof(current), "all at once");
    run_ms(&world, 1);
    change(&world);
    run_ms(&world, 8000);
    ck_assert_str_eq(world.cluster.hosts[world.target].fatal, "");
    world_release(&world);
}

static void restart_slowly(struct world *world)
{
    world->cluster.hosts[world->target].scan_ns = 2 * NS_PER_MS;
    restart(world);
}

TEST(no_request_ends_a_node_whose_state_changes)
{
    list_requests();
    check_change(restart_slowly, stay);
    check_change(restart_slowly, stop);
    check_change(enter_waiting_for_peers, stop);
    check_change(enter_stopping_before_serving, stay);
    check_change(stay, stop);
    check_change(stay, lose_data);
    check_change(stay, leave);
    arena_release(&memory);
}
END_TEST

UNIT_MAIN(no_request_ends_a_node_that_reads_its_store,
          no_request_ends_a_node_that_waits_for_its_peers, no_request_ends_a_node_that_rebuilds,
          no_request_ends_a_node_that_joins, no_request_ends_a_router,
          no_request_ends_a_node_that_stops, no_request_ends_a_node_that_has_left,
          no_request_ends_a_node_whose_state_changes)
