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
stamp=$(cat scripts/release-libraries.sh scripts/release-onednn.txt | sha256sum)

if [ "$(cat "$place/stamp" 2>/dev/null)" != "$stamp" ]; then
    command -v micromamba >/dev/null || { echo "release: micromamba is missing; install it to fetch glibc 2.28 from conda-forge" >&2; exit 1; }
    rm -rf "$place"
    mkdir -p "$place"/{lib,licenses/{onednn,libgomp,libjpeg-turbo}}
    onednn=$place/onednn conda=$place/conda
    timeout 900 python3 -m pip download -q --disable-pip-version-check --no-deps --require-hashes -r scripts/release-onednn.txt -d "$onednn" >&2
    for wheel in "$onednn"/*.whl; do python3 -m zipfile -e "$wheel" "$onednn"; done
    timeout 900 micromamba create -q -y -p "$conda" --override-channels -c conda-forge --no-deps "${packages[@]}" >&2
    ln -s conda/x86_64-conda-linux-gnu/sysroot "$place/sysroot"
    mv "$onednn"/onednn_devel_*/data/include "$place"
    cp -L "$onednn"/onednn_cpu_*/data/lib/libdnnl.so.2 "$conda/lib/libturbojpeg.so.0" "$place/lib"
    cp -L "$conda/lib/libgomp.so" "$place/lib/libgomp.so.1"
    ln -s libdnnl.so.2 "$place/lib/libdnnl.so"
    ln -s libgomp.so.1 "$place/lib/libgomp.so"

    cp "$onednn"/onednn_cpu_*/data/share/doc/onednn/{LICENSE,THIRD-PARTY-PROGRAMS} "$place/licenses/onednn"
    cp /usr/share/common-licenses/GPL-3 "$conda"/share/licenses/gcc-libs/RUNTIME.LIBRARY.EXCEPTION* "$place/licenses/libgomp"
    echo "libgomp is part of GCC $gcc, as built by conda-forge. Source: https://ftp.gnu.org/gnu/gcc/gcc-$gcc/" >"$place/licenses/libgomp/NOTICE"
    unpacked=$(python3 -c 'import json, sys; print(json.load(sys.stdin)["extracted_package_dir"])' <"$conda"/conda-meta/libjpeg-turbo-*.json)
    cp "$unpacked"/info/licenses/* "$place/licenses/libjpeg-turbo"
    echo "This software is based in part on the work of the Independent JPEG Group." >"$place/licenses/libjpeg-turbo/NOTICE"
    rm -r "$onednn"
    echo "$stamp" >"$place/stamp"
fi
echo "$place"
