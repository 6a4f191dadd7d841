package coordinator

import (
	"encoding/json"
	"fmt"
)

// snapshotFormat is raised when an older program could not read the snapshot.
const snapshotFormat = 1

// snapshot is the state as it is stored.
type snapshot struct {
	Format int       `json:"format"`
	Count  uint64    `json:"count"`
	Runs   []*record `json:"runs"`
	Seen   []answer  `json:"seen"`
}

// Snapshot writes the whole state. Equal states give equal bytes.
func (s *State) Snapshot() ([]byte, error) {
	b, err := json.Marshal(snapshot{Format: snapshotFormat, Count: s.count, Runs: s.runs, Seen: s.answers.order})
	if err != nil {
		return nil, fmt.Errorf("coordinator: write snapshot: %w", err)
	}
	return b, nil
}

// Restore replaces the state by what Snapshot wrote; on an error the state is unchanged.
func (s *State) Restore(b []byte) error {
	var snap snapshot
	if err := json.Unmarshal(b, &snap); err != nil {
		return fmt.Errorf("coordinator: read snapshot: %w", err)
	}
	if snap.Format != snapshotFormat {
		return fmt.Errorf("coordinator: read snapshot: it has format %d, this program reads %d: use the program that wrote it, or a newer one",
			snap.Format, snapshotFormat)
	}
	*s = State{count: snap.Count, runs: snap.Runs}
	for _, a := range snap.Seen {
		s.answers.remember(a.ID, a.Err)
	}
	return nil
}
