package rendezvous

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/storage/parts"
)

// opens reports whether a function opens an empty folder.
func opens(t *testing.T, folder string, do func()) bool {
	events, err := syscall.InotifyInit1(syscall.IN_NONBLOCK | syscall.IN_CLOEXEC)
	if err == nil {
		defer syscall.Close(events)
		_, err = syscall.InotifyAddWatch(events, folder, syscall.IN_OPEN)
	}
	if err != nil {
		t.Skip("inotify is not available: ", err)
	}
	do()
	n, _ := syscall.Read(events, make([]byte, 4096))
	return n > 0
}

// An NFS client says that a name is missing until the folder that lacked it is opened. So a task that looks for another's file without
// opening that folder gets a stale answer.
func TestNoTaskTrustsACachedAbsence(t *testing.T) {
	ctx, share := t.Context(), t.TempDir()
	out := filepath.Join(share, "run")
	index, err := vectors.OpenTarget(ctx, filepath.Join(share, "index.npy"), parts.Task{Count: 2})
	require.NoError(t, err)
	defer index.Close()
	pack, err := parts.Open(ctx, out)
	require.NoError(t, err)
	defer pack.Close()
	claims := claim.NewObserver(claim.OnDisk(out))

	require.False(t, opens(t, share, func() { _, _ = os.ReadFile(rundir.ResultFile(out)) }), "a plain read is stale")
	for what, look := range map[string]func(){
		"leader":     func() { _, _ = Folder(out).Read() },
		"outcome":    func() { _, _ = Folder(out).Outcome("a") },
		"requests":   func() { request{folder: out}.others() },
		"claim":      func() { claims.One(ctx, "a") },
		"claims":     func() { _, _ = claims.All(ctx) },
		"run":        func() { rundir.Holds(out) },
		"recipe":     func() { _, _ = rundir.ReadRecipe(out) },
		"split":      func() { _ = rundir.ReadSplit(ctx, out, nil) },
		"step log":   func() { rundir.HasJournal(out) },
		"result":     func() { rundir.Finished(out) },
		"checkpoint": func() { _, _, _ = checkpoint.Find(rundir.Checkpoints(out)) },
		"index":      func() { _, _ = index.Changed(ctx) },
		"manifest":   func() { _, _ = pack.Current(ctx) },
		"part":       func() { _, _ = pack.ReadAll(ctx, "a", 1) },
	} {
		assert.True(t, opens(t, share, look), what)
	}
}
