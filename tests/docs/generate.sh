#!/bin/sh
# generate.sh RINGFORT [--check] - write the generated parts of docs/, or check that they are current.
set -eu
ringfort=$(realpath "$1")
check=${2:-}
cd "$(dirname "$0")/../.."

generate() { # HELP_TOPIC PAGE
    text=$("$ringfort" help "$1" --markdown)
    if [ -z "$check" ]; then
        printf '%s\n' "$text" >"$2"
    elif ! printf '%s\n' "$text" | diff -u "$2" -; then
        echo "$2 is out of date: run ./dev docs"
        exit 1
    fi
}

generate commands docs/reference/commands.md
generate config docs/reference/configuration.md
generate metrics docs/reference/metrics.md
if [ -z "$check" ]; then
    /usr/bin/python3 -B tests/compat/differential/accepted.py --write
else
    /usr/bin/python3 -B tests/compat/differential/accepted.py
fi
