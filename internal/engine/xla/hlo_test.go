package xla

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// cost is what programs do on a GPU according to their optimized HLO. A kernel reads each of its operands once, or the slices of it that
// it uses, and writes its results once; caches and the workspaces of libraries do not count.
type cost struct {
	kernels int
	bytes   float64
	// seconds is an estimate for an H100: each kernel takes 2 us, and the longer of its bytes at 2.7 TB/s and its matrix products and
	// convolutions at 500 TFLOP/s.
	seconds float64
}

func (c *cost) add(other cost, times int) {
	c.kernels += times * other.kernels
	c.bytes += float64(times) * other.bytes
	c.seconds += float64(times) * other.seconds
}

func (c cost) String() string {
	return fmt.Sprintf("%d kernels, %.1f GB, about %.1f ms", c.kernels, c.bytes/1e9, c.seconds*1e3)
}

// cost compiles a program and reads its optimized HLO.
func (t *target) cost(tb testing.TB, text string) cost {
	if known, ok := t.costs.Load(text); ok {
		return known.(cost)
	}
	dir := tb.TempDir()
	dump := overridden(nil, "xla_dump_to", appendMessage(nil, textField, []byte(dir)))
	dump = overridden(dump, "xla_backend_optimization_level", appendNumber(nil, numberField, 0)) // the level affects only the machine code, which is generated after the HLO
	dump = with(dump, "xla_gpu_disable_gpuasm_optimizations", true)
	require.NoError(tb, t.compile(text, with(dump, "xla_dump_hlo_as_text", true)...))
	files, _ := filepath.Glob(filepath.Join(dir, "*after_optimizations.txt"))
	require.Len(tb, files, 1)
	hlo, err := os.ReadFile(files[0])
	require.NoError(tb, err)
	require.NoError(tb, os.RemoveAll(dir))
	c := parseHLO(string(hlo)).cost("ENTRY")
	t.costs.Store(text, c)
	return c
}

// instruction is a line of HLO: %name = shape operation(operands), attributes.
type instruction struct {
	name, shape, operation, attributes string
	operands                           []string
}

// module is computations by name.
type module map[string][]instruction

var (
	hloComment     = regexp.MustCompile(`/\*.*?\*/`)
	hloInstruction = regexp.MustCompile(`^\s+(?:ROOT )?(%\S+) = (\(.*?\)|\S+) ([\w-]+)\((.*?)\)(?:, (.*))?$`)
	hloName        = regexp.MustCompile(`%[\w.#-]+`)
	hloArray       = regexp.MustCompile(`(?:pred|[a-z]+(\d+))\[([\d,]*)\]`)
	hloCallee      = regexp.MustCompile(`(?:calls|to_apply)=(%[\w.-]+)`)
	hloContracted  = regexp.MustCompile(`lhs_contracting_dim\w+\W+(\d)`)
	hloFilter      = regexp.MustCompile(`dim_labels=\w+?_(\w+)->`)
)

func parseHLO(text string) module {
	m, name := module{}, ""
	for line := range strings.SplitSeq(hloComment.ReplaceAllString(text, ""), "\n") {
		if f := hloInstruction.FindStringSubmatch(line); f != nil {
			m[name] = append(m[name], instruction{f[1], f[2], f[3], f[5], hloName.FindAllString(f[4], -1)})
		} else if strings.HasSuffix(line, "{") {
			name = strings.Fields(line)[0]
		}
	}
	return m
}

func (t tensor) bytes() int64 {
	bits, _ := strconv.Atoi(strings.TrimLeft(t.dtype, "bfui"))
	return int64(t.size()) * int64(max(1, bits/8))
}

// arrays are the dimensions and bytes of the arrays in a shape.
func arrays(shape string) (all []tensor, bytes float64) {
	for _, f := range hloArray.FindAllStringSubmatch(shape, -1) {
		t := tensor{dtype: "i" + f[1]}
		for d := range strings.FieldsFuncSeq(f[2], func(r rune) bool { return r == ',' }) {
			n, _ := strconv.Atoi(d)
			t.dims = append(t.dims, n)
		}
		all, bytes = append(all, t), bytes+float64(t.bytes())
	}
	return all, bytes
}

