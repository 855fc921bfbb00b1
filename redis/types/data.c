#include "redis/types/data.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/record/key.h"
#include "quorum/record/object.h"
#include "quorum/record/page.h"
#include "redis/acl/acl.h"
#include "redis/types/cache_effects.h"
#include "redis/types/effects.h"
#include "redis/types/key_uses.h"
#include "ring/membership/feature_level.h"

#include <setjmp.h>

enum { SLICE_US = 2000 };
enum { SLICE_WORK = 32 * 1024 }; /* The units of data_charge in about that time. */
enum { WORK_PER_US = SLICE_WORK / SLICE_US };
enum { WORK_PER_CLOCK_READ = 64 };      /* Reading the clock costs less than one unit. */
enum { ARENA_LIMIT_MIN = 1024 * 1024 }; /* Enough for small keys, whatever txn-max-bytes is. */
enum {
    CLAIM_STEP = 16 * 1024,          /* Memory is claimed ahead by this much. */
    KEY_WORK = 12,                   /* Finding or changing a key in the view. */
    BYTES_PER_WORK = 512,            /* Allocating or reading 16 MB fills a slice. */
    COPY_SIZE = 256 * 1024,          /* data_append copies this much at a time, */
    COPY_WORK = SLICE_WORK / 2,      /* usually to memory that has yet to be mapped. */
    STACK_BYTES = 32 * 1024,         /* What a program typically touches of its fiber's stack. */
    FETCHED_MEMORY_MAX = 512 * 1024, /* A collection read that needs more becomes a transaction. */
};

uint8_t data_feature_level(const struct data_call *call)
{
    const struct data_host *host = &call->context->host;

    return host->feature_level != NULL ? host->feature_level(host->context)
                                       : feature_level_supported();
}

/* ---- Checks: each returns false after writing an error reply ---- */

bool data_check_feature_level(struct data_call *call, uint8_t needed, const char *noun,
                              const char *name)
{
    uint8_t level = needed > 0 ? data_feature_level(call) : 0;

    if (needed > level) {
        reply_error_printf(call->reply, ERROR_FEATURE_LEVEL, noun, name, needed, level);
    }
    return needed <= level;
}

static bool look_up(struct data_call *call)
{
    call->command = command_find_called(call->context->host.index, call->argv, call->argc);
    if (call->command == NULL) {
        reply_error(call->reply, call->from_script
                                     ? "ERR Unknown Redis command called from script"
                                     : "ERR the coordinating node does not know this command");
        return false;
    }
    const struct command *command = call->command;
    if (!command_arity_fits(command, call->argc)) {
        reply_error(call->reply, "ERR Wrong number of args calling Redis command from script");
        return false;
    }
    if (call->from_script && command_has_word(command->flags, BYTES_LITERAL("noscript"))) {
        reply_error(call->reply, "ERR This Redis command is not allowed from script");
        return false;
    }
    if (command->apply == NULL &&
        (call->context->host.run_handler == NULL || !command_fits_transaction(command))) {
        reply_error_printf(call->reply,
                           "ERR '%s' cannot be part of a transaction, so scripts cannot call it",
                           command->name);
        return false;
    }
    /* The node of the client has checked the other commands. */
    return !call->from_script ||
           data_check_feature_level(call, command->feature_level, "command", command->name);
}

