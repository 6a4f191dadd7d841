package host

import (
	"errors"
	"fmt"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// checkOpen refuses the arguments of Open with which a replica would panic.
func checkOpen(c engine.Config, open func(*model.Network, *Memory, int) (Net, error)) error {
	if err := c.Check(); err != nil {
		return err
	}
	switch {
	case open == nil:
		return errors.New("engine: the function that opens a network is nil")
	case c.Training == nil:
		return nil
	}
	return c.Blocks.CheckStep(c.Training)
}

// checkPart refuses the arguments with which Reduce would panic.
func checkPart(b *engine.Blocks, t *engine.Training, part engine.Part, shardSums []int64, lastShard []float32) error {
	if err := b.CheckStep(t); err != nil {
		return err
	}
	switch {
	case part.Lo < 0 || part.Lo > part.Hi || part.Hi > len(b.Sums):
		return fmt.Errorf("engine: the part [%d, %d) is not within the %d sums", part.Lo, part.Hi, len(b.Sums))
	case shardSums != nil && len(shardSums) < part.Len(), lastShard != nil && len(lastShard) < part.Len():
		return fmt.Errorf("engine: %d sums of shards and %d summands are too few for a part of %d", len(shardSums), len(lastShard), part.Len())
	}
	return nil
}
