#include "node/cli/members.h"

#include "node/cli/status.h"
#include "node/config/options.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

enum { WORDS_MAX = 2 * 256 + 2, AGAIN_MS = 100, STILL_S = 10 };

static const char PARTITIONS[] = "partitions left to hand over";
static const char COPIES[] = "copies of partitions left to make";

struct verb {
    const char *name, *command;
    int words_min, words_max;
    const char *missing; /* Said when there are fewer words. */
    const char *left;    /* What is counted until it is done, */
    const char *done;    /* and what is said then. */
};

struct request {
    const struct verb *verb;
    const char *host;
    int port;
    bool plans, follows, forces;
    const char *words[WORDS_MAX]; /* The command and what follows it. */
    int count;
};

/* -- The command line. */

/* NODE=WEIGHT becomes two words. Return false when there is no room. */
static bool add_word(struct request *request, char *word)
{
    char *equals = strchr(word, '=');

    if (request->count + 3 > WORDS_MAX) {
        return false;
    }
    request->words[request->count++] = word;
    if (equals != NULL) {
        *equals = '\0';
        request->words[request->count++] = equals + 1;
    }
    return true;
}

static bool parse_port(struct request *request, const char *value)
{
    uint64_t port;

    if (!options_digits(value, strlen(value), &port) || port < 1 || port > UINT16_MAX) {
        fprintf(stderr, "ringfort %s: -p must be a port from 1 to 65535, not '%s'\n",
                request->verb->name, value);
        return false;
    }
    request->port = (int)port;
    return true;
}

static bool parse(struct request *request, int count, char **arguments)
{
    const struct verb *verb = request->verb;

    request->words[request->count++] = verb->command;
    for (int i = 0; i < count; i++) {
        bool has_value = i + 1 < count;
        if (strcmp(arguments[i], "-h") == 0 && has_value) {
            request->host = arguments[++i];
        } else if (strcmp(arguments[i], "-p") == 0 && has_value) {
            if (!parse_port(request, arguments[++i])) {
                return false;
            }
        } else if (strcmp(arguments[i], "--plan") == 0) {
            request->plans = true;
        } else if (strcmp(arguments[i], "--force") == 0 && verb->left == PARTITIONS) {
            request->forces = true;
        } else if (arguments[i][0] == '-' || request->count > verb->words_max ||
                   !add_word(request, arguments[i])) {
            fprintf(stderr, "ringfort %s: '%s' is not understood; see ringfort help %s\n",
                    verb->name, arguments[i], verb->name);
            return false;
        }
    }
    if (request->count <= verb->words_min) {
        fprintf(stderr, "ringfort %s: %s\n", verb->name, verb->missing);
        return false;
    }
    if (request->forces) {
        request->words[request->count++] = "FORCE";
    }
    if (request->plans) {
        request->words[request->count++] = "PLAN";
    }
    return true;
}

/* -- Progress. */

struct pace {
    redisContext *redis;
    long long left, began; /* Now, and when it was first told. */
    time_t began_at, told_at;
    bool paused, waits;
};

/* Print the lines of RF.STATUS that begin with one of two words. Return whether there is any. */
static bool tell_status(redisContext *redis, const char *word, const char *other)
{
    redisReply *reply = redisCommand(redis, "RF.STATUS");
    bool found = false;

    for (char *line = reply == NULL ? NULL : reply->str, *end; line != NULL; line = end) {
        end = strchr(line, '\n');
        end = end == NULL ? NULL : end + 1;
        if (strncmp(line, word, strlen(word)) == 0 || strncmp(line, other, strlen(other)) == 0) {
            const char *text = strchr(line, ':') + 1;
            printf("%.*s\n", (int)strcspn(text, "\n"), text);
            found = true;
        }
    }
    freeReplyObject(reply);
    return found;
}

static void tell_left(const struct request *request, struct pace *pace, long long left)
{
    time_t now = time(NULL);

    if (left == pace->left && !pace->paused) {
        if (now - pace->told_at >= STILL_S) {
            pace->told_at = now;
            printf("%lld %s; nothing has moved for %d s\n", left, request->verb->left, STILL_S);
            if (!tell_status(pace->redis, "blocked:", "stuck:")) {
                printf("`ringfort status` may say why\n");
            }
            fflush(stdout);
        }
        return;
    }
    if (now == pace->told_at && !pace->paused) {
        return; /* A line a second is enough. */
    }
    pace->told_at = now;
    bool is_first = pace->left < 0;
    if (is_first || left > pace->began || pace->paused) {
        pace->began = left;
        pace->began_at = now;
    }
    pace->left = left;
    pace->paused = false;
    printf("%lld %s", left, request->verb->left);
    if (left < pace->began && now > pace->began_at) {
        printf(", about %lld s",
               (long long)(now - pace->began_at) * left / (pace->began - left) + 1);
    }
    printf("\n");
    if (is_first) {
        (void)tell_status(pace->redis, "blocked:", "space:");
    }
    fflush(stdout);
}

/* Whether to ask again after this reply. */
static bool is_passing(const redisReply *reply)
{
    return reply->type == REDIS_REPLY_NIL ||
           (reply->type == REDIS_REPLY_ERROR &&
            (strncmp(reply->str, "LOADING", 7) == 0 || strncmp(reply->str, "TRYAGAIN", 8) == 0));
}