static bool check_permissions(struct data_call *call)
{
    static const char *const REASONS[] = {
        [ACL_DENIED_KEY] = "No permissions to access a key",
        [ACL_DENIED_CHANNEL] = "No permissions to access a channel",
        [ACL_OVER_BUDGET] = "the user's patterns take too long to match against these arguments",
    };
    struct data_context *context = call->context;
    uint32_t at = 0;

    if (!context->restricted) {
        return true;
    }
    /* The user is looked up each time, because it may be deleted while a script is suspended. */
    const struct acl_user *user = acl_find(context->host.acl, context->user);
    enum acl_denial denial = user == NULL
                                 ? ACL_DENIED_COMMAND
                                 : acl_check(user, call->command, call->argv, call->argc, &at);
    if (denial == ACL_ALLOWED) {
        return true;
    }
    if (denial != ACL_OVER_BUDGET) {
        struct bytes object =
            denial == ACL_DENIED_COMMAND ? bytes_of(call->command->name) : call->argv[at];
        effects_add(
            context->effects,
            &(struct side_effect){.kind = EFFECT_DENIED, .tag = (uint8_t)denial, .first = object});
    }
    if (denial == ACL_DENIED_COMMAND) {
        reply_error_printf(
            call->reply,
            "ERR ACL failure in script: User %.*s has no permissions to run the '%s' command",
            (int)MIN(context->user.size, (size_t)128), (const char *)context->user.data,
            call->command->name);
    } else {
        reply_error_printf(call->reply, "ERR ACL failure in script: %s", REASONS[denial]);
    }
    return false;
}

static bool check_script_call(struct data_call *call)
{
    if (!check_permissions(call)) {
        return false;
    }
    if (call->read_only &&
        (call->command->traits.access.writes || call->command->traits.access.publishes)) {
        reply_error(call->reply, "ERR Write commands are not allowed from read-only scripts.");
        return false;
    }
    return true;
}

static bool check_keys(struct data_call *call)
{
    const struct data_context *context = call->context;
    struct command_keys keys = command_keys(call->command, call->argv, call->argc);

    for (uint32_t i = 0; i < keys.count; i++) {
        if (call->argv[command_key_index(&keys, i)].size > KEY_USER_MAX) {
            reply_error_printf(call->reply, "ERR key is longer than %d bytes", KEY_USER_MAX);
            return false;
        }
    }
    if (keys.count > 0 && command_accesses_data(call->command) &&
        context->host.run_merged == NULL &&
        !options_has_transactions(context->host.options, context->database)) {
        data_reply_no_transactions(call->reply, "ERR", call->command->name, context->database);
        return false;
    }
    return true;
}

bool data_has_space(struct data_context *context, struct bytes name, enum disk_space fullest)
{
    arena_reset(context->scratch);
    return txn_view_has_space(context->view, key_encode(context->scratch, context->database, name),
                              fullest);
}

/* A command without keys counts as a write to the empty key. */
static bool has_space(struct data_call *call, enum disk_space fullest)
{
    struct command_keys keys = command_keys(call->command, call->argv, call->argc);

    for (uint32_t i = 0; i < MAX(keys.count, 1U); i++) {
        struct bytes name =
            keys.count > 0 ? call->argv[command_key_index(&keys, i)] : BYTES_LITERAL("");
        if (!data_has_space(call->context, name, fullest) &&
            (keys.count == 0 || command_key_may_grow(call->command, call->argv, call->argc, i))) {
            return false;
        }
    }
    return true;
}

bool data_is_out_of_memory(const struct data_context *context)
{
    return context->host.is_out_of_memory != NULL &&
           context->host.is_out_of_memory(context->host.context, context->database);
}

static bool check_space(struct data_call *call)
{
    struct data_context *context = call->context;

    if (!call->command->traits.access.denyoom) {
        return true;
    }
    if (!call->may_use_reserve && data_is_out_of_memory(context)) {
        if (!call->from_script) {
            data_abort(context, BYTES_LITERAL(ERROR_OOM));
        }
        call->lacks_space = true;
        reply_error(call->reply, ERROR_OOM);
        return false;
    }
    if (has_space(call, call->may_use_reserve ? DISK_SPACE_LOW : DISK_SPACE_OK)) {
        return true;
    }
    if (!call->from_script || call->may_use_reserve) {
        txn_view_fail(context->view, OUTCOME_DISK_FULL);
        data_suspend(context);
    }
    call->lacks_space = true;
    reply_error_printf(call->reply,
                       "MISCONF '%s' is refused: too few replicas have free space above "
                       "disk-reserve",
                       call->command->name);
    return false;
}

/* ---- Executing ---- */

