package weights

import (
	"errors"
	"fmt"

	"github.com/metrixml/metrix/model"
)

var errNoNetwork = errors.New("the network is nil; make one with model.Build")

// checkBlocks refuses blocks that cannot hold the parameters and the running statistics of a network.
func checkBlocks(n *model.Network, params, buffers []float32) error {
	switch {
	case n == nil:
		return errNoNetwork
	case len(params) < n.NumParams() || len(buffers) < n.NumBuffers():
		return fmt.Errorf("the blocks have %d parameters and %d running statistics, but %s has %d and %d", len(params), len(buffers), n.Name, n.NumParams(), n.NumBuffers())
	}
	return nil
}
