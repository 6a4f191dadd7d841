package kube

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
)

// asPod makes the test binary be metrix job --in-pod.
const asPod = "METRIX_TEST_POD"

func TestMain(m *testing.M) {
	if os.Getenv(asPod) == "" {
		os.Exit(testenv.Run(m))
	}
	if err := Serve(os.Stdin, os.Stdout, nil); err != nil {
		fmt.Fprintln(os.Stderr, err, "\ncommand terminated with exit code 1")
		os.Exit(1)
	}
}

// linked returns a pod whose kubectl exec is a script, in which $POD is the pod's process. The script runs in a new working directory.
func linked(t *testing.T, script string) *Temporary {
	t.Helper()
	if testing.Short() {
		t.Skip("starts a process for every exchange")
	}
	exe, err := os.Executable()
	require.NoError(t, err)
	t.Chdir(t.TempDir())
	t.Setenv("POD", "env "+asPod+"=1 "+exe)
	scripted(t, `case $1 in
get) [ -e lost ] && echo '{}' || echo '{"items": [{}]}' ;;
create) rm lost ;;
exec) echo >>calls; call=$(wc -l <calls); `+script+` ;;
esac`)
	return Pods{testInterval: time.Millisecond}.newTemporary(t.Context(), "key", Visit{})
}

// weights is more than pipes hold, and has no period that would hide a wrong offset.
func weights() []byte {
	var text []byte
	for i := range 60_000 {
		text = strconv.AppendInt(text, int64(i), 10)
	}
	return text
}

func someTree(t testing.TB) tree {
	root := t.TempDir()
	require.NoError(t, os.CopyFS(root, fstest.MapFS{"a/weights": {Data: weights()}, "a/.claims/lease": {}, "b": {}}))
	require.NoError(t, os.Symlink("weights", root+"/a/link"))
	return tree{root: root, names: []string{"."}}
}

func requireCopy(t *testing.T, folder string) {
	t.Helper()
	require.FileExists(t, folder+"/b")
	require.NoDirExists(t, folder+"/a/.claims")
	for _, name := range []string{"/a/weights", "/a/link"} {
		got, err := os.ReadFile(folder + name)
		require.NoError(t, err)
		require.True(t, bytes.Equal(weights(), got), name)
	}
}

// No connection carries a whole file, and there are more of them than tries, so the copies can only succeed by continuing.
func TestCopiesContinueWhereTheyBroke(t *testing.T) {
	testenv.Long(t)
	source := someTree(t)
	const cut = "dd bs=1 count=55000 2>/dev/null"
	up := linked(t, cut+" | $POD")
	require.NoError(t, up.put(t.Context(), source, "volume/copy"))
	requireCopy(t, "volume/copy")
	left, err := os.ReadDir("volume")
	require.NoError(t, err)
	require.Len(t, left, 1)

	down := linked(t, "head -n 1 | $POD 2>/dev/null | "+cut)
	require.NoError(t, down.get(t.Context(), source.root, "copy"))
	requireCopy(t, "copy")
}

func TestWrongBytesAreCopiedAgain(t *testing.T) {
	source := someTree(t)
	down := linked(t, `if [ $call = 2 ]; then head -n 1 | $POD | tr 5 6; else $POD; fi`)
	require.NoError(t, os.CopyFS("copy", fstest.MapFS{"a/weights": {Data: []byte("of another run")}, "b": {Data: []byte("longer")}, "old/step": {}}))
	require.NoError(t, down.get(t.Context(), source.root, "copy"))
	requireCopy(t, "copy")
	require.NoDirExists(t, "copy/old")

	files, err := source.list()
	require.NoError(t, err)
	pieces, err := accept("volume/copy", files, nil, nil)
	require.NoError(t, err)
	again, err := accept("volume/copy", files, pieces, bytes.NewReader(make([]byte, bytesOf(pieces))))
	require.NoError(t, err)
	require.Equal(t, pieces, again)
	require.NoDirExists(t, "volume/copy")
}

