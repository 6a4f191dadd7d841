package rundir

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// Claim checks that an output folder can store checkpoints, and claims it for a run. If another run has the folder, the error
// names its holder. out is the folder's name in messages, and me describes this process to others. Holders with the same Owner as me
// share the folder, and so do those for which shares, if not nil, returns true. The caller must release the claim.
func Claim(ctx context.Context, folder *claim.Folder, out string, me claim.Holder, shares func(claim.Holder) bool) (*claim.Claim, error) {
	if err := folder.Probe(ctx); err != nil { // Probe tests a write to an object store, and does nothing on a disk.
		return nil, err
	}
	c, err := claim.Acquire(ctx, folder, me, shares)
	var taken *claim.Taken
	// usererror.Mark marks an error that the user must fix. An error after ctx has ended is returned as it is.
	switch {
	case errors.As(err, &taken):
		return nil, usererror.Mark(activeRunError{out, taken})
	case errors.Is(err, fs.ErrPermission) && !bucket.Is(out):
		return nil, usererror.Mark(fmt.Errorf("this user may not write the output folder %s; resume a copy of it, or start a new run from its model with --from: %w", out, err))
	case err != nil && ctx.Err() == nil:
		return nil, fmt.Errorf("the output folder %s cannot be written: free space there or choose another folder: %w", out, err)
	}
	return c, err
}

// activeRunError tells the user that another run has claimed the output folder out.
type activeRunError struct {
	out   string
	taken *claim.Taken // its field By describes the holder
}

func (a activeRunError) Unwrap() error { return a.taken }

func (a activeRunError) Error() string {
	return fmt.Sprintf("a run is active in %s (%s); metrix status %s shows it. Stop it, or choose another folder with --out",
		a.out, a.taken.By, usertext.Quote(a.out))
}

// Writing returns a process that has a claim on an output folder in a file system, or nil.
func Writing(ctx context.Context, out string) *claim.Holder { return claim.OnDisk(out).Active(ctx) }

// Cluster says how to reach the coordinators of a run. Its file lies in the output folder while the run is active.
type Cluster struct {
	NATS  string `json:"nats"`          // URL of the NATS server
	Group string `json:"group"`         // name of the coordinators' group on that server
	TLS   string `json:"tls,omitempty"` // folder of a worker's certificates
}

// Publish lets ReadCluster find c until Withdraw is called. Only the user may read the file, since the URL can hold a token.
func (c Cluster) Publish(out string) error {
	path := filepath.Join(out, clusterName)
	if err := disk.WritePrivate(path, func(f *os.File) error { return json.NewEncoder(f).Encode(c) }); err != nil {
		return fmt.Errorf("output folder: %w", err)
	}
	return nil
}

// Withdraw removes the file that Publish has written, if it is there.
func Withdraw(out string) error {
	if err := os.Remove(filepath.Join(out, clusterName)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// ReadCluster returns what the active run in the folder out has published.
func ReadCluster(out string) (c Cluster, err error) {
	if bucket.Is(out) {
		return c, fmt.Errorf("%s is in an object store, which does not say where a run is active; give the NATS server with --nats", out)
	}
	path := filepath.Join(out, clusterName)
	b, err := os.ReadFile(disk.Fresh(path))
	if err != nil { // leftIn ends the sentence with what the folder holds instead, such as a finished run.
		return c, fmt.Errorf("no run is active in %s%s", out, leftIn(out))
	}
	if err := json.Unmarshal(b, &c); err != nil {
		return c, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

// OpenLog opens the log of a worker of this machine, to append to it.
func OpenLog(out, worker string) (*os.File, error) {
	if err := os.MkdirAll(Logs(out), 0o777); err != nil {
		return nil, err
	}
	path := filepath.Join(Logs(out), worker+".log")
	// The log may be a link to that of another run, from which this folder was copied. Unshare then makes a private copy of it.
	if err := disk.Unshare(path); err != nil {
		return nil, err
	}
	return os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o666)
}

// coordinatorEntry matches the names of the files and folders that a coordinator keeps in its folder: its Raft log, its
// snapshots, and damaged state that it has set aside.
var coordinatorEntry = regexp.MustCompile(`^(raft\.db|snapshots|damaged-[0-9T.]+)$`)

// DropCoordinatorLog deletes what a coordinator has stored in its subfolder of an output folder. Any other files there stay.
func DropCoordinatorLog(out string) error {
	entries, _ := os.ReadDir(Coordinator(out)) // a folder that cannot be read has nothing to delete
	for _, e := range entries {
		if !coordinatorEntry.MatchString(e.Name()) {
			continue
		}
		if err := os.RemoveAll(filepath.Join(Coordinator(out), e.Name())); err != nil {
			return err
		}
	}
	return nil
}
