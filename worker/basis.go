package worker

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"runtime"
	"strings"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/coordinator/api"
)

// basis is what decides the bits that this worker computes in a build, beside the recipe.
func (c *Config) basis(b build) *api.Basis {
	parts := []string{fmt.Sprint("numerics ", numerics)}
	for _, r := range b.revisions {
		parts = append(parts, r.name)
	}
	return &api.Basis{
		Data: c.Data.Digest(), Engine: shorten(b.engine), Arithmetic: arithmetic(),
		Build: shorten(strings.Join(append(parts, releasedFrames), ", ")), Frames: allreduce.Version,
	}
}

// shorten makes a text fit into a basis; others remain others.
func shorten(text string) string {
	if len(text) <= api.MaxName {
		return text
	}
	return fmt.Sprintf("%s... %08x", text[:api.MaxName-12], crc32.ChecksumIEEE([]byte(text)))
}

// arithmetic is a fingerprint of functions of the standard library, and of a sum of products: depending on the
// processor and on how the program was built, they round once or twice.
func arithmetic() string {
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
