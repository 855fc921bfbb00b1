/* tests/lib/harnesses/transcript.h - runs a scripted cluster in virtual time and prints a
 * transcript.
 *
 * A script has one command per line. Times are in milliseconds.
 *
 *     nodes 3 n=3 r=2 w=2       create the cluster with any options; `down` starts no node
 *     nodes 3 consistency=quorum linearizable-clients
 *                               use `quorum` databases, which have no transactions, and have each
 *                               connection ask for linearizable, so that writes take two rounds
 *     nodes 4 router            make n1 a router
 *     nodes 6 no-copysets       place the partitions as in a cluster that release 2.0 has created
 *     nodes 3 level-3           stay at feature level 3, as during a rolling upgrade from 2.3
 *     nodes 7 regions=eu:3,us:3,tie:1
 *                               give the nodes racks in these regions, in order: eu/n1, eu/n2, ...
 *     nodes 9 zones             put n1, n4 and n7 in rack a, n2, n5 and n8 in b, the others in c
 *     n1 set k v                send a command to n1 and wait for the reply
 *     n1 set k v &              send a command without waiting
 *     n1:cluster get k          send a command to the cluster-mode listener
 *     n1:2 get k                send a command on a further connection, from 2 to 19
 *     n1 set a 1 | get b        send a pipeline in one packet
 *     n1 set k~1500 v           pad a word to 1500 bytes; it is printed as k~
 *     n1 echo "a b\nc"          quote a word with spaces; its first \n is a line end
 *     n1 rf.bulkwrite b 1 a 2   send these keys and values as a batch
 *     save NAME                 save the last context, token or client id; use it as @NAME
 *     wait 100                  advance time
 *     at 100 COMMAND            run COMMAND at this time after the start
 *     load 1000 n1 n2           send one request per ms, round-robin, and print the latencies
 *     load 1000 n1 = incr k%    send this command instead of GET and SET; % is one of 97 numbers,
 *                               and %% is the number of the request
 *     burst 1000 n1 n2          like load, but send all requests at once
 *
 *     cut n1 n2 | heal n1 n2    block or restore a link; held bytes arrive later, as with TCP
 *     mute n1 n2                like cut, but only from n1 to n2
 *     reset n1 n2               close the connections and lose the bytes in flight
 *     abandon n1 n2             close the connections only at n1; they stay half-open at n2
 *     block n1 n2               report n1's send queue to n2 as full; undo with unblock
 *     delay n1 n2 20            set the one-way delay (default 1)
 *     delay eu us 50 | kill eu  a region stands for each of its nodes, here and in the lists below
 *     cut eu * | delay * * 50   * stands for every other region
 *
 *     start n2 | stop n2        start a node, or shut it down gracefully
 *     start n2 scrubbing        start a node that stopped at the beginning of a scrub
 *     start n2 alone            start a node without initial-members or join, and with the default
 *                               founding-wait-ms; a further word is its cluster-name
 *     kill n2                   kill -9
 *     kill n2 noted             kill -9, and keep the shared-memory commit marker
 *     crash n2                  lose power
 *     wipe n2                   lose power and the whole disk
 *     pause n2 3000             pause the process, as with SIGSTOP
 *     busy n2 7                 set the duration of each event loop iteration
 *     spare n2 20               set the idle time that the node has to spare (default 0: saturated)
 *     skew n2 -300              set the wall clock offset
 *     older n3                  emulate a version without SERVER_QUERY and REFUSE_UNREADABLE
 *     join n1 | join n1 n4      have n1 admit a new node, as a replacement for n4; `start` runs it
 *     join n1 in us             admit a node of this region. Its links have the default delay.
 *     clone n2                  start a clone, n2', from a copy of the data directory
 *
 *     copy n2 | restore n2      back up or restore the data directory
 *     restore n2 store          restore only the store
 *     restore n2 commit-marker  restore only the commit marker file
 *     lose n2 commit-marker     delete the commit marker file
 *     recover n2                accept a data loss, as `ringfort recover --data-dir` does
 *     lose n2 sums              mark the slot checksums as unreliable, so that they hide a loss
 *     spoil n2 k                corrupt the record of k; * is the range tombstone of FLUSHALL
 *     vanish n2 k               silently lose the record of k
 *     spoil n2 k payload        damage only the separate payload; also with vanish and tear
 *     revert n2 k               silently replace the record of k by that of the last `copy n2`
 *     tear n2 k                 make the storage block that holds k unreadable
 *     sync n2 50                set the duration of a sync (default 2)
 *     scan n2 50 | read n2 50   set the duration of a range scan or of a record read
 *     deletion n2 50            set the duration of a drop, at whose end the records are deleted
 *     hang n2 8000              let the disk finish nothing for this time
 *     measure n2 30             tell the node the time of its syncs and reads, for so many seconds
 *     free n2 0                 set the free disk space in MB
 *     stall n2                  report a write stall
 *     queue n2 full             report the queue of commits as full; undo with `queue n2 free`
 *
 *     replicas n1 n2 + n2 n3    begin a handoff of partition 0 from n1 n2 to n2 n3
 *     replicas n2 n3 - n1       make n2 n3 the replicas, with n1 leaving
 *     lost n3                   mark a replica as removed, as `ringfort remove` does
 *     gone n3                   tell the running keyspaces that its removal has ended
 *     deaf n3 | learn n3        withhold replica set changes from n3, or deliver the latest
 *
 *     show hint acks            print the messages with these names in message_table.h
 *     show messages             print all of those, except the periodic ones, such as `report`
 *     show control              print handshakes, and the refusals of connections and message types
 *     show syncs                print the keys that each sync makes durable, and <votes> for
 *                               the log of votes
 *     show milliseconds         print exact times
 *     show outcomes             print the lines of the audit log that have an outcome
 *     hide connections          print no log lines about members that connect or go down
 *                               (`show` and `hide` take any list of these words)
 *     disk                      print the contents of every disk
 *     vectors                   print the version vector of each running node
 *     checks                    print what each running node answers to /readyz and /restartz
 *     checks /readyz?db=1       the same, with this page in place of /readyz
 *     flushed                   print the strings that `ringfort undo-flush` would restore
 *     reads                     print the number of disk reads since the last `reads`
 *     evictions                 print the evictions since the last `evictions`, what they have
 *                               read, and the size of the index of live keys
 *
 * A transcript has the commands, replies, faults and log lines, with their times in seconds,
 * rounded down to a tenth. It therefore survives a change of protocol, unless the script asks for
 * more.
 *
 * All delays are exact, and a node's random numbers depend only on its index and start count. A
 * script therefore always produces the same transcript. */
#pragma once

#include "base/bytes.h"

/* Run `script` and append its transcript to `out`. If a line is invalid, append an error message
 * and return false. */
MUST_CHECK bool transcript_run(struct bytes script, struct buf *out);
