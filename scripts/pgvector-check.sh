#!/usr/bin/env bash
# Runs docs/guides/pgvector.md against PostgreSQL with pgvector from conda-forge, and compares its hits with those of metrix search.
# It needs micromamba and the port 8080. The database listens only on a socket in a temporary folder.
set -eu
cd "$(dirname "$0")/.."
root=$PWD
tools=${POSTGRES:-$root/bin/postgres}
python=$root/bin/pgvector/bin/python
[ -x "$tools/bin/postgres" ] || micromamba create -y -q -p "$tools" -c conda-forge postgresql pgvector
if ! "$python" -c 'import numpy, openai, psycopg, pyarrow' 2>/dev/null; then
    python3 -m venv bin/pgvector
    bin/pgvector/bin/pip install -q numpy pyarrow 'psycopg[binary]' openai
fi

work=$(mktemp -d)
server=
# PostgreSQL refuses to run as root, and another user may not reach the checkout. In a user namespace, root has another id.
as_user() {
    if [ "$(id -u)" = 0 ]; then
        unshare --user --map-user=1000 --map-group=1000 "$@"
    else
        "$@"
    fi
}
finish() {
    [ -z "$server" ] || kill "$server" 2>/dev/null || true
    as_user "$tools/bin/pg_ctl" -D "$work/db" -m immediate stop >/dev/null 2>&1 || true
    wait
    rm -rf "$work"
}
trap finish EXIT
cd "$work"
unset "${!PG@}"
export PGHOST=$work PGUSER=metrix PGDATABASE=postgres PATH=$root/bin:$PATH NO_PROXY=127.0.0.1 no_proxy=127.0.0.1
as_user "$tools/bin/initdb" -D db -U metrix --auth=trust --encoding=UTF8 --no-sync >/dev/null
as_user "$tools/bin/pg_ctl" -D db -o "-c listen_addresses= -k $work" -l db.log -w start >/dev/null

cat >recipe.yaml <<'YAML'
name: photos
data: {size: 16, resize: 16, refit: "no"}
model: {arch: conv4, dim: 32, width: 16}
batch: {classes: 8, images: 4, shards: 1}
train: {steps: 40, eval_every_epochs: 0}
YAML
metrix data synth photos --classes 100 --test-classes 20 --images 20 --side 32 >/dev/null
metrix train recipe.yaml --data photos --out runs/photos >/dev/null
metrix embed runs/photos photos --out file.parquet
RANK=1 WORLD_SIZE=2 metrix embed runs/photos photos --out photos.parquet &
task=$!
RANK=0 WORLD_SIZE=2 metrix embed runs/photos photos --out photos.parquet
wait "$task"
metrix serve runs/photos >serve.log &
server=$!
for _ in $(seq 300); do
    grep -q 'answers on' serve.log && break
    kill -0 "$server"
    sleep 0.2
done
"$python" "$root/scripts/pgvector_check.py" "$root/docs/guides/pgvector.md"
