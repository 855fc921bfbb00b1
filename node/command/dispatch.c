#include "node/command/dispatch.h"

#include "ring/slot.h"

#include <stdio.h>
#include <string.h>

enum { COMMAND_NAME_MAX = 64 };

/* ---- Finding ---- */

static uint8_t lower(uint8_t byte)
{
    return byte >= 'A' && byte <= 'Z' ? byte | 0x20 : byte;
}

/* FNV-1a over the name in lower case: names are short. */
static uint32_t hash_name(uint32_t hash, struct bytes name)
{
    for (size_t i = 0; i < name.size; i++) {
        hash = (hash ^ lower(name.data[i])) * 16777619U;
    }
    return hash;
}

enum { HASH_START = 2166136261U & 0x7fffffff };

static unsigned index_slot(uint32_t hash)
{
    return (hash ^ hash >> 15) % COMMAND_INDEX_SIZE;
}

void command_index_init(struct clients *clients)
{
    ASSERT(COMMANDS_COUNT * 2 < COMMAND_INDEX_SIZE);
    memset(clients->command_index, 0, sizeof(clients->command_index));
    for (unsigned i = 0; i < COMMANDS_COUNT; i++) {
        unsigned slot = index_slot(hash_name(HASH_START, bytes_of(COMMANDS[i].name)));
        while (clients->command_index[slot] != 0) {
            slot = (slot + 1) % COMMAND_INDEX_SIZE;
        }
        clients->command_index[slot] = (uint16_t)(i + 1);
    }
}

bool command_is_named(const char *full, struct bytes name, struct bytes sub)
{
    size_t size = strlen(full);

    if (size != name.size + (sub.size > 0 ? 1 + sub.size : 0)) {
        return false;
    }
    for (size_t i = 0; i < name.size; i++) {
        if (lower(name.data[i]) != (uint8_t)full[i]) {
            return false;
        }
    }
    for (size_t i = 0; i < sub.size; i++) {
        if (lower(sub.data[i]) != (uint8_t)full[name.size + 1 + i]) {
            return false;
        }
    }
    return sub.size == 0 || full[name.size] == '|';
}

const struct command *command_find(const struct clients *clients, struct bytes name,
                                   struct bytes sub)
{
    if (name.size == 0 || name.size > COMMAND_NAME_MAX || sub.size > COMMAND_NAME_MAX) {
        return NULL;
    }
    uint32_t hash = hash_name(HASH_START, name);
    if (sub.size > 0) {
        hash = hash_name(hash_name(hash, BYTES_LITERAL("|")), sub);
    }
    unsigned slot = index_slot(hash);
    while (clients->command_index[slot] != 0) {
        const struct command *command = COMMANDS + clients->command_index[slot] - 1;
        if (command_is_named(command->name, name, sub)) {
            return command;
        }
        slot = (slot + 1) % COMMAND_INDEX_SIZE;
    }
    return NULL;
}

const struct command *command_find_full(const struct clients *clients, struct bytes name)
{
    return command_find(clients, name, (struct bytes){NULL, 0});
}

const struct command *command_find_called(const struct clients *clients, const struct bytes *argv,
                                          uint32_t argc)
{
    const struct command *command = command_find_full(clients, argv[0]);

    if (command == NULL || memchr(argv[0].data, '|', argv[0].size) != NULL) {
        return NULL;
    }
    if ((command->traits & COMMAND_CONTAINER) == 0 || argc < 2) {
        return command;
    }
    return argv[1].size == 0 ? NULL : command_find(clients, argv[0], argv[1]);
}

unsigned command_number(const struct command *command)
{
    ASSERT(command >= COMMANDS);
    ASSERT(command < COMMANDS + COMMANDS_COUNT);
    return (unsigned)(command - COMMANDS);
}

uint32_t command_keys(const struct command *command, uint32_t argc, uint32_t *first, uint32_t *step)
{
    if (command->first == 0 || (uint32_t)command->first >= argc) {
        return 0;
    }
    uint32_t last = command->last >= 0 ? (uint32_t)command->last : argc - (uint32_t)-command->last;
    *first = (uint32_t)command->first;
    *step = (uint32_t)command->step;
    return last < *first ? 0 : (last - *first) / *step + 1;
}

