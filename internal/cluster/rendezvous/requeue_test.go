package rendezvous

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyTheSameCommandOfARequeuedJobFindsItsFolder(t *testing.T) {
	dir := t.TempDir()
	note := func(job, restarts, command string) *Note {
		variables := map[string]string{"SLURM_JOB_ID": job, "SLURM_RESTART_COUNT": restarts}
		return NoteOf(func(name string) string { return variables[name] }, dir, []string{command})
	}
	require.Nil(t, note("", "", "a"))
	require.NoError(t, note("7", "", "a").Keep("runs/my run"))
	require.Equal(t, "runs/my run", note("7", "1", "a").Folder())
	require.Empty(t, note("7", "", "a").Folder())
	require.Empty(t, note("7", "1", "b").Folder())
	require.Empty(t, note("8", "1", "a").Folder())
}