/* A script need not declare its keys, and a command would wait for each of them in turn. */
static void prefetch_keys(struct data_call *call)
{
    struct data_context *context = call->context;
    struct command_keys keys = command_keys(call->command, call->argv, call->argc);

    for (uint32_t i = 0; keys.count > 1 && i < keys.count; i++) {
        struct bytes key = key_encode(data_arena(call), context->database,
                                      call->argv[command_key_index(&keys, i)]);
        if (!txn_view_is_written(context->view, key)) {
            txn_view_prefetch(context->view, key);
        }
        data_charge(call, 1);
    }
}

/* Report a script's call to the client's node, for its statistics and for MONITOR. */
static void record_call(const struct data_call *call, enum effect_call outcome, uint8_t database)
{
    struct data_context *context = call->context;
    struct buf args;

    if (!call->from_script || call->command == NULL) {
        return;
    }
    buf_init(&args, SIZE_MAX / 2);
    if (context->monitored && outcome != EFFECT_CALL_REJECTED) {
        command_args_pack(&args, call->argv, call->argc);
    }
    effects_add(context->effects, &(struct side_effect){.kind = EFFECT_CALL,
                                                        .tag = (uint8_t)outcome,
                                                        .number = database,
                                                        .first = bytes_of(call->command->name),
                                                        .second = buf_bytes(&args)});
    buf_release(&args);
}

void data_check_output_size(struct data_call *call, size_t more)
{
    struct data_context *context = call->context;
    size_t size = call->reply->buf->size + (context->effects == NULL ? 0 : context->effects->size);

    if (size + more > context->host.options->client_output_max_bytes) {
        data_abort(context, BYTES_LITERAL("ERR the reply is larger than client-output-max-bytes; "
                                          "ask for fewer keys at a time"));
    }
}

void data_expect_output(struct data_call *call, size_t size)
{
    call->context->expected_size = size;
    data_check_output_size(call, size);
}

/* Return the bytes that an execution holds besides its view and the buffer of call->reply. */
static uint64_t memory_of(const struct data_context *context)
{
    return context->scratch->used + context->script_size +
           (context->uses == NULL ? 0 : context->uses->size) +
           (context->effects == NULL ? 0 : context->effects->size);
}

static void append_to_reply(void *call, struct buf *buf, struct bytes bytes)
{
    data_append(call, buf, bytes);
}

void data_execute(struct data_call *call)
{
    struct data_context *context = call->context;
    struct buf *replies = call->reply->buf;
    size_t reply_start = replies->size;
    uint8_t database = context->database;

    ASSERT(call->argc > 0);
    ASSERT(context->view != NULL);
    if (!look_up(call) || (call->from_script && !check_script_call(call)) || !check_keys(call) ||
        !check_space(call)) {
        record_call(call, EFFECT_CALL_REJECTED, database);
    } else {
        if (!call->from_script) {
            step_profile_enter(context->host.profile, "command", call->command->name);
        }
        arena_reset(context->scratch);
        if (txn_view_should_release(context->view)) {
            txn_view_release_temporary(context->view);
        }
        context->uses_start = context->uses == NULL ? 0 : context->uses->size;
        if (call->from_script && command_accesses_data(call->command)) {
            prefetch_keys(call);
        }
        call->reply->append = append_to_reply;
        call->reply->context = call;
        (context->host.run_merged != NULL ? context->host.run_merged
         : call->command->apply != NULL   ? call->command->apply
                                          : context->host.run_handler)(call);
        call->reply->append = NULL;
        bool failed = replies->size > reply_start && replies->data[reply_start] == '-';
        record_call(call, failed ? EFFECT_CALL_FAILED : EFFECT_CALL_OK, database);
        if (call->expired_count > 0) {
            effects_add(context->effects, &(struct side_effect){.kind = EFFECT_EXPIRED_FIELDS,
                                                                .number = call->expired_count});
        }
        if (context->is_tracked) {
            cache_effects_report_reads(call);
        }
    }
    context->clock_work = 0; /* The command may have done work that it has not charged. */
    data_charge(call, 8);
}

static void leave_fetched(void *state)
{
    longjmp(*(jmp_buf *)state, 1);
}