// array is the shape of an operand, which may be an element of a tuple: %name#1.
func (m module) array(computation, operand string) tensor {
	name, element, _ := strings.Cut(operand, "#")
	at, _ := strconv.Atoi(element)
	all, _ := arrays(m[computation][slices.IndexFunc(m[computation], func(i instruction) bool { return i.name == name })].shape)
	return all[at]
}

// used is the share of a value that a fused computation reads.
func (m module) used(computation, name string) (share float64) {
	for _, user := range m[computation] {
		switch {
		case !slices.Contains(user.operands, name):
		case strings.HasSuffix(user.operation, "slice") && user.operation != "dynamic-update-slice":
			share += float64(m.array(computation, user.name).size()) / float64(m.array(computation, name).size())
		case slices.Contains([]string{"bitcast", "convert", "reshape"}, user.operation) && user.name != m[computation][len(m[computation])-1].name:
			share += m.used(computation, user.name)
		default:
			return 1
		}
	}
	return min(share, 1)
}

// flops returns the floating-point operations of an instruction if it is a matrix product or a convolution.
func (m module) flops(computation string, i instruction) float64 {
	size := func(name string) float64 { return float64(m.array(computation, name).size()) }
	if f := hloFilter.FindStringSubmatch(i.attributes); f != nil {
		output, filter := i.name, i.operands[1]
		if strings.Contains(i.attributes, "BackwardFilter") {
			output, filter = filter, output
		} else if strings.Contains(i.attributes, "BackwardInput") {
			output = i.operands[0]
		}
		return 2 * size(output) * size(filter) / float64(m.array(computation, filter).dims[strings.Index(f[1], "o")])
	}
	if f := hloContracted.FindStringSubmatch(i.attributes); f != nil {
		return 2 * size(i.name) * float64(m.array(computation, i.operands[0]).dims[f[1][0]-'0'])
	}
	return 0
}

func (m module) cost(computation string) (total cost) {
	for _, i := range m[computation] {
		callee := ""
		if f := hloCallee.FindStringSubmatch(i.attributes); f != nil {
			callee = f[1]
		}
		switch i.operation {
		case "parameter", "constant", "bitcast", "tuple", "get-tuple-element", "after-all", "async-done", "copy-done":
			continue
		case "call", "async-start":
			total.add(m.cost(callee), 1)
			continue
		}
		results, bytes := arrays(i.shape)
		flops, library := m.flops(computation, i), i.operation == "custom-call"
		read := 0.0
		if i.operation == "fusion" {
			for _, inner := range m[callee] {
				flops, library = flops+m.flops(callee, inner), library || inner.operation == "custom-call"
				if _, n := arrays(inner.shape); inner.operation == "parameter" {
					read += n * m.used(callee, inner.name)
				}
			}
		} else {
			for _, operand := range slices.Compact(slices.Sorted(slices.Values(i.operands))) {
				read += float64(m.array(computation, operand).bytes())
			}
		}
		if library {
			bytes = float64(results[0].bytes())
		}
		total.add(cost{1, read + bytes, 2e-6 + max((read+bytes)/2.7e12, flops/500e12)}, 1)
	}
	return total
}

func TestCostOfHLO(t *testing.T) {
	got := parseHLO(`
%fused (p: f32[100]) -> bf16[10] {
  %p = f32[100]{0} parameter(0)
  %part = f32[10]{0} slice(%p), slice={[0:10]}
  ROOT %narrow = bf16[10]{0} convert(%part)
}
ENTRY %main (a: f32[100], b: bf16[4,8]) -> f32[4,4] {
  %a = f32[100]{0} parameter(0)
  %b = bf16[4,8]{1,0} parameter(1)
  %small = bf16[10]{0} fusion(%a), kind=kLoop, calls=%fused
  %product = (f32[4,4]{1,0}, /*index=1*/s8[4096]{0}) custom-call(%b, %b), backend_config={"lhs_contracting_dimensions":["1"]}
  ROOT %out = f32[4,4]{1,0} get-tuple-element(%product), index=0
}`).cost("ENTRY")
	require.Equal(t, 2, got.kernels)
	require.InDelta(t, 10*4+10*2+4*8*2+4*4*4, got.bytes, 1e-6)
}