/* ---- Refusing ---- */

static bool arity_fits(const struct command *command, uint32_t argc)
{
    return command->arity >= 0 ? argc == (uint32_t)command->arity
                               : argc >= (uint32_t)-command->arity;
}

/* Check the size of a command that does much work for each argument. False: answered. */
static bool arguments_fit(struct invocation *in)
{
    size_t size = 0;

    if (in->argc > COMMAND_EXPENSIVE_ARGS_MAX) {
        reply_error_printf(&in->reply, "ERR '%s' takes at most %d arguments at a time",
                           in->command->name, COMMAND_EXPENSIVE_ARGS_MAX);
        return false;
    }
    for (uint32_t i = 0; i < in->argc; i++) {
        size += in->argv[i].size;
    }
    if (size > COMMAND_TELLS_BYTES_MAX) {
        reply_error_printf(&in->reply, "ERR '%s' takes at most %d bytes of arguments",
                           in->command->name, COMMAND_TELLS_BYTES_MAX);
        return false;
    }
    return true;
}

/* Find the command of in->argv and check its arity. False: answered. */
static bool resolve(struct invocation *in)
{
    struct bytes none = {NULL, 0};
    const struct command *command = command_find(in->clients, in->argv[0], none);

    in->session->last = NULL;
    if (command == NULL || memchr(in->argv[0].data, '|', in->argv[0].size) != NULL) {
        unsupported_command(in);
        return false;
    }
    in->command = command;
    if ((command->traits & COMMAND_CONTAINER) != 0 && in->argc >= 2) {
        const struct command *sub = command_find(in->clients, in->argv[0], in->argv[1]);
        if (sub == NULL || in->argv[1].size == 0) {
            unsupported_subcommand(in, command);
            in->command = NULL; /* It counts for none. */
            return false;
        }
        in->command = command = sub;
    }
    in->session->last = command;
    if (!arity_fits(command, in->argc)) {
        reply_error_printf(&in->reply, "ERR wrong number of arguments for '%s' command",
                           command->name);
        return false;
    }
    return (command->traits & COMMAND_TELLS) == 0 || arguments_fit(in);
}

/* Another member can coordinate what this disk has no room for. Whether enough owners have room is
 * seen for each key. */
static bool room_elsewhere(const struct view *view, bool deletes)
{
    for (unsigned i = 0; i < view->members_count; i++) {
        const struct view_member *member = &view->members[i];
        if (!member->self && member->live &&
            (member->room == ROOM_ENOUGH || (deletes && member->room == ROOM_SHORT))) {
            return true;
        }
    }
    return false;
}

/* A write beside a disk that is nearly full. What is refused here begins nothing. */
static bool admit_room(struct invocation *in, const struct view *view)
{
    static const char *const DELETES[] = {"del",    "unlink",  "rf.del",
                                          "getdel", "flushdb", "flushall"};
    const struct shell_stats *shell = in->clients->io.shell_stats(in->clients->io.context);
    const struct options *options = in->clients->options;
    bool deletes = false;

    for (size_t i = 0; i < ARRAY_COUNT(DELETES); i++) {
        deletes = deletes || strcmp(in->command->name, DELETES[i]) == 0;
    }
    if (view->room == ROOM_ENOUGH && intake_was_refused(in->session)) {
        reply_error(&in->reply, "MISCONF writes were refused while this value came: there was less "
                                "than disk-reserve free; nothing was applied");
        return false;
    }
    if (view->room == ROOM_ENOUGH || (view->room == ROOM_SHORT && deletes) || shell == NULL ||
        (!intake_was_refused(in->session) && room_elsewhere(view, deletes))) {
        return true;
    }
    reply_error_printf(&in->reply,
                       "MISCONF %s are refused: %llu MB free%s on %s, disk-reserve is %llu MB; "
                       "free some space or lower disk-reserve",
                       deletes ? "deletes" : "writes",
                       (unsigned long long)shell->disk_free_bytes >> 20,
                       shell->disk_free_bytes == 0 ? " (or no inodes)" : "", options->data_dir,
                       (unsigned long long)options->disk_reserve_bytes >> 20);
    return false;
}

