#!/usr/bin/env bash
# Fetches the oneDNN of the releases for x86-64 into FOLDER: include, lib and licenses/onednn. It needs pip.
#
#   scripts/fetch-onednn.sh FOLDER
set -euo pipefail
place=${1:?name a folder}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

timeout 900 python3 -m pip download -q --disable-pip-version-check --no-deps --require-hashes -r "$(dirname "$0")/release-onednn.txt" -d "$work" >&2
for wheel in "$work"/*.whl; do python3 -m zipfile -e "$wheel" "$work"; done
mkdir -p "$place"/{lib,licenses/onednn}
cp -r "$work"/onednn_devel_*/data/include "$place"
cp "$work"/onednn_cpu_*/data/share/doc/onednn/{LICENSE,THIRD-PARTY-PROGRAMS} "$place/licenses/onednn"
cp -L "$work"/onednn_cpu_*/data/lib/libdnnl.so.3 "$place/lib"
ln -sf libdnnl.so.3 "$place/lib/libdnnl.so"
