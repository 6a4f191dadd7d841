package worker

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/run"
)

// faulty is an engine whose memory loses a bit of a weight at the 8th update.
type faulty struct{ engine.Engine }

func (e faulty) Open(c engine.Config) (engine.Replica, error) {
	r, err := e.Engine.Open(c)
	return &faultyReplica{Replica: r, blocks: c.Blocks}, err
}

type faultyReplica struct {
	engine.Replica
	blocks  *engine.Blocks
	updates int
}

func (r *faultyReplica) Update(lr float64, headOnly bool) error {
	err := r.Replica.Update(lr, headOnly)
	if r.updates++; r.updates == 8 {
		w := &r.blocks.Weights[3]
		*w = math.Float32frombits(math.Float32bits(*w) ^ 1<<20)
	}
	return err
}

// The states of the workers are compared before the checkpoint of step 10. All return to the checkpoint of step 5, and the result is
// bitwise identical to a run without the fault. Of three workers the faulty one is named; of two it is not known.
func TestAFlippedBitIsFoundAndUndone(t *testing.T) {
	t.Parallel()
	r := parse(t, "train.checkpoint_every_steps=5")
	for _, workers := range []int{2, 3} {
		t.Run(fmt.Sprint(workers), func(t *testing.T) {
			c, out := newCluster(t, 1, patient), t.TempDir()
			c.create("run", r, workers)
			var all []<-chan outcome
			for i := range workers {
				cfg := c.config("run", fmt.Sprint("w", i), r, out)
				if i == 1 {
					cfg.Engine = faulty{cfg.Engine}
				}
				if i == 0 && workers == 3 {
					cfg.OnStep = func(s run.Step, _ scoring.Loss) {
						if s == 12 { // the step after which w1 knows
							waitFor(t, c, func(s api.RunStatus) bool {
								return slices.ContainsFunc(s.Members, func(m api.MemberStatus) bool {
									return m.Worker == "w1" && strings.Contains(m.Progress.Fault, "its weights were not those of the other workers")
								})
							})
						}
					}
				}
				all = append(all, start(context.Background(), cfg))
			}
			for _, done := range all {
				require.NoError(t, (<-done).err)
			}
			requireUndisturbed(t, r, out)
		})
	}
}
