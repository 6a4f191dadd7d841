#!/usr/bin/env bash
# record.sh COMMIT...: builds each release, lets it write its files (record.py), and stores them in COMMIT.tar.zst.
# "images" in place of a commit writes images.tar.zst, which all releases share.
#
# It needs x86-64 with FMA, OpenBLAS, zstd and user namespaces. PROGRAMS names a folder that keeps the programs, as COMMIT/metrix.
set -euo pipefail
cd "$(dirname "$0")"
programs=${PROGRAMS:-$(git rev-parse --show-toplevel)/bin/releases}

build() {
    [ ! -x "$programs/$1/metrix" ] || return 0
    mkdir -p "$programs/$1/src"
    git -C "$(git rev-parse --show-toplevel)" archive "$1" | tar -x -C "$programs/$1/src"
    go build -C "$programs/$1/src" -o "$programs/$1/" ./cmd/metrix
}

for commit in "$@"; do
    if [ "$commit" != images ]; then
        build "$commit"
    fi
    if [ "$commit" = 5461cd47 ]; then # It resumes runs of the first two releases.
        build 4c8ddad
        build 23867ca
    fi
    # The namespaces keep this machine's name and addresses out of the files.
    unshare --map-root-user --uts --net sh -c 'hostname stored && ip link set lo up && exec "$@"' - \
        python3 -B record.py "$programs" "$commit"
done
