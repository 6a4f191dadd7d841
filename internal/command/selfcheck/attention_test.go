package selfcheck

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

// attentionScript stands for metrix. It copies the checkpoint of its kind of attention, and runs a command if that is fused.
const attentionScript = `#!/bin/sh
[ "$1" = train ] || exit 0
kind=plain hash=plain speed=100
case "$*" in *engine.attention=cudnn*) kind=fused hash=fused speed=130; %s ;; esac
cp -r "${0%%/*}/$kind" "$6" && cd "$6"
echo "{\"parameter_hash\": \"$hash\"}" >%s
for step in $(seq "${10##*=}"); do echo "{\"step\": $step, \"loss\": {}, \"images_per_second\": $speed}"; done >%s
`

func TestFusedAttentionIsComparedWithPlain(t *testing.T) {
	for name, test := range map[string]struct {
		gradient      []float32
		command, want string
	}{
		"correct":           {[]float32{3, 4.1}, "", "^relative error against plain: 0.02; 130 images/s against 100; .* same parameter hash, fused$"},
		"wrong":             {[]float32{3, 5}, "", "^failed: .*relative error of 0.2 "},
		"zero":              {[]float32{0, 0}, "", "^failed: .*relative error of 1 "},
		"not a number":      {[]float32{3, float32(math.NaN())}, "", "^failed: .*relative error of NaN"},
		"not deterministic": {[]float32{3, 4.1}, "hash=$$", "^failed: a second run with fused attention has the parameter hash"},
		"another plan":      {[]float32{3, 4.1}, "hash=${XDG_CACHE_HOME##*/}", "^failed: a second run"},
		"no plan":           {[]float32{3, 4.1}, "echo 'metrix: no plan' >&2; exit 1", "^failed: no plan"},
	} {
		t.Run(name, func(t *testing.T) {
			c := &checker{dir: t.TempDir()}
			c.Program, c.Engine.Name = filepath.Join(c.dir, "metrix"), "xla"
			for kind, gradient := range map[string][]float32{"plain": {3, 4}, "fused": test.gradient} {
				files := map[string][]checkpoint.Tensor{"optimizer": {{Name: "momentum", Shape: []int{2}, Data: gradient}}}
				_, err := checkpoint.Save(rundir.Checkpoints(filepath.Join(c.dir, kind)), checkpoint.Manifest{Run: kind, Step: 1}, files, 1)
				require.NoError(t, err)
			}
			script := fmt.Appendf(nil, attentionScript, test.command, rundir.ResultFile("."), rundir.JournalFile("."))
			require.NoError(t, os.WriteFile(c.Program, script, 0o700))
			text, err := c.compareAttention(t.Context(), attentionModel)
			if err != nil {
				text = "failed: " + err.Error()
			}
			require.Regexp(t, test.want, text)
		})
	}
}
