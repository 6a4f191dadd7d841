# The worker and the metrix command for NVIDIA GPUs, with XLA's plugin and the CUDA libraries that it needs. The driver comes
# from the node. Building needs no GPU. Build from the repository's root:
#   DOCKER_BUILDKIT=1 docker build -f deploy/docker/worker-gpu.Dockerfile -t metrix-worker-gpu:dev .
# A B200, GB200 or B300 needs --build-arg CUDA=13, because the cuBLAS of CUDA 12 can silently corrupt its results.
FROM golang:1.27-bookworm AS build
ARG LDFLAGS
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
    CGO_ENABLED=0 go build -trimpath -buildvcs=false -ldflags="-s $LDFLAGS" -o /out/ ./cmd/worker ./cmd/metrix

FROM python:3.14-slim-bookworm AS onednn
RUN apt-get update && apt-get install -y --no-install-recommends gcc libc6-dev libdnnl-dev
COPY scripts/fetch-onednn.sh scripts/image-onednn.sh scripts/release-onednn.txt /src/scripts/
COPY internal/engine/onednn/shim /src/internal/engine/onednn/shim
RUN /src/scripts/image-onednn.sh /out

FROM python:3.14-slim-bookworm AS plugin
ARG CUDA=12
COPY deploy/gpu-packages.txt .
RUN sed -n "s/^cuda$CUDA //p" gpu-packages.txt >packages.txt \
 && { [ -s packages.txt ] || { echo "CUDA is '$CUDA'; it must be 12 or 13" >&2; exit 1; }; } \
 && pip install --no-cache-dir --require-hashes --target /xla -r packages.txt

FROM debian:bookworm-slim
# With --transport nccl, NCCL loads libibverbs and its providers. Without them it takes sockets.
RUN apt-get update \
 && apt-get install -y --no-install-recommends libstdc++6 libgomp1 libopenblas0-pthread libturbojpeg0 ca-certificates libibverbs1 ibverbs-providers \
 && rm -rf /var/lib/apt/lists/*
COPY --from=plugin /xla /usr/local/bin/xla
COPY --from=build /out/worker /out/metrix /usr/local/bin/
COPY --from=onednn /out/usr/local /usr/local
# What the container runtime brings from the node: the driver.
ENV NVIDIA_VISIBLE_DEVICES=all NVIDIA_DRIVER_CAPABILITIES=compute,utility
# GKE mounts the driver here instead, and tells the loader nothing.
ENV LD_LIBRARY_PATH=/usr/local/nvidia/lib64
USER 65532:65532
EXPOSE 8080
ENTRYPOINT ["/usr/local/bin/worker"]