/* Keys: their size, and on the cluster face one slot for all. False: answered. */
static bool admit_keys(struct invocation *in, uint32_t first, uint32_t step, uint32_t count)
{
    bool one_slot = in->session->listener_mode == LISTENER_CLUSTER && count > 1;
    unsigned slot = 0;

    for (uint32_t i = 0; i < count; i++) {
        struct bytes key = in->argv[first + i * step];
        if (key.size > KEY_USER_MAX) {
            reply_error_printf(&in->reply, "ERR key is longer than %d bytes", KEY_USER_MAX);
            return false;
        }
        if (one_slot && i > 0 && slot_of(key) != slot) {
            reply_error(&in->reply, "CROSSSLOT Keys in request don't hash to the same slot");
            return false;
        }
        slot = one_slot ? slot_of(key) : 0;
    }
    return true;
}

/* May the command run now, on this node and connection? False: answered. */
static bool admit(struct invocation *in)
{
    const struct command *command = in->command;

    if ((command->traits & COMMAND_NO_AUTH) == 0 && !login_is_authenticated(in->session)) {
        reply_error(&in->reply, "NOAUTH Authentication required.");
        return false;
    }
    if (!in->session->user->free && !acl_admits(in)) {
        return false;
    }
    if (in->session->resp == 2 && (command->traits & COMMAND_LISTENER) == 0 &&
        pubsub_is_subscriber(in->session)) {
        uint32_t first = 0;
        uint32_t step = 0;
        uint32_t count = command_keys(command, in->argc, &first, &step);
        if (!admit_keys(in, first, step, count)) {
            return false; /* Redis looks at the slots first. */
        }
        reply_error_printf(&in->reply,
                           "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING "
                           "/ QUIT / RESET are allowed in this context",
                           command->name);
        return false;
    }
    /* Redis's words: a monitor is a kind of replica to it. */
    if (in->session->monitor &&
        (command->traits & (COMMAND_READ | COMMAND_WRITE | COMMAND_HELD)) != 0) {
        reply_error(&in->reply, "ERR Replica can't interact with the keyspace");
        return false;
    }
    const struct view *view = clients_view(in->clients);
    if ((command->traits & (COMMAND_READ | COMMAND_WRITE)) == 0) {
        in->held = (command->traits & COMMAND_MEETS) != 0 && !in->clients->draining &&
                   !view->serving && hold_applies(in, view);
        return true;
    }
    if (command_is_sent_on(in)) {
        return false;
    }
    bool serves = in->clients->draining ? hold_finishes(in) : view->serving;
    in->held = !serves && hold_applies(in, view);
    if (in->held) {
        return true; /* And is prepared again. */
    }
    if (!serves) {
        const char *waiting = view->waiting == NULL ? "starting" : view->waiting;
        reply_error_printf(&in->reply, "LOADING Ringfort is %s",
                           in->clients->draining ? "stopping" : waiting);
        return false;
    }
    return (command->traits & COMMAND_WRITE) == 0 || admit_room(in, view);
}

/* ---- Execution ---- */

/* HTTP sent by a browser that was lured here: nothing of it may be carried out. */
static bool is_cross_protocol(struct bytes word)
{
    return bytes_equal_nocase(word, "post") || bytes_equal_nocase(word, "host:");
}

static bool command_has_password(const struct invocation *in)
{
    return in->command->run == run_auth || (in->command->run == run_hello && in->argc >= 5);
}

/* Must the request wait? Then the session's block says for what. */
static bool must_wait(struct invocation *in, bool alone)
{
    struct session *session = in->session;

    if (in->held) {
        session->block = BLOCK_START;
        hold_begin(in->clients);
        return true;
    }
    if (pause_holds(in)) {
        session->block = BLOCK_PAUSE;
        return true;
    }
    if (alone && session->calls_count > 0) {
        session->block = BLOCK_IDLE;
        return true;
    }
    if (command_has_password(in) && login_waits(session)) {
        session->block = BLOCK_LOGIN;
        return true;
    }
    if (publish_waits(in)) {
        session->block = BLOCK_PEERS;
        return true;
    }
    if ((in->command->traits & (COMMAND_READ | COMMAND_WRITE)) != 0 && !session_has_turn(session)) {
        session->block = BLOCK_TURN;
        return true;
    }
    return false;
}

