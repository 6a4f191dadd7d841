package rundir

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// Cluster is where the coordinator of a run on this machine answers. It lies in the output folder while the run is active.
type Cluster struct {
	NATS  string `json:"nats"`
	Group string `json:"group"`
}

// Publish lets ReadCluster find c until withdraw is called. Only the user may read it: the URL can hold a token.
func (c Cluster) Publish(out string) (withdraw func() error, err error) {
	path := filepath.Join(out, clusterName)
	if err := disk.WritePrivate(path, func(f *os.File) error { return json.NewEncoder(f).Encode(c) }); err != nil {
		return nil, fmt.Errorf("output folder: %w", err)
	}
	return func() error { return os.Remove(path) }, nil
}

// ReadCluster finds the cluster of an active run.
func ReadCluster(out string) (c Cluster, err error) {
	if bucket.Is(out) {
		return c, fmt.Errorf("%s is in an object store, which does not say where a run is active; give the NATS server with --nats", out)
	}
	path := filepath.Join(out, clusterName)
	b, err := os.ReadFile(path)
	if err != nil {
		return c, fmt.Errorf("no run is active in %s%s", out, leftIn(out))
	}
	if err := json.Unmarshal(b, &c); err != nil {
		return c, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

// OpenLog opens the log of a worker of this machine, to append to it.
func OpenLog(out, worker string) (*os.File, error) {
	if err := os.MkdirAll(filepath.Join(out, logsName), 0o755); err != nil {
		return nil, err
	}
	return os.OpenFile(filepath.Join(out, logsName, worker+".log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
}
