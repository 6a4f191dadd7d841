#!/usr/bin/env bash
# Runs the tests of the given packages (default all of them). The last line is the count of everything.
#
# METRIX_TEST_ALL=yes, as in CI, adds the tests that -short leaves out. There are then three passes, of
# which PASSES can name some:
#
#   plain   the tests, except those that the next pass runs unchanged, as on a stranger's machine (scripts/as-stranger.sh);
#           with all packages, then those that need root or the kernels for AVX2
#   race    the packages in which goroutines start, under the race detector and with -short
#   gpu     what can be tested of the GPU engines without a card (scripts/gpu-test.sh, scripts/xla-check.sh); only with all packages
#
# The tests of the engine xla need a plugin (63 MB), which is fetched first. Without it they are skipped, but with METRIX_TEST_ALL=yes that is a failure.
set -u -o pipefail
cd "$(dirname "$0")/.."
[ $# -gt 0 ] || set -- ./...
log=$(mktemp)
trap 'rm -f "$log"' EXIT
code=0 all=${METRIX_TEST_ALL:-} tools=() through=
export GOGC=400 # saves a fifth of the time of the compiler, and of the many small processes that tests start
if [ -n "$all" ]; then
    passes=${PASSES:-plain race gpu} always=(-count=1)
    elsewhere='^TestEveryModelInEveryConsumer$' # make onnx-check runs it, with its consumers in Python
    # Compiler and linker are fastest without garbage collection, which the tests get back. With -exec, Go would cache no result.
    through="env GOGC=$GOGC GOMEMLIMIT="
    tools=(GOGC=off GOMEMLIMIT=1GiB)
    export METRIX_BROWSER=${METRIX_BROWSER:-chromium} # without it, the tests of pages in a browser are skipped
else
    passes=plain elsewhere='^$' always=(-short)
    export HIDE=skipped
fi
shim=$PWD/bin/libmetrix_onednn.so # so that not every package compiles one
[ ! -f "$shim" ] || export METRIX_ONEDNN_SHIM=$shim
# Every command asks Python for XLA's plugin, and the shims of pyenv and others take ten times as long as Python itself.
if python=$(python3 -c 'import sys; print(sys.executable)' 2>/dev/null); then PATH=$(dirname "$python"):$PATH; fi

scripts/gpu-toolchain.sh .gpu/xla scripts/xla-plugin.txt >/dev/null || [ -z "$all" ] || code=1

# Most of the time of a test on XLA's CPU plugin goes to compiling, which the plugin's older code generator does faster.
cpu=(env "XLA_FLAGS=--xla_backend_extra_options=xla_cpu_disable_new_fusion_emitters --xla_cpu_parallel_codegen_split_count=1")
[ ! -e /dev/nvidiactl ] || cpu+=(CUDA_VISIBLE_DEVICES=) # the ordinary tests expect a CPU

# run [FLAGS...] runs the tests of the packages on standard input, more at a time than there are cores: many wait for elections,
# leases or processes. The packages that take longest begin, so that none of them is left alone at the end.
run() {
    local listed packages longest='/(enginetest|step|worker)$'
    listed=$(cat)
    mapfile -t packages < <(grep -E "$longest" <<<"$listed"; grep -vE "$longest|^$" <<<"$listed")
    [ ${#packages[@]} -eq 0 ] ||
        "${cpu[@]}" "${tools[@]}" scripts/gotest.sh -p $(($(nproc) + 2)) -timeout 40m "${always[@]}" ${through:+-exec "$through"} "$@" "${packages[@]}" | tee -a "$log"
}

# classify lists the packages with the passes that they need. The tests of a package that start goroutines need both, if they leave
# something out under the race detector.
classify() {
    local dir package
    go list -f '{{.Dir}} {{.ImportPath}}' "$@" | while read -r dir package; do
        if [ -z "$all" ] || ! grep -qsE '^\s*go [a-z]|parallel\.(For|Each)\(|\.Go\(' "$dir"/*.go; then
            echo "plain $package"
        elif grep -qsE 'testing\.Short\(|testenv\.Long\(|UnderRace|^//go:build.*race' "$dir"/*_test.go; then
            printf '%s\n' "plain $package" "race $package"
        else
            echo "race $package"
        fi
    done
}

# repeated lists the tests that the race pass runs unchanged, of the packages that need both passes.
repeated() {
    local dir package both=() others=()
    while read -r package dir; do
        if grep -qxF "race $package" <<<"$classified"; then
            both+=("$dir")
        else
            others+=("$dir")
        fi
    done < <(go list -f '{{.ImportPath}} {{.Dir}}' "$@")
    go run ./internal/testenv/repeated "${both[@]}" -- "${others[@]}"
}

# Many tests of the commands change the environment and so cannot be parallel; two processes take about half of the time each.
plain() {
    local commands='/internal/command$' half='^Test[E-S]' skip=$elsewhere first second failed=0
    local through=${through:+$through \"$PWD/scripts/as-stranger.sh\"}
    scripts/compile.sh "$@" || return
    [ -z "$all" ] || skip+="|^($(repeated "$@" | paste -sd '|'))\$" || return
    go tool gotestsum --version >/dev/null # builds it once for the three processes
    echo "test: running the tests of $# packages"
    printf '%s\n' "$@" | sed -nE "\#$commands#p" | run -run "$half" -skip "$skip" &
    first=$!
    printf '%s\n' "$@" | sed -nE "\#$commands#p" | run -skip "$half|$skip" &
    second=$!
    printf '%s\n' "$@" | sed -E "\#$commands#d" | run -skip "$skip" || failed=1
    wait $first || failed=1
    wait $second || failed=1
    return $failed
}

# as_root runs the tests with a second user, which the plain pass has skipped without its privileges.
as_root() {
    local files names
    [ "$(id -u)" -eq 0 ] || return 0
    mapfile -t files < <(go list -f '{{range .TestGoFiles}}{{$.Dir}}/{{println .}}{{end}}{{range .XTestGoFiles}}{{$.Dir}}/{{println .}}{{end}}' ./... |
        grep . | xargs -d '\n' grep -lE 'testenv\.(Give|AsColleague|TeamFolder)\(')
    names=$(sed -nE 's/^func (Test[A-Za-z0-9_]*)\(t .*/\1/p' "${files[@]}" | paste -sd '|')
    echo "test: running the tests with two users as root"
    dirname "${files[@]}" | sort -u | run -run "^($names)\$"
}

# with_avx2 runs the test of the kernels that a processor with AVX-512 does not use.
with_avx2() {
    grep -qsw avx512f /proc/cpuinfo || return 0
    echo ./internal/engine/onednn | ONEDNN_MAX_CPU_ISA=AVX2 run -run '^TestPointwiseHasTheBitsOfOneDNN$'
}

# Loops of arithmetic take ten times as long under the race detector. So it watches the packages that compute in their own tests
# alone. It does not see their atomics elsewhere: where others read what these hand over, it would report races that are none.
race() {
    local module computes flags failed=0 unwatched='-race=false -dwarf=false' unoptimised='-N -l -dwarf=false'
    # By default, every process waits a second before it exits, and large allocations fault their shadow memory in again.
    local -x GORACE="atexit_sleep_ms=0 clear_shadow_mmap_threshold=$((16 << 20))"
    # Without this, unwatched packages allocate behind the detector's back, and it takes reused memory for a race.
    local -x GOEXPERIMENT=nosizespecializedmalloc
    module=$(go list -m)
    computes="\\#^$module/(metrix|optim|internal/engine/gorgonia)\$#"
    flags=(-race -short -gcflags={gorgonia.org/{tensor/...,vecf32},golang.org/x/image/draw,image/{jpeg,png,internal/imageutil},compress/flate,internal/filepathlite,math}="$unwatched")
    # These large packages take more time to optimise than tests spend in them.
    flags+=(-gcflags={github.com/{andybalholm,apache,aws,gogo,hashicorp,parquet-go,prometheus},go.opentelemetry.io,gocloud.dev,golang.org/x/net,google.golang.org,k8s.io}/...="$unoptimised")
    flags+=(-gcflags={github.com/nats-io/nats-server,codeberg.org,gonum.org/v1/{plot,gonum/lapack},net/http,crypto/tls}/...="$unoptimised")
    flags+=(-gcflags="$module"/{coordinator,worker,internal/{command,cluster,job,runner,train/method,models}}/...="$unoptimised")
    printf '%s\n' "$@" | sed -nE "${computes}p" | run "${flags[@]}" || failed=1
    printf '%s\n' "$@" | sed -E "${computes}d" | run "${flags[@]}" \
        -gcflags="$module"/{metrix,model,optim,dataset/internal/synth/product,internal/engine/gorgonia,internal/numeric/{random,exact,tsne}}="$unwatched" || failed=1
    return $failed
}

classified=$(classify "$@") || code=1
for pass in $passes; do
    mapfile -t packages < <(sed -n "s/^$pass //p" <<<"$classified")
    case $pass in
    plain | race)
        [ ${#packages[@]} -eq 0 ] || $pass "${packages[@]}" || code=1
        if [ -n "$all" ] && [ "$pass" = plain ] && [ "$*" = ./... ]; then
            as_root || code=1
            with_avx2 || code=1
        fi
        ;;
    gpu)
        [ "$*" = ./... ] || continue
        scripts/gpu-test.sh 2>&1 | tee -a "$log" || code=1
        scripts/xla-check.sh 2>&1 | tee -a "$log" || code=1
        ;;
    *)
        echo "test: PASSES has $pass, but the passes are plain, race and gpu" >&2
        exit 64
        ;;
    esac
done
[ -n "$all" ] || echo "METRIX_TEST_ALL=yes adds the long tests."
echo "Together:"
awk '/^[0-9]+ passed, [0-9]+ failed, [0-9]+ skipped$/ { passed += $1; failed += $3; skipped += $5 }
    END { print passed + 0 " passed, " failed + 0 " failed, " skipped + 0 " skipped" }' "$log"
exit $code
