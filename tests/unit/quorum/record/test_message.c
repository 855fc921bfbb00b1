/* tests/unit/quorum/record/test_message.c - incomplete messages from peers are recognized. */
#include "quorum/record/message.h"

#include "tests/lib/unit.h"

static bool write_is_complete(const struct version *versions, uint32_t count)
{
    const struct message message = {
        .type = MESSAGE_WRITE,
        .key = BYTES_LITERAL("k"),
        .write = {.versions = versions, .versions_count = count},
    };

    return message_is_complete(&message);
}

TEST(a_write_needs_a_version_with_its_payload)
{
    const struct version whole = {.kind = VERSION_VALUE};
    const struct version bare = {.kind = VERSION_VALUE, .payload_absent = true};

    ck_assert(write_is_complete(&whole, 1));
    ck_assert(!write_is_complete(&bare, 1));
    ck_assert(!write_is_complete(NULL, 0));
}

TEST(only_the_first_version_of_a_ttl_update_may_omit_its_payload)
{
    struct version versions[2] = {
        {.kind = VERSION_VALUE, .flags = VERSION_TTL_UPDATE, .payload_absent = true},
        {.kind = VERSION_VALUE, .flags = VERSION_TTL_UPDATE},
    };

    ck_assert(write_is_complete(versions, 2));
    versions[1].payload_absent = true;
    ck_assert(!write_is_complete(versions, 2));
}

UNIT_MAIN(a_write_needs_a_version_with_its_payload,
          only_the_first_version_of_a_ttl_update_may_omit_its_payload)
