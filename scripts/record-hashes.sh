#!/usr/bin/env bash
# record-hashes.sh [PROGRAM]: records the parameter hashes that TestEveryRecipeVersionKeepsItsParameters expects of a recipe version.
# PROGRAM, by default bin/metrix, must be the release that began that version, with its own oneDNN shim. Run it on Debian 12 with AVX2.
set -euo pipefail
root=$(realpath "$(dirname "$0")/..")
program=$(realpath "${1:-$root/bin/metrix}")
testdata=$root/internal/app/testdata
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
cd "$tmp"
unset METRIX_ONEDNN_SHIM ONEDNN_MAX_CPU_ISA OPENBLAS_CORETYPE
export XDG_CACHE_HOME=$tmp/cache

version=1 # The first release had no key for it.
while read -r name since flags; do
    [[ $name != \#* ]] && [ "$since" -le "$version" ] || continue
    # shellcheck disable=SC2086
    "$program" train "$testdata/hashes/base.yaml" --data "$testdata/4c8ddad/pack" --out "$name" $flags </dev/null >/dev/null
    stated=$(sed -n 's/^version: //p' "$name/recipe.yaml")
    version=${stated:-1}
    [ -n "$stated" ] || cp "$name/recipe.yaml" "$testdata/hashes/version1-$name.yaml"
    echo "$name $(grep -m 1 '"parameter_hash"' "$name/result.json" | cut -d '"' -f 4)" >>hashes
done <"$testdata/hashes/runs.txt"
tee "$testdata/hashes/version$version.txt" <hashes