bool data_execute_fetched(struct data_call *call)
{
    size_t reply_start = call->reply->buf->size;
    jmp_buf start;

    ASSERT(call->context->view == NULL);
    call->context->suspender = (struct data_suspender){leave_fetched, &start};
    call->context->claimed = memory_of(call->context) + reply_start + FETCHED_MEMORY_MAX;
    if (setjmp(start) != 0) {
        call->reply->buf->size = reply_start;
        return false;
    }
    call->command->apply(call);
    return true;
}

/* ---- Suspending ---- */

bool data_has_failed(const struct data_context *context)
{
    return context->abort_error.size > 0 ||
           (context->view != NULL && txn_view_outcome(context->view) != OUTCOME_DONE);
}

uint64_t data_begin_slice(struct data_context *context, uint32_t turn_us)
{
    uint64_t now_ns = context->host.clock_ns != NULL ? context->host.clock_ns() : 0;
    uint32_t slice_us = turn_us != 0 ? MIN(turn_us, (uint32_t)SLICE_US) : SLICE_US;

    context->host.turn_us = turn_us;
    context->slice_end_ns = now_ns + slice_us * NS_PER_US;
    context->clock_work = WORK_PER_CLOCK_READ;
    return now_ns;
}

/* The units of work are estimates, and are all that the simulator has. On a real node the clock
 * also ends the slice, so a command that charges too little cannot make it much longer. */
static bool has_used_up_slice(struct data_context *context)
{
    uint32_t turn_us = context->host.turn_us;

    if (context->work >= SLICE_WORK || (turn_us != 0 && context->work >= turn_us * WORK_PER_US)) {
        return true;
    }
    if (context->host.clock_ns == NULL || context->work < context->clock_work) {
        return false;
    }
    context->clock_work = context->work + WORK_PER_CLOCK_READ;
    return context->host.clock_ns() >= context->slice_end_ns;
}

void data_suspend(struct data_context *context)
{
    context->work = 0;
    context->suspender.suspend(context->suspender.state);
    ASSERT(!data_has_failed(context));
}

void data_abort(struct data_context *context, struct bytes error)
{
    ASSERT(error.size > 0);
    context->abort_error = arena_copy_bytes(context->arena, error);
    for (;;) {
        data_suspend(context);
    }
}

struct txn_view *data_view(struct data_context *context)
{
    if (context->view == NULL) {
        data_suspend(context);
    }
    return context->view;
}

void data_claim_memory(struct data_call *call, uint64_t more)
{
    struct data_context *context = call->context;
    uint64_t held = memory_of(context) + more, reply_size = call->reply->buf->size;

    if (held + reply_size <= context->claimed) {
        return;
    }
    if (context->view != NULL) {
        uint64_t work = (held + reply_size - context->claimed) / BYTES_PER_WORK;
        context->work += (uint32_t)MIN(work, (uint64_t)SLICE_WORK);
        context->claimed = held + reply_size + CLAIM_STEP;
        /* The view's owner knows the size of the output, but not that of a reply to a script. */
        (void)txn_view_hold(context->view,
                            STACK_BYTES + CLAIM_STEP + held + (call->from_script ? reply_size : 0));
    } else if (context->pages == NULL && context->fetched != NULL &&
               context->fetched->type != VALUE_STRING) {
        data_suspend(context);
    }
}

/* Abort the transaction if data_arena, with `more` bytes, is too large. Decoded pages and
 * intermediate results take a few times the bytes of the records. */
static void check_arena_size(struct data_call *call, uint64_t more)
{
    struct data_context *context = call->context;
    uint64_t size_max = MAX(4 * context->host.options->txn_bytes_max, (uint64_t)ARENA_LIMIT_MIN);

    if (context->scratch->used + more > size_max) {
        data_abort(context,
                   BYTES_LITERAL("ERR the command needs more memory than four times "
                                 "txn-max-bytes; " ADVICE_SIZE_LIMIT "; nothing was applied"));
    }
}

