package command

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/testenv"
)

// Every input is tried with every set of the flags that choose what is measured. Each gives scores, unless it has a flag that is known to
// be refused there.
func TestEveryCombinationOfEvalsInputsAndFlags(t *testing.T) {
	testenv.Long(t)
	inFolder(t)
	tiled(t, "photos/train/c%d/%d.png", 0, 3, 0, 2)
	tiled(t, "photos/test/c%d/%d.png", 0, 3, 2, 4)
	tiled(t, "new/c%d/%d.png", 0, 4, 4, 6)
	tensors := writeEmbeddings(t, embeddingsOf(4, 1, 0, 0, 0, 0.8, 0.6, 0, 0, 0, 1, 0, 0, 0, 0, 1, 0), labelsOf(0, 0, 1, 1))
	model := disturbed(t, "arch: conv4, width: 8, dim: 4", "size: 16")
	says(t, "export", model, "--out", "m.safetensors")
	says(t, "embed", model, "photos", "--out", "photos.npy")
	says(t, "embed", model, "new", "--out", "new.parquet")
	says(t, "embed", "m.safetensors", "new", "--out", "exported.npy")
	inputs := map[string]string{ // each input, with the flags that are refused with it
		model + " photos":                                   "",
		"m.safetensors new":                                 "",
		model + " new --index photos.npy":                   "--nmi --geometry",
		"--embeddings photos.npy":                           "--geometry",
		"--embeddings " + tensors:                           "--geometry --split=all",
		"--embeddings new.parquet --gallery photos.npy":     "--geometry --nmi",
		"--embeddings photos.npy --gallery exported.npy":    "--geometry --nmi",
		"--embeddings new.parquet --gallery " + tensors:     "",
		"--embeddings " + tensors + " --gallery photos.npy": "",
	}
	flags := []string{"--far=0.5", "--threshold=0.5", "--map --predictions=p.csv", "--rerank", "--nmi", "--geometry", "--split=all", "--json"}
	for input, refused := range inputs {
		for set := range 1 << len(flags) {
			args := append([]string{"eval", "--threads=1"}, strings.Fields(input)...)
			for k, flag := range flags {
				if set>>k&1 == 1 {
					args = append(args, strings.Fields(flag)...)
				}
			}
			has := func(flag string) bool { return slices.Contains(args, flag) }
			otherClasses := has(tensors) && has("--gallery") // the labels of tensors are numbers
			out, _, code, err := execute(NewMetrix(), args...)
			switch {
			case otherClasses, has("--geometry") && has("--split=all"), slices.ContainsFunc(strings.Fields(refused), has):
				require.Equal(t, cli.ExitUsage, code, "%v: %v", args, err)
			case has("--json"):
				var got scores
				require.NoError(t, err, args)
				require.NoError(t, json.Unmarshal([]byte(out), &got), args)
				require.Positive(t, got.Metrics.Queries, args)
				require.Equal(t, []bool{has("--rerank"), has("--nmi")}, []bool{got.Reranked != nil, got.NMI != nil}, args)
				require.True(t, !has("--far=0.5") || len(got.TARAtFAR) == 1, args)
			default:
				require.NoError(t, err, args)
				require.Contains(t, out, "R@1", args)
			}
		}
	}
}
