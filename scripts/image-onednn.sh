#!/usr/bin/env bash
# Writes the oneDNN engine of the images to ROOT/usr/local: the shim, with the oneDNN that the wheel and the archive of this architecture have.
# It needs gcc and pip, and on arm64 Debian's libdnnl-dev.
#
#   scripts/image-onednn.sh ROOT
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
bin=${1:?name a folder}/usr/local/bin
licenses=$1/usr/local/share/doc
mkdir -p "$bin" "$licenses"

# shellcheck disable=SC2016
shim=(sh "$root/internal/engine/onednn/shim/build.sh" "$bin/libmetrix_onednn.so" '-Wl,--disable-new-dtags,-rpath,$ORIGIN')
if [ "$(uname -m)" = x86_64 ]; then
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    "$root/scripts/fetch-onednn.sh" "$work"
    "${shim[@]}" "-I$work/include" "-L$work/lib"
    cp "$work/lib/libdnnl.so.3" "$bin"
    cp -r "$work/licenses/onednn" "$licenses"
else
    "${shim[@]}"
    cp -L /usr/lib/*-linux-gnu/libdnnl.so.2 "$bin"
    install -D -m 644 /usr/share/doc/libdnnl2/copyright "$licenses/onednn/copyright"
fi
