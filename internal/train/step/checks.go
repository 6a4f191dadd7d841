package step

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/metrixml/metrix/metrix"
)

// check refuses a Config with which steps would panic, give NaN, or train in another way than it says. The loss and the
// optimizer are checked when they are made.
func (c *Config) check() error {
	switch {
	case c.Network == nil || c.Engine == nil:
		return errors.New("step: Config needs a Network and an Engine")
	case c.Threads < 0:
		return fmt.Errorf("step: Config.Threads is %d; set it to at least 1", c.Threads)
	case c.Rows < 1 || c.Shards < 1 || c.Rows%c.Shards != 0:
		return fmt.Errorf("step: a batch of %d rows cannot be cut into %d equal shards; make Rows a multiple of Shards", c.Rows, c.Shards)
	case c.Loss.UsesProxies() && c.Classes < 1:
		return fmt.Errorf("step: the loss %s has proxies, and Config.Classes is %d; set it to the number of training classes", c.Loss.Name, c.Classes)
	case c.Memory.Size < 0:
		return fmt.Errorf("step: the memory has %d rows; 0 turns it off", c.Memory.Size)
	case c.Memory.Size > 0 && c.Loss.GroupClasses > 0:
		return fmt.Errorf("step: the loss %s groups the negatives of the batch, and cannot compare with a memory; set Loss.GroupClasses or Memory.Size to 0", c.Loss.Name)
	case !slices.Contains([]string{"", "constant", "step", "multistep", "cosine"}, c.Schedule.Name):
		return fmt.Errorf("step: the schedule %q is unknown; use constant, step, multistep or cosine", c.Schedule.Name)
	}
	if err := c.checkNumbers(); err != nil {
		return err
	}
	// Mixup is checked once, if it has a weight at any level.
	for _, level := range []string{metrix.LevelInput, metrix.LevelFeature, metrix.LevelEmbed} {
		if c.Mix.At(level).Weight != 0 {
			return metrix.CheckMix(c.Loss, c.Mix.MixConfig, c.Rows) // no class has more than c.Rows images
		}
	}
	return nil
}

// checkNumbers refuses the first setting that is NaN or infinite. Only the two limits of clipping may be +Inf.
func (c *Config) checkNumbers() error {
	type number struct {
		name  string
		value float64
	}
	numbers := []number{
		{"LossWeight", c.LossWeight}, {"ProxyStd", c.ProxyStd}, {"Decay", c.Decay}, {"Average", c.Average},
		{"Schedule.Base", c.Schedule.Base}, {"Schedule.Factor", c.Schedule.Factor}, {"Schedule.MinLR", c.Schedule.MinLR},
		// min makes +Inf finite, and keeps NaN and -Inf.
		{"ClipValue", min(c.ClipValue, 1)}, {"ClipNorm", min(c.ClipNorm, 1)},
	}
	for _, term := range c.Terms {
		numbers = append(numbers, number{"Terms.Weight", term.Weight})
	}
	if c.Semi != nil {
		numbers = append(numbers, number{"Semi.Weight", c.Semi.Weight})
	}
	for _, n := range numbers {
		if math.IsNaN(n.value) || math.IsInf(n.value, 0) {
			return fmt.Errorf("step: Config.%s is %v; it must be finite", n.name, n.value)
		}
	}
	return nil
}

// checkStep refuses a place and a batch that do not belong to the trainer.
func (c *Config) checkStep(place *Place, b *Batch) error {
	switch {
	case place == nil || place.Ring == nil || b == nil || b.Images == nil:
		return errors.New("step: a step needs a place with a ring, and a batch with its function Images")
	case len(b.Labels) != c.Rows:
		return fmt.Errorf("step: the batch has %d labels; it needs one for each of the %d rows of the global batch", len(b.Labels), c.Rows)
	}
	rows := 0
	for _, n := range place.rowsOf {
		rows += n
	}
	if rows != c.Rows {
		return fmt.Errorf("step: the members have %d rows, but the global batch has %d; give NewPlace the shards of all members, and the rows of one", rows, c.Rows)
	}
	return nil
}
