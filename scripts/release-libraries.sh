#!/usr/bin/env bash
# Fetches what an x86-64 release is built against and bundles, unless it is there, and prints its folder. That has:
#
#   sysroot    glibc 2.28, as in RHEL 8, with its headers and loader
#   include    oneDNN's headers
#   lib        oneDNN, libgomp and libjpeg-turbo
#   licenses   their licences
#
# It needs pip, and micromamba for the packages of conda-forge.
set -euo pipefail
cd "$(dirname "$0")/.."
gcc=16.2.0 turbo=2.1.5.1
packages=(sysroot_linux-64=2.28 kernel-headers_linux-64=4.18.0 "libgomp=$gcc" "libjpeg-turbo=$turbo")
place=$PWD/bin/release-libraries
stamp=$(cat scripts/release-libraries.sh scripts/fetch-onednn.sh scripts/release-onednn.txt | sha256sum)

if [ "$(cat "$place/stamp" 2>/dev/null)" != "$stamp" ]; then
    command -v micromamba >/dev/null || { echo "release: micromamba is missing; install it to fetch glibc 2.28 from conda-forge" >&2; exit 1; }
    rm -rf "$place"
    scripts/fetch-onednn.sh "$place"
    mkdir -p "$place"/licenses/{libgomp,libjpeg-turbo}
    conda=$place/conda
    timeout 900 micromamba create -q -y -p "$conda" --override-channels -c conda-forge --no-deps "${packages[@]}" >&2
    ln -s conda/x86_64-conda-linux-gnu/sysroot "$place/sysroot"
    cp -L "$conda/lib/libturbojpeg.so.0" "$place/lib"
    cp -L "$conda/lib/libgomp.so" "$place/lib/libgomp.so.1"
    ln -s libgomp.so.1 "$place/lib/libgomp.so"

    cp /usr/share/common-licenses/GPL-3 "$conda"/share/licenses/gcc-libs/RUNTIME.LIBRARY.EXCEPTION* "$place/licenses/libgomp"
    echo "libgomp is part of GCC $gcc, as built by conda-forge. Source: https://ftp.gnu.org/gnu/gcc/gcc-$gcc/" >"$place/licenses/libgomp/NOTICE"
    unpacked=$(python3 -c 'import json, sys; print(json.load(sys.stdin)["extracted_package_dir"])' <"$conda"/conda-meta/libjpeg-turbo-*.json)
    cp "$unpacked"/info/licenses/* "$place/licenses/libjpeg-turbo"
    echo "This software is based in part on the work of the Independent JPEG Group." >"$place/licenses/libjpeg-turbo/NOTICE"
    echo "$stamp" >"$place/stamp"
fi
echo "$place"
