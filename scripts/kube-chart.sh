#!/usr/bin/env bash
# Writes the Helm chart of the control plane to bin/release, also as an OCI archive, and prints the file for Helm.
# VERSION=1.2.0 names the version; otherwise git does.
set -eu
cd "$(dirname "$0")/.."
version=${VERSION:-$(git describe --tags --always --dirty)}
version=${version#v}
[[ $version =~ ^[0-9]+\.[0-9]+\.[0-9]+ ]] || version=0.0.0-$version # Helm takes no others
mkdir -p bin/release
name=bin/release/metrix-chart-$version
${GO:-go} run ./deploy/k8s/chart "$version" deploy/k8s "$name"
echo "$name.tgz"
