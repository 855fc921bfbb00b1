/* tests/unit/client/test_cluster_client.c - lists of members, and the classes of errors. */
#include "client/cluster_client.h"
#include "client/fields.h"
#include "tests/lib/unit.h"

#include <hiredis/hiredis.h>

static bool add_resp(struct cluster_client *cluster, const char *resp)
{
    redisReader *reader = redisReaderCreate();
    void *reply = NULL;

    (void)redisReaderFeed(reader, resp, strlen(resp));
    ck_assert_int_eq(redisReaderGetReply(reader, &reply), REDIS_OK);
    bool is_list = cluster_client_add_reply(cluster, reply);
    freeReplyObject(reply);
    redisReaderFree(reader);
    return is_list;
}

TEST(both_replies_and_the_option_give_the_same_address)
{
    char json[] = "{\"regions\":[{\"name\":\"eu\",\"members\":[\"a\"]}],\"members\":["
                  "{\"name\":\"a\",\"weight\":1,\"self\":true,\"client\":\"[::1]:7\"},"
                  "{\"name\":\"b\",\"weight\":0,\"self\":false,\"client\":\"-\"}]}\n";
    json_t *status = fields_parse(bytes_of(json));
    struct cluster_client cluster = {0};

    ck_assert(cluster_client_add_nodes(&cluster, "[::1]:7", "test"));
    ck_assert(add_resp(&cluster, "*1\r\n*4\r\n+a\r\n+::1\r\n:7\r\n:1\r\n"));
    cluster_client_add_status(&cluster, status);
    json_decref(status);
    ck_assert_uint_eq(cluster.count, 4);
    for (unsigned i = 0; i < 3; i++) {
        const struct cluster_member *member = &cluster.members[i];
        ck_assert_str_eq(member->host, "::1");
        ck_assert(member->port == 7 && member->is_self == (i > 0) && !member->is_router);
    }
    ck_assert(cluster_client_find(&cluster, "b")->is_router && cluster.members[3].port == 0);
    ck_assert_ptr_null(cluster_client_find(&cluster, "eu"));
    cluster_client_release(&cluster);
}
END_TEST

TEST(a_malformed_list_is_refused)
{
    static const char *const TEXTS[] = {"", "a:1,", "a:1,,b:2", "a:0"};
    static const char *const REPLIES[] = {"", "-NOPERM no\r\n", "*1\r\n:1\r\n",
                                          "*1\r\n*4\r\n:1\r\n:1\r\n:1\r\n:1\r\n"};
    struct cluster_client cluster = {0};

    for (size_t i = 0; i < ARRAY_COUNT(TEXTS); i++) {
        ck_assert(!cluster_client_add_nodes(&cluster, TEXTS[i], "test"));
        ck_assert(!add_resp(&cluster, REPLIES[i]));
    }
    cluster_client_release(&cluster);
}
END_TEST

TEST(only_the_whole_code_makes_an_error_temporary)
{
    ck_assert(redis_error_is_temporary("BUSY too many requests wait"));
    ck_assert(redis_error_is_temporary("EXECABORT Transaction discarded because of: LOADING x"));
    ck_assert(!redis_error_is_temporary("BUSYKEY Target key name already exists."));
    ck_assert(!redis_error_is_temporary("ERR TRYAGAIN") && !redis_error_is_temporary(""));
}
END_TEST

UNIT_MAIN(both_replies_and_the_option_give_the_same_address, a_malformed_list_is_refused,
          only_the_whole_code_makes_an_error_temporary)
