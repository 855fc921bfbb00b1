/* tests/unit/redis/acl/test_acl.c - ACL rules, authentication and ACL files. e2e_as_redis
 * compares the ACL commands with redis-server. */
#include "base/prng.h"
#include "redis/acl/acl.h"
#include "redis/acl/selector.h"
#include "redis/command/table.h"
#include "redis/resp/spec.h"
#include "tests/lib/unit.h"

#include <string.h>

static struct buf message = {.size_max = 1 << 16};

/* Apply space-separated rules to a user. */
static bool set(struct acl *acl, const char *name, const char *rules)
{
    struct bytes line[64];
    uint32_t count = 0;

    while (*rules != '\0') {
        size_t size = strcspn(rules, " ");
        ck_assert_uint_lt(count, ARRAY_COUNT(line));
        line[count++] = (struct bytes){(const uint8_t *)rules, size};
        rules += size + (rules[size] == ' ');
    }
    buf_clear(&message);
    return acl_set_user(acl, bytes_of(name), line, count, &message);
}

static const char *described(const struct acl *acl, const char *name)
{
    static char text[1 << 16];
    const struct buf *out = &acl_find(acl, bytes_of(name))->text;

    ck_assert_uint_lt(out->size, sizeof(text));
    memcpy(text, out->data, out->size);
    text[out->size] = '\0';
    return text;
}

static const struct command *command_of(const char *name)
{
    for (unsigned i = 0; i < COMMAND_TABLE.count; i++) {
        if (strcmp(COMMAND_TABLE.rows[i].name, name) == 0) {
            return COMMAND_TABLE.rows + i;
        }
    }
    ck_abort_msg("no command %s", name);
    return NULL;
}

/* Check a request for `command` against a user's permissions. */
static enum acl_denial denial(const struct acl *acl, const char *user, const char *command,
                              const char *request)
{
    struct bytes argv[8];
    uint32_t argc = 0;
    uint32_t at;

    while (*request != '\0') {
        size_t size = strcspn(request, " ");
        argv[argc++] = (struct bytes){(const uint8_t *)request, size};
        request += size + (request[size] == ' ');
    }
    return acl_check(acl_find(acl, bytes_of(user)), command_of(command), argv, argc, &at);
}

TEST(a_category_exists_if_a_command_names_it)
{
    static const struct command ROWS[] = {
        {.name = "bf.add", .arity = 1, .acl = "write bloom"},
        {.name = "bf.exists", .arity = 1, .acl = "bloom read"},
        {.name = "rf.other", .arity = 1, .acl = "read"},
    };
    const struct command_table table = {ROWS, ARRAY_COUNT(ROWS)};
    struct bytes names[ACL_CATEGORIES_MAX];
    struct acl *acl = acl_new(&table, "");

    ck_assert_uint_eq(acl_list_categories(&table, names), ACL_CATEGORIES + 1);
    ck_assert(bytes_equal(names[ACL_CATEGORIES], BYTES_LITERAL("bloom")));
    ck_assert(set(acl, "x", "+@BLOOM"));
    ck_assert_ptr_nonnull(strstr(described(acl, "x"), "-@all +bf.add +bf.exists"));
    ck_assert_ptr_null(strstr(described(acl, "x"), "rf.other"));
    ck_assert(!set(acl, "x", "+@json"));
    acl_free(acl);
}
END_TEST

