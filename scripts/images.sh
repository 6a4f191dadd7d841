#!/usr/bin/env bash
# Builds the images of deploy/docker with docker, or with buildah where there is none, and prints their sizes. REGISTRY=HOST/PATH
# and TAG name them (scripts/version.sh), IMAGES lists those to build, and PLATFORM, such as linux/arm64, is that of the nodes.
# PUSH=yes also pushes them. Other arguments go to the builder.
set -eu
cd "$(dirname "$0")/.."
[ "${PUSH:-}" != yes ] || [ -n "${REGISTRY:-}" ] || { echo "images: PUSH=yes needs REGISTRY=HOST/PATH" >&2; exit 1; }
if docker info >/dev/null 2>&1; then
    build=(docker build) images=(docker images)
    # The Dockerfiles need BuildKit. Docker before version 23 has it built in, but off. Later versions need a plugin, and refuse even --help without it.
    export DOCKER_BUILDKIT=1
    docker build --help >/dev/null 2>&1 || {
        echo "images: this docker has no BuildKit; install the package docker-buildx, or docker-buildx-plugin from Docker's own repository" >&2
        exit 1
    }
elif command -v buildah >/dev/null; then
    build=(buildah build --layers) images=(buildah images)
else
    echo "images: start docker, or install buildah (apt-get install buildah)" >&2
    exit 1
fi
[ -z "${PLATFORM:-}" ] || set -- --platform "$PLATFORM" "$@"
built=()
for image in ${IMAGES:-coordinator worker}; do
    file=deploy/docker/$image.Dockerfile
    [ "${build[0]}" = docker ] || set -- --ignorefile "$file.dockerignore" "$@"
    name=$(scripts/version.sh image "metrix-$image")
    "${build[@]}" "$@" --build-arg "LDFLAGS=$(scripts/version.sh ldflags)" -f "$file" -t "$name" .
    built+=("$name")
done
# A build that fails must not leave some images of a release published.
for name in "${built[@]}"; do
    [ "${PUSH:-}" != yes ] || "${build[0]}" push "$name"
done
"${images[@]}" | grep -E "REPOSITORY|metrix-"
