# The worker and the metrix command. They are built without cgo, but the image is not empty, because oneDNN
# (through its shim) and OpenBLAS are loaded at run time and need the C library. Build from the repository's
# root:
#   DOCKER_BUILDKIT=1 docker build -f deploy/docker/worker.Dockerfile -t metrix-worker:dev .
FROM --platform=$BUILDPLATFORM golang:1.27-bookworm AS build
ARG TARGETARCH
ARG LDFLAGS
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
    CGO_ENABLED=0 GOARCH=$TARGETARCH go build -trimpath -buildvcs=false -ldflags="-s $LDFLAGS" -o /out/ ./cmd/worker ./cmd/metrix

FROM python:3.14-slim-bookworm AS onednn
RUN apt-get update && apt-get install -y --no-install-recommends gcc libc6-dev libdnnl-dev
COPY scripts/fetch-onednn.sh scripts/image-onednn.sh scripts/release-onednn.txt /src/scripts/
COPY internal/engine/onednn/shim /src/internal/engine/onednn/shim
RUN /src/scripts/image-onednn.sh /out

FROM debian:bookworm-slim
RUN apt-get update \
 && apt-get install -y --no-install-recommends libstdc++6 libgomp1 libopenblas0-pthread libturbojpeg0 ca-certificates \
 && rm -rf /var/lib/apt/lists/*
COPY --from=build /out/worker /out/metrix /usr/local/bin/
COPY --from=onednn /out/usr/local /usr/local
USER 65532:65532
EXPOSE 8080
ENTRYPOINT ["/usr/local/bin/worker"]
