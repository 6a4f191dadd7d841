package mixpool

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/metrixml/metrix/metrix"
)

// Term is a further term of a sum of losses.
type Term struct {
	Form      metrix.Form
	BatchOnly bool // it ignores the memory
}

// TooManyTerms is the reason for the host if a loss has a program, and no room for it.
const TooManyTerms = "a shard of the loss compares too many embeddings for a GPU; more shards, or a smaller batch or memory.size, keep it there"

// HasProgram reports whether accelerators can compute a loss. They take any sum over pairs, and know listwise losses by their names.
// A program may have registered another loss under the name of a later one.
func HasProgram(f metrix.Form) bool {
	if _, isSum := f.PairLoss(); isSum {
		return true
	}
	listwise := []string{"nt_xent", "nt_xent_hyperbolic", "cosface", "arcface", "subcenter_arcface", "supcon", "smooth_ap", "recall_at_k", "triplet"}
	known := slices.Contains(listwise, f.Name) || f.BuiltIn() && f.Name == "sup_ap"
	return f.Constants != nil && known && f.Constants["swap"] == 0
}

// MinesFirst reports whether the program of a loss chooses the hardest triplets without forming all.
func MinesFirst(f metrix.Form) bool {
	return f.Name == "triplet" && f.Constants["hard"] != 0
}

// WhyNoProgram names what keeps a sum of losses on the host for any batch, or is empty.
func WhyNoProgram(semi bool, terms ...metrix.Form) string {
	if semi {
		return "the loss is semi-supervised"
	}
	for _, f := range terms {
		switch {
		case HasProgram(f):
		case f.BuiltIn() && f.Constants["swap"] != 0:
			return fmt.Sprintf("the loss %s with swap is not implemented for GPUs", f.Name)
		default:
			return fmt.Sprintf("the loss %s is not implemented for GPUs", f.Name)
		}
	}
	return ""
}

func (s Setup) whyLossOnHost() string {
	terms := []metrix.Form{s.Loss}
	for _, t := range s.Further {
		terms = append(terms, t.Form)
	}
	return WhyNoProgram(s.Semi, terms...)
}

// LossOnHost says why the host computes the loss of a run on accelerators once its memory is full, or is empty. It takes the classes of
// the memory for equally large, so a run with very unequal ones may still fall back. The engine then says so.
func (s Setup) LossOnHost() string {
	if reason := s.whyLossOnHost(); reason != "" {
		return reason
	}
	first := s.cleanTerms(s.Loss, s.memoryOfFirst())
	if s.mixesAt(metrix.LevelEmbed) {
		first = s.largestTerms()
	}
	if !first.Fit(s.LossShards) || !s.furtherFit(s.LossShards) {
		return TooManyTerms
	}
	return ""
}

// memoryOfFirst is the number of rows of the memory that the first term compares with.
func (s Setup) memoryOfFirst() int {
	if s.Loss.Candidates == metrix.Proxy {
		return 0
	}
	return s.Memory
}

// furtherFit reports whether a Device has room for each further term if the loss has so many shards.
func (s Setup) furtherFit(shards int) bool {
	return !slices.ContainsFunc(s.Further, func(t Term) bool {
		memory := s.Memory
		if t.BatchOnly {
			memory = 0
		}
		return !s.cleanTerms(t.Form, memory).Fit(shards)
	})
}

// cleanTerms are those of a loss without mixup, with so many rows of the memory.
func (s Setup) cleanTerms(f metrix.Form, memory int) Terms {
	t := Terms{Anchors: s.Rows, Candidates: s.Rows, Memory: PaddedMemory(memory)}
	switch {
	case f.Anchors == metrix.Proxy:
		t.Anchors = s.Proxies
	case f.Candidates == metrix.Proxy:
		t.Candidates = s.Proxies
	case f.Listwise == nil || f.Listwise.Soft || MinesFirst(f): // it lists no positives
	case memory == 0:
		t.Firsts = s.ClassRows
	case s.Classes == 0:
		t.Firsts = PaddedFirsts(s.ClassRows)
	default:
		t.Firsts = PaddedFirsts(s.ClassRows + memory/s.Classes)
	}
	return t
}

// PaddedFirsts rounds the rows of the largest class up, if some are of the memory, so that few programs are needed.
func PaddedFirsts(rows int) int { return 1 << bits.Len(uint(rows)) }
