#!/usr/bin/env bash
# Tests what uses object stores with a real S3 server, versitygw, which is built from its Go module the first time (a few
# minutes of processor time). With `-- COMMAND` it runs that command beside the server instead; the bucket is s3://tests.
# WEED=PROGRAM takes SeaweedFS as the server.
set -eu
cd "$(dirname "$0")/.."
version=v1.12.0
export AWS_ACCESS_KEY_ID=tests AWS_SECRET_ACCESS_KEY=tests-secret AWS_ENDPOINT_URL=http://127.0.0.1:${S3_PORT:-7070}

export AWS_EC2_METADATA_DISABLED=true
[ -n "${WEED:-}" ] || [ -x bin/versitygw ] || GOBIN=$PWD/bin ${GO:-go} install "github.com/versity/versitygw/cmd/versitygw@$version" || {
    echo "store-check: the server cannot be built, so nothing was tested" >&2
    exit 1
}
files=$(mktemp -d)
mkdir -p bin "$files/tests"
if [ -n "${WEED:-}" ]; then
    "$WEED" server -dir "$files" -ip 127.0.0.1 -master.telemetry=false -master.volumeSizeLimitMB 256 -volume.max 32 -volume.preStopSeconds 0 \
        -s3 -s3.port "${S3_PORT:-7070}" >bin/store-check.log 2>&1 &
else
    bin/versitygw --port "${AWS_ENDPOINT_URL#http://}" --access "$AWS_ACCESS_KEY_ID" --secret "$AWS_SECRET_ACCESS_KEY" \
        posix "$files" >bin/store-check.log 2>&1 &
fi
server=$!
trap 'kill -KILL $server 2>/dev/null || true; wait 2>/dev/null; rm -rf "$files"' EXIT # The next server needs its ports.
until (exec 3<>"/dev/tcp/127.0.0.1/${S3_PORT:-7070}") 2>/dev/null; do
    kill -0 $server 2>/dev/null || { cat bin/store-check.log >&2; exit 1; }
    sleep 0.1
done
[ -z "${WEED:-}" ] || echo "s3.bucket.create -name tests" | "$WEED" shell -master 127.0.0.1:9333 >>bin/store-check.log 2>&1

if [ "${1:-}" = -- ]; then
    shift
    "$@"
    exit
fi
export METRIX_TEST_BUCKET=s3://tests
${GO:-go} test -count=1 -v ./internal/storage/bucket ./internal/storage/vfs
AWS_REQUEST_CHECKSUM_CALCULATION=when_supported ${GO:-go} test -count=1 -v -run FilesInAFolder ./internal/storage/bucket # as for Amazon
${GO:-go} test -count=1 -v -run ObjectStore ./dataset ./worker ./internal/command
