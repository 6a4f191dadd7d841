package rundir

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/tfevents"
)

// watchedLog calls a function before each write.
type watchedLog struct {
	logFile
	before func()
}

func (l watchedLog) write(all Lines, stored int, whole bool) error {
	l.before()
	return l.logFile.write(all, stored, whole)
}

// After a full disk, the events that have waited can take all the room that there is again.
func TestTheStepLogIsWrittenBeforeTheEvents(t *testing.T) {
	out := t.TempDir()
	w := NewWriter(t.Context(), out, nil, "w")
	defer w.Close()
	eventFiles := func() int {
		files, err := filepath.Glob(filepath.Join(out, tfevents.Prefix+"*"))
		require.NoError(t, err)
		return len(files)
	}
	var found []int
	w.log.file = watchedLog{w.log.file, func() { found = append(found, eventFiles()) }}
	w.backlog.Events = tfevents.Begin(1)
	store(t, w, Batch{Progress: Progress{Step: 1, Lines: padded(1, 1, 100)}})
	require.Equal(t, []int{0}, found)
	require.Equal(t, 1, eventFiles())
}
