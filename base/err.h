/* base/err.h - error codes for failures caused by input, disks and sockets.
 *
 * Programmer errors are assertions. Protocol outcomes, such as a lost quorum, are enums of their
 * own modules. The error texts are for people and are never parsed. */
#pragma once

#define ERR_LIST(X)                                                                                \
    X(OK, "ok")                                                                                    \
    X(ERR_INCOMPLETE, "more bytes are needed")                                                     \
    X(ERR_MALFORMED, "malformed bytes")                                                            \
    X(ERR_TOO_LARGE, "larger than the limit")                                                      \
    X(ERR_CORRUPT, "checksum does not match")                                                      \
    X(ERR_UNSUPPORTED, "unknown version or type")                                                  \
    X(ERR_NOT_FOUND, "not found")                                                                  \
    X(ERR_WOULD_BLOCK, "not in memory")                                                            \
    X(ERR_IO, "I/O error")                                                                         \
    X(ERR_INVALID, "invalid value")                                                                \
    X(ERR_EXISTS, "already exists")                                                                \
    X(ERR_DENIED, "not allowed")                                                                   \
    X(ERR_CLOSED, "closed")

enum err {
#define X(name, text) name,
    ERR_LIST(X)
#undef X
};

/* Return a static description of `err`, such as "malformed bytes". */
const char *err_text(enum err err);
