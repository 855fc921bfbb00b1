# shellcheck shell=bash
# The functions that the `<!-- test: ... -->` comments of the deployment guide use.

eventually() {
    local deadline=$((SECONDS + 120))
    until "$@"; do
        [ $SECONDS -lt $deadline ] || return 1
        sleep 0.5
    done
}

# A request can time out when the test machine stalls. Repeat it, as a reader would; a wrong command fails every time.
retried() {
    local input attempt
    input=$(cat)
    for attempt in 1 2 3 4 5 6; do
        printf %s "$input" | command "$@" && return
        sleep $attempt
    done
    return 1
}
redis-cli() { retried redis-cli "$@"; }
ringfort() { retried ringfort "$@"; }

expect() { [ "$("${@:2}")" = "$1" ]; }

members_of() { ringfort status -h "$1" | grep -o '^n[0-9]' | xargs; }

gossip_is_received() { redis-cli -h "$1" --tls --cacert ca.crt info everything | grep '^gossip_received:[1-9]'; }

certified_name_of() { openssl s_client -connect "$1:6379" </dev/null 2>&1 | sed -n 's/^subject=CN *= *//p'; }

power_off() { kill -KILL "$(cat "$MACHINES/$1")"; }
