package trained

import (
	"context"

	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// BeforeRefit returns the model that the checkpoint's run has tested, with the precision of n, and the record of the images
// that this model was fitted on. Both are nil if the run has had no refit.
func (n *Network) BeforeRefit(ctx context.Context, record *split.Record) (*Network, *split.Record, error) {
	if record == nil || n.Published {
		return nil, nil, nil
	}
	// A head search refits within its run, so the tested model is this checkpoint with an earlier head. A run that has kept its parent's
	// refit has the tested model in its checkpoint too. Any other refit is a run of its own, whose model has another address.
	if record.Heads || record.HasModelBeforeRefit {
		tested, testedRecord := *n, *record
		tested.head = split.ModelBeforeRefit
		testedRecord.Seen = record.SeenWith(tested.head)
		if len(testedRecord.Seen) == len(record.Seen) { // The final head has seen no further images, so there was no refit.
			return nil, nil, nil
		}
		return &tested, &testedRecord, nil
	}
	name, err := rundir.BeforeRefit(n.Address())
	if err != nil || name == n.Address() {
		return nil, nil, err
	}
	tested, err := Open(ctx, name, nil)
	if err != nil {
		return nil, nil, err
	}
	tested.Recipe.Engine = n.Recipe.Engine
	record, err = tested.ReadRecord()
	return tested, record, err
}
