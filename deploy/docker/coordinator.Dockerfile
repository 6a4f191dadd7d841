# The coordinator and the metrix command, with the C library, no shell. Build from the repository's root:
#   DOCKER_BUILDKIT=1 docker build -f deploy/docker/coordinator.Dockerfile -t metrix-coordinator:dev .
FROM --platform=$BUILDPLATFORM golang:1.27-bookworm AS build
ARG TARGETARCH
ARG LDFLAGS
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
    CGO_ENABLED=0 GOARCH=$TARGETARCH go build -trimpath -buildvcs=false -ldflags="-s $LDFLAGS" -o /out/ ./cmd/coordinator ./cmd/metrix \
 && mkdir -p /out/data

FROM gcr.io/distroless/base-debian12:nonroot
COPY --from=build /out/coordinator /out/metrix /usr/local/bin/
COPY --from=build --chown=65532:65532 /out/data /var/lib/metrix
USER 65532:65532
EXPOSE 7400 8080
ENTRYPOINT ["/usr/local/bin/coordinator"]
