#!/usr/bin/env bash
# Replaces the coordinators of an earlier version by those of this one while a run goes on (TestRollingUpgrade). FROM is
# the earlier commit, by default the last release in the upgrade guide's table.
set -eu
cd "$(dirname "$0")/.."
from=${FROM:-$(awk '$2 ~ /^v?[0-9]+\./ && $4 ~ /^[0-9a-f]+$/ { commit = $4 } END { print commit }' docs/guides/upgrading.md)}
git cat-file -e "$from^{commit}" 2>/dev/null || {
    echo "upgrade-check: this clone has no commit $from; 'git fetch --unshallow' gets all" >&2
    exit 1
}
echo "upgrade-check: from $from"
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
git archive "$from" | tar -x -C "$tmp"
(cd "$tmp" && go build -o bin/ ./cmd/coordinator ./cmd/worker)
METRIX_EARLIER=$tmp/bin go test -count=1 -v -run TestRollingUpgrade ./internal/app
