#!/bin/sh
# Check that `./dev map TERM` leads from each term of the Dynamo paper to the module that implements it.
# docs/internals/from-dynamo.md promises that. The map shows only the first sentence of each header.
set -eu
cd "$(dirname "$0")/../.."

status=0
while IFS=: read -r term header; do
    if ! ./dev map "$term" | grep -q "^${header%.h} "; then
        echo "./dev map '$term' does not find $header: name the term in the first sentence of that file"
        status=1
    fi
done <<TERMS
consistent hashing:ring/placement/place.h
consistent hashing:ring/ring.h
virtual node:ring/placement/place.h
virtual node:quorum/vnode/vnode.h
preference list:ring/placement/place.h
gossip:gossip/gossip.h
N/R/W:quorum/coordinator/coordinator.h
vector clock:quorum/record/dotset.h
vector clocks:quorum/record/dotset.h
read repair:quorum/coordinator/read_repair.h
sloppy quorum:quorum/round/sloppy.h
hinted handoff:quorum/round/sloppy.h
hinted handoff:quorum/hints/hint_replay.h
anti-entropy:quorum/anti_entropy/exchange.h
Merkle:quorum/anti_entropy/exchange.h
TERMS
exit $status
