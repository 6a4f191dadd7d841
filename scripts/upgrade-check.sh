#!/usr/bin/env bash
# Replaces the coordinators of an earlier version by those of this one while a run goes on (TestRollingUpgrade). FROM is
# the earlier commit, by default the previous release.
set -eu
cd "$(dirname "$0")/.."
from=${FROM:-721e107d}
git cat-file -e "$from^{commit}" 2>/dev/null || {
    echo "upgrade-check: this clone has no commit $from; 'git fetch --unshallow' gets all" >&2
    exit 1
}
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
git archive "$from" | tar -x -C "$tmp"
(cd "$tmp" && go build -o bin/ ./cmd/coordinator ./cmd/worker)
METRIX_EARLIER=$tmp/bin go test -count=1 -v -run TestRollingUpgrade ./internal/app
