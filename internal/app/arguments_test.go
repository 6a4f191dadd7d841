package app

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
)

// What people know from other tools, or write in another order, is answered with what to type.
func TestCommandsSayWhatIsMeant(t *testing.T) {
	network, photos, index := embedded(t)
	out := filepath.Join(t.TempDir(), "x y.npy")
	for _, c := range []struct {
		want string
		args []string
	}{
		{"did you mean --set train.epochs=40?", []string{"train", "demo", "--epochs", "5"}},
		{"did you mean --set optimizer.lr=1e-4?", []string{"train", "demo", "--lr=1e-3"}},
		{"did you mean --set batch.classes=16 --set batch.images=4?", []string{"sweep", "demo", "--batch-size", "64"}},
		{"the images are a flag: metrix train demo --data " + photos, []string{"train", "demo", photos}},
		{"did you mean --index?", []string{"search", network, "--indx", index}},
		{"see 'metrix data info --help'", []string{"data", "info", "--nothing"}},
		{"the model comes first: metrix embed facebook/dinov2-small " + photos + " --out '" + out + "'", []string{"embed", photos, "--out", out}},
		{"the model comes first: metrix embed " + network + " " + photos, []string{"embed", photos, network, "--out", out}},
		{"the model comes first: metrix audit facebook/dinov2-small " + photos, []string{"audit", photos, "--out", out}},
		{"the model comes first: metrix eval " + network + " " + photos, []string{"eval", photos, network}},
		{"holds embeddings; the model comes first: metrix serve " + network, []string{"serve", index}},
	} {
		_, _, code, err := execute(NewMetrix(), c.args...)
		require.ErrorContains(t, err, c.want)
		require.Equal(t, cli.ExitUsage, code)
	}
}
