package xla

import (
	"slices"
	"strconv"
	"strings"
	"unique"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// A stage is the backbone or the head. Its forward pass is written first, and gives the sections. Each section's backward pass is then
// written into a function of its own, a legDraft, which becomes a leg. Legs are numbered as they run, so the first has the last layers.
// A function that uses a tensor of an earlier one imports it: the tensor becomes a further result there, and a further argument here.

// leg is one program of the backward pass through a stage. The backward pass through a backbone is cut into several legs, so that
// gradients can leave the device while it computes the next ones. The cuts change the rounding, so they depend only on the network.
type leg struct {
	program
	// part is the range of parameters whose gradients the leg returns, as one vector. It may be empty. After that vector, the leg of
	// a head returns the gradient with respect to its input.
	part     engine.Part
	imports  []string // names of the values of earlier programs that the leg reads
	exports  []string // names of the values that the leg returns for later legs, after its own results
	lastUses []string // the imports that no later leg reads, which can then be freed
}

// minLegGradients is the least number of gradients of a leg, except for the last leg. It is as many as workers sum at a time.
const minLegGradients = 2 << 20

// maxLastLegGradients bounds the gradients of the last leg, which has the first layers. It is small because its gradients alone are summed
// while nothing else is computed.
const maxLastLegGradients = 1 << 19

// section is a range of consecutive layers, with their parameters and their backward pass.
type section struct {
	part      engine.Part // the range [Lo, Hi) of the layers' parameters in the flat vector of weights
	backward  backwardFunc
	allFrozen bool // nothing is trained from the input to the end of the section
}

// forwardSections writes the forward pass through the layers of a stage. It also cuts the layers into the sections of the backward pass,
// and returns the stage's output and the sections, the last one first.
func (l *lowering) forwardSections(stage model.Stage, x tensor) (tensor, []section, error) {
	lo, hi := l.network.StageRange(stage) // the range of the stage's parameters
	// paramsEnd grows with each parameter that a layer reads, and so gives each layer its range.
	l.paramsEnd = lo
	var singleLayers []section
	for _, layer := range l.network.Layers(stage) {
		paramsStart := l.paramsEnd
		// l.layers writes the layer, and clears l.allFrozen if it has a trained parameter.
		y, backward, err := l.layers([]model.Layer{layer}, x)
		if err != nil {
			return x, nil, err
		}
		singleLayers = append(singleLayers, section{engine.Part{Lo: paramsStart, Hi: l.paramsEnd}, backward, l.allFrozen})
		x = y
	}
	// The layers are merged from the last on, beginning with an empty section. The head is never cut.
	empty := section{part: engine.Part{Lo: hi, Hi: hi}, backward: func(dy tensor) tensor { return dy }, allFrozen: l.allFrozen}
	sections := []section{empty}
	for _, layer := range slices.Backward(singleLayers) {
		current := &sections[len(sections)-1]
		// The backbone's parameters begin at offset 0, so part.Hi counts those of a layer and of all before it. The last leg
		// begins with the latest layer for which they are few enough.
		beginsLastLeg := layer.part.Hi <= maxLastLegGradients && current.part.Hi > maxLastLegGradients
		currentIsFull := current.part.Len() >= minLegGradients
		if stage == model.Backbone && (beginsLastLeg || currentIsFull) {
			sections = append(sections, layer)
		} else {
			current.prepend(layer)
		}
	}
	return x, sections, nil
}

// prepend extends a section by the layers just before it.
func (s *section) prepend(earlier section) {
	laterBackward := s.backward
	s.part.Lo = earlier.part.Lo
	s.backward = func(dy tensor) tensor {
		dy = laterBackward(dy)
		if !dy.exists() { // nothing before the later layers is trained
			return dy
		}
		return earlier.backward(dy)
	}
}

// legDraft is a leg whose program is not finished, because later legs may still ask for its values. The embedded function has the
// text so far, and collects the imports and exports.
type legDraft struct {
	*function
	part    engine.Part
	results []tensor // the leg's own results, which the exports follow
}

// backwardLegs writes the legs of the backward pass, from the gradient with respect to y down to the first trained layer.
// y is the stage's output, and sections come from forwardSections.
func (l *lowering) backwardLegs(stage model.Stage, y tensor, sections []section) []leg {
	var drafts []legDraft
	var dy tensor
	for i, section := range sections {
		if section.allFrozen {
			break
		}
		l.beginFunction() // All that follows goes into a new l.function, and l.input declares its next argument.
		// The leg reads its own parameters by an offset that is an argument, so that equal blocks get the same text (lowering.weight).
		// The argument is one integer, which reshape turns into a scalar.
		l.legPart, l.legOffset = section.part, l.reshape(l.input("i32", 1))
		// The first leg takes the caller's gradient, which is a flat vector of floats with the channels first. y has them last, so
		// the vector is shaped as [rows][channels][height][width], and then transposed. Later legs import dy.
		if i == 0 {
			dy = l.convert(y.dtype, l.channelsLast(l.reshape(l.input("f32", y.size()), y.dims[0], y.dims[3], y.dims[1], y.dims[2])))
		}
		// The backward pass enters the gradient of each trained parameter in l.gradients.
		clear(l.gradients)
		dy = section.backward(dy)
		// Frozen parameters within the section get zeros, so that the leg's gradients form one contiguous vector.
		inSection := func(p model.Param) bool { return p.Offset >= section.part.Lo && p.Offset < section.part.Hi }
		l.zeroFrozen(l.network.Params, l.gradients, inSection)
		draft := legDraft{function: l.function, part: section.part}
		if section.part.Len() > 0 {
			gradients, _ := l.concatViews(l.network.Params, l.gradients) // joins them in the order of the parameters
			draft.results = append(draft.results, gradients)
		}
		// The head also returns the gradient with respect to its input, as a flat vector of floats with the channels first.
		if stage == model.Head {
			draft.results = append(draft.results, l.flatFloats(l.channelsFirst(dy)))
		}
		drafts = append(drafts, draft)
	}
	return finishLegs(drafts)
}

// finishLegs turns the drafts of a backward pass into programs. It needs all of them, because only then are the exports known.
func finishLegs(drafts []legDraft) []leg {
	legs := make([]leg, len(drafts))
	for i, d := range drafts {
		p := d.program(append(d.results, d.exports...)...)
		// The text is interned, so that equal texts are cheap to compare.
		p.text = unique.Make(renumbered(p.text.Value()))
		p.stableAddresses = true // The leg's buffers usually keep their addresses, so that even small CUDA graphs save time.
		legs[i] = leg{program: p, part: d.part, imports: namesOf(d.imports), exports: namesOf(d.exports)}
	}
	findLastUses(legs)
	assignCopies(legs)
	return legs
}

// findLastUses enters each imported value in the lastUses of the last leg that reads it.
func findLastUses(legs []leg) {
	readLater := map[string]bool{}
	for i := range slices.Backward(legs) {
		for _, name := range legs[i].imports {
			if !readLater[name] {
				readLater[name] = true
				legs[i].lastUses = append(legs[i].lastUses, name)
			}
		}
	}
}

// assignCopies gives each of the legs with the same text, such as those of equal blocks, its own loaded copy of the program (copies.go).
// A copy has its own CUDA graphs, which record the addresses of one leg's buffers. If the legs are more than mostUses, they share one
// copy, which is compiled without CUDA graphs (shared).
func assignCopies(legs []leg) {
	uses := map[unique.Handle[string]]int{}
	for i := range slices.Backward(legs) {
		legs[i].copy = uses[legs[i].text]
		uses[legs[i].text]++
	}
	for i := range legs {
		if uses[legs[i].text] > mostUses {
			legs[i].shared = true
			legs[i].copy = 0
		}
	}
}

// renumbered names the values of a program in the order in which they appear, so that equal programs have equal texts.
// For example, "%17 = add %9, %9" becomes "%0 = add %1, %1". A name without a leading number, such as %arg, stays.
func renumbered(text string) string {
	names := map[string]string{}
	pieces := strings.Split(text, "%")
	for i, piece := range pieces[1:] {
		rest := strings.TrimLeft(piece, "0123456789")
		old := piece[:len(piece)-len(rest)]
		if old != "" && names[old] == "" {
			names[old] = strconv.Itoa(len(names))
		}
		pieces[1+i] = names[old] + rest
	}
	return strings.Join(pieces, "%")
}
