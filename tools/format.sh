#!/bin/sh
# Fail if clang-format would change a C file, and show where. `./dev format` applies the changes.
#
# All files take a minute, so the short suite passes --changed, for only the files that differ from the last commit.
# There are none in a fresh clone, or if Git cannot tell, as in an unpacked archive.
set -eu
cd "$(dirname "$0")/.."
command -v clang-format-19 >/dev/null || { echo "clang-format-19 is missing: ./dev deps"; exit 1; }
files=$(tools/sources.sh)
if [ "${1:-}" = --changed ]; then
    if ! changed=$(git diff --name-only HEAD 2>/dev/null && git ls-files --others --exclude-standard); then
        echo "Git cannot tell which files have changed, so none is checked."
        changed=
    fi
    files=$(echo "$files" | grep -Fx -e "$changed") || files=
fi
echo "COUNT c_files_checked $(echo "$files" | wc -w)"
# shellcheck disable=SC2086 # Our file names have no spaces.
[ -z "$files" ] || clang-format-19 --dry-run -Werror --ferror-limit=3 $files
