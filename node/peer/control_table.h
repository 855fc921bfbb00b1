/* node/peer/control_table.h - the declaration of every control message.
 *
 * This table works like quorum/record/message_table.h, which has the numbers from 16 to 127.
 *
 * CONTROL(number, NAME, name, handler, module, check, fields)
 *     declares WIRE_NAME, and `struct control_name` as the member `name` of struct control. On an
 *     established connection, frames.c calls handler(module, connection, control).
 * CONTROL_OF(number, NAME, name, tag, handler, module) has `struct tag` as its body. */
/* clang-format off */
#ifndef CONTROL_OF
#define CONTROL_OF(...)
#endif
#ifndef STRUCT
#define STRUCT(...)
#endif
#ifndef FIELDS_OF
#define FIELDS_OF(...)
#endif
#define CONTROL(number, NAME, name, handler, module, check, ...) \
    STRUCT(control_##name, check, __VA_ARGS__) \
    CONTROL_OF(number, NAME, name, control_##name, handler, module)

/* -- The parts of messages. */

/* The place of a pub/sub message in the order of delivery. */
FIELDS_OF(publication_order, true,
    FIELD_NUMBER(1, uint64_t, id) /* 0: no later message names it. */
    /* The ids of the messages that must be delivered first. */
    FIELD_NUMBERS(2, uint64_t, follows, .max = PUBLICATION_FOLLOWS_MAX + 1))

/* The number of subscribers that a channel or pattern has on one node. */
STRUCT(control_topic, true,
    FIELD_NUMBER(1, uint64_t, hash) /* Of its kind and name. */
    FIELD_NUMBER(2, uint32_t, count)
    FIELD_NUMBER(3, bool, is_pattern)
    FIELD_BYTES(4, pattern, .max = KEY_USER_MAX))

/* The numbers of one node's clients, as in INFO. */
FIELDS_OF(client_counts, true,
    FIELD_NUMBER(1, uint32_t, connected)
    FIELD_NUMBER(2, uint32_t, most) /* maxclients. */
    FIELD_NUMBER(3, uint32_t, blocked)
    FIELD_NUMBER(4, uint32_t, timed) /* The blocked ones that have a timeout. */
    FIELD_NUMBER(5, uint32_t, tracking)
    FIELD_NUMBER(6, uint32_t, subscribed))

/* The disk space of a member. */
STRUCT(control_capacity, true,
    FIELD_NUMBER(1, uint64_t, used_mb)
    FIELD_NUMBER(2, uint64_t, available_mb) /* For partitions. */
    /* For display: 1 + the free MiB of the file system; 0: unknown. */
    FIELD_NUMBER(3, uint64_t, free_mb)
    FIELD_NUMBER(4, uint16_t, used_rest_kb) /* For display: what `used_mb` rounds off. */)

/* What a member knows about its own disk and links. */
STRUCT(control_health, true,
    FIELD_NUMBER(1, bool, disk_is_slow) /* See node/cluster/member_health.h. */
    FIELD_NUMBER(2, bool, disk_hangs)   /* That has lasted, so the disk is too slow. */
    /* The members to which it has no live link. */
    FIELD_NUMBERS(3, uint16_t, unreached, .max = CONFIGURATION_MEMBERS_MAX)
    /* Those of them whose datagrams it still receives. This tells the direction of a cut. */
    FIELD_NUMBERS(4, uint16_t, heard, .max = CONFIGURATION_MEMBERS_MAX)
    FIELD_NUMBER(5, bool, has_corrupt_file)
    /* The remaining fields are absent before version 2.3. */
    FIELD_NUMBER(6, bool, disk_responds) /* With disk_hangs: operations end within the timeout. */
    FIELD_NUMBER(7, uint32_t, symptoms)  /* See redis/session/symptoms.h. */
    FIELD_NUMBER(10, bool, is_at_max_clients)
    FIELD_NUMBER(11, bool, stops_soon)       /* It has announced its stop. */
    FIELD_NUMBER(12, bool, gives_up_clients) /* It has done so, and others can take its clients. */
    /* From version 3.0: see quorum/hints/hint_report.h. */
    FIELD_NUMBER(20, uint64_t, hints_count)
    FIELD_NUMBER(21, bool, hints_are_nearly_full)
    FIELD_NUMBERS(22, uint16_t, hints_awaited, .max = CONFIGURATION_MEMBERS_MAX)
    FIELD_NUMBER(23, uint64_t, overdue_writes) /* It has lacked them for seconds. */)

/* A member has done its part in the move of one partition. */
STRUCT(control_report, true,
    FIELD_NUMBER(1, uint16_t, partition)
    FIELD_NUMBER(2, uint64_t, epoch)
    FIELD_NUMBER(3, bool, caught_up)  /* As a new replica. */
    FIELD_NUMBER(4, bool, handed_off) /* As a former replica. */)

/* The progress of a member in the current change of the configuration. */
STRUCT(control_progress, true,
    FIELD_NUMBER(1, uint64_t, stored) /* The number of its durable configuration. */
    FIELD_LIST(2, control_report, reports)
    /* The configuration for which actor GC is confirmed: 0 not yet, 1 ready, 2^64 - 1 abort. */
    FIELD_NUMBER(3, uint64_t, actor_gc)
    /* The estimated seconds until its incoming transfers end; 2^32 - 1: unknown. */
    FIELD_NUMBER(4, uint64_t, transfer_eta_s)
    /* The partitions whose former copies it is deleting, as in struct change_facts. */
    FIELD_BYTES(5, cleanups, .max = SLOTS_COUNT / 8)
    FIELD_NUMBER(6, bool, may_have_hints) /* It stores hints, or still accepts them. */
    /* From version 3.0: its transfers have waited for its compaction for several seconds. */
    FIELD_NUMBER(7, bool, awaits_compaction))

/* A process that was seen alive in the last 1.5 seconds. */
STRUCT(control_run, true,
    FIELD_NUMBER(1, uint16_t, member)
    FIELD_NUMBER(2, uint64_t, admitted) /* As in HELLO. */
    FIELD_NUMBER(3, uint64_t, run_id))

/* The time at which a step of the handshake was sent, in Unix ms. */
STRUCT(control_clock, true,
    FIELD_NUMBER(1, uint64_t, wall_ms, .max = INT64_MAX / 4) /* By its own clock; 0: unknown. */
    /* By the median on which a majority of the clocks last agreed; 0: there is none. */
    FIELD_NUMBER(2, uint64_t, cluster_ms, .max = INT64_MAX / 4))

/* One member of a new cluster. */
STRUCT(control_member, true,
    FIELD_BYTES(1, node_id, .min = NODE_ID_SIZE, .max = NODE_ID_SIZE)
    FIELD_NUMBER(2, uint64_t, store_epoch))

/* A Paxos ballot. */
FIELDS_OF(ballot, true,
    FIELD_NUMBER(1, uint64_t, round)
    FIELD_NUMBER(2, uint64_t, run_id) /* Of the proposer. */)

/* One step of Paxos. */
FIELDS_OF(paxos_message, it->ballot.round > 0 && (it->kind != PAXOS_ACCEPT || it->value.size > 0),
    FIELD_NUMBER(1, enum paxos_kind, kind, .min = PAXOS_PREPARE, .max = PAXOS_END - 1)
    FIELD_NUMBER(2, uint64_t, number) /* Of the configuration that is being chosen. */
    FIELD_STRUCT(3, ballot, ballot)
    FIELD_STRUCT(4, ballot, accepted) /* The accepted ballot, or a higher promised one. */
    FIELD_BYTES(5, value)             /* An encoded configuration. */)

/* -- Messages. */

/* The sender's identity; the first frame in each direction. */
CONTROL(1, HELLO, hello, on_unsupported, node, it->cluster_id.size % 16 == 0,
    FIELD_BYTES(1, cluster_name, .is_valid = is_name)
    /* The hash of the initial cluster options. */
    FIELD_BYTES(2, bootstrap_hash, .min = 16, .max = 16)
    FIELD_BYTES(3, cluster_id, .max = 16) /* Empty before bootstrap. */
    FIELD_BYTES(4, node_name, .is_valid = is_name)
    FIELD_BYTES(5, node_id, .min = NODE_ID_SIZE, .max = NODE_ID_SIZE)
    FIELD_BYTES(6, nonce, .min = HELLO_NONCE_SIZE, .max = HELLO_NONCE_SIZE) /* Random. */
    /* The standalone-mode, cluster-mode and peer addresses, and optionally those of
     * sentinel-listen and replica-listen. */
    FIELD_STRINGS(7, advertise, .min = 3, .is_valid = is_address)
    /* The IP address of the cluster-mode listener; empty if unknown. */
    FIELD_BYTES(8, cluster_ip, .is_valid = is_address)
    FIELD_NUMBER(9, uint64_t, boot)           /* The number of starts. */
    FIELD_NUMBER(10, uint64_t, actor)
    FIELD_NUMBER(11, uint64_t, configuration) /* The number of the sender's latest one. */
    /* The configuration that added the sender; 0 for an initial member. */
    FIELD_NUMBER(12, uint64_t, admitted)
    FIELD_NUMBER(13, uint64_t, shard)         /* Always 0. */
    FIELD_NUMBER(14, uint64_t, shards)        /* Always 1. */
    FIELD_NUMBER(15, enum bootstrap_phase, phase, .max = PHASE_SERVING)
    FIELD_NUMBER(16, uint64_t, transactional) /* A bit for each database with transactions. */
    FIELD_NUMBER(17, uint64_t, value_max)     /* `max-value-bytes`. */
    FIELD_NUMBER(18, uint32_t, store_epoch, .max = UINT32_MAX - 1)
    FIELD_NUMBER(19, uint64_t, run_id)
    FIELD_NUMBER(20, uint64_t, users)         /* The stored version of the catalog of users. */
    FIELD_NUMBER(21, uint64_t, recovered)     /* The last commit that was found at startup. */
    FIELD_NUMBER(22, uint64_t, durable)       /* As `commit` in PING. */
    FIELD_STRUCT(23, control_clock, clock)    /* Only the dialer uses it. */
    /* The configured options that must be equal on all members: `config/common_options.h`. */
    FIELD_BYTES(24, options, .max = 4096)
    /* The highest feature level that the sender supports. */
    FIELD_NUMBER(25, uint8_t, feature_level, .max = FEATURE_LEVEL_MAX)
    FIELD_BYTES(26, version) /* Of the program, for display. */)

/* The dialer accepts the receiver's HELLO. */
CONTROL(2, ACCEPT, accept, on_unsupported, node, true,
    FIELD_BYTES(1, nonce) /* Of that HELLO. */
    FIELD_STRUCT(2, control_clock, clock))

/* The sender closes the connection. */
CONTROL(3, REFUSED, refused, handshake_on_refused, &node->handshake, true,
    FIELD_BYTES(1, reason) /* As text. */
    /* A receiver that does not support this feature level must exit. */
    FIELD_NUMBER(2, uint8_t, feature_level))

/* A heartbeat. `request` is the sender's monotonic clock, which PONG repeats. */
CONTROL(4, PING, ping, on_ping, node, true,
    FIELD_NUMBER(1, bool, has_report) /* If false, only the flags of the header count. */
    /* The last durable commit, ignoring commits that only record the state of peers. */
    FIELD_NUMBER(2, uint64_t, commit)
    FIELD_NUMBER(4, uint64_t, backup_ms)         /* The time of the latest backup, in Unix ms. */
    FIELD_POINTER(5, control_capacity, capacity) /* Absent if the sender cannot know. */
    FIELD_POINTER(6, control_progress, progress) /* Absent in the first configuration. */
    /* The feature level that the sender requires. It counts even without `has_report`. */
    FIELD_NUMBER(7, uint8_t, feature_level)
    /* 1 + the index of the member that the sender names to Sentinel clients; 0: none. */
    FIELD_NUMBER(8, uint16_t, named_master)
    /* A count that is odd while a backup is known to be damaged. */
    FIELD_NUMBER(9, uint64_t, backup_damage)
    /* The members that are silent or have a skewed clock, which the receiver should test. */
    FIELD_NUMBERS(10, uint16_t, doubted, .max = CONFIGURATION_MEMBERS_MAX)
    FIELD_POINTER(11, control_health, health))

/* The answer to PING. It covers at most 16 of the sender's connections. */
CONTROL(5, PONG, pong, on_pong, node, true,
    FIELD_NUMBER(1, int64_t, wall_ms) /* Unix ms. */
    FIELD_NUMBER(2, uint64_t, monotonic_ns)
    FIELD_LIST(3, control_run, established)
    FIELD_LIST(4, control_run, held)  /* The duplicates. */
    /* The time by which the sender deletes expired data, in Unix ms; 0: unknown. */
    FIELD_NUMBER(5, uint64_t, confirmed_ms, .max = INT64_MAX / 4)
    /* The sender has sent the pub/sub messages of all transactions that it began longer ago. */
    FIELD_NUMBER(6, uint32_t, unpublished_ms)
    /* SUBSCRIBERS has named every topic that needs the messages published until 180 ms after the
     * PING. */
    FIELD_NUMBER(7, bool, grants_lease))

/* The identity of a new cluster, which the receiver stores. */
CONTROL(6, BOOTSTRAP, bootstrap, bootstrap_on_frame, &node->bootstrap, true,
    FIELD_BYTES(1, cluster_id, .min = 16, .max = 16)
    FIELD_BYTES(2, bootstrap_hash)
    FIELD_LIST(3, control_member, members) /* In the order of their names. */
    FIELD_BYTES(4, token_key)              /* Signs the context tokens. */
    FIELD_NUMBER(5, uint8_t, feature_level))

/* The receiver is no longer a member, and must exit. */
CONTROL(7, REMOVED, removed, removed_on_notice, &node->removed, true,
    FIELD_BYTES(1, name)           /* The receiver's. */
    FIELD_BYTES(2, client_address) /* The sender's. */
    /* The receiver is empty, and a later member has its name and address. */
    FIELD_NUMBER(3, bool, is_listed))

/* The sender does not know the type of the frame whose `request` this one repeats. */
CONTROL(8, UNSUPPORTED, unsupported, peer_query_on_response, &node->queries, true, )

/* The receiver has started from an old copy of its data. The fields are what it reported earlier.
 * The connection closes. */
CONTROL(9, ROLLBACK, rollback, peer_record_on_rollback, &node->records, true,
    FIELD_NUMBER(1, uint32_t, store_epoch)
    FIELD_NUMBER(2, uint64_t, boot)
    FIELD_NUMBER(3, uint64_t, commit))

/* Another process uses the receiver's name and node id. The message repeats every 250 ms, and
 * suspends the receiver for 1.5 seconds. */
CONTROL(10, DUPLICATE, duplicate, duplicate_on_notice, &node->duplicates, true,
    FIELD_BYTES(1, address)       /* The peer address of that process, if it is known. */
    FIELD_NUMBER(2, bool, missed) /* A member admitted it, so the receiver may lack writes. */)

/* A chosen configuration. */
CONTROL(11, CONFIGURATION, configuration, topology_on_frame, &node->topology, true,
    FIELD_BYTES(1, encoded) /* If empty, the sender asks for the receiver's. */)

/* Paxos about the next configuration. */
CONTROL_OF(12, PAXOS, paxos, paxos_message, paxos_on_frame, &node->paxos)

/* The gossip state of all members. */
CONTROL(13, GOSSIP_STATE, gossip_state, liveness_on_state, &node->liveness, true,
    FIELD_BYTES(1, rumors)             /* As in a datagram. */
    FIELD_NUMBER(2, bool, wants_reply) /* The sender asks for the receiver's state. */)

/* A pub/sub message. Its origin sends it to every member that may need it. */
CONTROL(14, PUBLISH, publish, pubsub_bus_on_message, &node->bus, it->kind != CHANNEL_PATTERN,
    FIELD_NUMBER(1, enum channel_kind, kind, .max = CHANNEL_SHARD)
    FIELD_BYTES(2, channel)
    FIELD_BYTES(3, message)
    FIELD_STRUCT(4, publication_order, order)
    /* If not 0: for how long the sender has kept it. */
    FIELD_NUMBER(5, uint64_t, age_ns))

/* Flow control, sent every 256 KB. The window is 4 MB, plus 16 MB for messages that do not wait. */
CONTROL(15, PUBLISH_ACK, publish_ack, pubsub_bus_on_ack, &node->bus, true,
    /* The total of the channels and messages received, plus 8 bytes for each PUBLISH and each id
     * that it follows. */
    FIELD_NUMBER(1, uint64_t, received))

/* A part of a pub/sub message above 256 KB. The parts together are its channel and its message. */
CONTROL(128, PUBLISH_CHUNK, publish_chunk, pubsub_bus_on_chunk, &node->bus,
        it->kind != CHANNEL_PATTERN,
    FIELD_NUMBER(1, enum channel_kind, kind, .max = CHANNEL_SHARD)
    FIELD_NUMBER(2, uint64_t, channel_size)
    FIELD_NUMBER(3, uint64_t, total) /* The size of all parts; 0 abandons the message. */
    FIELD_NUMBER(4, uint64_t, offset)
    FIELD_BYTES(5, data)
    FIELD_STRUCT(6, publication_order, order) /* In the last part. */)

/* Acknowledges a part. The window is 1 MB. */
CONTROL(129, PUBLISH_CHUNK_ACK, publish_chunk_ack, pubsub_bus_on_chunk_ack, &node->bus, true,
    FIELD_NUMBER(1, uint64_t, received) /* The total of the `data` received. */)

/* The state of the catalog of users. */
CONTROL(132, USERS, users, user_replication_on_frame, &node->user_replication, true,
    FIELD_NUMBER(1, uint64_t, stored) /* The version that the sender has stored. */
    FIELD_BYTES(2, catalog)           /* The sender's newest one, or empty. */
    /* The highest ballot that the sender has stored. From feature level 4. */
    FIELD_NUMBER(3, uint64_t, promised)
    /* With an explicit `users-max-stale-ms`, the sender stops all databases in a minority. */
    FIELD_NUMBER(4, bool, stops_all))

/* A request to the receiver's Redis server. An unknown topic is answered with UNSUPPORTED. */
CONTROL(133, SERVER_QUERY, server_query, server_query_on_request, &node->server_query, true,
    FIELD_BYTES(1, body)
    /* 0: `redis/activity/report.h` has the formats; 1: `redis/command/client_search.h`;
     * 2: `redis/command/data/channel_list.h`; 3: `redis/command/data/pubsub.h`;
     * 4: `redis/session/account.h`. */
    FIELD_NUMBER(2, uint8_t, topic))

/* The server's response, which request 0 does not need. */
CONTROL(134, SERVER_RESPONSE, server_response, peer_query_on_response, &node->queries, true,
    FIELD_BYTES(1, body, .max = 128 * 1024))

/* The topics of the sender that have changed. On a new connection, those are all. */
CONTROL(135, SUBSCRIBERS, subscribers, pubsub_bus_on_subscribers, &node->bus, true,
    FIELD_NUMBER(1, uint64_t, seed) /* Of the hashes. */
    FIELD_LIST(2, control_topic, topics))

/* Asks for an answer once the receiver has acted on all earlier pub/sub frames. */
CONTROL(136, BARRIER, barrier, barrier_on_request, &node->barriers, true,
    FIELD_NUMBER(1, uint64_t, number, .min = 1)
    FIELD_NUMBER(2, uint64_t, sent_ns) /* The sender's monotonic clock. */
    FIELD_NUMBER(3, uint64_t, follows) /* If not 0: the id of a message that must be delivered. */
    FIELD_NUMBER(4, bool, wants_counts))

/* The answer to BARRIER, which repeats its first two fields. The number is 0 while the barrier is
 * held, and the time is 0 afterwards. */
CONTROL(137, BARRIER_ANSWER, barrier_answer, barrier_on_answer, &node->barriers, true,
    FIELD_NUMBER(1, uint64_t, number)
    FIELD_NUMBER(2, uint64_t, sent_ns)
    FIELD_POINTER(3, client_counts, counts))

/* A request of a client of the sender to the receiver's snapshot
 * (`keyspace/snapshot/request.h`). */
CONTROL(138, SNAPSHOT_REQUEST, snapshot_request, snapshot_peers_on_request, &node->snapshot_peers,
    it->action != SNAPSHOT_LOG,
    FIELD_NUMBER(1, uint64_t, client)
    FIELD_NUMBER(2, uint8_t, action, .max = SNAPSHOT_RELEASE)
    FIELD_BYTES(3, key)
    FIELD_BYTES(4, end)
    FIELD_BYTES(5, options))

/* The reply of the snapshot. */
CONTROL(139, SNAPSHOT_RESPONSE, snapshot_response, peer_query_on_response, &node->queries, true,
    FIELD_BYTES(1, body)
    FIELD_BYTES(2, error, .max = 255) /* Empty unless the request has failed. */)

/* The next bytes of a frame that exceeds the window. */
CONTROL(140, FRAGMENT, fragment, on_fragment, node, true,
    FIELD_BYTES(1, data, .min = 1))

/* Follows large frames, and is echoed at once (`node/peer/window.h`). */
CONTROL(141, WINDOW_PROBE, window_probe, link_on_window_probe, &node->links, true,
    FIELD_NUMBER(1, bool, is_echo)
    FIELD_NUMBER(2, uint64_t, sent)      /* The total size of the large frames so far. */
    FIELD_NUMBER(3, uint32_t, in_flight) /* The part of it that no echo had covered. */
    FIELD_NUMBER(4, uint64_t, sent_ns)   /* The monotonic clock of the probe's sender. */)

/* The sender has dropped a pub/sub message for the receiver, which disconnects its subscribers.
 * From version 3.0. */
CONTROL(146, PUBLISH_LOST, publish_lost, pubsub_bus_on_lost, &node->bus, true,
    FIELD_NUMBER(1, enum channel_kind, kind, .max = CHANNEL_SHARD) /* That of patterns means all. */
    FIELD_BYTES(2, channel))

#undef CONTROL
#undef CONTROL_OF
#undef STRUCT
#undef FIELDS_OF
#undef SCHEMA_FIELD
/* clang-format on */