void data_charge(struct data_call *call, uint32_t units)
{
    struct data_context *context = call->context;

    data_check_output_size(call, 0);
    check_arena_size(call, 0);
    data_claim_memory(call, 0);
    context->work += MIN(units, (uint32_t)SLICE_WORK);
    if (has_used_up_slice(context) || data_has_failed(context)) {
        data_suspend(context);
    }
}

void data_charge_bytes(struct data_call *call, size_t size)
{
    if (size >= BYTES_PER_WORK) {
        data_charge(call, (uint32_t)MIN(size / BYTES_PER_WORK, (size_t)SLICE_WORK));
    }
}

void data_append(struct data_call *call, struct buf *buf, struct bytes bytes)
{
    for (; bytes.size > COPY_SIZE; bytes.data += COPY_SIZE, bytes.size -= COPY_SIZE) {
        buf_put(buf, bytes.data, COPY_SIZE);
        data_charge(call, COPY_WORK);
    }
    buf_put_bytes(buf, bytes);
}

int data_compare(struct data_call *call, struct bytes left, struct bytes right)
{
    data_charge_bytes(call, MIN(left.size, right.size));
    return bytes_compare(left, right);
}

void data_reserve(struct data_call *call, uint64_t size)
{
    check_arena_size(call, size);
    data_claim_memory(call, size);
    if (data_has_failed(call->context)) {
        data_suspend(call->context);
    }
}

void *data_alloc_array(struct data_call *call, uint64_t count, size_t item_size)
{
    ASSERT(item_size > 0);
    data_reserve(call, MIN(count, INT64_MAX / item_size) * item_size);
    return arena_alloc(data_arena(call), count * item_size);
}

void *data_grow_array(struct data_call *call, void *items, size_t count, size_t item_size)
{
    enum { CAPACITY_MIN = 8 }; /* The capacity doubles, so it is always a power of two. */

    if (count == 0) {
        return data_alloc_array(call, CAPACITY_MIN, item_size);
    }
    if (count < CAPACITY_MIN || (count & (count - 1)) != 0) {
        return items;
    }
    return memcpy(data_alloc_array(call, 2 * count, item_size), items, count * item_size);
}

struct arena *data_temporary_arena(const struct data_call *call)
{
    struct txn_view *view = call->context->view;
    struct arena *arena = view != NULL ? txn_view_temporary_arena(view) : NULL;

    return arena != NULL ? arena : data_arena(call);
}

struct arena *data_arena(const struct data_call *call)
{
    return call->context->scratch;
}

uint64_t data_random(struct data_call *call)
{
    return txn_view_random(data_view(call->context));
}

/* ---- Keys ---- */

static struct bytes encoded_key(struct data_call *call, uint8_t database, struct bytes name)
{
    ASSERT(name.size <= KEY_USER_MAX);
    return key_encode(data_arena(call), database, name);
}

bool data_has_expired(struct data_call *call, const struct data_key *key, int64_t expiry_ms)
{
    struct data_context *context = call->context;

    if (expiry_ms == 0) {
        return false;
    }
    if (expiry_ms <= context->now_ms) {
        /* A plain read takes its time after the query, so the replicas may not know it yet. */
        (void)data_view(context);
        return true;
    }
    if (context->view != NULL) {
        txn_view_note_expiry(context->view, encoded_key(call, key->database, key->name), expiry_ms);
    }
    return false;
}

struct bytes data_get_range(struct data_call *call, const struct data_key *key,
                            struct txn_range range)
{
    struct txn_view *view = data_view(call->context);
    struct bytes encoded = encoded_key(call, key->database, key->name), bytes;

    while (txn_view_get_range(view, encoded, range, &bytes) != TXN_GET_FOUND) {
        data_suspend(call->context);
    }
    return bytes;
}

static void load_value(struct data_call *call, struct data_key *key, unsigned access)
{
    if (key->value.omitted_size > 0 && (access & DATA_METADATA) == 0) {
        key->value.bytes =
            data_get_range(call, key, (struct txn_range){0, key->value.omitted_size});
        key->value.omitted_size = 0;
    }
}

