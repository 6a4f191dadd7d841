package lower

import (
	"errors"
	"fmt"

	"github.com/metrixml/metrix/model"
)

// largestWindow is the largest side of a pooling window, so that an index within the window fits into a byte.
const largestWindow = 15

// Check refuses a network with layers that the engines built on this package cannot compute.
func Check(m *model.Network) error {
	if m == nil {
		return errors.New("the network is nil; make one with model.Build")
	}
	return errors.Join(check(m.Backbone), check(m.Head))
}

func check(layers []model.Layer) error {
	for _, l := range layers {
		switch l := l.(type) {
		case *model.Residual:
			if err := errors.Join(check(l.Main), check(l.Shortcut)); err != nil {
				return err
			}
		case *model.MaxPool:
			if l.Kernel > largestWindow {
				return fmt.Errorf("layer %s: this engine pools over windows of up to %d pixels a side, not %d", l.Name, largestWindow, l.Kernel)
			}
		case *model.External:
			return fmt.Errorf("layer %s is external: only the engine gorgonia computes it", l.Name)
		}
	}
	return nil
}
