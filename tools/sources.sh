#!/bin/sh
# Print the path of every C file of the project, one per line. Run from the root of the tree.
set -eu
for folder in base ring gossip storage quorum txn keyspace config redis node client cli chaos tests; do
    [ ! -d "$folder" ] || find "$folder" -name '*.[ch]' -type f
done | LC_ALL=C sort
