/* tests/unit/node/io/test_config_file.c - configuration files and command lines: precedence and
 * error messages. */
#include "node/io/config_file.h"

#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/credential.h"
#include "config/parse.h"
#include "tests/lib/unit.h"

static struct options options;
static struct buf error;
static struct arena arena;
static char directory[32];
static char path[64];

static void given(void)
{
    options_init(&options);
    buf_init(&error, 4096);
    arena_init(&arena, 4096);
    strcpy(directory, "/tmp/ringfort-test-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(directory));
    snprintf(path, sizeof(path), "%s/ringfort.conf", directory);
}

static void released(void)
{
    (void)unlink(path);
    ck_assert_int_eq(rmdir(directory), 0);
    buf_release(&error);
    arena_release(&arena);
}

static void write_file(const char *text, size_t size)
{
    FILE *file = fopen(path, "w");
    ck_assert_ptr_nonnull(file);
    ck_assert_uint_eq(fwrite(text, 1, size, file), size);
    ck_assert_int_eq(fclose(file), 0);
}

/* Return the error message without the directory, so that it starts with "ringfort.conf:". */
static const char *error_text(void)
{
    buf_put_u8(&error, '\0');
    const char *text = (const char *)error.data;
    size_t size = strlen(directory) + 1;
    return strncmp(text, directory, size - 1) == 0 ? text + size : text;
}

static const char *read_text(const char *text)
{
    write_file(text, strlen(text));
    buf_clear(&error);
    enum err err = config_file_read(&options, path, &error);
    ck_assert_int_eq(err, error.size == 0 ? OK : ERR_INVALID);
    return error_text();
}

static const char *get(const char *key)
{
    return options_get(&options, key, &arena);
}

static const char *arguments(char **list, int count)
{
    buf_clear(&error);
    enum err err = config_file_read_arguments(&options, count, list, &error);
    ck_assert_int_eq(err == OK, error.size == 0);
    return error_text();
}

#define ARGUMENTS(...)                                                                             \
    arguments((char *[]){__VA_ARGS__}, (int)(sizeof((char *[]){__VA_ARGS__}) / sizeof(char *)))

TEST(a_later_line_overrides_an_earlier_one)
{
    given();
    ck_assert_str_eq(read_text("# a comment\n"
                               "\n"
                               "n = 5\r\n"
                               "  # an indented comment\n"
                               "r=1\n"
                               "r = 3 ; a comment behind a value\n"
                               "requirepass = a#b;c d\n"
                               "w = 4"),
                     "");
    ck_assert_str_eq(get("n"), "5");
    ck_assert_str_eq(get("r"), "3");
    ck_assert_str_eq(get("w"), "4");
    ck_assert_str_eq(options.requirepass, "a#b;c d");
    released();
}

TEST(a_no_break_space_is_kept_within_a_value_or_its_quotes)
{
    given();
    ck_assert_str_eq(read_text("requirepass = a\u00a0z\u00e0\ndata-dir = '\u00a0#\u00a0'"), "");
    ck_assert_str_eq(options.requirepass, "a\u00a0z\u00e0");
    ck_assert_str_eq(options.data_dir, "\u00a0#\u00a0");
    released();
}

TEST(an_indented_line_continues_the_value)
{
    given();
    ck_assert_str_eq(read_text("initial-members = n1@h:1 rack=a,\n"
                               "\tn2@h:2\n"
                               "    weight=2\n"
                               "data-dir =\n"
                               "    /data\n"
                               "r = 1\n"),
                     "");
    ck_assert_str_eq(get("data-dir"), "/data");
    ck_assert_str_eq(get("initial-members"), "n1@h:1 rack=a weight=1,n2@h:2 weight=2");
    ck_assert_str_eq(get("r"), "1");
    released();
}

TEST(a_long_line_is_read_whole)
{
    given();
    for (int members = 1; members <= 256; members++) {
        char text[16384];
        char expected[16384];
        size_t size = (size_t)snprintf(text, sizeof(text), "initial-members = ");
        size_t expected_size = 0;
        for (int i = 1; i <= members; i++) {
            const char *between = i == 1 ? "" : i % 3 == 0 ? "," : " , ";
            size += (size_t)snprintf(text + size, sizeof(text) - size,
                                     "%sn%d@host-%d.example:%d rack=r%d", between, i, i, i, i % 5);
            expected_size += (size_t)snprintf(
                expected + expected_size, sizeof(expected) - expected_size,
                "%sn%d@host-%d.example:%d rack=r%d weight=1", i == 1 ? "" : ",", i, i, i, i % 5);
        }
        strcpy(text + size, " ; and a comment, n999@h:1\nr = 1\n");
        ck_assert_str_eq(read_text(text), "");
        ck_assert_str_eq(get("initial-members"), expected);
    }
    ck_assert_str_eq(get("r"), "1");
    released();
}

#define PASSWORD_OR_COMMENT                                                                        \
    "' #' or ' ;' may begin a comment or belong to the password; put the password in quotes"

#define DOUBTFUL_SPACE                                                                             \
    "ringfort.conf:1: the value begins or ends with a no-break or other unusual space; delete "    \
    "it, "                                                                                         \
    "or put it within quotes"

static const struct blame {
    const char *text, *error;
} BLAMES[] = {
    {"# one\n\nr = 0\n", "ringfort.conf:3: r must be a number from 1 to 9, not '0'"},
    {"n = 3\nr = 0\nw = 9\n", "ringfort.conf:2: r must be a number from 1 to 9, not '0'"},
    {"n = 3\nr = 0", "ringfort.conf:2: r must be a number from 1 to 9, not '0'"},
    {"initial-members = n1@h:1,\n  n2\nr = 1\n",
     "ringfort.conf:1: initial-members: 'n2' must be name@host:port"},
    {"r = 1\nfrobnicate = 7\n", "ringfort.conf:2: unknown key 'frobnicate'"},
    {"r = 1\nclint-listen = off\n",
     "ringfort.conf:2: unknown key 'clint-listen'; did you mean client-listen?"},
    {"client-listen 127.0.0.1:6379\n", "ringfort.conf:1: expected = after 'client-listen'"},
    {"requirepass hunter2\n", "ringfort.conf:1: expected = after 'requirepass'"},
    {"requirepass = a ;b\n", "ringfort.conf:1: " PASSWORD_OR_COMMENT},
    {"REQUIREPASS = a\t# b\n", "ringfort.conf:1: " PASSWORD_OR_COMMENT},
    {"requirepass = #a\n", "ringfort.conf:1: " PASSWORD_OR_COMMENT},
    {"r = 1\n  requirepass hunter2\n", "ringfort.conf:2: expected = after 'requirepass'"},
    {"requirepass = hunter2\n  more\n", "ringfort.conf:2: an indented line continues the previous "
                                        "value, and requirepass needs a line of its own"},
    {"r = 1\n\nfrobnicate\n", "ringfort.conf:3: expected key = value"},
    {"r = 1\n[server]\nw = 1\n",
     "ringfort.conf:2: sections are not supported; expected key = value, not '[server]'"},
    {"r =\n", "ringfort.conf:1: r must be a number from 1 to 9, not ''"},
    {"= 3\n", "ringfort.conf:1: unknown key ''"},
    {"requirepass = 'x y\n", "ringfort.conf:1: the value begins with a quote, but does not end "
                             "with it; put all of it in quotes"},
    {"requirepass = \"x\\n\"\n", "ringfort.conf:1: a backslash between double quotes may be meant "
                                 "as an escape; use single quotes"},
    {"requirepass = \xe2\x80\x9cx\xe2\x80\x9d",
     "ringfort.conf:1: the value begins with a typographic quote; use ' or \""},
    {"# \xe4\r\nrequirepass = \xe4\r\n",
     "ringfort.conf:2: the text is not UTF-8; save the file as UTF-8"},
    {"requirepass =\u00a0x\n", DOUBTFUL_SPACE},
    {"requirepass = \u202f'x'\n", DOUBTFUL_SPACE},
    {"requirepass = 'x'\u3000\n", DOUBTFUL_SPACE},
    {"requirepass = x\u200b \n", DOUBTFUL_SPACE},
    {"requirepass = x\u00a0# comment\n", DOUBTFUL_SPACE},
    {"r = 1 2\n", "ringfort.conf:1: r must be a number from 1 to 9, not '1 2'"},
    {"r = True\n", "ringfort.conf:1: r must be a number from 1 to 9, not 'True'"},
    {"notify-keyspace-events = EX\n",
     "ringfort.conf:1: Invalid event class character. Use 'Ag$lshzxeKEtmdn'."},
    {" r = 0\n", "ringfort.conf:1: r must be a number from 1 to 9, not '0'"},
};

static void check_blame(const struct blame *blame)
{
    ck_assert_str_eq(read_text(blame->text), blame->error);
}

TEST(an_error_names_the_line)
{
    for (size_t i = 0; i < ARRAY_COUNT(BLAMES); i++) {
        given();
        check_blame(&BLAMES[i]);
        released();
    }
}

TEST(a_nul_byte_is_refused)
{
    given();
    write_file("r = 1\nw = 1\0 2\n", 15);
    ck_assert_int_eq(config_file_read(&options, path, &error), ERR_INVALID);
    ck_assert_str_eq(error_text(),
                     "ringfort.conf:2: the line holds a NUL byte; save the file as UTF-8");
    released();
}

TEST(a_file_has_at_most_four_megabytes)
{
    static char text[(4 << 20) + 2];

    given();
    memset(text, '#', sizeof(text) - 1);
    ck_assert_str_eq(read_text(text), "ringfort.conf: the file is larger than 4 MB");
    ck_assert_str_eq(read_text(text + 1), "");
    released();
}

TEST(a_file_as_people_type_it_equals_the_clean_one)
{
    static const char *const TEXTS[] = {
        "log-level = warning\nsloppy-quorum = yes\nmax-value-bytes = 8mb\nmaxmemory = 1gb\n"
        "peer-listen = off\ndata-dir = /My Data\nrequirepass = True\n",
        "\xef\xbb\xbf# A comment\r\nLog-Level = WARNING\r\nsloppy-quorum = True # why\r\n"
        "max-value-bytes = 8 MB\t# more\r\nmaxmemory = 1GiB\r\npeer-listen = OFF\r\n"
        "data-dir = \"/My Data\" # here\r\nrequirepass = 'True' ; it's new\r\n",
        "# Caf\xe9\r  log-level: 'Warning'\r  sloppy-quorum=on\r  max-value-bytes = \"8 MiB\"\r"
        "  data-dir = /My Data  \r  maxmemory = 1 gb\r  requirepass = True\r  peer-listen = false"};
    static struct options clean;

    for (size_t i = 0; i < ARRAY_COUNT(TEXTS); i++) {
        given();
        ck_assert_str_eq(read_text(TEXTS[i]), "");
        if (i == 0) {
            memcpy(&clean, &options, sizeof(clean));
        }
        ck_assert_int_eq(memcmp(&clean, &options, sizeof(clean)), 0);
        ck_assert_str_eq(options.requirepass, "True");
        ck_assert_str_eq(read_text("requirepass = ' a #\"b\" ;\\'"), "");
        ck_assert_str_eq(options.requirepass, " a #\"b\" ;\\");
        released();
    }
}

TEST(a_variable_may_end_with_a_newline)
{
    setenv("RINGFORT_PASSWORD", " a b \r\n", 1);
    ck_assert_str_eq(credential_variable("RINGFORT_PASSWORD"), " a b ");
    setenv("RINGFORT_PASSWORD", "\n", 1);
    ck_assert_ptr_null(credential_variable("RINGFORT_PASSWORD"));
}

TEST(a_missing_file_is_named)
{
    given();
    ck_assert_int_eq(config_file_read(&options, path, &error), ERR_IO);
    ck_assert_str_eq(error_text(), "ringfort.conf: cannot be read: No such file or directory");
    write_file("", 0);
    released();
}

TEST(the_command_line_overrides_the_file_in_any_order)
{
    given();
    write_file("r = 1\nw = 1\nn = 1\n", 18);
    ck_assert_str_eq(ARGUMENTS("--r", "3", "-c", path, "--w=2", "--w", "3"), "");
    ck_assert_str_eq(get("r"), "3");
    ck_assert_str_eq(get("w"), "3");
    ck_assert_str_eq(get("n"), "1");
    released();
}

TEST(a_bad_command_line_is_refused_with_a_message)
{
    given();
    ck_assert_str_eq(ARGUMENTS("--r"), "--r needs a value");
    ck_assert_str_eq(ARGUMENTS("-c"), "-c needs a value");
    ck_assert_str_eq(ARGUMENTS("r", "1"), "expected --key value or -c FILE, not 'r'");
    ck_assert_str_eq(ARGUMENTS("-r", "1"), "expected --key value or -c FILE, not '-r'");
    ck_assert_str_eq(ARGUMENTS("--requirepass hunter2"),
                     "expected --key value or -c FILE, not '--requirepass...'");
    ck_assert_str_eq(ARGUMENTS("requirepass=hunter2"),
                     "expected --key value or -c FILE, not 'requirepass...'");
    ck_assert_ptr_null(strstr(ARGUMENTS("--requirepass", "two", "hunter2"), "hunter2"));
    ck_assert_str_eq(ARGUMENTS("--", "1"), "unknown key ''");
    ck_assert_str_eq(ARGUMENTS("--r=0"), "r must be a number from 1 to 9, not '0'");
    ck_assert_str_eq(ARGUMENTS("--request-timeout", "9"),
                     "unknown key 'request-timeout'; did you mean request-timeout-ms?");
    released();
}

static const char *finished(mode_t mode, const char *secret)
{
    write_file(secret, strlen(secret));
    ck_assert_int_eq(chmod(path, mode), 0);
    buf_clear(&error);
    ck_assert_int_eq(options_set(&options, "secret-file", path, &error), OK);
    enum err err = config_file_finish(&options, &error);
    ck_assert_int_eq(err == OK, error.size == 0);
    buf_put_u8(&error, '\0');
    return (const char *)error.data;
}

TEST(a_secret_that_others_can_read_is_refused)
{
    given();
    char expected[256];
    ck_assert_str_eq(finished(0600, "0123456789abcdef\n"), "");
    ck_assert_uint_eq(options.secret_size, 16);
    ck_assert_mem_eq(options.secret, "0123456789abcdef", 16);
    snprintf(expected, sizeof(expected),
             "secret-file %s can be read by others: chmod 600 or 640 it", path);
    ck_assert_str_eq(finished(0640, "0123456789abcdef"), "");
    ck_assert_ptr_nonnull(strstr(finished(0660, "0123456789abcdef"), "changed"));
    ck_assert_str_eq(finished(0604, "0123456789abcdef"), expected);
    snprintf(expected, sizeof(expected), "secret-file %s must hold 16 to 256 bytes", path);
    ck_assert_str_eq(finished(0600, "0123456789abcde\n"), expected);
    char longest[258];
    memset(longest, 'x', 257);
    longest[257] = '\0';
    ck_assert_str_eq(finished(0600, longest), expected);
    longest[256] = '\0';
    ck_assert_str_eq(finished(0600, longest), "");
    ck_assert_uint_eq(options.secret_size, 256);
    released();
}

static const char *with_users(const char *text)
{
    write_file(text, strlen(text));
    buf_clear(&error);
    ck_assert_int_eq(options_set(&options, "users-file", path, &error), OK);
    enum err err = config_file_finish(&options, &error);
    ck_assert_int_eq(err == OK, error.size == 0);
    buf_put_u8(&error, '\0');
    return (const char *)error.data;
}

TEST(a_users_file_is_read_or_its_bad_line_is_named)
{
    given();
    char expected[256];
    ck_assert_str_eq(with_users("# Who may do what.\nuser app on >p ~app:* +@all\n"), "");
    ck_assert_str_eq(with_users("\xef\xbb\xbf# Caf\xe9\rUSER app ON >'p#'\r\n"), "");
    ck_assert(bytes_equal(config_file_users(), BYTES_LITERAL("# Caf\xe9\nUSER app ON >'p#'\n")));
    ck_assert_ptr_nonnull(strstr(with_users("\nuser app >\xe9"), "line 2: the text is not UTF-8"));
    ck_assert_ptr_nonnull(strstr(with_users("user app on # ours"), "a comment needs a line"));
    snprintf(expected, sizeof(expected),
             "users-file %s, line 2: Error in ACL SETUSER modifier '+gte': Unknown command or "
             "category name in ACL",
             path);
    ck_assert_str_eq(with_users("\nuser app +gte"), expected);
    released();
}

TEST(a_users_file_may_have_thousands_of_users)
{
    struct buf text;

    given();
    buf_init(&text, SIZE_MAX);
    for (unsigned i = 0; i < 2000; i++) {
        buf_printf(&text, "user tenant%u on >p ~t%u:* +@all\n", i, i);
    }
    buf_put_u8(&text, '\0');
    ck_assert_str_eq(with_users((const char *)text.data), "");
    ck_assert_uint_eq(config_file_users().size, text.size - 1);
    buf_release(&text);
    released();
}

TEST(a_public_listener_requires_a_password_for_the_default_user)
{
    given();
    ck_assert_int_eq(options_set(&options, "client-listen", "10.0.0.1:6379", &error), OK);
    ck_assert_ptr_nonnull(strstr(with_users("user app on >p +@all"), ": set requirepass, or "));
    ck_assert_str_eq(with_users("user default off"), "");
    ck_assert_int_eq(options_set(&options, "requirepass", "p", &error), OK);
    ck_assert_str_eq(with_users("user app on >p +@all"), "");
    ck_assert_str_eq(
        with_users("user default on nopass ~* &* +@all"),
        "client-listen 10.0.0.1:6379 can be reached from other hosts: set a "
        "password for the user default in users-file, or set allow-open yes to accept the risk");
    released();
}

TEST(a_missing_secret_is_named)
{
    given();
    ck_assert_int_eq(options_set(&options, "secret-file", "/nonexistent/s", &error), OK);
    ck_assert_int_eq(config_file_finish(&options, &error), ERR_IO);
    ck_assert_str_eq(error_text(),
                     "secret-file /nonexistent/s: cannot be read: No such file or directory");
    write_file("", 0);
    released();
}

TEST(a_node_is_named_after_its_host)
{
    given();
    write_file("", 0);
    ck_assert_int_eq(config_file_finish(&options, &error), OK);
    ck_assert(parse_is_name(options.node_name, "._-"));
    released();
}

static enum err read_password(const char *link, const char *text, size_t size)
{
    write_file(text, size);
    ck_assert_int_eq(chmod(path, 0640), 0);
    options_init(&options);
    buf_clear(&error);
    ck_assert_int_eq(options_set(&options, "requirepass-file", link, &error), OK);
    return config_file_finish(&options, &error);
}

TEST(a_password_file_is_read_whole_through_a_link_or_refused)
{
    char link[80], longest[OPTIONS_TEXT_MAX];

    given();
    snprintf(link, sizeof(link), "%s/link", directory);
    ck_assert_int_eq(symlink("ringfort.conf", link), 0);
    ck_assert_int_eq(read_password(link, " a ;b #c\n", 9), OK);
    ck_assert_str_eq(options.requirepass, " a ;b #c");
    ck_assert_int_eq(config_file_finish(&options, &error), ERR_INVALID); /* Both keys are set. */
    ck_assert_int_eq(read_password(link, "\n", 1), ERR_INVALID);
    ck_assert_int_eq(read_password(link, "a\0b", 3), ERR_INVALID);
    ck_assert_int_eq(read_password(link, "a\nb", 3), ERR_INVALID);
    ck_assert_int_eq(read_password(link, "a\rb", 3), ERR_INVALID);
    ck_assert_int_eq(read_password(link, "\xe4", 1), ERR_INVALID);
    ck_assert_int_eq(read_password(link, "a \r\n", 4), ERR_INVALID);
    ck_assert_int_eq(read_password(link, "\t", 1), ERR_INVALID);
    ck_assert_int_eq(read_password(link, "a\u00a0\n", 4), ERR_INVALID);
    ck_assert_int_eq(read_password(link, "a\u00e0\n", 4), OK);
    ck_assert_int_eq(read_password(link, "\xef\xbb\xbf'x'\r\n", 8), OK);
    ck_assert_str_eq(options.requirepass, "'x'");
    memset(longest, 'x', sizeof(longest));
    ck_assert_int_eq(read_password(link, longest, sizeof(longest)), ERR_INVALID);
    ck_assert_int_eq(read_password(link, longest, sizeof(longest) - 1), OK);
    ck_assert_int_eq(unlink(link), 0);
    released();
}

TEST(an_error_in_the_users_file_shows_no_password)
{
    static const char *const LINES[] = {"user a on hunter2",        "user a on <hunter2",
                                        "user a >x it's': hunter2", "user a (hunter2",
                                        "user a on #hunter2",       "user a on >hunter2\u00a0~*"};

    for (size_t i = 0; i < ARRAY_COUNT(LINES); i++) {
        given();
        write_file(LINES[i], strlen(LINES[i]));
        ck_assert_int_eq(options_set(&options, "users-file", path, &error), OK);
        ck_assert_int_eq(config_file_finish(&options, &error), ERR_INVALID);
        ck_assert_ptr_nonnull(memmem(error.data, error.size, "line 1", 6));
        ck_assert_ptr_null(strstr(error_text(), "hunter2"));
        released();
    }
}

TEST(the_environment_overrides_the_file_but_not_the_command_line)
{
    static const char TEXT[] = "node-name = file\nrack = file\ndata-dir = file\n";

    given();
    write_file(TEXT, strlen(TEXT));
    setenv("RINGFORT_NODE_NAME", "variable", 1);
    setenv("RINGFORT_DATA_DIR", "variable", 1);
    setenv("RINGFORT_RACK", "", 1);
    setenv("RINGFORT_DB_15_SLOPPY_QUORUM", "no", 1);
    ck_assert_str_eq(ARGUMENTS("--data-dir", "argument", "-c", path), "");
    ck_assert_str_eq(get("node-name"), "variable");
    ck_assert_str_eq(get("data-dir"), "argument");
    ck_assert_str_eq(get("rack"), "file");
    ck_assert_str_eq(get("db.15.sloppy-quorum"), "no");
    setenv("RINGFORT_R", "many", 1);
    ck_assert_str_eq(
        ARGUMENTS("--r", "2"),
        "the environment variable RINGFORT_R: r must be a number from 1 to 9, not 'many'");
    config_file_unset_variables();
    ck_assert_str_eq(ARGUMENTS("--r", "2"), "");
    released();
}

TEST(the_variables_of_kubernetes_and_of_the_subcommands_are_no_options)
{
    static const char *const NAMES[] = {
        "RINGFORT_PORT",          "RINGFORT_SERVICE_HOST", "RINGFORT_SERVICE_PORT",
        "RINGFORT_PORT_6379_TCP", "RINGFORT_USER",         "RINGFORT_PASSWORD",
        "RINGFORT_PASSWORD_FILE", "RINGFORT_TLS",          "RINGFORT_CACERT",
        "RINGFORT_CERT",          "RINGFORT_KEY",          "RINGFORT_SNI",
        "RINGFORT_INSECURE",      "RINGFORT_RETRY_S",      "RINGFORT_"};

    given();
    for (size_t i = 0; i < ARRAY_COUNT(NAMES); i++) {
        setenv(NAMES[i], "tcp://10.96.0.5:6379", 1);
    }
    ck_assert_str_eq(ARGUMENTS("--r", "2"), "");
    setenv("RINGFORT_DB_1_R", "1", 1);
    setenv("RINGFORT_LOGLEVEL", "debug", 1);
    buf_clear(&error);
    config_file_put_misspelled_variables(&error);
    ck_assert_str_eq(error_text(), "warning: the environment variable RINGFORT_LOGLEVEL is no "
                                   "option; did you mean RINGFORT_LOG_LEVEL?\n");
    config_file_unset_variables();
    released();
}

UNIT_MAIN(the_environment_overrides_the_file_but_not_the_command_line,
          the_variables_of_kubernetes_and_of_the_subcommands_are_no_options,
          a_password_file_is_read_whole_through_a_link_or_refused,
          an_error_in_the_users_file_shows_no_password, a_later_line_overrides_an_earlier_one,
          an_indented_line_continues_the_value, a_long_line_is_read_whole, an_error_names_the_line,
          a_no_break_space_is_kept_within_a_value_or_its_quotes, a_nul_byte_is_refused,
          a_file_has_at_most_four_megabytes, a_file_as_people_type_it_equals_the_clean_one,
          a_variable_may_end_with_a_newline, a_users_file_may_have_thousands_of_users,
          a_missing_file_is_named, the_command_line_overrides_the_file_in_any_order,
          a_bad_command_line_is_refused_with_a_message, a_secret_that_others_can_read_is_refused,
          a_public_listener_requires_a_password_for_the_default_user,
          a_users_file_is_read_or_its_bad_line_is_named, a_missing_secret_is_named,
          a_node_is_named_after_its_host)
