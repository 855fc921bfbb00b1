#include "redis/info/audit.h"

#include "base/escape.h"
#include "base/hash.h"
#include "base/time_units.h"
#include "redis/acl/acl.h"
#include "redis/session/hold.h"
#include "redis/session/invocation.h"
#include "redis/types/effects.h"
#include "redis/types/program.h"

#include <stdio.h>
#include <string.h>

#define REDACTED BYTES_LITERAL("(redacted)")

enum {
    NAME_SIZE_MAX = 128,          /* A longer user name is truncated. */
    PART_SIZE_MAX = 512,          /* A longer command continues on another line. */
    ADMIN_SIZE_MAX = 1024 * 1024, /* What is shown of an accepted command of an administrator. */
    SOURCES_MAX = 32,             /* Of each kind of line, in one period. */
    SOURCE_LINES_MAX = 10,
    PERIOD_NS = NS_PER_SECOND,
};

/* The kinds of lines that are limited. Each has its own limit, so that a flood of one hides nothing
 * of another. */
enum kind { FAILURE_LOGIN, FAILURE_AUDITED, FAILURE_OTHER, STARTED, SUCCEEDED, KINDS_COUNT };

/* The lines of one origin in the current period. */
struct source {
    uint64_t hash, count;
    char name[NAME_SIZE_MAX + 96]; /* "user NAME at HOST", or "user NAME, COMMAND" */
};

struct sources {
    struct source sources[SOURCES_MAX];
    unsigned count;
    uint64_t others_count; /* The lines whose source has found no room. */
};

/* A command whose outcome is not known yet. */
struct entry {
    struct list link; /* The other entries of the same call, which follow the first. */
    struct arena arena;
    struct audit_client client;
    const struct command *command;
    uint8_t database;
    uint32_t index;   /* Within its transaction. */
    bool has_started; /* Its arguments have been accepted. */
    bool has_start_line;
    struct bytes text;          /* The command, escaped and without passwords. */
    struct bytes rejected_text; /* What may be shown if the arguments are rejected. */
};

enum coverage { COVERAGE_UNKNOWN, COVERAGE_NO, COVERAGE_YES };

struct audit {
    enum coverage *coverage; /* By command_number. */
    struct map entries;      /* The first entry of each call, by the address of the call. */
    struct sources kinds[KINDS_COUNT];
    struct timer timer; /* Ends the period. */
};

/* ---- Which commands ---- */

static bool is_named(const struct command *command, const char *names)
{
    return command_has_word(names, bytes_of(command->name));
}

static bool is_admin(const struct command *command)
{
    return command_has_word(command->acl, BYTES_LITERAL("admin"));
}

/* Return true if the command gets a line whenever it may have had an effect. */
static bool is_never_omitted(const struct command *command)
{
    return is_admin(command) || is_named(command, "flushall flushdb swapdb");
}

static bool is_covered(const struct command *command)
{
    static const char OTHERS[] =
        "flushall flushdb function|delete function|flush function|kill function|load "
        "function|restore rf.changes|create rf.changes|delete script|flush script|kill swapdb";
    static const char HARMLESS[] =
        "acl|dryrun acl|getuser acl|list acl|users client|list client|no-evict "
        "cluster|count-failure-reports cluster|replicas cluster|slaves commandlog|get "
        "commandlog|len config|get lastsave latency|doctor latency|graph latency|histogram "
        "latency|history latency|latest module|list pfdebug pfselftest rf.config|list rf.hpurge "
        "rf.flushed|list rf.flushed|scan rf.flushed|summary "
        "rf.slowlog rf.snapshot|get rf.snapshot|members rf.snapshot|resume rf.snapshot|scan "
        "rf.snapshot|damage rf.snapshot|keys "
        "rf.snapshot|hold rf.snapshot|log rf.verify role slowlog|get slowlog|len";

    return is_named(command, OTHERS) || (is_admin(command) && !is_named(command, HARMLESS) &&
                                         strcmp(command->group, "sentinel") != 0);
}

