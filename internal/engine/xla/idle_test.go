package xla

import (
	"hash"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"unsafe"

	"github.com/ebitengine/purego"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/multidevice"
	"github.com/metrixml/metrix/internal/numeric/random"
)

// idle is a plugin whose devices compute nothing and take no time, which leaves the host's share of a step. In a benchmark it copies
// what is uploaded once, as a GPU's client does to its staging memory. Floats that are downloaded are random unit rows, and all else is zeros.
type idle struct {
	mu       sync.Mutex
	programs []*idleProgram
	stages   bool // uploads are copied
	staging  []byte
	digest   hash.Hash32 // if not nil, gets all uploads and the text of all launches
	unitRows []float32
	next     int // index of the next of unitRows to deliver
	bus      int // bytes to and from the host
	peers    int // bytes between devices

	executions, uploads int
	download            tensor // the event of every download
	waits               []int  // for each wait for a download, the number of executions before it

	limit    int                  // bytes of each device
	running  map[*idleProgram]int // first runs and collectives that nobody has waited for
	seen     map[launch]bool
	overlaps int // how often a first run and a collective have overlapped

	hears func(f entry, w *words, bytes int) // if not nil, every call
}

type idleProgram struct {
	text       string
	results    []tensor
	runs       int // number of runs on the first device
	collective bool
}

// idleRows is the number of unitRows.
const idleRows = 4099

// words are the fields of the arguments of a function of PJRT, from the first one behind the header.
type words struct {
	header
	at [16]unsafe.Pointer
}

func (w *words) number(i int) int { return *(*int)(unsafe.Pointer(&w.at[i])) }

var resultType = regexp.MustCompile(`tensor<((?:\d+x)*)(\w+)>`)

