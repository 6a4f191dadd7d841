#!/usr/bin/env bash
# Tests what uses object stores with a real S3 server, versitygw, which is built from its Go module the first time (a few
# minutes of processor time). With `-- COMMAND` it runs that command beside the server instead; the bucket is s3://tests.
set -eu
cd "$(dirname "$0")/.."
version=v1.8.0
export AWS_ACCESS_KEY_ID=tests AWS_SECRET_ACCESS_KEY=tests-secret AWS_ENDPOINT_URL=http://127.0.0.1:${S3_PORT:-7070}

[ -x bin/versitygw ] || GOBIN=$PWD/bin ${GO:-go} install "github.com/versity/versitygw/cmd/versitygw@$version" || {
    echo "store-check: the server cannot be built, so nothing was tested" >&2
    exit 1
}
files=$(mktemp -d)
mkdir "$files/tests"
bin/versitygw --port "${AWS_ENDPOINT_URL#http://}" --access "$AWS_ACCESS_KEY_ID" --secret "$AWS_SECRET_ACCESS_KEY" \
    posix "$files" >bin/store-check.log 2>&1 &
server=$!
trap 'kill $server 2>/dev/null; rm -rf "$files"' EXIT
until (exec 3<>"/dev/tcp/127.0.0.1/${S3_PORT:-7070}") 2>/dev/null; do
    kill -0 $server 2>/dev/null || { cat bin/store-check.log >&2; exit 1; }
    sleep 0.1
done

if [ "${1:-}" = -- ]; then
    shift
    "$@"
    exit
fi
export METRIX_TEST_BUCKET=s3://tests
${GO:-go} test -count=1 -v ./internal/storage/bucket
${GO:-go} test -count=1 -v -run ObjectStore ./dataset ./worker ./internal/app
