#!/usr/bin/env bash
# Runs a test binary as on a cluster user's machine: in another time zone, with a strict umask, a linked TMPDIR, the variables of
# a job, and without privileges. CI's plain pass gives this script to go test -exec.
set -u
umask 077
folder=$(mktemp -d) || exit
trap 'rm -rf "$folder"' EXIT
ln -s . "$folder/link"
export TMPDIR=$folder/link TZ=America/Los_Angeles AWS_PROFILE=research SLURM_JOB_ID=4711 RANK=1 WORLD_SIZE=2

# In a user namespace, root has another id and no capabilities, but still owns its files, such as Go's cache.
user=()
if [ "$(id -u)" -eq 0 ]; then
    user=(unshare --map-user=1000 --map-group=1000)
    if ! "${user[@]}" test -w . -a -w "$HOME" -a -x "$1" 2>/dev/null; then
        echo "as-stranger: staying root, since there are no user namespaces, or the checkout is another user's" >&2
        user=()
    fi
fi
"${user[@]}" "$@"