bool audit_covers(const struct clients *clients, const struct command *command)
{
    enum coverage *coverage = &clients->audit->coverage[command_number(clients->commands, command)];

    if (*coverage == COVERAGE_UNKNOWN) {
        *coverage = is_covered(command) ? COVERAGE_YES : COVERAGE_NO;
    }
    return *coverage == COVERAGE_YES;
}

/* ---- Text ---- */

/* Append `word` until `text` has about `size_max` bytes. Each byte that could be mistaken for a
 * separator, or for the arrow before an outcome, is escaped. */
static void put_word(struct buf *text, struct bytes word, size_t size_max)
{
    size_t i = 0;

    if (word.size == 0) {
        buf_printf(text, "\"\"");
    }
    for (; i < word.size && text->size < size_max; i++) {
        escape_put(text, (struct bytes){word.data + i, 1}, ESCAPE_BINARY, " \\>");
    }
    if (i < word.size) {
        buf_printf(text, "...");
    }
}

static bool has_any_of(struct bytes word, const char *characters)
{
    for (; *characters != '\0' && word.size > 0; characters++) {
        if (memchr(word.data, *characters, word.size) != NULL) {
            return true;
        }
    }
    return false;
}

static bool takes_passwords(const struct command *command)
{
    return is_named(command, "acl|setuser config|set rf.join");
}

static bool names_password(struct bytes option)
{
    size_t size = MIN(option.size, strlen("pass"));
    struct bytes suffix = {option.data + option.size - size, size};

    return bytes_equal_nocase(suffix, "pass") || bytes_equal_nocase(suffix, "auth");
}

/* Return what the log shows of an argument of a command that was accepted. */
static struct bytes shown_argument(const struct invocation *in, uint32_t index)
{
    const char *name = in->command->name;
    struct bytes word = in->argv[index];

    if (index == 0 || word.size == 0) { /* An empty requirepass removes the password. */
        return word;
    }
    if ((strcmp(name, "acl|setuser") == 0 && has_any_of((struct bytes){word.data, 1}, "><#!")) ||
        (strcmp(name, "rf.join") == 0 && bytes_equal_nocase(in->argv[index - 1], "PROOF")) ||
        (strcmp(name, "config|set") == 0 && index % 2 == 1 &&
         names_password(in->argv[index - 1])) ||
        (strcmp(name, "function|restore") == 0 && index == 2) ||
        strcmp(name, "rf.bulkwrite") == 0) {
        return REDACTED;
    }
    const uint8_t *end = memchr(word.data, '\n', word.size);
    if (strcmp(name, "function|load") == 0 && end != NULL) {
        word.size = (size_t)(end - word.data); /* The first line names the library. */
    }
    return word;
}

/* Return the text of a command, in `arena`. Of a rejected command that takes passwords, only the
 * name of the user or option is shown. */
static struct bytes text_of(const struct invocation *in, bool is_accepted, struct arena *arena)
{
    size_t size_max = is_accepted && is_admin(in->command) ? ADMIN_SIZE_MAX : PART_SIZE_MAX / 2;
    uint32_t name_index = strchr(in->command->name, '|') != NULL ? 2 : 1;
    bool hides = !is_accepted && takes_passwords(in->command);
    struct buf text;

    buf_init(&text, SIZE_MAX);
    for (uint32_t i = 0; i < in->argc; i++) {
        buf_printf(&text, i > 0 ? " " : "");
        if (hides && (i > name_index || (i == name_index && has_any_of(in->argv[i], " \t=><")))) {
            buf_put_bytes(&text, REDACTED);
            break;
        }
        put_word(&text, shown_argument(in, i), size_max);
        if (text.size > size_max) {
            break;
        }
    }
    struct bytes copy = arena_copy_bytes(arena, buf_bytes(&text));
    buf_release(&text);
    return copy;
}

