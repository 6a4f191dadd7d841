#!/usr/bin/env bash
# Writes an archive of the programs for this kind of machine to bin/release, with its SHA-256, and a wheel of them and the Python package. Both
# hold oneDNN and libjpeg-turbo, so that they train at full speed without a compiler or packages: on x86-64 with glibc 2.28 or newer, on other
# architectures with at least this machine's. VERSION=1.2.0 names the version; otherwise git does.
set -euo pipefail
cd "$(dirname "$0")/.."

go=${GO:-go}
version=${VERSION:-$(git describe --tags --always --dirty)}
version=${version#v}
name=metrix-$version-linux-$($go env GOARCH)
place=bin/release/$name
programs=(./cmd/metrix ./cmd/coordinator ./cmd/worker)
rm -rf "$place"
mkdir -p "$place/bin"
scripts/release-licenses.sh "$PWD/$place/licenses" "${programs[@]}"

# Libraries are looked for beside the shim first.
# shellcheck disable=SC2016
shim=(sh engine/onednn/shim/build.sh "$place/bin/libmetrix_onednn.so" '-Wl,--disable-new-dtags,-rpath,$ORIGIN')
if [ "$($go env GOARCH)" = amd64 ]; then
    glibc=2.28
    libraries=$(scripts/release-libraries.sh)
    # This machine's compiler, as for make build, since the compiler decides where the shim fuses multiply-adds. -B and -L keep Debian's
    # from finding its own C library before that of the sysroot.
    old="--sysroot=$libraries/sysroot -B$libraries/sysroot/usr/lib64"
    linking="-L$libraries/lib -L$libraries/sysroot/usr/lib64 -L$libraries/sysroot/lib64"
    "${shim[@]}" "$old" "$linking" "-I$libraries/include" &
    compiling=$!
    export CGO_ENABLED=1 CGO_CFLAGS="-O2 -g $old" CGO_LDFLAGS="-O2 -g $old $linking"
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
$go build -trimpath -ldflags "-s -w -X github.com/metrixml/metrix/internal/cli.version=$version" -o "$place/bin/" "${programs[@]}"
[ -z "${compiling:-}" ] || wait "$compiling"

git ls-files -z README.md CHANGELOG.md LICENSE docs recipes '*.ipynb' | xargs -0 cp --parents -t "$place"
when=$(git log -1 --format=%cI)
tar -C bin/release --sort=name --owner=0 --group=0 --numeric-owner --mtime="$when" -c "$name" | gzip -n >"$place.tar.gz"
(cd bin/release && sha256sum "$name.tar.gz" | tee "$name.tar.gz.sha256")
VERSION=$version scripts/kube-chart.sh
wheel=$(python3 deploy/wheel/build.py "$version" "$glibc" "$place")
du -h "$place.tar.gz" "$wheel"
