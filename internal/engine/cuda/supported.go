package cuda

import (
	"slices"

	"github.com/metrixml/metrix/model"
)

// Computes reports whether the engine implements all layers of a network. It has the layers of ResNets, but not the layers of
// vision transformers, nor poolings and heads that are made of such layers.
func Computes(n *model.Network) bool {
	return !slices.ContainsFunc(slices.Concat(n.Backbone, n.Head), isUnknown)
}

func isUnknown(l model.Layer) bool {
	switch l := l.(type) {
	case *model.Conv, *model.Linear, *model.BatchNorm, *model.GroupNorm, *model.ReLU, *model.MaxPool, *model.AvgMaxPool, *model.L2Norm:
		return false
	case *model.Residual:
		return l.Drop > 0 || slices.ContainsFunc(slices.Concat(l.Main, l.Shortcut), isUnknown)
	}
	return true
}