TEST(a_request_is_allowed_if_one_selector_allows_it)
{
    struct acl *acl = acl_new(&COMMAND_TABLE, "");

    ck_assert(set(acl, "x", "+@read +set +select|0 %R~r* %W~w* &news* (+incr ~c)"));
    ck_assert_int_eq(denial(acl, "x", "get", "get r1"), ACL_ALLOWED);
    ck_assert_int_eq(denial(acl, "x", "get", "get w1"), ACL_DENIED_KEY);
    ck_assert_int_eq(denial(acl, "x", "mget", "mget r1 r2 c"), ACL_DENIED_KEY);
    ck_assert_int_eq(denial(acl, "x", "set", "set w1 v"), ACL_ALLOWED);
    ck_assert_int_eq(denial(acl, "x", "set", "set r1 v"), ACL_DENIED_KEY);
    ck_assert_int_eq(denial(acl, "x", "set", "set w1 v get"), ACL_DENIED_KEY);
    ck_assert_int_eq(denial(acl, "x", "incr", "incr c"), ACL_ALLOWED);
    ck_assert_int_eq(denial(acl, "x", "incr", "incr w1"), ACL_DENIED_KEY);
    ck_assert_int_eq(denial(acl, "x", "del", "del w1"), ACL_DENIED_COMMAND);
    ck_assert_int_eq(denial(acl, "x", "select", "select 0"), ACL_ALLOWED);
    ck_assert_int_eq(denial(acl, "x", "select", "select 1"), ACL_DENIED_COMMAND);
    ck_assert_int_eq(denial(acl, "x", "publish", "publish news x"), ACL_DENIED_COMMAND);
    ck_assert(set(acl, "x", "+@pubsub +@connection"));
    ck_assert_int_eq(denial(acl, "x", "publish", "publish news x"), ACL_ALLOWED);
    ck_assert_int_eq(denial(acl, "x", "subscribe", "subscribe news other"), ACL_DENIED_CHANNEL);
    ck_assert_int_eq(denial(acl, "x", "psubscribe", "psubscribe news*"), ACL_ALLOWED);
    ck_assert_int_eq(denial(acl, "x", "psubscribe", "psubscribe news1"), ACL_DENIED_CHANNEL);
    ck_assert_int_eq(denial(acl, "x", "unsubscribe", "unsubscribe other"), ACL_ALLOWED);
    ck_assert_int_eq(denial(acl, "x", "rf.set", "rf.set w1 v"), ACL_DENIED_COMMAND);
    ck_assert_int_eq(denial(acl, "default", "rf.set", "rf.set w1 v"), ACL_ALLOWED);
    acl_free(acl);
}

TEST(an_enabled_user_authenticates_with_any_of_its_passwords)
{
    struct acl *acl = acl_new(&COMMAND_TABLE, "secret");
    struct bytes x = BYTES_LITERAL("x");

    ck_assert(!acl_is_open(acl));
    ck_assert_ptr_eq(acl_authenticate(acl, BYTES_LITERAL("default"), BYTES_LITERAL("secret")),
                     acl_default(acl));
    ck_assert_ptr_null(acl_authenticate(acl, BYTES_LITERAL("default"), BYTES_LITERAL("Secret")));
    ck_assert_ptr_null(acl_authenticate(acl, x, BYTES_LITERAL("a")));
    ck_assert(set(acl, "x", ">a >b"));
    ck_assert_ptr_null(acl_authenticate(acl, x, BYTES_LITERAL("a"))); /* Disabled. */
    ck_assert(set(acl, "x", "on"));
    ck_assert_ptr_nonnull(acl_authenticate(acl, x, BYTES_LITERAL("a")));
    ck_assert_ptr_nonnull(acl_authenticate(acl, x, BYTES_LITERAL("b")));
    ck_assert(set(acl, "x", "<a"));
    ck_assert_ptr_null(acl_authenticate(acl, x, BYTES_LITERAL("a")));
    ck_assert_ptr_nonnull(acl_authenticate(acl, x, BYTES_LITERAL("b")));
    acl_set_password(acl, "");
    ck_assert(acl_is_open(acl));
    acl_remove(acl, acl_find(acl, x));
    ck_assert_ptr_null(acl_find(acl, x));
    acl_free(acl);
}

TEST(an_invalid_rule_changes_nothing)
{
    static const char *const WRONG[] = {
        "+get +nosuch", "+get foo",       "+get +@nosuch", "+get <nosuch",  "+get #12",
        "allkeys ~a",   "+get (+set",     "%X~a",          "+config|get|x", "+config|",
        "+get -get|x",  "allchannels &a", "+get %~a"};
    struct acl *acl = acl_new(&COMMAND_TABLE, "");

    ck_assert(set(acl, "x", "+ping ~k"));
    for (size_t i = 0; i < ARRAY_COUNT(WRONG); i++) {
        ck_assert_msg(!set(acl, "x", WRONG[i]), "%s", WRONG[i]);
        ck_assert_uint_gt(message.size, 0);
        ck_assert_str_eq(described(acl, "x"), "off ~k resetchannels -@all +ping");
        ck_assert(!set(acl, "y", WRONG[i]));
        ck_assert_ptr_null(acl_find(acl, BYTES_LITERAL("y")));
    }
    acl_free(acl);
}

