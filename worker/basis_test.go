package worker

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/engine"
)

// named is an engine of which only the name matters.
type named struct {
	engine.Engine
	name string
}

func (n named) Name() string      { return n.name }
func (named) Description() string { return "" }

// Stored runs have these builds, and go on only with workers that name the same.
func TestTheBuildsOfStoredRunsStay(t *testing.T) {
	t.Parallel()
	const released = "numerics 4, frames 7"
	for _, c := range []struct {
		build  string
		engine string
		set    []string
	}{
		{released, "", nil},
		{released, "xla", nil},
		{released, "onednn", []string{"train.wire=short"}},
		{"numerics 4, short gradients of a single worker, frames 7", "xla", []string{"train.wire=short"}},
		{released, "onednn", []string{"loss.form=recall_at_k", "mix.level=none"}},
		{"numerics 4, loss on the device, frames 7", "xla", []string{"loss.form=recall_at_k", "mix.level=none"}},
		{"numerics 4, loss on the device, frames 7", "xla", []string{"loss.form=triplet", "mix.level=none"}},
		{"numerics 4, loss on the device, frames 7", "xla", []string{"loss={form: nt_xent, reduction: nonzero}"}},
		{released, "", []string{"optimizer.clip_norm=1"}},
		{released, "", []string{"schedule.head_only_epochs=1"}},
		{"numerics 4, frozen batch norm, frames 7", "", []string{"schedule.head_only_epochs=1", "model.norm=batch"}},
		{"numerics 4, frozen batch norm, frames 7", "", []string{"optimizer.trunk_lr_scale=0", "model.norm=batch"}},
		{"numerics 4, clip_norm of what is trained, frozen batch norm, frames 7", "", []string{"data.size=32", "data.resize=36", "model.frozen=layer1", "model.arch=resnet18", "model.norm=batch", "optimizer.clip_norm=1"}},
	} {
		cfg := &Config{Recipe: parse(t, c.set...), Data: images(t), Engine: named{name: c.engine}}
		require.Equal(t, c.build, cfg.basis().Build, c.set)
	}
}

// redescribed is an engine that earlier releases described otherwise.
type redescribed struct{ named }

func (redescribed) Description() string { return "xla: card (cuda 12 [cudnn 9, nvcc 12])" }

func (redescribed) EarlierDescriptions() []string { return []string{"xla: card (cuda 12)"} }

func TestOnlyARunWithOlderRulesGoesOnWithAnotherBuild(t *testing.T) {
	t.Parallel()
	for version, goesOn := range map[int]bool{1: true, 12: false} {
		c, r := newCluster(t, 1, patient), parse(t, "loss.form=triplet", "mix.level=none", "train.steps=1", "train.eval_every_epochs=0")
		r.Version = version
		c.create("run", r, 1)
		cfg := c.config("run", "new", r, t.TempDir())
		cfg.Engine = redescribed{named{cfg.Engine, "xla"}}
		basis := cfg.basis()
		basis.Build, basis.Engine = "numerics 4, frames 7", "xla: card (cuda 12)"
		require.NoError(t, c.client.Join(t.Context(), "run", api.Member{Worker: "old", Host: "h", Basis: basis}))
		require.NoError(t, c.client.Leave(t.Context(), "run", "old", ""))
		err := (<-start(t.Context(), cfg)).err
		if goesOn {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, "its build is numerics 4, loss on the device, frames 7")
		}
	}
}

func TestABasisIsShort(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("a correction, ", 20)
	require.Len(t, shorten(long), api.MaxName)
	require.NotEqual(t, shorten(long+"x"), shorten(long+"y"))
	require.Equal(t, "numerics 4", shorten("numerics 4"))
	require.True(t, utf8.ValidString(shorten("x"+strings.Repeat("é", api.MaxName))))
}