/* It is not agreed yet: at once when something is in its way, and now and then. */
static void tell_waiting(const redisReply *reply, struct pace *pace)
{
    bool waits = reply->type == REDIS_REPLY_ERROR;
    time_t now = time(NULL);

    pace->told_at = pace->told_at == 0 ? now : pace->told_at;
    if (now - pace->told_at >= STILL_S || (waits && !pace->waits)) {
        pace->told_at = now;
        printf("%s\n", waits
                           ? strchr(reply->str, ' ') + 1
                           : "the members have not agreed yet: are more than half of them there?");
        (void)tell_status(pace->redis, "changes:", "changes:");
        fflush(stdout);
    }
    pace->waits = waits;
}

/* Return the exit status, or -1: ask again. */
static int take_reply(const struct request *request, const redisReply *reply, struct pace *pace)
{
    if (is_passing(reply)) {
        tell_waiting(reply, pace);
        return -1;
    }
    if (reply->type == REDIS_REPLY_INTEGER) {
        tell_left(request, pace, reply->integer);
        return -1;
    }
    if (reply->type == REDIS_REPLY_STRING) {
        fwrite(reply->str, 1, (size_t)reply->len, stdout);
        return 0;
    }
    if (reply->type == REDIS_REPLY_STATUS && strcmp(reply->str, "PAUSED") == 0) {
        if (!pace->paused) {
            printf("paused: `ringfort resume` lets it go on, `ringfort cancel` takes it back\n");
            fflush(stdout);
        }
        pace->paused = true;
        return -1;
    }
    if (reply->type == REDIS_REPLY_STATUS) {
        const char *about = request->verb->words_max == 1 ? request->words[1] : "";
        printf("%s%s%s\n", about, about[0] == '\0' ? "" : " ", request->verb->done);
        if (request->verb->left == COPIES || request->forces) {
            (void)tell_status(pace->redis, "replicas:", "replicas:");
        }
        return 0;
    }
    fprintf(stderr, "ringfort %s: %s:%d answered: %s\n", request->verb->name, request->host,
            request->port, reply->str == NULL ? "something else" : reply->str);
    return 1;
}

static int run(const struct verb *verb, int count, char **arguments)
{
    struct request request = {.verb = verb, .host = "127.0.0.1", .port = STATUS_PORT};
    struct pace pace = {.left = -1};
    int status = -1;

    if (!parse(&request, count, arguments)) {
        return 2;
    }
    redisContext *redis = status_connect(verb->name, request.host, request.port);
    pace.redis = redis;
    while (redis != NULL && status < 0) {
        redisReply *reply = redisCommandArgv(redis, request.count, request.words, NULL);
        if (reply == NULL) {
            fprintf(stderr, "ringfort %s: %s:%d gave no answer: %s%s\n", verb->name, request.host,
                    request.port, status_why_silent(redis),
                    pace.left >= 0 ? "; the change goes on without it" : "");
            break;
        }
        status = take_reply(&request, reply, &pace);
        bool agreed = status < 0 && !is_passing(reply);
        freeReplyObject(reply);
        if (agreed && !request.follows) { /* To ask again would undo what others do meanwhile. */
            request.words[request.count++] = "FOLLOW";
            request.follows = true;
        }
        if (status < 0) {
            (void)nanosleep(&(struct timespec){.tv_nsec = AGAIN_MS * 1000000L}, NULL);
        }
    }
    redisFree(redis);
    return status < 0 ? 1 : status;
}

/* -- The verbs. */

static const char WHICH[] = "which node? ringfort status lists them";

int leave_main(int count, char **arguments)
{
    static const struct verb LEAVE = {
        "leave", "RF.LEAVE", 1, 1, WHICH, PARTITIONS, "has left the cluster"};
    return run(&LEAVE, count, arguments);
}

int remove_main(int count, char **arguments)
{
    static const struct verb REMOVE = {"remove",   "RF.REMOVE",           1, 1, WHICH,
                                       PARTITIONS, "has left the cluster"};
    return run(&REMOVE, count, arguments);
}

int rebalance_main(int count, char **arguments)
{
    static const struct verb REBALANCE = {
        "rebalance", "RF.REBALANCE", 0, WORDS_MAX, "", COPIES, "each member has its share"};
    return run(&REBALANCE, count, arguments);
}

int set_n_main(int count, char **arguments)
{
    static const struct verb SET_N = {"set-n",
                                      "RF.SETN",
                                      1,
                                      3,
                                      "how many copies of every key? ringfort set-n N [R W]",
                                      COPIES,
                                      "every key has its copies"};
    return run(&SET_N, count, arguments);
}

int pause_main(int count, char **arguments)
{
    static const struct verb PAUSE = {"pause", "RF.PAUSE", 0, 0, "", "", "paused"};
    return run(&PAUSE, count, arguments);
}

int resume_main(int count, char **arguments)
{
    static const struct verb RESUME = {"resume", "RF.RESUME", 0, 0, "", "", "it goes on"};
    return run(&RESUME, count, arguments);
}

int cancel_main(int count, char **arguments)
{
    static const struct verb CANCEL = {
        "cancel", "RF.CANCEL", 0, 0, "", COPIES, "no change is under way any more"};
    return run(&CANCEL, count, arguments);
}
