package worker

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"runtime"
	"slices"
	"strings"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/earlier"
	"github.com/metrixml/metrix/internal/engine"
)

// basis returns everything besides the recipe that determines this worker's results bit for bit. A run's first member fixes its basis,
// and the coordinator refuses a worker that joins with another.
func (c *Config) basis() *api.Basis {
	// The build identifies the program's numerical behaviour. The number numerics rises with each change that alters the results of
	// all runs, and a revision names a change that alters only some. buildSuffix is fixed text that the builds of stored runs end with.
	build := append([]string{fmt.Sprint("numerics ", numerics)}, c.revisions()...)
	build = append(build, buildSuffix)
	return &api.Basis{
		Data:       c.Data.Digest(),
		Engine:     shorten(c.Engine.Description()),
		Arithmetic: Arithmetic(),
		Build:      shorten(strings.Join(build, ", ")),
		Frames:     allreduce.Version, // This is the version of the ring's protocol.
	}
}

// basisOfRun returns the basis with which to retry a join that was refused with err: own, with the differing part replaced by the
// run's. It returns nil if this worker must not continue the run. The run may know this engine by an earlier description.
func (c *Config) basisOfRun(own api.Basis, err error) *api.Basis {
	var refusal *api.Error
	if !errors.As(err, &refusal) {
		return nil
	}
	// A refusal names the part of the basis that differs, and Want is the run's value for it.
	matchesRun := func(description string) bool { return shorten(description) == refusal.Want }
	switch {
	case refusal.Part == "engine" && slices.ContainsFunc(engine.Descriptions(c.Engine), matchesRun):
		own.Engine = refusal.Want
	// A run that an earlier release began may have recorded that release's build. Such a run is allowed to end under this release's
	// code, with no promise of the same bits (package earlier), so the worker adopts the recorded build in order to be admitted.
	case refusal.Part == "build" && earlier.AdmitsThisBuild(c.Recipe):
		own.Build = refusal.Want
	default:
		return nil
	}
	return &own
}

// shorten makes a text fit into a field of a basis. A checksum keeps different texts different.
func shorten(text string) string {
	if len(text) <= api.MaxName {
		return text
	}
	const suffixLen = len("... 01234567")
	start := strings.ToValidUTF8(text[:api.MaxName-suffixLen], "") // The coordinator refuses a part of a character.
	return fmt.Sprintf("%s... %08x", start, crc32.ChecksumIEEE([]byte(text)))
}

// Arithmetic returns a fingerprint of the floating-point results of some functions of package math, and of a sum of products. Their last
// bits depend on the processor and on how the program was built: a fused multiply-add rounds a*b + c once, whereas separate
// instructions round both the product and the sum.
func Arithmetic() string {
	var sum uint32
	var b [8]byte
	dot := 0.0
	for i := range 1000 {
		x := float64(i+1) / 97
		dot += x * math.Sqrt(x)
		for _, y := range [...]float64{math.Exp(-x), math.Log(x), math.Pow(x, 0.3), math.Cos(x), math.Tanh(x), dot} {
			binary.LittleEndian.PutUint64(b[:], math.Float64bits(y))
			sum = crc32.Update(sum, crc32.IEEETable, b[:])
		}
	}
	return fmt.Sprintf("%s %08x", runtime.GOARCH, sum)
}