/* Return the outcome for an error without its '-'. An error may quote an argument, so only its
 * code is shown unless the log has all arguments. */
static struct bytes outcome_of(const struct command *command, struct bytes error)
{
    bool is_brief = takes_passwords(command) || strcmp(command->group, "scripting") == 0;
    size_t size = 0;

    while (size < MIN(error.size, (size_t)REPLY_LAST_ERROR_SIZE) &&
           error.data[size] >= (is_brief ? '!' : ' ')) {
        size++;
    }
    return size > 0 ? (struct bytes){error.data, size} : BYTES_LITERAL("ERR");
}

static void put_client(struct buf *line, struct bytes user, struct bytes address)
{
    buf_printf(line, "user ");
    put_word(line, user, line->size + NAME_SIZE_MAX);
    buf_printf(line, " at %.*s", (int)address.size, (const char *)address.data);
}

/* Write the lines of an entry. `outcome` is empty for a command that has only started. */
static void log_entry(struct clients *clients, const struct entry *entry, struct bytes text,
                      struct bytes outcome)
{
    struct buf line;

    buf_init(&line, SIZE_MAX);
    for (size_t at = 0, size; at < text.size; at += size) {
        size = MIN(text.size - at, (size_t)PART_SIZE_MAX);
        const uint8_t *space = memrchr(text.data + at, ' ', size);
        if (at + size < text.size && space != NULL && space > text.data + at) {
            size = (size_t)(space - text.data) - at;
        }
        buf_clear(&line);
        buf_printf(&line, "audit: ");
        put_client(&line, entry->client.user, entry->client.address);
        buf_printf(&line, ", db %u: %s", entry->database, at > 0 ? "..." : "");
        buf_put(&line, text.data + at, size);
        if (at + size == text.size && outcome.size > 0) {
            buf_printf(&line, " -> ");
            buf_put_bytes(&line, outcome);
        }
        buf_put_u8(&line, '\0');
        clients_log(clients, LOG_AUDIT, (const char *)line.data);
    }
    buf_release(&line);
}

/* ---- Limits ---- */

static void log_count(struct clients *clients, enum kind kind, const char *source, uint64_t count)
{
    static const char *const NAMES[] = {
        [FAILURE_LOGIN] = "failed logins and commands without a login",
        [FAILURE_AUDITED] = "failed or refused audited commands",
        [FAILURE_OTHER] = "refusals by ACL",
        [STARTED] = "started commands",
        [SUCCEEDED] = "successful commands",
    };

    clients_log(clients, LOG_AUDIT,
                arena_printf(&clients->arena, "audit: %s: %llu more %s", source,
                             (unsigned long long)count, NAMES[kind]));
}

void audit_flush(struct clients *clients)
{
    for (enum kind kind = 0; kind < KINDS_COUNT; kind++) {
        struct sources *sources = &clients->audit->kinds[kind];
        for (unsigned i = 0; i < sources->count; i++) {
            const struct source *source = &sources->sources[i];
            if (source->count > SOURCE_LINES_MAX) {
                log_count(clients, kind, source->name, source->count - SOURCE_LINES_MAX);
            }
        }
        if (sources->others_count > 0) {
            log_count(clients, kind, "other users and addresses", sources->others_count);
        }
        sources->others_count = sources->count = 0;
    }
}

static void on_timer(void *context, struct timer *timer)
{
    (void)timer;
    audit_flush(context);
}

