/* keyspace/notify/feed_event.h - what client-side caching reports through quorum_io.feed_event. */
#pragma once

#include "quorum/record/key_state.h"

/* Each comment names the fields that are valid. */
enum feed_event_kind {
    /* For the node whose clients cache: feed_consumer.h. */
    FEED_EVENT_KEY_CHANGED,    /* A replica of the key with `hash` has reached `state`. */
    FEED_EVENT_PREFIX_CHANGED, /* The encoded key `data` has `state`; see also `is_final`. */
    FEED_EVENT_FLUSHED,        /* A partition was flushed. `has_keys`: a key in it was added. */
    FEED_EVENT_KEYS_LOST,      /* Changes of the added keys may go unreported. */
    FEED_EVENT_PREFIXES_LOST,  /* Changes of keys with the added prefixes may have gone unreported.
                                */
    FEED_EVENT_SYNCED,         /* feed_consumer_synced_round has increased. */
    FEED_EVENT_TARGET_FOUND,   /* `client` is connected to its member. */
    FEED_EVENT_TARGET_GONE,    /* `client` has disconnected. */
    FEED_EVENT_MEMBER_LOST,    /* What was relayed to `member` may not have arrived. */

    /* For the node of a REDIRECT target: feeds.h. The result tells whether `client` exists. */
    FEED_EVENT_FIND_TARGET, /* Another node wants to relay invalidations to `client`. */
    FEED_EVENT_RELAYED,     /* `data` is to be delivered to `client`. */
    FEED_EVENT_SOURCE_LOST, /* Relayed invalidations may have been lost. */
};

/* Everything is borrowed for the duration of the callback. */
struct feed_event {
    enum feed_event_kind kind;
    uint16_t member;
    bool has_keys;
    bool is_final; /* A transaction has written the key, or it has expired. */
    /* hash_xxh3 of an encoded key. With `client`: a hash of its user. */
    uint64_t hash;
    uint64_t client;
    struct key_state state;
    struct bytes data;
};