/* Its key is in flight: it waits for its turn, and what is behind it goes on. Unless it is too
 * large to be kept aside. */
static void wait_for_key(struct invocation *in, const struct bytes *argv, uint32_t argc)
{
    struct session *session = in->session;
    uint64_t position = key_position(in->key);

    if (!session_can_wait(session, session->request_size)) {
        session->block = BLOCK_KEY;
        session->block_position = position;
        return;
    }
    struct call *call = call_new(session, in->command);
    call_hold_key(call, position);
    call->join_kind = argv == in->argv ? join_kind_of(in->command, argc) : JOIN_NONE; /* RF.WITH */
    call_wait(call, argv, argc);
}

bool command_prepare(struct invocation *in, bool *alone)
{
    uint32_t at = 1;
    uint32_t first = 0;
    uint32_t step = 0;

    if (!resolve(in) || !admit(in)) {
        return false;
    }
    if ((in->command->traits & COMMAND_WITH) != 0) {
        if (!consistency_parse(in, &at, false, &in->wish)) {
            return false;
        }
        if (at == in->argc) {
            reply_error(&in->reply, "ERR RF.WITH needs a command after its options");
            return false;
        }
        in->argv += at;
        in->argc -= at;
        if (!resolve(in) || !admit(in)) {
            return false;
        }
        if ((in->command->traits & COMMAND_TUNABLE) == 0) {
            reply_error_printf(&in->reply, "ERR RF.WITH does not take the command '%s'",
                               in->command->name);
            return false;
        }
    }
    uint32_t count = command_keys(in->command, in->argc, &first, &step);
    if (!admit_keys(in, first, step, count)) {
        return false;
    }
    in->keyed = count == 1;
    if (in->keyed) {
        in->key = key_encode(&in->clients->arena, in->session->database, in->argv[first]);
    }
    *alone = (in->command->traits & COMMAND_EXCLUSIVE) != 0 || count > 1;
    return true;
}

/* The terms of the call, if it has operations. False: answered. */
static bool agree_terms(struct invocation *in)
{
    if ((in->command->traits & (COMMAND_READ | COMMAND_WRITE)) == 0) {
        return true;
    }
    if (!consistency_resolve(in->session, &in->wish, &in->call->terms, &in->reply)) {
        return false;
    }
    in->call->terms.waited_ms = (uint32_t)((in->clients->now.ns - in->call->came_ns) / 1000000);
    return true;
}

/* MONITOR shows beside these the database that they have led to, as in Redis, and a monitor that
 * wants no more replies is not shown that. */
static bool is_shown_late(const struct command *command)
{
    return strcmp(command->name, "select") == 0 || strcmp(command->name, "reset") == 0 ||
           strcmp(command->name, "client|reply") == 0;
}

static void carry_out(struct invocation *in)
{
    struct call *call = in->call;
    bool late = in->clients->monitors_count > 0 && is_shown_late(in->command);

    if (in->clients->monitors_count > 0 && !late) {
        monitors_feed(in);
    }
    slowlog_note(in);
    in->clients->stats.commands++;
    call->writes = (in->command->traits & COMMAND_WRITE) != 0;
    in->reply = call_reply(call);
    if (!agree_terms(in) || in->command->run(in) == RUN_REPLIED) {
        call_finish(call);
    }
    if (late) {
        monitors_feed(in);
    }
}

static void run(struct invocation *in, bool alone)
{
    struct session *session = in->session;

    in->call = call_new(session, in->command);
    if (in->keyed) {
        uint64_t position = key_position(in->key);
        call_hold_key(in->call, position);
        if ((in->command->traits & COMMAND_RESETS_IDLE) != 0 && !session->no_touch) {
            use_note(in->clients, session->database, position);
        }
    }
    if (alone) {
        in->call->exclusive = session->exclusive = true;
    }
    carry_out(in);
}

