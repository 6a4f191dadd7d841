package xla

import (
	"slices"
	"strconv"
	"strings"
	"unique"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// leg is one program of the backward pass through a stage. The backward pass through a backbone is cut into several legs, so that
// gradients can leave the device while it computes the next ones. The cuts change the rounding, so they depend only on the network.
type leg struct {
	program
	// part is the range of parameters whose gradients the leg returns, as one vector. It may be empty. After that vector, the leg of
	// a head returns the gradient with respect to its input.
	part engine.Part
	// takes names the values of earlier programs that the leg reads. leaves names the values that it returns for later legs, after
	// its own results. ends names the values that no later leg reads, which can then be freed.
	takes, leaves, ends []string
}

// leastLeg is the least number of gradients of a leg, except for the last leg. It is as many as workers sum at a time.
const leastLeg = 2 << 20

// lastLeg bounds the gradients of the last leg, which has the first layers. It is small because its gradients alone are summed
// while nothing else is computed.
const lastLeg = 1 << 19

// section is a range of consecutive layers, with their parameters and their backward pass.
type section struct {
	part      engine.Part
	back      back
	allFrozen bool // nothing is trained from the input to the end of the section
}

// sections writes the forward pass through the layers of a stage. It also cuts the layers into the sections of the backward pass,
// and returns the last section first.
func (l *lowering) sections(s model.Stage, x tensor) (tensor, []section, error) {
	lo, hi := l.network.StageRange(s)
	// l.reached is the end offset of the parameters that the layers written so far have read, so it gives each layer its range.
	l.reached = lo
	var all []section
	for _, layer := range l.network.Layers(s) {
		from := l.reached
		y, b, err := l.layers([]model.Layer{layer}, x)
		if err != nil {
			return x, nil, err
		}
		x, all = y, append(all, section{engine.Part{Lo: from, Hi: l.reached}, b, l.allFrozen})
	}
	// Layers are merged into sections from the last layer on. The backbone is cut when a section has leastLeg gradients, and where
	// the remaining layers have at most lastLeg. The head is never cut.
	cut := []section{{part: engine.Part{Lo: hi, Hi: hi}, back: func(dy tensor) tensor { return dy }, allFrozen: l.allFrozen}}
	for _, earlier := range slices.Backward(all) {
		last := &cut[len(cut)-1]
		// first says that this layer and all before it are few enough for the last leg, and that the section so far is not.
		first := earlier.part.Hi <= lastLeg && last.part.Hi > lastLeg
		if s == model.Backbone && (first || last.part.Len() >= leastLeg) {
			cut = append(cut, earlier)
			continue
		}
		later := last.back
		last.part.Lo = earlier.part.Lo
		last.back = func(dy tensor) tensor {
			// The zero tensor means that nothing before these layers is trained, so the backward pass ends here.
			if dy = later(dy); dy.from == nil {
				return dy
			}
			return earlier.back(dy)
		}
	}
	return x, cut, nil
}

// backwardLegs writes the legs of the backward pass, from the gradient with respect to y down to the first trained layer.
func (l *lowering) backwardLegs(s model.Stage, y tensor, sections []section) (legs []leg) {
	var functions []*function
	var results [][]tensor
	var dy tensor
	for i, section := range sections {
		if section.allFrozen {
			break
		}
		l.begin()
		// The leg reads its own parameters by an offset that is an argument, so that equal blocks get the same text (lowering.weight).
		l.own, l.offset = section.part, l.reshape(l.input("i32", 1))
		// The first leg takes the caller's gradient, which is a flat vector of floats with the channels first.
		if i == 0 {
			dy = l.as(y.kind, l.channelsLast(l.reshape(l.input("f32", y.size()), y.dims[0], y.dims[3], y.dims[1], y.dims[2])))
		}
		clear(l.gradients)
		dy = section.back(dy)
		// Frozen parameters within the section get zeros, so that the leg's gradients form one contiguous vector.
		l.zeros(l.network.Params, l.gradients, func(p model.Param) bool { return p.Offset >= section.part.Lo && p.Offset < section.part.Hi })
		var out []tensor
		if section.part.Len() > 0 {
			block, _ := l.block(l.network.Params, l.gradients)
			out = append(out, block)
		}
		if s == model.Head {
			out = append(out, l.flat(l.channelsFirst(dy)))
		}
		functions, results, legs = append(functions, l.function), append(results, out), append(legs, leg{part: section.part})
	}
	// Going backwards finds the last leg that reads each saved value. uses counts the legs with the same text, such as those of equal
	// blocks. Each gets a loaded copy of its own (copies.go), unless they are more than mostUses.
	later, uses := map[string]bool{}, map[unique.Handle[string]]int{}
	for i, f := range slices.Backward(functions) {
		x := &legs[i]
		x.program, x.takes, x.leaves = f.program(append(results[i], f.left...)...), names(f.saved), names(f.left)
		x.text = unique.Make(renumbered(x.text.Value()))
		x.copy = uses[x.text]
		x.stableAddresses = true
		uses[x.text]++
		for _, name := range x.takes {
			if !later[name] {
				later[name], x.ends = true, append(x.ends, name)
			}
		}
	}
	for i := range legs {
		if uses[legs[i].text] > mostUses {
			legs[i].shared = true
			legs[i].copy = 0
		}
	}
	return legs
}

// renumbered names the values of a program in the order in which they appear, so that equal programs have equal texts.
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
