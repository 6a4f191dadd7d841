#!/usr/bin/env bash
# Repeats the command lines of earlier releases on their files (upgrade-commands.sh), with the S3 server of store-check.sh. Then it
# replaces the coordinators of the last one while a run goes on (TestRollingUpgrade).
# FROM lists the commits, by default that of release 0.7.0.
set -eu
cd "$(dirname "$0")/.."
commits=${FROM:-5461cd47}
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
go build -o "$tmp/bin/" ./cmd/metrix ./cmd/coordinator github.com/nats-io/nats-server/v2
for from in $commits; do
    git cat-file -e "$from^{commit}" 2>/dev/null || {
        echo "upgrade-check: this clone has no commit $from; 'git fetch --unshallow' gets all" >&2
        exit 1
    }
    echo "upgrade-check: from $from"
    mkdir -p "$tmp/$from"
    git archive "$from" | tar -x -C "$tmp/$from"
    go build -C "$tmp/$from" -o bin/ ./cmd/metrix ./cmd/coordinator
    # With this flag, the release's shim rounds the small model of these commands as it did with gcc 12.
    sh "$(find "$tmp/$from" -path '*/onednn/shim/build.sh')" "$tmp/$from/bin/libmetrix_onednn.so" --param=avoid-fma-max-bits=0
    BUCKET=s3://tests PATH=$tmp/bin:$PATH scripts/store-check.sh -- scripts/upgrade-commands.sh "$tmp/$from/bin/metrix" "$tmp/bin/metrix"
done
go build -C "$tmp/$from" -o bin/ ./cmd/worker
METRIX_EARLIER=$tmp/$from/bin go test -count=1 -v -run TestRollingUpgrade ./internal/command
