package worker

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"regexp"
	"runtime"
	"strings"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/model"
)

// numerics is raised with every change of what workers compute from any recipe, or tell each other when they meet: so that two
// builds that differ there do not train one run. What concerns some recipes alone is in corrections, and runs of others go on.
const numerics = 4

// Corrections that a worker can do without, for runs of the release (engine.Training.AsReleased).
const (
	lossMoved  = "loss on the device"
	tokenAlone = "class token alone" // of the engine onednn
)

// addedVersions are those that descriptions of engines did not have in version 0.1.0.
var addedVersions = regexp.MustCompile(` \[[^]]*\]`)

// revision is the version of an engine's own programs in its description.
var revision = regexp.MustCompile(` \[revision \d+\]`)

// earlier lists the bases of runs of earlier versions that this worker can go on with, the newest first.
func (c *Config) earlier() []*api.Basis {
	b := c.basis()
	b.Engine = shorten(revision.ReplaceAllString(c.Engine.Description(), ""))
	return []*api.Basis{b, c.released()}
}

// released is the basis that this worker had in version 0.1.0, as far as it can compute as that did.
func (c *Config) released() *api.Basis {
	b := c.basis()
	b.Build = strings.NewReplacer(lossMoved+", ", "", tokenAlone+", ", "").Replace(b.Build)
	b.Engine = shorten(addedVersions.ReplaceAllString(c.Engine.Description(), ""))
	return b
}

// corrections names what this version computes otherwise than the release with the same numerics, for this recipe.
func (c *Config) corrections() (names []string) {
	m := c.Recipe.Model
	frozen := m.Frozen != "" || m.LoRA > 0 || c.Recipe.Optimizer.TrunkLRScale == 0
	if frozen && c.Recipe.Optimizer.ClipNorm > 0 {
		names = append(names, "clip_norm of what is trained")
	}
	if (frozen || c.Recipe.Schedule.HeadOnlyEpochs > 0) && m.Norm == "batch" && m.BatchNorm == "live" {
		names = append(names, "frozen batch norm")
	}
	if name := c.Engine.Name(); c.Recipe.Train.Wire == "short" && (name == "xla" || name == "cuda") {
		names = append(names, "short gradients of a single worker")
	}
	l := c.Recipe.Loss
	moved := l.Form == "recall_at_k" || l.Form == "triplet" || l.Reduction == "nonzero" && (l.Form == "contrastive" || l.Form == "nt_xent")
	if c.Engine.Name() == "xla" && moved {
		names = append(names, lossMoved)
	}
	names = append(names, c.Data.Corrections()...)
	if e, ok := c.Engine.(interface{ Corrections(*model.Network) []string }); ok {
		if network, err := c.Recipe.NewNetwork(); err == nil {
			names = append(names, e.Corrections(network)...)
		}
	}
	return names
}

// basis is what decides the bits that this worker computes, beside the recipe.
func (c *Config) basis() *api.Basis {
	build := append([]string{fmt.Sprint("numerics ", numerics)}, c.corrections()...)
	return &api.Basis{
		Data: c.Data.Digest(), Engine: shorten(c.Engine.Description()), Arithmetic: arithmetic(),
		Build:  shorten(strings.Join(append(build, "frames 7"), ", ")), // which runs of the release have in theirs
		Frames: allreduce.Version,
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
