package enginetest

import (
	"io"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/engine/gpulink"
	"github.com/metrixml/metrix/internal/engine/gpurank"
	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/internal/engine/multidevice"
	"github.com/metrixml/metrix/internal/engine/onednn"
	"github.com/metrixml/metrix/model"
)

// TestCUDA does the same for the engine cuda.
func TestEnginesHaveTheCapabilitiesThatTheyDeclare(t *testing.T) {
	t.Run("gorgonia", func(t *testing.T) { conformToTable(t, gorgonia.New()) })
	t.Run("onednn", func(t *testing.T) { conformToTable(t, onOneDNN(t, engine.F32)) })
	t.Run("xla", func(t *testing.T) { conformToTable(t, onXLA(t, engine.F32)) })
}

func TestSeveralDevicesPassOnTheExtensionsOfOne(t *testing.T) {
	one := gorgonia.New()
	require.Equal(t, engine.ReplicaExtensions, engine.ExtensionsOf(open(t, multidevice.Of(one, one), pieces(t)).Replica))
}

// conformToTable checks that an engine declares exactly the capabilities that it shows when it is opened.
func conformToTable(t *testing.T, e engine.Engine) {
	require.Contains(t, engine.Names(0), e.Name())
	m := built(t, model.Spec{Arch: "conv4", Side: 16, Dim: 4, Width: 8})
	replica := open(t, e, m).Replica
	var device engine.Accelerator
	if all := engine.Accelerators(replica); len(all) > 0 {
		device = all[0]
	}
	for _, c := range []struct {
		name       string
		capability engine.Capability
		shown      bool
	}{
		{"GPU", engine.GPU, is[io.Closer](e)}, // An engine is closed to give its device back.
		{"CPUOnly", engine.CPUOnly, !is[io.Closer](e)},
		{"Transformers", engine.Transformers, opens(t, e, model.Spec{Arch: "vit4", Side: 16, Dim: 4, Width: 64, Norm: "layer"})},
		{"InnerBlocks", engine.InnerBlocks, opens(t, e, model.Spec{Arch: "resnet18", Side: 32, Dim: 4, Width: 8, InnerBlocks: true})},
		{"PooledRows", engine.PooledRows, takesPooledRows(replica, m)},
		{"KernelChoice", engine.KernelChoice, is[onednn.Tunable](e)},
		{"DeviceLoss", engine.DeviceLoss, is[engine.LossReporter](device)},
		{"DeviceMixup", engine.DeviceMixup, is[mixpool.Device](device)},
		{"DeviceRanking", engine.DeviceRanking, is[gpurank.Device](device)},
		{"SeveralDevices", engine.SeveralDevices, is[multidevice.Joint](replica)},
		{"NCCL", engine.NCCL, is[gpulink.Accelerator](device)},
		{"ScalesGradients", engine.ScalesGradients, engine.ReplicaHas(replica, engine.ScalesGradients)},
		{"NestsReduce", engine.NestsReduce, engine.ReplicaHas(replica, engine.NestsReduce)},
		{"Interleaves", engine.Interleaves, engine.ReplicaHas(replica, engine.Interleaves)},
	} {
		assert.Equal(t, c.shown, engine.Has(e.Name(), c.capability), c.name)
	}
	if engine.Has(e.Name(), engine.BatchInvariant) && !testing.Short() {
		testBatchInvariance(t, e, []*model.Network{m})
	}
}

// is reports whether a value implements the interface T.
func is[T any](value any) bool {
	_, ok := value.(T)
	return ok
}

func built(t *testing.T, spec model.Spec) *model.Network {
	m, err := model.Build(spec)
	require.NoError(t, err)
	return m
}

// opens reports whether an engine accepts an architecture.
func opens(t *testing.T, e engine.Engine, spec model.Spec) bool {
	m := built(t, spec)
	replica, err := e.Open(engine.Config{Network: m, Blocks: engine.NewBlocks(m, 0), Threads: 1})
	if err != nil {
		return false
	}
	require.NoError(t, replica.Close())
	return true
}

// takesPooledRows reports whether a replica embeds a row of pooled features.
func takesPooledRows(replica engine.Replica, m *model.Network) bool {
	row := engine.Input{Floats: noise(1, m.Features.C)}
	tape, err := replica.Forward(row, 1, engine.Forward{Stages: engine.HeadOnly, Mode: engine.Frozen, Pooled: true})
	if err != nil {
		return false
	}
	tape.Release()
	return true
}

// Recipes, plans and stored runs depend on these answers, also for auto.
func TestTheAnswersForEachName(t *testing.T) {
	all := append(engine.Names(0), engine.Auto)
	for _, c := range []struct {
		ask    func(string, engine.Capability) bool
		wanted engine.Capability
		want   []string
	}{
		{engine.Has, engine.Compiles, []string{"xla"}},
		{engine.Has, engine.GPU, []string{"cuda", "xla"}},
		{engine.Has, engine.CPUOnly | engine.ComputesBF16, []string{"onednn"}},
		{engine.Has, engine.DecidesRecompute, []string{"cuda"}},
		{engine.MayHave, engine.BatchInvariant, []string{"onednn", "xla", "auto"}},
		{engine.MayHave, engine.FusedAttention, []string{"xla", "auto"}},
		{engine.MayHave, engine.F32.Needs(), all},
		{engine.MayHave, engine.BF16.Needs(), []string{"onednn", "cuda", "xla", "auto"}},
		{engine.MayHave, engine.TF32.Needs(), []string{"cuda", "xla", "auto"}},
		{engine.MayHave, engine.CPUOnly | engine.NCCL, []string{}},
		{engine.HasOnGPUs, engine.DeviceLoss, []string{"gorgonia", "onednn", "xla", "auto"}},
	} {
		got := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return !c.ask(name, c.wanted) })
		assert.Equal(t, c.want, got, "capabilities %b", c.wanted)
	}
}
