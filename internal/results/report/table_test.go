package report

import (
	"math"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/retrieval"
)

// madeUp is a row whose runs ended with the given Recall@1, in [0, 1]; a negative one failed.
func madeUp(name string, recalls ...float64) *Row {
	row := &Row{Name: name, File: name + ".yaml", Steps: 10}
	r := selecting()
	for i, x := range recalls {
		run := &Run{Seed: uint64(i + 1), Recipe: r, Out: name, State: Failed, Failure: "out of a|b"}
		if x >= 0 {
			m := retrieval.Metrics{Recall: []retrieval.RecallAt{{K: 1, Value: x}, {K: 10, Value: 1}}, MAPAtR: x / 2, Queries: 100}
			e := &scoring.Evaluation{Metrics: m}
			run.State, run.Result = Finished, &scoring.Result{Finished: true, Final: e, Best: e, ImagesPerSecond: 100}
		}
		row.Runs = append(row.Runs, run)
	}
	return row
}

func TestSweepMarkdown(t *testing.T) {
	waiting := madeUp("c", -1)
	waiting.Runs[0].State = Waiting
	table := Tabulate([]*Row{madeUp("a", 0.5, 0.6, 0.7), madeUp("b|x", 0.25, -1), waiting})
	require.Equal(t, `| test images, in % | runs | R@1 | SE(R@1) | MAP@R | ΔR@1 | SE(ΔR@1) |
|:---|---:|---:|---:|---:|---:|---:|
| a | 3 of 3 | 60.0 ± 10.0 | 5.8 | 30.0 ± 5.0 | – | – |
| b\|x | 1 of 2 | 25.0 | 4.3 | 12.5 | -25.0 | 6.6 |
| c | 0 of 1 | – | – | – | – | – |

`+table.Caption()+`

![Recall@1 of every row](table.svg)

- b\|x: no paired difference from a, which takes a common seed and the per-query scores of both runs; its SE takes the scores as independent
- b\|x, seed 2, failed: out of a\|b
- c, seed 1, has not been trained yet

a leads b\|x by 25.0 points of Recall@1, with a standard error of 6.6. The test images selected the checkpoints, so the scores are optimistic.
`, string(table.markdown(true)))
	require.Equal(t, 1, table.Failed())
}

// A table without any figure has no plot, and one of a single figure has an axis.
func TestSweepPlotOfLittle(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, Tabulate([]*Row{madeUp("a", -1)}).Save(dir))
	require.NoFileExists(t, TableFile(dir, "svg"))
	require.NoError(t, Tabulate([]*Row{madeUp("a", 0.5)}).Save(dir))
	svg, err := os.ReadFile(TableFile(dir, "svg"))
	require.NoError(t, err)
	require.NotContains(t, string(svg), "NaN")
}

func TestAPlotThatFailsLeavesTheTable(t *testing.T) {
	dir, table := t.TempDir(), Tabulate([]*Row{madeUp("a", 0.5, 0.6), madeUp("b", 0.4, 0.7)})
	require.NoError(t, table.Save(dir))
	require.FileExists(t, TableFile(dir, "png"))
	dir, table.Rows[0].Delivered.Recall[0].Mean = t.TempDir(), math.MaxFloat64 // infinite in percent
	require.NoError(t, table.Save(dir))
	require.NoFileExists(t, TableFile(dir, "png"))
	text, err := os.ReadFile(TableFile(dir, "md"))
	require.NoError(t, err)
	require.Contains(t, string(text), "could not be drawn")
}

func TestNamesStayTextInMarkdown(t *testing.T) {
	for name, want := range map[string]string{
		"\x1b[31mred\n# \xfc.jpg":        `\u001b[31mred\n# \xfc.jpg`,
		"![a](b.png) <b> &amp; \\|":      `![a]\(b.png) &lt;b> &amp;amp; \\\|`,
		"__a__ *b* ~c~ `d`":              "\\_\\_a__ \\*b\\* \\~c\\~ \\`d\\`",
		"sop_roadmap eval.recall=[1,10]": "sop_roadmap eval.recall=[1,10]",
	} {
		failed := madeUp("b", -1)
		failed.Runs[0].Failure = name
		table := Tabulate([]*Row{madeUp(name, 0.5), failed})
		text := string(table.markdown(true))
		require.Contains(t, text, "\n| "+want+" | 1 of 1 |")
		require.Contains(t, text, "failed: "+want+"\n")
		plot, err := table.draw("svg")
		require.NoError(t, err)
		require.NotContains(t, text+string(plot), "\x1b")
	}
}
