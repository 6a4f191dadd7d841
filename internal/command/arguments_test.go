package command

import (
	"encoding/json"
	"path/filepath"
	"strings"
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
		{"did you mean --set optimizer.lr=", []string{"train", "demo", "--lr=1e-3"}},
		{"there is no folder of images, recipe file or built-in recipe photoz", []string{"train", "photoz"}},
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

func TestHintsRepeatTheUsersValue(t *testing.T) {
	trains(t)
	for flags, want := range map[string]string{
		"--lr=3e-5":             "--set optimizer.lr=3e-5?",
		"--max-epochs 5":        "--set train.epochs=5?",
		"--batch-size 96":       "--set batch.classes=24 --set batch.images=4?",
		"--batch-size 50":       "--set batch.classes=25 --set batch.images=2?",
		"--backbone a/b":        "--set model.pretrained=a/b?",
		"--gpus 8":              "--set batch.gpus=8?",
		"--amp demo":            "--set engine.precision=bf16?",
		"--early-stopping demo": "--set train.patience=5?",
	} {
		said, err := program(t, "metrix", append([]string{"train"}, strings.Fields(flags)...)...).CombinedOutput()
		require.Error(t, err)
		require.Contains(t, string(said), want)
	}
}

func TestModelAndEpochsAreOverrides(t *testing.T) {
	plan := func(flags ...string) string {
		text, _, _, err := execute(NewMetrix(), append([]string{"train", "demo", "--dry-run", "--json"}, flags...)...)
		require.NoError(t, err)
		var p struct{ Settings string }
		require.NoError(t, json.Unmarshal([]byte(text), &p))
		return p.Settings
	}
	require.Equal(t, plan("--set", "train.epochs=5", "--set", `model.pretrained=""`), plan("--epochs", "5", "--model", ""))
	require.Contains(t, plan("--epochs", "5", "--set", "train.epochs=7"), "epochs: 7")
	require.Equal(t, plan("--epochs", "5"), plan("--set", "train.steps=9", "--epochs", "5"))
	w := newWorkspace(t)
	_, _, _, err := execute(NewMetrix(), "train", w.recipe, "--data", w.data, "--dry-run", "--model", "./a: b")
	require.ErrorContains(t, err, "./a: b is missing", "a model's name is not read as YAML")
}
