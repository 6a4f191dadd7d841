#!/usr/bin/env bash
# Compiles what the tests of the given packages import, and counts the packages as it goes. Go's cache keeps them, so several go commands
# that then run at once do not each compile them.
#
#   scripts/compile.sh [BUILD FLAGS...] PACKAGES...
set -eu -o pipefail
cd "$(dirname "$0")/.."
go=${GO:-go} flags=()
while [[ ${1:-} = -* ]]; do
    flags+=("$1")
    shift
done

echo "compile: listing the packages"
stale=$("$go" list "${flags[@]}" -deps -test -f '{{if and .Stale (not .ForTest) (ne .Name "main") (or .GoFiles .CgoFiles)}}{{.ImportPath}}{{end}}' "$@")
[ -n "$stale" ] || exit 0
total=$(wc -l <<<"$stale") count=0
echo "compile: $total packages"
# shellcheck disable=SC2086
GOGC=off GOMEMLIMIT=1GiB "$go" build "${flags[@]}" -v $stale 2>&1 | while IFS= read -r line; do
    if [[ $line = *[[:space:]]* ]]; then # not the name of a package, but an error
        echo "$line" >&2
    elif ((++count % 50 == 0)); then
        echo "compile: $count of $total packages, ${SECONDS}s"
    fi
done

# Several go commands start the many tests of the commands at once.
if grep -q '/internal/command$' <<<"$stale"; then
    "$go" list "${flags[@]}" -export -test ./internal/command >/dev/null
fi
