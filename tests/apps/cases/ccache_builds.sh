#!/bin/sh
# ccache with remote storage, which sets no TTL. 120 builds outgrow a limit of 1 MB, and each also compiles one common file.
# That file stays cached, whichever node is asked, and the first of the others is evicted.
set -eu
redis="redis-cli -u redis://$1"
trap '$redis RF.CONFIG RESET maxmemory maxmemory-policy >/dev/null' EXIT
[ "$($redis CONFIG SET maxmemory 1mb maxmemory-policy allkeys-lru)" = OK ]
export CCACHE_DIR="$PWD/cache" CCACHE_REMOTE_ONLY=1 CCACHE_NODIRECT=1 CCACHE_NOCOMPRESS=1

compile() { # NUMBER NODE
    echo "char data[30000] = {$1};" >"file$1.c"
    CCACHE_REMOTE_STORAGE="redis://$2|operation-timeout=20000|connect-timeout=20000" ccache cc -c "file$1.c"
}
counter() {
    ccache --print-stats | awk -v name="$1" '$1 == name { print $2 }'
}
expect() { # WHAT ACTUAL EXPECTED
    [ "$2" = "$3" ] || { echo "$1: $2, expected $3" && exit 1; }
}

for number in $(seq 2 121); do
    compile 1 "$1"
    compile "$number" "$1"
    set -- "$@" "$1"
    shift
done
expect "hits of the common file" "$(counter preprocessed_cache_hit)" 119
compile 2 "$1"
expect "hits after an old file" "$(counter preprocessed_cache_hit)" 119
expect "errors" "$(counter remote_storage_error) $(counter remote_storage_timeout)" "0 0"
used=$($redis INFO memory | tr -d '\r' | sed -n 's/^used_memory://p')
expect "used_memory of $used is near the limit" "$((used > 900000 && used < 1150000))" 1
echo "241 compilations; $($redis DBSIZE) results are cached in $used bytes"
