#!/usr/bin/env bash
# Installs the Debian packages that metrix uses and this machine lacks: a C compiler (for the race
# detector, and for the shim of the oneDNN engine), oneDNN, OpenBLAS for the matrix products of the
# portable engine, and libjpeg-turbo, with whose pixels published networks were trained. Without root
# or apt-get, oneDNN and libjpeg-turbo are fetched into bin instead. Nothing here is fatal but a missing
# Go: what cannot be installed is named, and metrix falls back on what there is.
set -u

if ! command -v go >/dev/null; then
    echo "setup: Go is missing; install Go 1.27 or newer from https://go.dev/dl and run this again" >&2
    exit 1
fi

has_compiler() { command -v gcc >/dev/null || command -v cc >/dev/null; }

has_library() {
    { ldconfig -p || /sbin/ldconfig -p; } 2>/dev/null | grep -q "$1"
}

has_onednn() { echo '#include <dnnl.h>' | ${CC:-gcc} -E -x c - >/dev/null 2>&1; }

# package prints Debian's or Ubuntu's name of a package: the one that the package lists have, or else that of this distribution.
# Ubuntu up to 24.04 has libturbojpeg, where Debian has libturbojpeg0.
package() {
    local debian=$1 ubuntu=$2 name
    for name in "$debian" "$ubuntu"; do
        apt-cache policy "$name" 2>/dev/null | grep -q 'Candidate: [^(]' && { echo "$name"; return; }
    done
    if grep -qs '^ID\(_LIKE\)\?=.*ubuntu' /etc/os-release; then echo "$ubuntu"; else echo "$debian"; fi
}

wanted=()
has_compiler || wanted+=(gcc libc6-dev)
has_onednn || wanted+=(libdnnl-dev)
has_library libopenblas.so.0 || wanted+=(libopenblas0-pthread)
has_library libturbojpeg.so.0 || wanted+=("$(package libturbojpeg0 libturbojpeg)")
# METRIX_TEST_ALL=yes says that the CUDA engine, the pages in a browser and the alerts are to be tested too (scripts/test.sh).
if [ -n "${METRIX_TEST_ALL:-}" ]; then
    command -v g++ >/dev/null || wanted+=(g++)
    command -v "${METRIX_BROWSER:-chromium}" >/dev/null || wanted+=(chromium)
    command -v prometheus >/dev/null || wanted+=(prometheus)
    "${PYTHON:-python3}" -c 'import ensurepip' 2>/dev/null || wanted+=(python3-venv)
fi
# Those tests, make install-gpu and make release fetch packages with pip.
if [ -n "${METRIX_TEST_ALL:-}${METRIX_SETUP_PIP:-}" ]; then
    "${PYTHON:-python3}" -m pip --version >/dev/null 2>&1 || wanted+=(python3-pip)
fi
[ ${#wanted[@]} -eq 0 ] && exit 0

# as_root runs a command as root, asking for a password only where somebody can type it.
as_root() {
    if [ "$(id -u)" -eq 0 ]; then
        "$@"
    elif [ -t 0 ]; then
        sudo "$@"
    else
        sudo -n "$@"
    fi
}

get=(env DEBIAN_FRONTEND=noninteractive timeout 300 apt-get -qq -o DPkg::Lock::Timeout=60)

# install tries the package lists as they are before it spends time on refreshing them, and the
# packages one by one before it gives up: one that this system does not have must not cost the others.
install() {
    as_root "${get[@]}" install -y --no-install-recommends "$@" && return
    as_root "${get[@]}" update
    as_root "${get[@]}" install -y --no-install-recommends "$@" && return
    local package failed=0
    for package in "$@"; do
        as_root "${get[@]}" install -y --no-install-recommends "$package" || failed=1
    done
    return $failed
}

# stop_prometheus ends the service that its package starts, which listens on all addresses. The tests start their own.
stop_prometheus() {
    [[ " ${wanted[*]} " == *" prometheus "* && -d /run/systemd/system ]] && command -v prometheus >/dev/null || return 0
    as_root systemctl disable --now prometheus >/dev/null 2>&1
}

echo "setup: installing ${wanted[*]}"
log=$(mktemp)
trap 'rm -f "$log"; stop_prometheus' EXIT
if ! command -v apt-get >/dev/null; then
    echo "there is no apt-get on this machine" >"$log"
elif [ "$(id -u)" -ne 0 ] && ! command -v sudo >/dev/null; then
    echo "not root, and there is no sudo" >"$log"
elif install "${wanted[@]}" >"$log" 2>&1; then
    exit 0
fi

echo "setup: could not install all of ${wanted[*]}: $(tail -n 1 "$log")" >&2
has_compiler || echo "setup: without a C compiler 'make test' runs without the race detector" >&2

# fetch gets a library without root, or says why not, and what follows.
fetch() {
    "$(dirname "$0")/fetch-libraries.sh" "$1" 2>"$log" && return
    echo "setup: $2 could not be fetched either ($(tail -n 1 "$log")), so $3" >&2
    return 1
}

if ! has_library libturbojpeg.so.0; then
    fetch turbojpeg libjpeg-turbo "JPEG files are decoded several times slower"
fi
if has_onednn; then
    exit 0
elif ! has_compiler; then
    echo "setup: without a C compiler training runs on the portable engine, many times slower; the wheel and the archive need none" >&2
elif fetch onednn oneDNN "training runs on the portable engine, many times slower"; then
    exit 0
fi
has_library libopenblas.so.0 || echo "setup: without OpenBLAS the portable engine multiplies in plain Go" >&2
exit 0