/* Count a line of the source `name`, and return true if it may be written. */
static bool admit(struct clients *clients, enum kind kind, struct bytes name)
{
    struct sources *sources = &clients->audit->kinds[kind];
    uint64_t hash = hash_seeded(name, clients->seed);
    unsigned at = 0;

    timer_set_by(clients->timers, &clients->audit->timer,
                 clients->now.ns + (hold_is_draining(clients) ? 0 : PERIOD_NS));
    while (at < sources->count && sources->sources[at].hash != hash) {
        at++;
    }
    if (at == SOURCES_MAX) {
        sources->others_count++;
        return false;
    }
    struct source *source = &sources->sources[at];
    if (at == sources->count) {
        *source = (struct source){.hash = hash};
        memcpy(source->name, name.data, MIN(name.size, sizeof(source->name) - 1));
        sources->count++;
    }
    return ++source->count <= SOURCE_LINES_MAX;
}

static bool admit_failure(struct clients *clients, enum kind kind,
                          const struct audit_client *client)
{
    struct buf name;

    buf_init(&name, SIZE_MAX);
    put_client(&name, client->user, login_host_of(client->address));
    bool is_admitted = admit(clients, kind, buf_bytes(&name));
    buf_release(&name);
    return is_admitted;
}

/* The source of a start or a success is the user and the command, so that its count says who has
 * done what, from however many addresses. */
static bool admit_command(struct clients *clients, enum kind kind, const struct entry *entry)
{
    struct buf name;

    buf_init(&name, SIZE_MAX);
    buf_printf(&name, "user ");
    put_word(&name, entry->client.user, NAME_SIZE_MAX);
    buf_printf(&name, ", %s", entry->command->name);
    bool is_admitted = admit(clients, kind, buf_bytes(&name));
    buf_release(&name);
    return is_admitted;
}

/* Log the outcome of an audited command, or only count it. */
static void log_outcome(struct clients *clients, const struct entry *entry, struct bytes outcome)
{
    bool is_ok = bytes_equal(outcome, BYTES_LITERAL("OK"));
    bool may_have_effect = is_ok || bytes_starts_with(outcome, BYTES_LITERAL("UNCERTAIN"));

    if (entry->has_start_line || (may_have_effect && is_never_omitted(entry->command)) ||
        (is_ok ? admit_command(clients, SUCCEEDED, entry)
               : admit_failure(clients, FAILURE_AUDITED, &entry->client))) {
        log_entry(clients, entry, is_ok || entry->has_started ? entry->text : entry->rejected_text,
                  outcome);
    }
}

static struct audit_client client_of(const struct session *session)
{
    return (struct audit_client){session->user->name, bytes_of(session->address)};
}

void audit_on_rejected(const struct invocation *in)
{
    struct clients *clients = in->clients;
    struct bytes reply = buf_bytes(in->reply.buf);
    bool is_audited = audit_covers(clients, in->command);

    if (reply.size == 0 || reply.data[0] != '-' ||
        (!is_audited && memmem(reply.data, reply.size, "NOPERM ", strlen("NOPERM ")) == NULL)) {
        return;
    }
    const struct entry entry = {.client = client_of(in->session),
                                .database = in->session->database};
    enum kind kind = !login_is_authenticated(in->session) ? FAILURE_LOGIN
                     : is_audited                         ? FAILURE_AUDITED
                                                          : FAILURE_OTHER;
    if (admit_failure(clients, kind, &entry.client)) {
        /* The arguments of other commands are keys and values. */
        log_entry(clients, &entry,
                  is_audited ? text_of(in, false /* is_accepted */, &clients->arena)
                             : bytes_of(in->command->name),
                  outcome_of(in->command, (struct bytes){reply.data + 1, reply.size - 1}));
    }
}

void audit_on_refused(const struct call *call, struct bytes object)
{
    struct clients *clients = call->clients;

    if (call->session == NULL || audit_covers(clients, call->command)) {
        return;
    }
    const struct entry entry = {.client = client_of(call->session), .database = call->database};
    if (admit_failure(clients, FAILURE_OTHER, &entry.client)) {
        struct buf text = arena_buf(&clients->arena, PART_SIZE_MAX);
        buf_printf(&text, "%s%s", call->command->name, object.size > 0 ? " " : "");
        if (object.size > 0) {
            put_word(&text, object, PART_SIZE_MAX / 2);
        }
        log_entry(clients, &entry, buf_bytes(&text), BYTES_LITERAL("NOPERM"));
    }
}

