package command

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/vfs"
	"github.com/metrixml/metrix/internal/testenv"
)

// emptyNamespace is a kubectl whose namespace has no control plane. The file "claim" is the command's claim, the file "pod" its temporary
// pod, and the file "job" its one Job, whose pod runs when it is applied. As in Kubernetes, a claim with a pod or a Job is not deleted.
//
// It is as strict as the clouds are:
//   - It admits pods and Jobs by GKE Autopilot's rules for GPUs. With $NO_NODES, the Job's pod does not run.
//   - While the named pipe "expired" exists, it prompts to sign in, and waits for a line from that.
//   - A pod can write to the folder "volume" only if it mounts that writable and has an fsGroup, which the class lustre ignores.
//   - The volume has 1Ti, as on Filestore, and keeps its files when the claim is deleted, as on EFS.
//
// The file "calls" counts the calls. In the one that $FATAL names, the client gets $SIGNAL: a call has its effect first, and a copy carries
// $BYTES bytes. Calls take turns, so that none of a killed client overtakes one of the next.
const emptyNamespace = `#!/bin/sh
export LC_ALL=C
[ -n "$LOCKED" ] || LOCKED=$PPID exec flock lock "$0" "$@"
[ "$3" != config ] || exec echo first
[ "$3" = --context=first ] || exit 1
shift 3
if [ -p expired ]; then
	echo "To sign in, enter the code C0DE." >&2
	read -r _ <expired
	rm expired
fi
echo >>calls
limit=cat
if [ "$(wc -l <calls)" = "$FATAL" ]; then
	trap 'kill -$SIGNAL $LOCKED' EXIT
	limit="dd bs=1 count=$BYTES"
fi
mount="s#/mnt/metrix#$PWD/volume#"
variable() { sed -n "$mount; s/[$][$]/$/g; s/.*name: $1, value: \"\(.*\)\"}/\1/p" job; }
refuse() { echo "Error from server $1" >&2; exit 1; }
admit() {
	cat >new
	if grep -Eq 'nvidia.com/gpu"?: ?"' new; then
		grep -q gke-accelerator new || refuse '(GKE Warden): [denied by autogke-gpu-limitation] you must specify a node selector'
	elif grep -Eq 'nvidia.com/gpu|gke-accelerator' new; then
		refuse '(GKE Warden): [denied by autogke-gpu-limitation] the pod does not request to use GPU'
	fi
}
attach() {
	chmod 555 volume
	if grep -Eq 'claimName[^}]*readOnly"?: ?false' $1 && grep -Eq 'fsGroup"?:' $1 && ! grep -q lustre claim; then chmod 755 volume; fi
}
case "$1 $2" in
"get pvc") [ ! -f claim ] || echo '{"status": {"phase": "Bound", "capacity": {"storage": "1Ti"}}}' ;;
"get jobs" | "get jobs,pods")
	[ -f job ] || { echo '{"items": []}'; exit; }
	echo '{"items": [{"kind": "Job", "metadata": {"name": "tiny", "annotations": {'$(sed -n 's#^    \(metrix.dev/.*\): \(".*"\)#"\1": \2,#p' job)' "": ""}},
		"spec": {"completions": 1, "template": {"metadata": {"labels": {"metrix.dev/run": "tiny"}},
			"spec": {"volumes": [{"persistentVolumeClaim": {"claimName": '$(sed -n 's/.*claimName: \(".*"\).*/\1/p' job)'}}]}}},
		"status": {"conditions": [{"type": "Complete", "status": "True"}]}}]}' ;;
"create -f")
	admit
	if grep -q '"kind":"PersistentVolumeClaim"' new; then kind=claim; else kind=pod; fi
	[ ! -f $kind ] || refuse '(AlreadyExists)'
	mv new $kind
	mkdir -p volume ;;
"apply -f")
	admit
	[ ! -f job ] || exit 0
	mv new job
	[ -z "$NO_NODES" ] || exit 0
	attach job
	sed -n "$mount; /^ *metrix.dev\/recipe: /,/^    spec/s/^          //p" job >pod.yaml
	METRIX_DATA=$(variable METRIX_DATA) METRIX_OUT=$(variable METRIX_OUT) $POD train --in-pod pod.yaml >>pod.log ;;
"exec -i")
	[ -f pod ] || refuse '(NotFound)'
	attach pod
	shift 7
	read -r question
	case $limit in dd*) [ "${question#*'"Pieces":['}" != "$question" ] || exit ;; esac
	{ printf '%s\n' "$question" | sed "$mount"; [ "$limit" != cat ] && [ "${question#*'"Get":"/'}" != "$question" ] || $limit; } | $POD "$@" | $limit ;;
"delete pod") rm -f pod ;;
"delete job") rm -f job ;;
"delete pvc") [ ! -f job ] && [ ! -f pod ] && [ ! -f stuck ] || refuse '(Timeout)'; rm -f claim ;;
esac`

// enterEmptyNamespace enters a folder whose kubectl is an emptyNamespace.
func enterEmptyNamespace(t *testing.T) {
	t.Helper()
	trains(t)
	if _, err := exec.LookPath("flock"); err != nil {
		t.Skip("the stand-in for kubectl needs flock")
	}
	exe, err := os.Executable()
	require.NoError(t, err)
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("kubectl", []byte(emptyNamespace), 0o755))
	t.Setenv("PATH", vfs.Abs(".")+":"+os.Getenv("PATH"))
	pod := "env " + asProgram + "=metrix " + exe
	if os.Getuid() == 0 { // root would ignore the permissions
		pod = "setpriv --bounding-set=-all --inh-caps=-all " + pod
	}
	t.Setenv("POD", pod)
	t.Cleanup(func() { _ = os.Chmod("volume", 0o755) }) // so that it can be deleted
	t.Setenv("XDG_CACHE_HOME", vfs.Abs("cache"))
}

