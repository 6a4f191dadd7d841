package model

import (
	"slices"

	"github.com/metrixml/metrix/internal/message/errprefix"
)

// checkRanges refuses names that would silently give the default, and numbers from which no layers can be made. The defaults of s
// must have been filled in.
func (s Spec) checkRanges(a Architecture) error {
	switch {
	case !slices.Contains([]string{a.Norm, "group", "batch", "layer"}, s.Norm):
		return errprefix.Model.Errorf("the norm %q is unknown: use group, batch or layer", s.Norm)
	case !slices.Contains([]string{"", "class", "mean", "both", "gem", "max"}, s.Pool):
		return errprefix.Model.Errorf("the pooling %q is unknown: use class, mean, both, gem or max", s.Pool)
	case s.Width < 0 || s.Registers < 0 || s.LoRA < 0:
		return errprefix.Model.Errorf("the width is %d, the registers are %d and the rank of LoRA is %d: none can be negative", s.Width, s.Registers, s.LoRA)
	case !(s.DropPath >= 0 && s.DropPath < 1):
		return errprefix.Model.Errorf("the drop path is %v: it must be at least 0 and below 1", s.DropPath)
	}
	return nil
}
