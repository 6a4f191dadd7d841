package selfcheck

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

func TestMessagesLoseNamesFoldersAndAddresses(t *testing.T) {
	for text, want := range map[string]string{
		"open /home/user7/env/lib/libcudnn.so.9: denied":       "open .../libcudnn.so.9: denied",
		"--xla_dump_to=/scratch/user7":                         "--xla_dump_to=.../NAME",
		"Node3:812:812 NCCL WARN to 10.0.0.7<4455> of user7_x": "NAME:812:812 NCCL WARN to ADDRESS> of NAME_x",
		"dial [fe80::1]:4222":                                  "dial ADDRESS",
		"cudnn 9.10.2.21, linux/amd64, 7 images/s":             "cudnn 9.10.2.21, linux/amd64, 7 images/s",
	} {
		require.Equal(t, want, anonymise(text, []string{"node3", "", "user7"}))
	}
}

func FuzzAnonymous(f *testing.F) {
	f.Add("open /home/a/b: 10.0.0.7:1", "a(\xff")
	f.Fuzz(func(t *testing.T, text, name string) {
		require.False(t, strings.HasPrefix(anonymise("user7 "+text, []string{"user7", name}), "user7"))
	})
}

func TestACheckThatHangsFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := judge(t.Context(), "devices", func(ctx context.Context) (string, error) { <-ctx.Done(); return "", ctx.Err() })
		require.Equal(t, "failed", c.Verdict)
		require.Contains(t, c.Detail, "did not end in 5m")
	})
}

// Only those steps are fused.
func TestTheRunsMixWithAllNegatives(t *testing.T) {
	r, err := recipe.Parse("doctor", []byte(runRecipe), nil)
	require.NoError(t, err)
	require.Equal(t, "feature", r.Mix.Level)
	require.Zero(t, r.Mix.Feature.Hardest)
}

// A script in the place of metrix stands for a compiler that chooses differently each time: its result depends on the cache.
func TestRepetitionsCompileAfresh(t *testing.T) {
	c := &checker{dir: t.TempDir(), hashes: map[int64]string{}}
	c.Program, c.Engine.Name = filepath.Join(c.dir, "metrix"), "xla"
	t.Setenv("METRIX_XLA_PLUGIN", c.dir)
	t.Setenv("XDG_CACHE_HOME", "usual")
	require.NoError(t, os.WriteFile(c.Program, fmt.Appendf(nil, `#!/bin/sh
[ "$1" = train ] || exit 0
mkdir "$6" && cd "$6"
echo "{\"parameter_hash\": \"${XDG_CACHE_HOME##*/}\"}" >%s
for step in 1 2 3; do echo "{\"step\": $step, \"loss\": {}}"; done >%s
`, rundir.ResultFile("."), rundir.JournalFile(".")), 0o700))
	_, err := c.repeat(t.Context())
	require.ErrorContains(t, err, "cache-repeat instead of usual")
	_, err = c.speed(t.Context())
	require.NoError(t, err)
	_, err = c.resnet50(t.Context())
	require.ErrorContains(t, err, "cache-resnet50 instead of usual")
}