static bool is_same(const struct acl_user *a, const struct acl_user *b)
{
    const struct list *at = b->selectors.next;

    LIST_FOR (item, &a->selectors) {
        const struct acl_selector *one = CONTAINER_OF(item, struct acl_selector, link);
        const struct acl_selector *other = CONTAINER_OF(at, struct acl_selector, link);
        for (unsigned i = 0; i < acl_command_ids_count(&COMMAND_TABLE); i++) {
            if (acl_command_name(&COMMAND_TABLE, i) != NULL &&
                acl_selector_has_command(one, i) != acl_selector_has_command(other, i)) {
                return false;
            }
        }
        at = at->next;
    }
    return at == &b->selectors;
}

/* The output of ACL LIST must be usable as an ACL file. */
TEST(a_description_recreates_the_user)
{
    static const char *const RULES[] = {
        "+@all",      "-@all",         "+@read",    "-@write",      "+@string",     "-@dangerous",
        "+get",       "-set",          "+config",   "-config|set",  "+hset",        "+select|0",
        "+@keyspace", "-@slow",        "+rf.get",   "-rf.join",     "+client|list", "~a*",
        "%R~b",       "%W~c*",         "resetkeys", "&x",           "&y*",          "allkeys",
        "+@fast",     "resetchannels", "on",        "off",          ">p",           ">q",
        "nopass",     "-@pubsub",      "(+get ~s)", "(-@all +@set)"};
    struct prng prng;
    char file[1 << 16];

    prng_init(&prng, 1);
    for (unsigned round = 0; round < 100; round++) {
        struct acl *acl = acl_new(&COMMAND_TABLE, "");
        struct acl *again = acl_new(&COMMAND_TABLE, "");
        ck_assert(set(acl, "x", ""));
        for (uint64_t i = 1 + prng_below(&prng, 12); i > 0; i--) {
            (void)set(acl, "x", RULES[prng_below(&prng, ARRAY_COUNT(RULES))]);
        }
        int size = snprintf(file, sizeof(file), "# A user.\n\nuser x %s\n", described(acl, "x"));
        buf_clear(&message);
        struct bytes text = {(const uint8_t *)file, (size_t)size};
        ck_assert_msg(acl_load(again, text, &message), "%s%.*s", file, (int)message.size,
                      (const char *)message.data);
        ck_assert_msg(
            is_same(acl_find(acl, BYTES_LITERAL("x")), acl_find(again, BYTES_LITERAL("x"))), "%s",
            file);
        ck_assert_ptr_nonnull(strstr(described(again, "x"), strstr(described(acl, "x"), "@all")));
        acl_free(acl);
        acl_free(again);
    }
}

TEST(a_change_never_drops_the_rule_of_a_later_release)
{
    struct acl *acl = acl_new(&COMMAND_TABLE, "");

    (void)acl_define_user(acl, BYTES_LITERAL("app"), BYTES_LITERAL("on ~* +@all -newer.command"));
    ck_assert_int_eq(denial(acl, "app", "get", "get k"), ACL_ALLOWED);
    ck_assert(!set(acl, "app", ">password"));
    ck_assert(set(acl, "app", "reset on ~* +get"));
    ck_assert(set(acl, "app", "+select|0 (~a +set) (&b +publish) ()"));
    struct bytes known = buf_bytes(&acl_find(acl, BYTES_LITERAL("app"))->definition);
    (void)acl_define_user(acl, BYTES_LITERAL("copy"), known);
    ck_assert(set(acl, "copy", ">password"));
    acl_free(acl);
}

TEST(a_file_has_one_line_for_each_user)
{
    struct acl *acl = acl_new(&COMMAND_TABLE, "");

    buf_clear(&message);
    ck_assert(!acl_load(acl, BYTES_LITERAL("user x on\n\nuser x off"), &message));
    ck_assert_mem_eq(message.data, "line 3: the user is already defined", 35);
    buf_clear(&message);
    ck_assert(!acl_load(acl, BYTES_LITERAL("usr y on"), &message));
    buf_clear(&message);
    ck_assert(acl_load(acl, BYTES_LITERAL("user default on >p +@read ~*"), &message));
    ck_assert_int_eq(denial(acl, "default", "set", "set a b"), ACL_DENIED_COMMAND);
    ck_assert(!acl_is_open(acl));
    acl_free(acl);
}

UNIT_MAIN(a_category_exists_if_a_command_names_it, a_request_is_allowed_if_one_selector_allows_it,
          an_enabled_user_authenticates_with_any_of_its_passwords, an_invalid_rule_changes_nothing,
          a_description_recreates_the_user, a_change_never_drops_the_rule_of_a_later_release,
          a_file_has_one_line_for_each_user)