// While a laptop sleeps, its connection dies without an error, and the pod may end.
func TestASilentConnectionAndALostPodAreReplaced(t *testing.T) {
	source := someTree(t)
	pod := linked(t, `[ $call != 2 ] || { touch lost; exec sleep 1000; }; [ ! -e lost ] && $POD`)
	var clock sync.WaitGroup
	defer clock.Wait()
	exchanges := 0
	pod.afterFunc = func(silence time.Duration, expire func()) *time.Timer {
		exchanges++
		if exchanges == 2 {
			clock.Go(func() {
				assert.EventuallyWithT(t, func(try *assert.CollectT) { assert.FileExists(try, "lost") }, time.Minute, 5*time.Millisecond)
				expire()
			})
		}
		return time.AfterFunc(silence, expire)
	}
	require.NoError(t, pod.get(t.Context(), source.root, "copy"))
	requireCopy(t, "copy")
}

func TestFailuresOfCopiesEndWithTheirCause(t *testing.T) {
	source := someTree(t)
	for script, want := range map[string]struct {
		says  string
		calls int
	}{
		`echo 'connection refused' >&2; exit 1`:                    {"connection refused); repeat the command", linkTries},
		`echo 'command terminated with exit code 137' >&2; exit 1`: {"enough --memory", podTries},
		`echo 'Error from server (Forbidden): no' >&2; exit 1`:     {"the role edit", podTries},
		`touch volume; $POD`:          {"not a directory", 1},
		`echo Usage:; cat >/dev/null`: {"an image of this version", 1},
	} {
		err := linked(t, script).put(t.Context(), source, "volume/copy")
		require.ErrorContains(t, err, want.says)
		calls, err := os.ReadFile("calls")
		require.NoError(t, err)
		require.Len(t, calls, want.calls, script)
	}
	_, err := linked(t, `echo '{"Entries": {}}'`).entries(t.Context(), "volume")
	require.ErrorIs(t, err, errOtherVersion)
}

// Kubernetes would drop the end of the reply if the pod's process ended before the client has it.
func TestThePodOutlivesItsReply(t *testing.T) {
	input, client := io.Pipe()
	reply, output := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		err := Serve(input, output, nil)
		ended <- err
		_ = input.Close()
	}()
	require.NoError(t, json.NewEncoder(client).Encode(Question{List: t.TempDir()}))
	_, err := reply.Read(make([]byte, 1<<16))
	require.NoError(t, err)
	_, err = client.Write([]byte("\n"))
	require.NoError(t, err, "the pod still reads")
	require.NoError(t, client.Close())
	require.NoError(t, <-ended)
}

// A command that was killed while it completed a run has not lost the download.
func TestACompleteCopyIsSalvaged(t *testing.T) {
	for _, folder := range []string{"partial", "ready", ".fetching-1/copy"} {
		staging := t.TempDir()
		require.NoError(t, os.CopyFS(staging, fstest.MapFS{folder + "/weights": {}}))
		require.NoError(t, salvage(staging, staging+"/partial"))
		require.FileExists(t, staging+"/partial/weights")
		left, err := os.ReadDir(staging)
		require.NoError(t, err)
		require.Len(t, left, 1)
	}
}

// The target takes the lists of files and pieces as JSON, and the bytes behind them.
func FuzzCopies(f *testing.F) {
	f.Add(`{"Files": [{"Name": "a/b", "Bytes": 4}], "Pieces": [{"Name": "a/b", "To": 4}]}`, "text")
	f.Add(`{"Files": [{"Name": "../outside"}], "Pieces": [{"Name": "../outside", "From": -1, "To": 4}]}`, "text")
	f.Fuzz(func(t *testing.T, question, data string) {
		var q Question
		_ = json.Unmarshal([]byte(question), &q)
		parent := t.TempDir()
		folder := filepath.Join(parent, "copy")
		_, _ = lacking(folder, q.Files)
		_ = receive(folder, q.Pieces, strings.NewReader(data))
		require.NoError(t, os.RemoveAll(folder))
		require.NoError(t, os.Remove(parent), "a file was written outside")
	})
}
