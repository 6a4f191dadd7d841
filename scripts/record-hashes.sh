#!/usr/bin/env bash
# record-hashes.sh [PROGRAM]: records the parameter hashes that TestRecordedRunsKeepTheirParameters expects.
# PROGRAM, by default bin/metrix, must have its own oneDNN shim. Run it on Debian 12 with AVX2.
set -euo pipefail
root=$(realpath "$(dirname "$0")/..")
program=$(realpath "${1:-$root/bin/metrix}")
testdata=$root/internal/command/testdata
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
cd "$tmp"
unset METRIX_ONEDNN_SHIM ONEDNN_MAX_CPU_ISA OPENBLAS_CORETYPE
export XDG_CACHE_HOME=$tmp/cache

while read -r name flags; do
    [[ $name != \#* ]] || continue
    # shellcheck disable=SC2086
    "$program" train "$testdata/hashes/base.yaml" --data "$testdata/4c8ddad/pack" --out "$name" $flags </dev/null >/dev/null
    echo "$name $(grep -m 1 '"parameter_hash"' "$name/result.json" | cut -d '"' -f 4)" >>hashes
done <"$testdata/hashes/runs.txt"
tee "$testdata/hashes/hashes.txt" <hashes
