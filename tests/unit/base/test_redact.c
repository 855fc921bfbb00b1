/* tests/unit/base/test_redact.c - credentials are hidden, and other text is not. */
#include "base/redact.h"

#include "tests/lib/unit.h"

TEST(a_name_loses_only_its_credentials)
{
    static const char *const CASES[][2] = {
        {"s3://AKIA:a/b+c@bucket/path", "s3://***@bucket/path"},
        {"redis://:p@$$@host:1", "redis://***@host:1"},
        {"redis://word@host", "redis://***@host"},
        {"redis:/user:word@host", "***@host"},
        {"rclone::s3,region=eu,secret_access_key=a/b:bucket",
         "rclone::s3,region=eu,secret_access_key=***:bucket"},
        {":sftp,pass='a,''b:c',port=1:path", ":sftp,pass=***,port=1:path"},
        {":sftp,pass=\"unfinished,x:y", ":sftp,pass=***"},
        {"https://host/x?sig=abc", "https://host/x?sig=***"},
        {"/backups/ada@home/12:00", "/backups/ada@home/12:00"},
        {"s3://bucket/ada@home", "s3://bucket/ada@home"},
        {"", ""}};
    char out[REDACT_SIZE];

    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        ck_assert_str_eq(redact(CASES[i][0], CASES[i][0], out), CASES[i][1]);
    }
}

TEST(credentials_are_hidden_when_another_program_has_escaped_them)
{
    char out[REDACT_SIZE];

    ck_assert_str_eq(redact("Get \"http://user:left%2Fright@host\": refused",
                            "ENDPOINT=http://user:left/right@host", out),
                     "Get \"http://***:***%2F***@host\": refused");
    ck_assert_str_eq(redact("invalid id", "KEY=id", out), "invalid ***");
}

UNIT_MAIN(a_name_loses_only_its_credentials,
          credentials_are_hidden_when_another_program_has_escaped_them)
