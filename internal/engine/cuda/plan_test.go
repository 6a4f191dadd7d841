//go:build gpu

package cuda

import (
	_ "embed"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// parameter is what kernels.h says of one parameter of a kernel.
type parameter struct {
	pointer, written bool
	bytes            int
}

//go:embed kernels/kernels.h
var kernelList string

// signatures reads kernels.h.
func signatures(t *testing.T) map[string][]parameter {
	sizes := map[string]int{"int": 4, "float": 4, "i64": 8, "Window": 36, "Normalisation": 24, "AdamConstants": 36}
	list := map[string][]parameter{}
	for _, m := range regexp.MustCompile(`(?m)^KERNEL(_T)?\((\w+), \((.*)\)\)`).FindAllStringSubmatch(kernelList, -1) {
		var parameters []parameter
		for _, p := range strings.Split(m[3], ", ") {
			kind := p[:strings.LastIndex(p, " ")]
			parameters = append(parameters, parameter{
				pointer: strings.Contains(kind, "*"), written: !strings.HasPrefix(kind, "const "), bytes: sizes[kind],
			})
		}
		names := []string{m[2]}
		if m[1] != "" {
			names = []string{m[2] + "_f32", m[2] + "_bf16"}
		}
		for _, name := range names {
			list[name] = parameters
		}
	}
	require.NotEmpty(t, list)
	return list
}

var allModes = []engine.Mode{engine.Train, engine.Frozen, engine.Eval}

// forEachProgram makes the programs of networks with each norm.
func forEachProgram(t *testing.T, do func(t *testing.T, p *program)) {
	networks := []*model.Network{resnet50(t)}
	for _, norm := range []string{"group", "batch"} {
		m, err := model.Build(model.Spec{Arch: "conv4", Side: 17, Dim: 6, Width: 8, Norm: norm})
		require.NoError(t, err)
		networks = append(networks, m)
	}
	for _, m := range networks {
		for _, precision := range []engine.Precision{engine.F32, engine.BF16} {
			l := newLayout(m, precision)
			for _, s := range []model.Stage{model.Backbone, model.Head} {
				for _, mode := range allModes {
					t.Run(fmt.Sprintf("%s-%d/%v/%v/%d", m.Name, m.Input.W, precision, s, mode), func(t *testing.T) {
						p, err := newProgram(l, programKey{stage: s, mode: mode, rows: 3})
						require.NoError(t, err)
						do(t, p)
					})
				}
			}
		}
	}
}

func resnet50(t *testing.T) *model.Network {
	m, err := model.Build(model.Spec{Arch: "resnet50", Side: 224, Dim: 512})
	require.NoError(t, err)
	return m
}

// halves are a program's directions.
func halves(p *program) map[string]*pass {
	list := map[string]*pass{"forward": p.forward}
	if p.mode != engine.Eval {
		list["backward"] = p.backwardPass()
	}
	return list
}

// operands returns the places that a command reads and the places that it writes.
func operands(t *testing.T, known map[string][]parameter, c command) (read, written []place) {
	switch {
	case c.launch != nil:
		parameters, ok := known[c.launch.kernel]
		require.True(t, ok, "there is no kernel %s", c.launch.kernel)
		require.Len(t, c.launch.args, len(parameters), "arguments of %s", c.launch.kernel)
		for i, a := range c.launch.args {
			p := parameters[i]
			require.Equal(t, p.pointer, a.value == nil, "argument %d of %s", i, c.launch.kernel)
			switch {
			case !p.pointer:
				require.Len(t, a.value, p.bytes, "argument %d of %s", i, c.launch.kernel)
			case p.written:
				written = append(written, a.place)
			default:
				read = append(read, a.place)
			}
		}
	case c.conv != nil:
		switch v := c.conv; v.direction {
		case forward:
			return []place{v.x, v.w}, []place{v.y}
		case backwardData:
			return []place{v.w, v.y}, []place{v.x}
		case backwardWeights:
			return []place{v.x, v.y}, []place{v.w}
		}
	}
	return read, written
}

// Every kernel gets what kernels.h asks for, and no command reads memory that none has written.
func TestCommandsReadWhatWasWritten(t *testing.T) {
	known := signatures(t)
	forEachProgram(t, func(t *testing.T, p *program) {
		tape := map[*buffer]bool{}
		for _, name := range []string{"forward", "backward"} {
			h := halves(p)[name]
			if h == nil {
				continue
			}
			full := map[*buffer]bool{h.in: true}
			for i, c := range h.commands {
				read, written := operands(t, known, c)
				for _, x := range read {
					require.True(t, x.buf == nil || full[x.buf] || tape[x.buf], "%s: command %d reads a buffer of space %d that nobody has written", name, i, x.space)
				}
				for _, x := range written {
					switch {
					case x.space == onTape:
						require.Equal(t, "forward", name, "a backward writes to the tape")
						tape[x.buf] = true
					case x.buf != nil:
						full[x.buf] = true
					}
				}
			}
			require.True(t, h.out == nil || full[h.out], "%s: nobody writes the result", name)
		}
	})
}

// Buffers of the slab that are in use at the same time lie apart.
func TestSlabBuffersLieApart(t *testing.T) {
	known := signatures(t)
	forEachProgram(t, func(t *testing.T, p *program) {
		for name, h := range halves(p) {
			first, last := map[*buffer]int{h.in: 0}, map[*buffer]int{h.out: len(h.commands)}
			for i, c := range h.commands {
				read, written := operands(t, known, c)
				for _, x := range append(read, written...) {
					if x.space != onSlab {
						continue
					}
					require.LessOrEqual(t, x.buf.At+x.buf.Bytes, h.slabBytes, name)
					if _, ok := first[x.buf]; !ok {
						first[x.buf] = i
					}
					last[x.buf] = max(last[x.buf], i)
				}
			}
			for a := range last {
				for b := range last {
					if a == b || a == nil || b == nil || last[a] < first[b] || last[b] < first[a] {
						continue
					}
					require.True(t, a.At+a.Bytes <= b.At || b.At+b.Bytes <= a.At, "%s: two buffers overlap", name)
				}
			}
		}
	})
}

func TestProgramsRefuseWhatTheyCannotCompute(t *testing.T) {
	m, err := model.Build(model.Spec{Arch: "conv4", Side: 16, Dim: 4, Norm: "batch"})
	require.NoError(t, err)
	_, err = newProgram(newLayout(m, engine.F32), programKey{stage: model.Backbone, mode: engine.Train, rows: 1 << 24})
	assert.ErrorContains(t, err, "too many for one call")
	m, err = model.Assemble("one", model.Shape{C: 4, H: 1, W: 1}, []model.Layer{&model.BatchNorm{Name: "bn", Channels: 4}}, nil)
	require.NoError(t, err)
	_, err = newProgram(newLayout(m, engine.F32), programKey{stage: model.Backbone, mode: engine.Train, rows: 1})
	assert.ErrorContains(t, err, "batch norm bn sees one value per channel")
}

// Copies of weights lie apart.
func TestCopiesOfWeightsLieApart(t *testing.T) {
	for _, precision := range []engine.Precision{engine.F32, engine.BF16} {
		l := newLayout(resnet50(t), precision)
		for _, s := range []model.Stage{model.Backbone, model.Head} {
			_, err := newGraph(l, s, engine.Frozen)
			require.NoError(t, err)
		}
		copies := slices.SortedFunc(maps.Values(l.weights), func(a, b *convWeights) int { return int(a.place.offset - b.place.offset) })
		require.Len(t, copies, 54)
		at := int64(0)
		for _, w := range copies {
			assert.LessOrEqual(t, at, w.place.offset)
			assert.Zero(t, w.place.offset%alignment)
			at = w.place.offset + w.elements()*elementSize(w.typeOf.bf16)
		}
		assert.LessOrEqual(t, at, l.bytes)
	}
}