struct data_key data_get_in(struct data_call *call, uint8_t database, struct bytes name,
                            unsigned access)
{
    struct data_context *context = call->context;
    struct data_key key = {.name = name, .database = database};
    enum txn_get got = TXN_GET_ABSENT;
    struct bytes encoded = {NULL, 0};

    if (context->view == NULL && bytes_equal(name, call->argv[call->command->first])) {
        key.found = context->fetched != NULL;
        if (key.found) {
            key.value = *context->fetched;
        }
        load_value(call, &key, access);
        context->misses += !key.found;
        return key;
    }
    if (name.size <= KEY_USER_MAX) { /* SORT makes names of any size. */
        encoded = encoded_key(call, database, name);
        while ((got = txn_view_get(data_view(context), encoded, &key.value)) ==
                   TXN_GET_NOT_LOADED ||
               got == TXN_GET_FAILED) {
            data_suspend(context);
        }
    }
    key.found = got == TXN_GET_FOUND;
    load_value(call, &key, access);
    if (key.value.type == VALUE_HASH && (access & DATA_ENDED) == 0 &&
        data_has_expired(call, &key, page_head_ttls(key.value.type, key.value.bytes).end_ms)) {
        key = (struct data_key){.name = name, .database = database, .has_ended = true};
    }
    if (key.found && call->command != NULL) {
        key_uses_add(context, key_uses_make(encoded, key_uses_kind_of(call->command)));
    }
    if ((access & DATA_LOOKUP) != 0) {
        context->hits += key.found;
        context->misses += !key.found;
        if (!key.found) {
            data_notify(call, NOTIFY_MISS, "keymiss", &key);
        }
    }
    data_charge(call, KEY_WORK);
    return key;
}

struct data_key data_get(struct data_call *call, struct bytes name, unsigned access)
{
    return data_get_in(call, call->context->database, name, access);
}

void data_note_contents(struct data_call *call, const struct data_key *key)
{
    if (key->value.has_siblings && call->context->view != NULL) {
        txn_view_note_sibling_read(call->context->view,
                                   encoded_key(call, key->database, key->name));
    }
}

void data_refuse_siblings(struct data_call *call, const struct data_key *key)
{
    if (key->value.has_siblings && !MUTANT(one_sibling_copied)) {
        txn_view_fail(data_view(call->context), OUTCOME_SIBLINGS);
        data_suspend(call->context);
    }
}

void data_prefetch(struct data_call *call, struct bytes name)
{
    struct txn_view *view = data_view(call->context);
    struct txn_value value;
    struct bytes ignored;

    if (name.size <= KEY_USER_MAX) { /* Unlike txn_view_prefetch, this counts toward the limits. */
        struct bytes key = encoded_key(call, call->context->database, name);
        if (txn_view_peek(view, key, &value) == TXN_GET_FOUND && value.omitted_size > 0) {
            (void)txn_view_get_range(view, key, (struct txn_range){0, value.omitted_size},
                                     &ignored);
        }
    }
    data_charge(call, KEY_WORK);
}

struct data_key data_get_for_overwrite(struct data_call *call, struct bytes name)
{
    if ((call->context->notify_events & NOTIFY_REPLACED) != 0) {
        return data_get(call, name, DATA_METADATA);
    }
    return (struct data_key){.name = name, .database = call->context->database};
}

void data_put_record(struct data_call *call, struct bytes key, const struct txn_value *value)
{
    (void)txn_view_rewrite(data_view(call->context), key, value);
    data_charge(call, KEY_WORK + (uint32_t)(value->bytes.size / 256));
}

/* Report the expiry of the ended hash that a write is about to replace, unless the command has
 * replaced it already. */
static void report_ended(struct data_call *call, const struct data_key *key)
{
    const struct data_key now = data_get_in(call, key->database, key->name, DATA_ENDED);

    if (page_head_has_ended(now.value.type, now.value.bytes, call->context->now_ms)) {
        call->expired_count += page_head_ttls(now.value.type, now.value.bytes).count;
        data_notify(call, NOTIFY_HASH, "hexpired", key);
        data_notify(call, NOTIFY_GENERIC, "del", key);
    }
}

