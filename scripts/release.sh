#!/usr/bin/env bash
# Writes an archive of the programs for this kind of machine to bin/release, with its SHA-256, and a wheel of them. Both hold libjpeg-turbo, oneDNN and the
# libraries that it needs, so that they train at full speed on a Debian 12, or another system with a C library of at
# least that version, without a compiler or packages. VERSION=1.2.0 names the version; otherwise git does.
set -eu
cd "$(dirname "$0")/.."

version=${VERSION:-$(git describe --tags --always --dirty)}
version=${version#v}
name=metrix-$version-linux-$(${GO:-go} env GOARCH)
place=bin/release/$name
rm -rf "$place"
mkdir -p "$place/bin" "$place/licenses"

${GO:-go} build -trimpath -ldflags "-s -w -X github.com/metrixml/metrix/internal/cli.version=$version" -o "$place/bin/" \
    ./cmd/metrix ./cmd/coordinator ./cmd/worker

# Libraries are looked for beside the shim first. All that it loads travel with it, but those of the C library.
# shellcheck disable=SC2016
sh engine/onednn/shim/build.sh "$place/bin/libmetrix_onednn.so" '-Wl,--disable-new-dtags,-rpath,$ORIGIN'
{ ldd "$place/bin/libmetrix_onednn.so"; /sbin/ldconfig -p | awk '$1 == "libturbojpeg.so.0" { print $1, "=>", $NF; exit }'; } | awk '$2 == "=>" { print $1, $3 }' | while read -r library path; do
    package=$(dpkg -S "$(readlink -f "$path")" 2>/dev/null || dpkg -S "$path" 2>/dev/null || dpkg -S "${path#/usr}" 2>/dev/null ||
        dpkg -S "/usr$path") || { echo "release: no package has $path" >&2; exit 1; }
    package=${package%%:*}
    [ "$package" = libc6 ] && continue
    cp -L "$path" "$place/bin/$library"
    cp -L "/usr/share/doc/$package/copyright" "$place/licenses/$package"
done

git ls-files -z README.md CHANGELOG.md LICENSE docs recipes | xargs -0 cp --parents -t "$place"
when=$(git log -1 --format=%cI)
tar -C bin/release --sort=name --owner=0 --group=0 --numeric-owner --mtime="$when" -c "$name" | gzip -n9 >"$place.tar.gz"
(cd bin/release && sha256sum "$name.tar.gz" | tee "$name.tar.gz.sha256")
VERSION=$version scripts/kube-chart.sh
wheel=$(python3 deploy/wheel/build.py "$version" "$place")
du -h "$place.tar.gz" "$wheel"
