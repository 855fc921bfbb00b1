#!/bin/sh
# Fail if clang-format would change a C file, and show where. `./dev format` applies the changes.
set -eu
cd "$(dirname "$0")/.."
command -v clang-format-19 >/dev/null || { echo "clang-format-19 is missing: ./dev deps"; exit 1; }
# shellcheck disable=SC2046 # Our file names have no spaces.
clang-format-19 --dry-run -Werror --ferror-limit=3 $(tools/sources.sh)