void data_put(struct data_call *call, const struct data_key *key)
{
    if (key->has_ended) {
        report_ended(call, key);
    }
    struct bytes encoded = encoded_key(call, key->database, key->name);
    data_put_record(call, encoded, &key->value);
    if (!key->found) {
        key_uses_add(call->context, key_uses_make(encoded, KEY_USE_REPLACE));
        data_notify(call, NOTIFY_NEW, "new", key);
    }
}

void data_put_expiry(struct data_call *call, const struct data_key *key)
{
    struct txn_view *view = data_view(call->context);
    struct bytes encoded = encoded_key(call, key->database, key->name);

    if (!txn_view_keep_value(view, encoded, key->value.expiry_ms)) {
        struct data_key whole = *key;
        load_value(call, &whole, 0); /* A large view omits other values than separate strings. */
        data_put(call, &whole);
    }
    if (key->value.is_as_read && key->value.type == VALUE_STRING &&
        data_feature_level(call) >= FEATURE_LEVEL_3_0 && !MUTANT(txn_ttl_rewrites_value)) {
        txn_view_note_only_expiry(view, encoded);
    }
}

void data_delete(struct data_call *call, const struct data_key *key)
{
    struct txn_view *view = data_view(call->context);
    struct bytes encoded = encoded_key(call, key->database, key->name);
    bool was_expired = false;

    if (key->has_ended) {
        report_ended(call, key);
    }
    (void)(key->found || key->has_ended ? txn_view_delete(view, encoded)
                                        : txn_view_delete_absent(view, encoded, &was_expired));
    if (key->found) {
        key_uses_add(call->context, key_uses_make(encoded, KEY_USE_FORGET));
    }
    if (was_expired) { /* Otherwise the replica that deletes the value announces this. */
        data_notify(call, NOTIFY_EXPIRED, "expired", key);
    }
    data_charge(call, KEY_WORK);
}

void data_notify(struct data_call *call, enum notify_class class, const char *event,
                 const struct data_key *key)
{
    if ((call->context->notify_events & class) != 0) {
        /* Without either channel the event is only reported, and needs no place in an order. */
        call->context->publishes |=
            (call->context->notify_events & (NOTIFY_KEYSPACE | NOTIFY_KEYEVENT)) != 0;
        effects_add(call->context->effects, &(struct side_effect){.kind = EFFECT_EVENT,
                                                                  .tag = key->database,
                                                                  .number = class,
                                                                  .first = bytes_of(event),
                                                                  .second = key->name});
    }
}

void data_notify_replaced(struct data_call *call, const struct data_key *old, enum value_type type)
{
    if (!old->found) {
        return;
    }
    data_notify(call, NOTIFY_OVERWRITTEN, "overwritten", old);
    if (old->value.type != type &&
        !(value_type_is_string(old->value.type) && value_type_is_string(type))) {
        data_notify(call, NOTIFY_TYPE_CHANGED, "type_changed", old);
    }
}

/* ---- Replies and arguments ---- */

bool data_parse_i64(struct reply *reply, struct bytes text, int64_t *out)
{
    if (!bytes_to_i64(text, out)) {
        reply_error(reply, ERROR_NOT_INTEGER);
        return false;
    }
    return true;
}

bool data_check_size(struct reply *reply, const struct options *options, uint64_t size)
{
    if (size > options->max_value_bytes) {
        reply_error(reply, "ERR string exceeds maximum allowed size (max-value-bytes)");
        return false;
    }
    return true;
}

bool data_clamp_range(int64_t *first, int64_t *last, int64_t size)
{
    *first = MAX(*first < 0 ? *first + size : *first, (int64_t)0);
    *last = MIN(MAX(*last < 0 ? *last + size : *last, (int64_t)0), size - 1);
    return *first <= *last;
}

void data_reply_no_transactions(struct reply *reply, const char *prefix, const char *what,
                                unsigned database)
{
    reply_error_printf(reply,
                       "%s '%s' needs a transaction, which database %u does not offer: that takes "
                       "consistency = linearizable, with the node's r and w; nothing was applied",
                       prefix, what, database);
}
