/* redis/session/survey.h - asks the servers of all members for a short list, and merges the lists.
 *
 *     request    largest size of a response | the command's own request
 *     response   for each item: rank | size | bytes
 *
 * Numbers are varints. The members are asked at once, and their responses together have a bounded
 * size. A member that does not respond within SURVEY_TIMEOUT_MS is left out. Pure. */
#pragma once

#include "redis/session/env.h"

enum { SURVEY_TIMEOUT_MS = 750 };

struct survey_item {
    uint64_t rank;
    uint16_t member;
    struct bytes bytes; /* Unchecked input from that member. */
};

struct survey {
    enum server_topic topic;
    struct bytes request;
    /* The function that clients_respond calls for the topic. */
    bool (*respond)(struct clients *clients, struct bytes request, struct buf *out);
    /* Take the items of all members, which are borrowed, in descending order of rank. The session
     * is open. The function must see to it that the call finishes. */
    void (*on_items)(struct call *call, const struct survey_item *items, size_t count);
};

/* A response that is being written. */
struct survey_response {
    struct reader request; /* The command's own request. */
    struct buf *out;
    size_t size_max;
};

/* Start a survey, which is copied and becomes the call's state. If too many operations are in
 * flight, finish the call with -BUSY. The callback may run during this call. */
void survey_start(struct call *call, const struct survey *survey);
/* Begin the response to `request` in the empty `out`. A malformed request fails the reader. */
struct survey_response survey_begin_response(struct bytes request, struct buf *out);
/* Append an item unless it does not fit. The most important items must come first. */
void survey_put(struct survey_response *response, uint64_t rank, struct bytes bytes);
