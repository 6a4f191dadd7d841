#!/usr/bin/env bash
# Writes an archive of the programs to bin/release, with its SHA-256, a wheel of them and the Python package, and the chart. Archive and wheel
# hold oneDNN and libjpeg-turbo, so that they train at full speed without a compiler or packages. scripts/version.sh names them.
#
# PLATFORM is this machine's by default. An x86-64 machine also builds linux/arm64, and darwin/arm64: an archive with only the command metrix.
set -euo pipefail
cd "$(dirname "$0")/.."

go=${GO:-go}
version=$(scripts/version.sh)
host=$($go env GOHOSTOS)/$($go env GOHOSTARCH)
platform=${PLATFORM:-$host}
export GOOS=${platform%/*} GOARCH=${platform#*/}
name=metrix-$version-$GOOS-$GOARCH
place=bin/release/$name
programs=(./cmd/metrix ./cmd/coordinator ./cmd/worker)
case $platform in
darwin/*) programs=(./cmd/metrix) ;;
"$host" | linux/arm64) ;;
*)
    echo "release: $host cannot build for $platform; PLATFORM can be linux/arm64 or darwin/arm64" >&2
    exit 1
    ;;
esac
rm -rf "$place"
mkdir -p "$place/bin"
scripts/release-licenses.sh "$PWD/$place/licenses" "${programs[@]}"

# Libraries are looked for beside the shim first.
# shellcheck disable=SC2016
shim=(sh internal/engine/onednn/shim/build.sh "$place/bin/libmetrix_onednn.so" '-Wl,--disable-new-dtags,-rpath,$ORIGIN')
if [ "$GOOS" = darwin ]; then
    export CGO_ENABLED=0
elif [ "$platform" != "$host" ]; then
    glibc=2.34
    libraries=$(scripts/release-arm64.sh)
    CC=$libraries/cc "${shim[@]}"
    export CGO_ENABLED=0
    cp "$libraries"/lib/*.so.* "$place/bin"
    cp "$libraries"/licenses/* "$place/licenses"
elif [ "$GOARCH" = amd64 ]; then
    glibc=2.28
    libraries=$(scripts/release-libraries.sh)
    . scripts/release-cgo.sh
    # This machine's compiler, as for make build, since the compiler decides where the shim fuses multiply-adds.
    SHIM_OBJECTS=bin/shim "${shim[@]}" "$old_glibc" "-L$libraries/lib" "$old_libraries" "-I$libraries/include" &
    compiling=$!
    cp "$libraries"/lib/*.so.* "$place/bin"
    cp -r "$libraries"/licenses/* "$place/licenses"
else
    glibc=$(getconf GNU_LIBC_VERSION | cut -d' ' -f2)
    "${shim[@]}"
    # Debian's libraries: all that the shim loads, but those of the C library.
    { ldd "$place/bin/libmetrix_onednn.so"; /sbin/ldconfig -p | awk '$1 == "libturbojpeg.so.0" && !n++ { print $1, "=>", $NF }'; } | awk '$2 == "=>" { print $1, $3 }' | while read -r library path; do
        package=$(dpkg -S "$(readlink -f "$path")" 2>/dev/null || dpkg -S "$path" 2>/dev/null || dpkg -S "${path#/usr}" 2>/dev/null ||
            dpkg -S "/usr$path") || { echo "release: no package has $path" >&2; exit 1; }
        package=${package%%:*}
        [ "$package" = libc6 ] && continue
        cp -L "$path" "$place/bin/$library"
        cp -L "/usr/share/doc/$package/copyright" "$place/licenses/$package"
    done
    cp /usr/share/common-licenses/GPL-3 "$place/licenses"
fi
GOGC=off GOMEMLIMIT=1GiB $go build -trimpath -ldflags "-s -w $(scripts/version.sh ldflags)" -o "$place/bin/" "${programs[@]}"
[ -z "${compiling:-}" ] || wait "$compiling"

git ls-files -z README.md CHANGELOG.md LICENSE docs recipes '*.ipynb' | xargs -0 cp --parents -t "$place"
when=$(git log -1 --format=%cI)
tar -C bin/release --sort=name --owner=0 --group=0 --numeric-owner --mtime="$when" -c "$name" | gzip -n >"$place.tar.gz"
(cd bin/release && sha256sum "$name.tar.gz" | tee "$name.tar.gz.sha256")
[ "$GOOS" != darwin ] || exit 0
env -u GOOS -u GOARCH scripts/kube-chart.sh
wheel=$(python3 deploy/wheel/build.py "$version" "$glibc" "$place")
du -h "$place.tar.gz" "$wheel"