// newIdle returns an engine with so many devices of so many GiB, for embeddings of a dimension.
func newIdle(t testing.TB, devices, gib int, precision engine.Precision, dim int) (*idle, engine.Engine) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	p := &idle{unitRows: make([]float32, idleRows*dim), limit: gib << 30 / 100 * 95, running: map[*idleProgram]int{}, seen: map[launch]bool{}}
	r := random.Of(1, random.Test)
	for i := range p.unitRows {
		p.unitRows[i] = float32(math.Copysign(1/math.Sqrt(float64(dim)), r.Norm()))
	}
	functions := slices.Repeat([]uintptr{purego.NewCallback(func(*words) uintptr { return 0 })}, int(unlockMemory)+1)
	on := func(f entry, do func(w *words)) {
		functions[f] = purego.NewCallback(func(w *words) uintptr {
			p.mu.Lock()
			defer p.mu.Unlock()
			bus := p.bus
			do(w)
			if p.hears != nil {
				p.hears(f, w, p.bus-bus)
			}
			return 0
		})
	}
	functions[programExecutable] = purego.NewCallback(func(w *words) uintptr { return uintptr(unsafe.Pointer(p)) }) // nothing to save
	functions[errorMessage] = functions[errorDestroy]
	numbers, floats, others := make([]int, devices), &tensor{dtype: "f32"}, &tensor{}
	on(deviceMemory, func(w *words) { *(*[2]int)(unsafe.Pointer(&w.at[8])) = [2]int{p.limit, 1} })
	on(clientCompile, func(w *words) {
		clear(p.seen) // XLA evicts all CUDA graphs
		source := (*source)(w.at[1])
		p.programs = append(p.programs, newIdleProgram(unsafe.String(source.text, source.length)))
		w.at[4] = handle(p.programs[len(p.programs)-1])
	})
	on(bufferFromHost, func(w *words) {
		kind := int32(w.number(2))
		p.uploads++
		n := *(*int)(w.at[3]) * map[int32]int{4: 4, 5: 8, 6: 1, 11: 4, 12: 8}[kind]
		if p.digest != nil {
			p.digest.Write(unsafe.Slice((*byte)(w.at[1]), n))
		}
		if p.stages {
			p.staging = append(p.staging[:0], unsafe.Slice((*byte)(w.at[1]), n)...)
		}
		p.bus, w.at[12] = p.bus+n, handle(others)
		if kind == 11 {
			w.at[12] = handle(floats)
		}
	})
	on(bufferToHost, func(w *words) {
		p.bus, w.at[4] = p.bus+w.number(3), handle(&p.download)
		if (*tensor)(w.at[0]).dtype != "f32" {
			return // large sums go to locked memory, which costs the host nothing
		}
		for dst := unsafe.Slice((*float32)(w.at[2]), w.number(3)/4); len(dst) > 0; {
			n := copy(dst, p.unitRows[p.next*dim:])
			dst, p.next = dst[n:], (p.next+n/dim)%idleRows
		}
	})
	on(bufferToDevice, func(w *words) { w.at[2], p.peers = w.at[0], p.peers+int((*tensor)(w.at[0]).bytes()) })
	on(programExecute, func(w *words) {
		program := (*idleProgram)(w.at[0])
		if w.at[7] == nil || w.at[7] == handle(&numbers[0]) {
			program.runs++
		}
		p.executions++
		if p.digest != nil {
			p.digest.Write([]byte(program.text))
		}
		p.watch(program, w.at[7], w.number(3))
		for _, out := range unsafe.Slice((**handle)(w.at[5]), w.number(3)) {
			for i := range program.results {
				unsafe.Slice(out, len(program.results))[i] = handle(&program.results[i])
			}
		}
	})
	on(bufferReady, func(w *words) { w.at[1] = w.at[0] }) // a buffer is its own event
	on(eventAwait, func(w *words) { p.awaited((*tensor)(w.at[0])) })
	shared, all := client{plugin: &plugin{functions: functions}, sharedState: &sharedState{programs: map[program]*executable{}}, deviceCount: devices}, []engine.Engine{}
	shared.verdict.once.Do(func() { shared.peersIntact = true }) // devices that compute nothing would fail the check
	for i := range numbers {
		c := shared
		c.device = handle(&numbers[i])
		all = append(all, &device{&c, precision})
	}
	return p, multidevice.Of(all...)
}

func newIdleProgram(text string) *idleProgram {
	p := &idleProgram{text: text, collective: strings.Contains(text, "replica_groups")}
	_, signature, _ := strings.Cut(text, ") -> (")
	signature, _, _ = strings.Cut(signature, "\n")
	for _, f := range resultType.FindAllStringSubmatch(signature, -1) {
		dims, _ := arrays("f32[" + strings.ReplaceAll(f[1], "x", ",") + "]")
		p.results = append(p.results, tensor{dtype: f[2], dims: dims[0].dims})
	}
	return p
}

// watch counts the launches that find a collective running if they are a program's first on a device, or a first run if they are a collective.
func (p *idle) watch(program *idleProgram, device handle, devices int) {
	l := launch{program: handle(program), device: device}
	first := !p.seen[l]
	for other, n := range p.running {
		if n > 0 && (first && other.collective || program.collective && !other.collective) {
			p.overlaps++
		}
	}
	switch p.seen[l] = true; {
	case program.collective: // follows the others on the devices
		maps.DeleteFunc(p.running, func(other *idleProgram, _ int) bool { return other.collective })
		p.running[program] = devices
	case first:
		p.running[program]++
	}
}

func (p *idle) awaited(result *tensor) {
	if result == &p.download {
		p.waits = append(p.waits, p.executions)
	}
	for program, n := range p.running {
		if result == &program.results[0] {
			p.running[program] = max(0, n-1)
		}
	}
}

// reset begins to count anew.
func (p *idle) reset() {
	p.bus, p.peers, p.executions, p.uploads, p.waits = 0, 0, 0, 0, nil
	for _, program := range p.programs {
		program.runs = 0
	}
}