void audit_on_failed_login(const struct session *session, struct bytes name)
{
    struct clients *clients = session->clients;
    struct entry entry = {.client = client_of(session), .database = session->database};

    entry.client.user = acl_find(clients->acl, name) != NULL ? name : BYTES_LITERAL("(unknown)");
    if (admit_failure(clients, FAILURE_LOGIN, &entry.client)) {
        log_entry(clients, &entry, BYTES_LITERAL("AUTH (redacted)"),
                  BYTES_LITERAL("WRONGPASS failed login"));
    }
}

/* ---- Commands of clients ---- */

static struct entry *add_entry(const struct call *call, const struct invocation *in,
                               uint8_t database)
{
    struct map *entries = &in->clients->audit->entries;
    struct entry *entry = mem_alloc_zero(1, sizeof(*entry));
    struct entry *first = map_get(entries, (uintptr_t)call);

    arena_init(&entry->arena, 256);
    entry->client.user = arena_copy_bytes(&entry->arena, in->session->user->name);
    entry->client.address = arena_copy_bytes(&entry->arena, bytes_of(in->session->address));
    entry->command = in->command;
    entry->database = database;
    entry->text = text_of(in, true /* is_accepted */, &entry->arena);
    entry->rejected_text = text_of(in, false /* is_accepted */, &entry->arena);
    list_init(&entry->link);
    if (first != NULL) {
        list_insert_before(&first->link, &entry->link);
    } else {
        (void)map_set(entries, (uintptr_t)call, entry);
    }
    return entry;
}

/* Free the first entry of a call, and return the next one or NULL. */
static struct entry *free_entry(struct entry *entry)
{
    struct entry *next =
        list_empty(&entry->link) ? NULL : CONTAINER_OF(entry->link.next, struct entry, link);

    list_remove(&entry->link);
    arena_release(&entry->arena);
    mem_free(entry);
    return next;
}

static struct entry *take_entries(const struct call *call)
{
    struct map *entries = &call->clients->audit->entries;

    return entries->count == 0 ? NULL : map_remove(entries, (uintptr_t)call);
}

void audit_begin(const struct invocation *in)
{
    /* RF.BULKLOAD stands for the batches and the questions about the backlog that follow it. */
    bool is_part_of_load =
        in->session->mode.bulk_load && (is_named(in->command, "rf.bulkwrite") ||
                                        (is_named(in->command, "rf.bulkload") && in->argc > 1));

    if (audit_covers(in->clients, in->command) && !is_part_of_load) {
        (void)add_entry(in->call, in, in->session->database);
    }
}

static void log_start(struct clients *clients, struct entry *entry)
{
    entry->has_started = true;
    entry->has_start_line = is_admin(entry->command) || admit_command(clients, STARTED, entry);
    if (entry->has_start_line) {
        log_entry(clients, entry, entry->text, BYTES_LITERAL(""));
    }
}

void audit_on_started(struct clients *clients, const struct call *call)
{
    const struct map *entries = &clients->audit->entries;
    struct entry *entry = entries->count == 0 ? NULL : map_get(entries, (uintptr_t)call);

    if (entry != NULL && !entry->has_started) {
        log_start(clients, entry);
    }
}

void audit_omit(const struct call *call)
{
    for (struct entry *entry = take_entries(call); entry != NULL;) {
        entry = free_entry(entry);
    }
}

/* A call's error is the last one that was written, also if CLIENT REPLY discards it. */
static struct bytes error_of(const struct call *call, const struct command *command)
{
    return outcome_of(command, bytes_of(call->clients->errors.last));
}

void audit_end(const struct call *call)
{
    for (struct entry *entry = take_entries(call); entry != NULL; entry = free_entry(entry)) {
        log_outcome(call->clients, entry,
                    call->failed ? error_of(call, entry->command) : BYTES_LITERAL("OK"));
    }
}

