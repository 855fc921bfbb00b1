/* redis/session/member_pages.h - asks the servers of the other members in turn, page by page.
 *
 *     request    cursor | the command's own request
 *     response   cursor of the next page, or 0 after the last | the page
 *
 * A cursor is a varint that is 0 for the first page, and grows from page to page. One request is in
 * flight at a time, so a command needs little more memory than its reply. Members that are not live
 * are not asked. Pure. */
#pragma once

#include "redis/session/env.h"

enum { MEMBER_PAGE_SIZE = 64 * 1024 }; /* A server ends a page once it has this many bytes. */

/* This struct must be the first member of the call's state. The owner initializes and releases
 * `request`, sets the other fields before `member`, and zeroes the rest. */
struct member_pages {
    enum server_topic topic;
    struct buf request;
    bool is_wanted[CONFIGURATION_MEMBERS_MAX]; /* The members to ask, apart from this node. */
    /* Take a page of `member`. The reader has failed if that member has not responded within
     * request-timeout-ms. Return false to ask no further. */
    bool (*on_page)(struct call *call, struct reader *page);
    void (*on_end)(struct call *call); /* Called once. It must finish the call. */

    uint16_t member; /* The one that is being asked. */
    uint64_t cursor;
    bool is_busy; /* A request could not be started, because too many operations are in flight. */
};

/* Ask the wanted members. The callbacks may run during this call. The session starts no further
 * command while a member is asked. */
void member_pages_start(struct call *call);
