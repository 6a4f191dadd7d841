# shellcheck shell=bash
# Sourced in the checkout's root, this makes Go build against the glibc 2.28 of scripts/release-libraries.sh.
# -B and -L keep Debian's compiler from finding its own C library before that of the sysroot.
sysroot=$PWD/bin/release-libraries/sysroot
old_glibc="--sysroot=$sysroot -B$sysroot/usr/lib64"
old_libraries="-L$sysroot/usr/lib64 -L$sysroot/lib64"
# gorgonia.org/cu asks for /usr/include, which -idirafter moves behind the headers of the sysroot.
export CGO_ENABLED=1 CGO_CFLAGS="-O2 -g $old_glibc -idirafter /usr/include" CGO_LDFLAGS="-O2 -g $old_glibc $old_libraries"