// localJob enters a folder with an emptyNamespace, and with the run "here" that metrix train makes from a local model. It returns
// the arguments of metrix job for the same run, and the arguments that both commands share.
func localJob(t *testing.T) (job, shared []string) {
	t.Helper()
	w := newWorkspace(t)
	enterEmptyNamespace(t)
	shared = []string{w.recipe, "--data", w.data, "--workers=1", "--set=train.steps=2", "--set=schedule.name=constant"}
	says(t, append([]string{"train", "--out=start"}, shared...)...)
	shared = append(shared, "--from=start")
	says(t, append([]string{"train", "--out=here"}, shared...)...)
	return append([]string{"job", "--image=worker", "--wait"}, shared...), shared
}

// requireArrived checks that a command has ended with the run "here", and has left nothing else.
func requireArrived(t *testing.T, out string) {
	t.Helper()
	require.Contains(t, out, "report      runs/tiny/report.html\n")
	requireSameParameters(t, "here", "runs/tiny")
	for _, pattern := range []string{"claim", "volume/*", "pod", "job", "runs/.*", "cache/metrix/*"} {
		left, err := filepath.Glob(pattern)
		require.NoError(t, err)
		require.Empty(t, left)
	}
}

func requireSameParameters(t *testing.T, want, got string) {
	t.Helper()
	a, err := rundir.ReadResult(want)
	require.NoError(t, err)
	b, err := rundir.ReadResult(got)
	require.NoError(t, err)
	require.Equal(t, a.ParameterHash, b.ParameterHash)
}

// With local images and a local model, metrix job gives the same run as metrix train. Its summary does not depend on the cleanup.
func TestAJobWithNothingInstalled(t *testing.T) {
	job, shared := localJob(t)
	require.NoError(t, os.WriteFile("stuck", nil, 0o644))
	out, _, _, err := execute(NewMetrix(), job...)
	require.ErrorContains(t, err, "the results are safe")
	require.Contains(t, out, "report      runs/tiny/report.html\nleft ")
	require.Contains(t, out, "kubectl --context first -n default delete pvc/metrix-tiny-")

	require.NoError(t, os.Remove("stuck"))
	out, _, _, err = execute(NewMetrix(), job...)
	require.NoError(t, err)
	require.Contains(t, out, "Nothing was trained")
	requireArrived(t, out)
	_, _, code, err := execute(NewMetrix(), append(job, "--set=optimizer.lr=0.5")...)
	require.ErrorContains(t, err, "runs/tiny contains a run of another recipe: optimizer.lr")
	require.Equal(t, cli.ExitUsage, code)
	require.NoFileExists(t, "claim")

	_, want, _, err := rundir.Checkpoint("here")
	require.NoError(t, err)
	_, got, _, err := rundir.Checkpoint("runs/tiny")
	require.NoError(t, err)
	require.Equal(t, want.Recipe, got.Recipe, "which a model card quotes")
	require.Equal(t, want.RecipeHash, got.RecipeHash)
	for _, run := range []string{"here", "runs/tiny"} {
		says(t, append(append([]string{"train", "--resume", "--out", run}, shared...), "--set=train.steps=4")...)
	}
	requireSameParameters(t, "here", "runs/tiny")
}

// The client dies in a random call of kubectl, in each round in another part of its course.
func TestAKilledJobIsFinishedByItsRepetition(t *testing.T) {
	testenv.Long(t)
	job, _ := localJob(t)
	finish := func(t *testing.T) {
		out, err := program(t, "metrix", job...).CombinedOutput()
		require.NoError(t, err, "%s", out)
		requireArrived(t, string(out))
		require.NoError(t, os.RemoveAll("runs"))
	}
	finish(t)
	calls, err := os.ReadFile("calls")
	require.NoError(t, err)

	const rounds = 6
	draw := random.Of(1, 0)
	for round := range rounds {
		fatal := 1 + (round*len(calls)+draw.IntN(len(calls)))/rounds
		signal := []string{"KILL", "KILL", "HUP"}[draw.IntN(3)]
		bytes := draw.IntN(20_000)
		t.Run(fmt.Sprint("SIG", signal, " in call ", fatal), func(t *testing.T) {
			require.NoError(t, os.Remove("calls"))
			killed := program(t, "metrix", job...)
			killed.Env = append(killed.Env, fmt.Sprint("FATAL=", fatal), "SIGNAL="+signal, fmt.Sprint("BYTES=", bytes))
			out, err := killed.CombinedOutput()
			if signal == "HUP" && err != nil { // after the last call, the command may be quicker than the signal
				require.NotEqual(t, -1, killed.ProcessState.ExitCode(), "SIGHUP is caught: %s", out)
				require.NoFileExists(t, "pod")
			}
			finish(t)
		})
	}
}

func TestAJobAdaptsToALocalCatalogue(t *testing.T) {
	enterEmptyNamespace(t)
	tiled(t, "shop/train/c%d/%d.png", 0, 4, 0, 1)
	tiled(t, "shop/unlabelled/%d-%d.png", 0, 4, 1, 5)
	backbone := disturbed(t, "arch: vit4, width: 16, head: none, pretrained: elsewhere", "size: 16, resize: 16")
	shared := []string{"features", "--data=shop", "--workers=1", "--set=name=tiny", "--set=model.pretrained=" + backbone, "--set=train.steps=4"}
	here := answers[trainReport](t, append([]string{"train", "--out=here"}, shared...)...)
	require.Equal(t, 16, here.Final.Chosen().Guessed)
	says(t, append([]string{"job", "--image=worker", "--wait"}, shared...)...)
	requireSameParameters(t, "here", "runs/tiny")
}
