package rendezvous

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/owner"
)

// Note remembers the output folder that a command of a Slurm job has chosen, for the time after a requeue. Its file has the
// number of restarts at the time of writing, and the folder: "0 runs/photos".
type Note struct {
	dir, name string
	restarts  int // restarts of the job so far
}

// Restarted reports whether Slurm or torchrun has started this command again. known is false in a Kubernetes pod outside Slurm,
// where no variable would show that Kubernetes has done so.
func Restarted(getenv func(string) string) (restarted, known bool) {
	for _, name := range []string{"SLURM_RESTART_COUNT", "TORCHELASTIC_RESTART_COUNT"} {
		if count, _ := strconv.Atoi(getenv(name)); count > 0 { // The first start may have none.
			return true, true
		}
	}
	inPod := InKubernetes(getenv) || getenv("PET_NNODES") != "" // Kubeflow sets PET_NNODES.
	inSlurm := getenv("SLURM_JOB_ID") != ""
	return false, !inPod || inSlurm
}

// NoteOf returns the note of a command, which is a file below dir. It is nil outside Slurm.
func NoteOf(getenv func(string) string, dir string, command []string) *Note {
	if getenv("SLURM_JOB_ID") == "" {
		return nil
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", getenv("SLURM_CLUSTER_NAME"), getenv("SLURM_JOB_ID"), getenv("SLURM_PROCID"), command))
	restarts, _ := strconv.Atoi(getenv("SLURM_RESTART_COUNT")) // the first start has none
	return &Note{dir: dir, name: fmt.Sprintf("%.8x", sum[:]), restarts: restarts}
}

// path returns the note's file. It is in the folder .slurm, or in a folder of this user's own if .slurm belongs to another user.
func (n *Note) path() string {
	return filepath.Join(owner.Name(n.dir+string(filepath.Separator), ".slurm"), n.name)
}

// Folder returns the folder from before the job's last restart, or "". A command that is repeated without a restart gets none.
func (n *Note) Folder() string {
	text, _ := os.ReadFile(disk.Fresh(n.path())) // without the file, there is no folder
	count, folder, _ := strings.Cut(string(text), " ")
	restartsWhenKept, err := strconv.Atoi(count)
	if err != nil || restartsWhenKept >= n.restarts {
		return ""
	}
	return folder
}

// Keep stores the folder.
func (n *Note) Keep(folder string) error {
	if err := os.MkdirAll(filepath.Dir(n.path()), 0o777); err != nil {
		return err
	}
	return disk.WriteDurably(n.path(), fmt.Appendf(nil, "%d %s", n.restarts, folder))
}
