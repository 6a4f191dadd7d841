#!/bin/sh
# Compiles the shim: build.sh OUTPUT [CFLAGS...], with $CC (gcc) and the headers of oneDNN 2.6 or newer
# (Debian: apt-get install libdnnl-dev gcc). The result runs on any processor of the architecture.
#
# build.sh --check [CFLAGS...] only checks that compiler, headers and library are there, as every build does first.
#
# The kernels take most of the time, and do not depend on oneDNN. Builds with the same folder in SHIM_OBJECTS share them, if compiler
# and sources are the same. CFLAGS may then only say where headers and libraries are.
set -eu

out=$1
shift
here=$(cd "$(dirname "$0")" && pwd)
cc=${CC:-gcc}
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# gnu2x is C23, by the name that Debian 12's gcc knows too. That compiler builds the images and the release for arm64.
# By default, gcc 16 leaves chains of multiply-adds unfused and gcc 12 fuses them. With avoid-fma-max-bits, both round alike.
flags="-O3 -fPIC -std=gnu2x -Wall -Wextra -Wno-psabi -Wno-unused-function -fopenmp -fvisibility=default"
flags="$flags -fno-math-errno -ffp-contract=fast --param=avoid-fma-max-bits=0 $*"

# The kernels take a minute, so a library of one line shows first whether the build can succeed.
case $($cc -dumpmachine) in
x86_64*) newest=-march=x86-64-v4 ;;
*) newest= ;;
esac
cat >"$tmp/check.c" <<'END'
#include <dnnl.h>
#if DNNL_VERSION_MAJOR * 100 + DNNL_VERSION_MINOR < 206
#error the shim needs oneDNN 2.6 or newer
#endif
int major(void) { return dnnl_version()->major; }
END
# shellcheck disable=SC2086
$cc $flags $newest -shared "$tmp/check.c" -ldnnl -lm -o "$tmp/check.so"
[ "$out" != --check ] || exit 0

objects=$tmp/objects
[ -z "${SHIM_OBJECTS:-}" ] || objects=$SHIM_OBJECTS/$($cc -v 2>&1 | cat - "$here"/*.[ch] "$0" | sha256sum | cut -c 1-16)
mkdir -p "$objects"

# kernels NAME BLOCK FLAGS... compiles the kernels for one instruction set.
kernels() {
    name=$1 block=$2
    shift 2
    if [ ! -f "$objects/$name.o" ]; then
        # shellcheck disable=SC2086
        $cc $flags "$@" -DBLOCK="$block" -DKERNELS="kernels_$name" -c "$here/kernels.c" -o "$objects/$name.$$"
        mv -f "$objects/$name.$$" "$objects/$name.o"
    fi
}

kernels plain 8
case $($cc -dumpmachine) in
x86_64*)
    # The inner loop of pointwise.h takes a tenth longer on Zen 3 if it happens to lie in three lines of the cache instead of two.
    kernels avx2 8 -march=x86-64-v3 -falign-loops=64
    kernels avx512 16 -march=x86-64-v4 -mprefer-vector-width=512
    flags="$flags -DMETRIX_X86"
    ;;
esac
# shellcheck disable=SC2086
$cc $flags -c "$here/shim.c" -o "$tmp/shim.o"
# The last step is a rename: whoever looks finds a whole library or none.
# shellcheck disable=SC2086
$cc $flags -shared "$objects"/*.o "$tmp/shim.o" -ldnnl -lm -o "$out.$$"
mv -f "$out.$$" "$out"