/* Answer what `command_prepare` has put into the scratch buffer. */
static void refuse(struct invocation *in, struct call *call)
{
    struct clients *clients = in->clients;
    struct reply reply = call_reply(call);

    if (in->command != NULL) {
        clients->command_stats[command_number(in->command)].rejected++;
    }
    buf_put_bytes(reply.buf, buf_bytes(in->reply.buf));
    call_finish(call);
}

static struct invocation invocation_of(struct session *session, const struct bytes *argv,
                                       uint32_t argc)
{
    struct clients *clients = session->clients;

    ASSERT(argc > 0);
    buf_clear(&clients->scratch);
    clients_read_clock(clients);
    return (struct invocation){
        .clients = clients,
        .session = session,
        .argv = argv,
        .argc = argc,
        .reply = {.buf = &clients->scratch, .resp = session->resp, .errors = &clients->errors},
    };
}

/* Of many commands for one key each would wait for silent owners anew, one after the other. */
static bool is_too_late(const struct call *call)
{
    uint64_t limit_ns = (uint64_t)call->clients->options->request_timeout_ms * 1000000;

    return call->starved && call->clients->now.ns - call->came_ns >= limit_ns;
}

const struct bytes *command_words(struct clients *clients, struct bytes kept, uint32_t *argc)
{
    struct reader words = reader_of(kept);
    uint32_t count = 0;

    while (reader_left(&words) > 0) {
        (void)reader_bytes(&words, reader_be32(&words));
        count++;
    }
    struct bytes *argv = arena_alloc(&clients->arena, count * sizeof(*argv));
    words = reader_of(kept);
    for (uint32_t i = 0; i < count; i++) {
        uint32_t size = reader_be32(&words);
        argv[i] = reader_bytes(&words, size);
    }
    *argc = count;
    return argv;
}

void command_resume(struct call *call)
{
    struct clients *clients = call->clients;
    struct bytes request = arena_copy_bytes(&clients->arena, buf_bytes(&call->request));
    uint32_t argc;
    bool alone;

    const struct bytes *argv = command_words(clients, request, &argc);
    struct invocation in = invocation_of(call->session, argv, argc);
    in.call = call;
    if (is_too_late(call)) {
        reply_error(&in.reply, "TRYAGAIN no quorum was found for the command before this one, in "
                               "all the time that this one had; nothing was applied");
        call->command = NULL;
        refuse(&in, call);
        return;
    }
    call->starved = false;
    call->started_ns = clients->now.ns;
    call->clock_ns = clients->clock_ns;
    if (command_prepare(&in,
                        &alone)) { /* It may be refused by now: the node stops, its disk is full. */
        carry_out(&in);
    } else {
        call->command = NULL;
        refuse(&in, call);
    }
}

void command_execute(struct session *session, const struct bytes *argv, uint32_t argc)
{
    struct clients *clients = session->clients;
    struct invocation in = invocation_of(session, argv, argc);
    bool alone = false;

    if (session->exclusive) {
        session->block = BLOCK_IDLE;
        return;
    }
    if (is_cross_protocol(argv[0])) {
        if (login_is_authenticated(session)) { /* Unauthenticated clients cannot write the log. */
            clients->io.log(
                clients->io.context, LOG_WARNING,
                "a client sent POST or Host:, as a web page's request to this port would; "
                "its connection is closed");
        }
        lifecycle_close_after_replies(session);
        return;
    }
    if (command_executes_transaction(&in)) {
        return;
    }
    bool good = !command_in_transaction(&in) && command_prepare(&in, &alone);
    if (good && must_wait(&in, alone)) {
        return;
    }
    if (good && in.keyed && session_key_in_flight(session, key_position(in.key))) {
        wait_for_key(&in, argv, argc);
        return;
    }
    if (good) {
        run(&in, alone);
    } else {
        refuse(&in, call_new(session, NULL));
    }
}