void audit_begin_queued(const struct call *exec, const struct invocation *in, uint8_t database,
                        uint32_t index)
{
    if (audit_covers(in->clients, in->command)) {
        struct entry *entry = add_entry(exec, in, database);
        entry->index = index;
        log_start(in->clients, entry);
    }
}

void audit_end_queued(const struct call *exec, const struct bytes *results)
{
    struct reader in = reader_of(results != NULL ? *results : BYTES_LITERAL(""));
    struct program_result result = {0};
    uint32_t read_count = 0;

    for (struct entry *entry = take_entries(exec); entry != NULL; entry = free_entry(entry)) {
        while (read_count <= entry->index && program_next_result(&in, &result)) {
            read_count++;
        }
        struct bytes outcome = BYTES_LITERAL("OK");
        if (read_count <= entry->index) {
            outcome = exec->failed ? error_of(exec, entry->command)
                                   : BYTES_LITERAL("EXECABORT a watched key has changed");
        } else if (result.reply.data[0] == '-') {
            outcome = outcome_of(entry->command,
                                 (struct bytes){result.reply.data + 1, result.reply.size - 1});
        }
        log_outcome(exec->clients, entry, outcome);
    }
}

/* ---- Commands of scripts ---- */

void audit_on_script_attempt(struct clients *clients, const struct command *command,
                             uint8_t database)
{
    char text[128];

    snprintf(text, sizeof(text), "a script, db %u: %s", database, command->name);
    if (admit(clients, STARTED, bytes_of(text))) {
        clients_log(clients, LOG_AUDIT,
                    arena_printf(&clients->arena, "audit: %s -> attempted", text));
    }
}

static void log_script_call(struct clients *clients, const struct audit_client *client,
                            const struct side_effect *effect, bool is_denied)
{
    const struct command *command = command_find_full(&clients->index, effect->first);
    bool is_audited = command != NULL && audit_covers(clients, command);

    if (command == NULL || (!is_audited && !is_denied) ||
        (effect->tag != EFFECT_CALL_OK &&
         !admit_failure(clients, is_audited ? FAILURE_AUDITED : FAILURE_OTHER, client))) {
        return;
    }
    log_entry(clients, &(struct entry){.client = *client, .database = (uint8_t)effect->number},
              bytes_of(arena_printf(&clients->arena, "%s (in a script)", command->name)),
              bytes_of(effect->tag == EFFECT_CALL_OK ? "OK"
                       : is_denied                   ? "NOPERM"
                                                     : "ERR"));
}

void audit_on_script_effects(struct clients *clients, const struct audit_client *client,
                             struct bytes effects)
{
    struct side_effect effect;
    bool is_denied = false; /* An EFFECT_DENIED precedes the EFFECT_CALL of its command. */

    for (struct reader in = reader_of(effects); effects_next(&in, &effect);) {
        if (effect.kind == EFFECT_CALL) {
            log_script_call(clients, client, &effect, is_denied);
        }
        is_denied = effect.kind == EFFECT_DENIED;
    }
}

/* ---- The module ---- */

struct audit *audit_new(struct clients *clients)
{
    struct audit *audit = mem_alloc_zero(1, sizeof(*audit));

    audit->coverage = mem_alloc_zero(clients->commands->count, sizeof(*audit->coverage));
    map_init(&audit->entries);
    audit->timer = (struct timer){.fire = on_timer, .context = clients};
    return audit;
}

void audit_free(struct clients *clients)
{
    struct audit *audit = clients->audit;

    MAP_FOR (i, &audit->entries) {
        for (struct entry *entry = audit->entries.slots[i].value; entry != NULL;) {
            entry = free_entry(entry);
        }
    }
    map_release(&audit->entries);
    mem_free(audit->coverage);
    mem_free(audit);
}
