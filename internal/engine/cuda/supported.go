package cuda

import (
	"slices"

	"github.com/metrixml/metrix/model"
)

// Computes reports whether the engine has all layers of a network: those of ResNets, but not those of vision transformers
// or of poolings and heads made of the same.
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
