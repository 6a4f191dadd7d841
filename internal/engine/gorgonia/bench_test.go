package gorgonia

import (
	"fmt"
	"testing"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/enginetest"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// BenchmarkConv4Step is a training step of conv4 at 48 pixels and 32 images.
func BenchmarkConv4Step(b *testing.B) {
	for name, products := range map[string]BLAS{"found": FindBLAS(), "go": {}} {
		l := newLibrary()
		l.blas = products
		for _, threads := range []int{1, 2} {
			b.Run(fmt.Sprintf("blas=%s/threads=%d", name, threads), func(b *testing.B) {
				benchmarkStep(b, l, model.Spec{Arch: "conv4", Side: 48, Dim: 128}, 32, threads)
			})
		}
	}
}

// BenchmarkResNet18Step is the same for ResNet-18 at 64 pixels.
func BenchmarkResNet18Step(b *testing.B) {
	benchmarkStep(b, New(), model.Spec{Arch: "resnet18", Side: 64, Dim: 128}, 16, 1)
}

func benchmarkStep(b *testing.B, e engine.Engine, spec model.Spec, n, threads int) {
	m, err := model.Build(spec)
	if err != nil {
		b.Fatal(err)
	}
	tr := enginetest.NewTrainer(b, e, m, n, threads, metrix.Mix{})
	x := noise(random.Of(1, random.Test), n*m.Input.Size())
	b.ReportAllocs()
	for b.Loop() {
		tr.Step(b, x, 1e-4)
	}
	b.ReportMetric(float64(n*b.N)/b.Elapsed().Seconds(), "images/s")
}
