#!/usr/bin/env bash
# Fetches what an x86-64 machine needs to build and check the release for linux/arm64, unless it is there, and prints its folder. That has:
#
#   cc         the cross compiler
#   qemu       the emulator
#   sysroot    the C and C++ libraries for arm64, with oneDNN's headers
#   lib        oneDNN, libgomp and libjpeg-turbo
#   licenses   their licences
#
# All are packages of Debian 12. They are only unpacked, so it needs no root, and changes nothing on the machine.
set -euo pipefail
cd "$(dirname "$0")/.."
tools=({gcc-12,cpp-12,binutils}-aarch64-linux-gnu libgcc-12-dev-arm64-cross qemu-user-static)
system=(libc6 libc6-dev linux-libc-dev libgcc-s1 libstdc++6 libdnnl-dev)
declare -A bundled=([libdnnl2]=libdnnl.so.2 [libgomp1]=libgomp.so.1 [libturbojpeg0]=libturbojpeg.so.0)
place=$PWD/bin/release-arm64
stamp=$(sha256sum scripts/release-arm64.sh)

apt() {
    timeout 900 apt-get -qq -o "Dir::State::Lists=$place/apt" -o "Dir::Cache=$place/apt" -o APT::Sandbox::User="$(id -un)" \
        -o APT::Architectures::=amd64 -o APT::Architectures::=arm64 "$@" >&2
}

# unpack FOLDER ARCHITECTURE PACKAGE...
unpack() {
    local folder=$1 architecture=$2 package
    shift 2
    (cd "$place/apt" && apt download "${@/%/:$architecture}")
    for package in "$place"/apt/*.deb; do
        dpkg-deb -x "$package" "$folder"
        rm "$package"
    done
}

if [ "$(cat "$place/stamp" 2>/dev/null)" != "$stamp" ]; then
    if ! grep -qsx VERSION_CODENAME=bookworm /etc/os-release || [ "$(uname -m)" != x86_64 ]; then
        echo "release: cross-compiling for linux/arm64 needs Debian 12 on x86-64, such as the image golang:1.27-bookworm" >&2
        exit 1
    fi
    rm -rf "$place"
    mkdir -p "$place"/{apt/partial,lib,licenses}
    apt update
    unpack "$place/tools" amd64 "${tools[@]}"
    unpack "$place/sysroot" arm64 "${system[@]}" "${!bundled[@]}" gcc-12-base
    for package in "${!bundled[@]}"; do
        cp -L "$place/sysroot/usr/lib/aarch64-linux-gnu/${bundled[$package]}" "$place/lib"
        cp -L "$place/sysroot/usr/share/doc/$package/copyright" "$place/licenses/$package"
    done
    cp /usr/share/common-licenses/{Apache-2.0,GPL-3} "$place/licenses"

    # Absolute links would lead to this machine's files. The bundled libraries leave the sysroot, so that a check finds them only in the release.
    find "$place/sysroot" -type l -lname '/*' -printf '%p %l\n' | while read -r link target; do
        ln -sfr "$place/sysroot$target" "$link"
    done
    for library in "${bundled[@]}"; do
        rm "$place/sysroot/usr/lib/aarch64-linux-gnu/$library"*
    done
    ln -s libdnnl.so.2 "$place/lib/libdnnl.so"
    ln -s libgomp.so.1 "$place/lib/libgomp.so"

    mv "$place/tools/usr/bin/qemu-aarch64-static" "$place/qemu"
    rm -r "$place/apt" "$place"/tools/usr/bin/qemu-*
    cat >"$place/cc" <<'END'
#!/bin/sh
here=$(dirname "$0")
export LD_LIBRARY_PATH="$here/tools/usr/lib/x86_64-linux-gnu"
exec "$here/tools/usr/bin/aarch64-linux-gnu-gcc-12" --sysroot="$here/sysroot" -L"$here/lib" "$@"
END
    chmod +x "$place/cc"
    echo "$stamp" >"$place/stamp"
fi
echo "$place"
