package rundir

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"math"
	"path/filepath"
	"slices"

	"gonum.org/v1/gonum/stat"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/retrieval"
	"github.com/metrixml/metrix/run"
)

// The files with per-query scores: of the last evaluation, and of the best model on the test images.
const (
	EvaluatedQueries = "queries.json"
	TestedQueries    = "test_queries.json"
)

// Queries are the scores of each query of an evaluation. Two runs are compared on them pairwise.
type Queries struct {
	Format int       `json:"format"`
	Step   run.Step  `json:"step"`
	Digest string    `json:"digest"` // of the queries and the gallery
	Class  []int32   `json:"class"`  // a checksum of its name, which is the same in every split
	Group  []int64   `json:"group"`
	Hit    []float32 `json:"recall_at_1"`
	AP     []float32 `json:"map_at_r"`
}

// NewQueries keeps the valid results of the queries of a split.
func NewQueries(step run.Step, split *dataset.Split, rows retrieval.Rows, results []retrieval.Result) *Queries {
	index := dataset.Set{Train: new(dataset.Split), Test: split}
	q := &Queries{Format: queriesFormat, Step: step, Digest: index.Digest() + split.ClassDigest()}
	for i, r := range results {
		if o := Observe(rows, i).Is(r.FirstHit == 1); r.Valid {
			q.Class = append(q.Class, int32(crc32.ChecksumIEEE([]byte(split.Classes[split.Images[i].Class]))))
			q.Group, q.Hit, q.AP = append(q.Group, o.Group), append(q.Hit, float32(o.Value)), append(q.AP, r.AP)
		}
	}
	return q
}

// WriteQueries writes one of the files with per-query scores.
func (w *Writer) WriteQueries(name string, q *Queries) error {
	text, err := json.Marshal(q)
	if err != nil {
		return err
	}
	return writeObject(filepath.Join(w.out, name), "per-query scores", text)
}

// ReadQueries reads one, which must be of the given step.
func ReadQueries(out, name string, step run.Step) (*Queries, error) {
	q, path := new(Queries), filepath.Join(out, name)
	if err := readObject(path, "per-query scores", queriesFormat, q); err != nil {
		return nil, err
	}
	if n := len(q.Class); q.Step != step || n == 0 || len(q.Group) != n || len(q.Hit) != n || len(q.AP) != n {
		return nil, fmt.Errorf("%s does not have the scores of step %d", path, step)
	}
	return q, nil
}

// Difference is by how much some runs lead others, with standard errors.
type Difference struct {
	RecallAt1   float64 `json:"recall_at_1"`
	RecallError float64 `json:"recall_at_1_standard_error"`
	MAPAtR      float64 `json:"map_at_r"`
	MAPAtRError float64 `json:"map_at_r_standard_error"`
	Pairs       int     `json:"pairs_of_runs"`
}

// Paired subtracts, query by query, the first run of each pair from the second. It returns nil unless there are pairs, and the two runs of
// each were scored on the same queries. The standard error is clustered as that of a score; with several pairs it is at least the one
// between them.
func Paired(pairs [][2]*Queries) *Difference {
	if len(pairs) == 0 || slices.ContainsFunc(pairs, func(p [2]*Queries) bool {
		return p[0].Digest != p[1].Digest || !slices.Equal(p[0].Class, p[1].Class) || !slices.Equal(p[0].Group, p[1].Group)
	}) {
		return nil
	}
	of := func(score func(*Queries) []float32) (mean, se float64) {
		var all []Observation
		means := make([]float64, len(pairs))
		for k, p := range pairs {
			for i, class := range p[0].Class {
				d := float64(score(p[1])[i]) - float64(score(p[0])[i])
				all, means[k] = append(all, Observation{class, p[0].Group[i], d}), means[k]+d/float64(len(p[0].Class))
			}
		}
		if se = standardError(all); len(pairs) > 1 {
			se = max(se, stat.StdDev(means, nil)/math.Sqrt(float64(len(pairs))))
		}
		return stat.Mean(means, nil), se
	}
	d := &Difference{Pairs: len(pairs)}
	d.RecallAt1, d.RecallError = of(func(q *Queries) []float32 { return q.Hit })
	d.MAPAtR, d.MAPAtRError = of(func(q *Queries) []float32 { return q.AP })
	return d
}
