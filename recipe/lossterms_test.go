package recipe

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSumsThatCannotWorkAreRefused(t *testing.T) {
	for set, want := range map[string]string{
		"loss.second.form=tripplet":                                "did you mean triplet?",
		"loss.second.form=":                                        "it must be none, or a value of loss.form",
		"loss.second.form=triplet loss.second.params.beta=1":       `loss.second.params.beta is 1: loss form triplet has no parameter "beta"`,
		"loss.second.form=sup_ap loss.second.reduction=nonzero":    "loss.second.reduction is nonzero",
		"loss.second.form=arcface":                                 "exchange it with loss.form",
		"loss.form=cosface loss.second.form=arcface":               "both have proxies",
		"loss.third.form=triplet":                                  "loss.second.form is none",
		"loss.second.form=supcon loss.third.form=proxy_anchor":     "loss.third.form is proxy_anchor",
		"loss.second.form=triplet loss.sample_rate=0.5":            "has no proxies to sample",
		"loss.form=arcface loss.second.form=supcon batch.images=1": "at least 2 for loss.second.form supcon",
		"loss.weight=0": "a number above 0",

		"loss.second.form=triplet loss.second.params.swap=1 memory.size=64":                        "add --set loss.second.memory=no",
		"loss.form=arcface loss.second.form=triplet loss.second.memory=no memory.size=64":          "needs no memory",
		"loss.form=arcface loss.second.form=triplet memory.size=64 mix.level=embed mix.memory=yes": "no memory to mix with",
	} {
		_, err := Parse("r.yaml", []byte("seed: 1"), strings.Fields(set))
		require.ErrorContains(t, err, want, set)
	}
	parse(t, "loss: {second: {form: triplet, params: {swap: 1}, memory: no}}\nmemory: {size: 64}")
	parse(t, "loss: {form: arcface, sample_rate: 0.5, second: {form: triplet}}\nmemory: {size: 64}\nmix: {level: embed}")
}

func TestTheParamsOfATermAreMergedLikeThoseOfTheFirst(t *testing.T) {
	const text = "loss: {form: arcface, second: {form: triplet, params: {hard: 1}}}"
	params := func(set ...string) map[string]float64 { return parse(t, text, set...).Loss.Second.Params }
	require.Equal(t, map[string]float64{"hard": 1, "margin": 0.2, "smooth": 1}, params("loss.second.params.margin=0.2", "loss.second.params.smooth=1"))
	require.Empty(t, params("loss.second.form=supcon"))
	require.Empty(t, params("loss.second={form: triplet}"))
	require.Equal(t, parse(t, "loss: {params: {beta: 3}}").Loss.Params, params("loss.second.form=multi_similarity", "loss.second.params.beta=3"))
	require.Equal(t, parse(t, "loss: {form: arcface}").Hash(), parse(t, text, "loss.second.form=none").Hash())

	written := storedWithout(Default(), "loss.second", "loss.third")
	require.Equal(t, 0.1, parse(t, written, "loss.second.form=nca").Loss.Second.Params["temperature"])
}

func TestNotesAboutSums(t *testing.T) {
	file := filepath.Join(t.TempDir(), "sum.yaml")
	require.NoError(t, os.WriteFile(file, []byte("loss: {form: contrastive, second: {form: sup_ap}}"), 0o644))
	for set, want := range map[string]string{
		"loss.form=supcon":        "sup_ap is still added; --set loss.second.form=none",
		"loss.third.weight=2":     "loss.third.weight has no effect, since loss.third.form is none",
		"loss.second.memory=wait": "loss.second.memory is wait, and memory.size is 0",
		"memory.start=empty":      "memory.start has no effect, since memory.size is 0",
	} {
		_, origins, _, err := Resolve(file, []string{set}, Facts{})
		require.NoError(t, err)
		var notes string
		for _, o := range origins {
			notes += o.Note
		}
		require.Contains(t, notes, want)
	}
}
