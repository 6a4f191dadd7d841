# The worker and the metrix command. They are built without cgo, but the image is not empty, because oneDNN
# (through its shim) and OpenBLAS are loaded at run time and need the C library. Build from the repository's
# root:
#   DOCKER_BUILDKIT=1 docker build -f deploy/docker/worker.Dockerfile -t metrix-worker:dev .
FROM --platform=$BUILDPLATFORM golang:1.26-bookworm AS build
ARG TARGETARCH
ARG LDFLAGS
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
    CGO_ENABLED=0 GOARCH=$TARGETARCH go build -trimpath -buildvcs=false -ldflags="-s $LDFLAGS" -o /out/ ./cmd/worker ./cmd/metrix

FROM debian:bookworm-slim AS shim
RUN apt-get update && apt-get install -y --no-install-recommends gcc libc6-dev libdnnl-dev
COPY engine/onednn/shim /shim
RUN sh /shim/build.sh /libmetrix_onednn.so

FROM debian:bookworm-slim
RUN apt-get update \
 && apt-get install -y --no-install-recommends libdnnl2 libgomp1 libopenblas0-pthread libturbojpeg0 ca-certificates \
 && rm -rf /var/lib/apt/lists/*
COPY --from=build /out/worker /out/metrix /usr/local/bin/
COPY --from=shim /libmetrix_onednn.so /usr/local/bin/
USER 65532:65532
EXPOSE 8080
ENTRYPOINT ["/usr/local/bin/worker"]
