package rundir

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"path/filepath"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/retrieval"
	"github.com/metrixml/metrix/run"
)

// The files with per-query scores: of the last evaluation, and of the best and the initial model on the test images.
const (
	EvaluatedQueries = "queries.json"
	TestedQueries    = "test_queries.json"
	InitialQueries   = "initial_queries.json"
)

// NewQueries returns the per-query scores of a split, for the queries whose results are valid.
func NewQueries(step run.Step, split *dataset.Split, rows retrieval.Rows, results []retrieval.Result) *scoring.Queries {
	q := &scoring.Queries{Format: queriesFormat, Step: step, Digest: SearchDigest(split)}
	for i, r := range results {
		if !r.Valid {
			continue
		}
		// FirstHit is the rank of the first match, so hit.Value is the query's Recall@1. Observe adds its group of related images.
		hit := scoring.Observe(rows, i).Is(r.FirstHit == 1)
		className := split.Classes[split.Images[i].Class]
		q.Class = append(q.Class, int32(crc32.ChecksumIEEE([]byte(className))))
		q.Group = append(q.Group, hit.Group)
		q.Hit = append(q.Hit, float32(hit.Value))
		q.AP = append(q.AP, r.AP)
	}
	return q
}

// SearchDigest identifies the queries and the gallery of a split.
func SearchDigest(split *dataset.Split) string {
	index := dataset.Set{Train: new(dataset.Split), Test: split}
	return index.Digest() + split.ClassDigest()
}

// QueriesFile returns one of the files with per-query scores.
func QueriesFile(name string, q *scoring.Queries) (File, error) {
	text, err := json.Marshal(q)
	return File{name, text}, err
}

// ReadQueries reads a file with per-query scores, which must be of the given step.
func ReadQueries(out, name string, step run.Step) (*scoring.Queries, error) {
	q, path := new(scoring.Queries), filepath.Join(out, name)
	if err := readObject(path, "per-query scores", queriesFormat, q); err != nil {
		return nil, err
	}
	if n := len(q.Class); q.Step != step || n == 0 || len(q.Group) != n || len(q.Hit) != n || len(q.AP) != n {
		return nil, fmt.Errorf("%s does not have the scores of step %d", path, step)
	}
	return q, nil
}

// FindQueries returns the per-query scores of an evaluation, or nil if no file has them, as in runs of earlier releases.
func FindQueries(out string, e *scoring.Evaluation) *scoring.Queries {
	if e == nil {
		return nil
	}
	for _, name := range []string{TestedQueries, InitialQueries, EvaluatedQueries} {
		q, err := ReadQueries(out, name, e.Step)
		if err == nil && q.AreOf(e) {
			return q
		}
	}
	return nil
}
