package mixpool

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/metrixml/metrix/metrix"
)

// This file decides whether the loss of a run is computed on its accelerators or on the host. A Setup describes the run. Its loss may
// be a sum, whose first term is Setup.Loss, and whose other terms are Setup.Further. The type Terms is no list of such terms: it has
// the sizes of one loss's comparisons. The memory is the cross-batch memory, and s.LossShards is the number of ranges of anchors in
// which the loss is evaluated.

// Term is a term of a sum of losses, other than the first.
type Term struct {
	Form      metrix.Form
	BatchOnly bool // the term ignores the cross-batch memory
}

// TooManyTerms is the reason why the host computes a loss that has a program, but does not fit a GPU.
const TooManyTerms = "a shard of the loss compares too many embeddings for a GPU; more shards, or a smaller batch or memory.size, keep it there"

// HasProgram reports whether accelerators can compute a loss. They compute any sum over pairs, and know listwise losses by name.
// A program is here the loss as the engine compiles it for a device. There is none for the triplet loss with swap, which also
// needs the distances between positives and negatives. sup_ap counts only if it is the built-in loss, since a Go program that uses
// metrix may have registered another loss under that newer name.
func HasProgram(f metrix.Form) bool {
	if _, isSumOverPairs := f.PairLoss(); isSumOverPairs {
		return true
	}
	listwise := []string{"nt_xent", "nt_xent_hyperbolic", "cosface", "arcface", "subcenter_arcface", "supcon", "smooth_ap", "recall_at_k", "triplet"}
	known := slices.Contains(listwise, f.Name) || f.BuiltIn() && f.Name == "sup_ap"
	// A program takes the numbers of its formula from Constants, so it cannot compute a form that has none.
	return f.Constants != nil && known && f.Constants["swap"] == 0
}

// MinesFirst reports whether the program of a loss first chooses the hardest triplets, and so need not form them all.
func MinesFirst(f metrix.Form) bool {
	return f.Name == "triplet" && f.Constants["hard"] != 0
}

// WhyNoProgram returns the reason why a sum of losses stays on the host for any batch, or "" if there is none. semi says that the
// batch has unlabelled rows.
func WhyNoProgram(semi bool, terms ...metrix.Form) string {
	if semi {
		return "the loss is semi-supervised"
	}
	for _, f := range terms {
		if HasProgram(f) {
			continue
		}
		if f.BuiltIn() && f.Constants["swap"] != 0 {
			return fmt.Sprintf("the loss %s with swap is not implemented for GPUs", f.Name)
		}
		return fmt.Sprintf("the loss %s is not implemented for GPUs", f.Name)
	}
	return ""
}

// whyLossOnHost is WhyNoProgram for all terms of the run's loss. Unlike LossOnHost, it ignores whether the loss fits a device.
func (s Setup) whyLossOnHost() string {
	terms := []metrix.Form{s.Loss}
	for _, t := range s.Further {
		terms = append(terms, t.Form)
	}
	return WhyNoProgram(s.Semi, terms...)
}

// LossOnHost returns why the host computes the loss of a run on accelerators once the cross-batch memory is full, or "" if it does not.
// It assumes that the classes in the memory are equally large, so a run with very unequal classes may still fall back to the host.
// The engine then says so.
func (s Setup) LossOnHost() string {
	if reason := s.whyLossOnHost(); reason != "" {
		return reason
	}
	// first has the sizes of the first term, which with embedding mixup include the mixes. Fit says whether a device has room for
	// one shard of them.
	first := s.cleanTerms(s.Loss, s.memoryOfFirst())
	if s.mixesAt(metrix.LevelEmbed) {
		first = s.largestTerms()
	}
	if !first.Fit(s.LossShards) || !s.furtherFit(s.LossShards) {
		return TooManyTerms
	}
	return ""
}

// memoryOfFirst is the number of rows of the memory that the first term compares with. A loss whose candidates are proxies uses none.
func (s Setup) memoryOfFirst() int {
	if s.Loss.Candidates == metrix.Proxy {
		return 0
	}
	return s.Memory
}

// furtherFit reports whether a Device has room for each further term, given the number of shards of the loss.
func (s Setup) furtherFit(shards int) bool {
	return !slices.ContainsFunc(s.Further, func(t Term) bool {
		memoryRows := s.Memory
		if t.BatchOnly {
			memoryRows = 0
		}
		return !s.cleanTerms(t.Form, memoryRows).Fit(shards)
	})
}

// cleanTerms returns the Terms of a loss without mixup. memoryRows is the size of the cross-batch memory. For a listwise loss,
// Terms.Firsts is the number of positives that its program lists for each anchor: the rows of a class, with those in the memory.
func (s Setup) cleanTerms(f metrix.Form, memoryRows int) Terms {
	// PaddedMemory rounds up to a power of two, as the programs do. Proxies take the place of the rows at one end, if at all.
	t := Terms{Anchors: s.Rows, Candidates: s.Rows, Memory: PaddedMemory(memoryRows)}
	switch {
	case f.Anchors == metrix.Proxy:
		t.Anchors = s.Proxies
	case f.Candidates == metrix.Proxy:
		t.Candidates = s.Proxies
	// Soft marks the listwise losses that can be mixed. Only the programs of the other listwise losses list positives.
	case f.Listwise != nil && !f.Listwise.Soft && !MinesFirst(f):
		t.Firsts = s.listedPositives(memoryRows)
	}
	return t
}

// listedPositives estimates the rows of a class, in the batch and among the given number of rows in the cross-batch memory.
// s.ClassRows is the rows of each class in the batch, and s.Classes the number of training classes.
func (s Setup) listedPositives(memoryRows int) int {
	if memoryRows == 0 {
		return s.ClassRows
	}
	if s.Classes == 0 { // The number of classes is unknown, so a class's rows in the memory cannot be estimated.
		return PaddedFirsts(s.ClassRows)
	}
	return PaddedFirsts(s.ClassRows + memoryRows/s.Classes)
}

// PaddedFirsts returns the next power of two above rows, the size of the largest class, so that few programs are needed. It is used if
// some rows of the class come from the cross-batch memory.
func PaddedFirsts(rows int) int { return 1 << bits.Len(uint(rows)) }
