package report

import (
	"bytes"
	"encoding/csv"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

// columnOf returns the cells below a title, or nil if there is no such column.
func columnOf(cells [][]string, title string) (column []string) {
	at := slices.Index(cells[0], title)
	if at < 0 {
		return nil
	}
	for _, row := range cells[1:] {
		column = append(column, row[at])
	}
	return column
}

func csvOf(t *testing.T, table *Table) [][]string {
	text, err := table.csv()
	require.NoError(t, err)
	cells, err := csv.NewReader(bytes.NewReader(text)).ReadAll()
	require.NoError(t, err)
	return cells
}

// The last steps, the validation scores and the test scores each put the rows in another order.
func TestAllFormsShowTheTestScoresOfTheDeliveredModels(t *testing.T) {
	table := Tabulate([]*Row{
		scoredRow(t, "a", onValidation, scores{8, 1, 5}, scores{8, 1, 6}),
		scoredRow(t, "b", onValidation, scores{7, 2, 5}, scores{6, 2, 4}),
		scoredRow(t, "c", onValidation, scores{2, 9, 9}, scores{2, 9, 9}),
	})
	want := []string{"55.0 ± 7.1", "45.0 ± 7.1", "90.0 ± 0.0"}
	require.Equal(t, want, columnOf(table.Cells(), "R@1"))
	require.Equal(t, want, columnOf(table.Ranking().MainCells, "Recall@1"))
	require.Equal(t, []string{"55.0", "45.0", "90.0"}, columnOf(csvOf(t, table), "test R@1"))
	require.Equal(t, []string{"", "-10.0", "35.0"}, columnOf(csvOf(t, table), "delta R@1"))
	require.Equal(t, []string{"1", "0", "0"}, columnOf(csvOf(t, table), "best row"))
	require.Contains(t, string(table.latex()), `\textbf{a} & 55.0 $\pm$ 7.1 & 27.5 $\pm$ 3.5 & \textbf{80.0}`)
	require.Equal(t, "a has the best validation Recall@1, and b the second best. On the test images, b and a are level: "+
		"their Recall@1 differs by -10.0 points (standard error "+columnOf(table.Cells(), "SE(ΔR@1)")[1]+"), which may be chance.", table.Result)
	require.False(t, table.SelectedOnTest)
	require.Equal(t, onValidation, table.ScoresOf, "the fields of the last step keep their meaning")
	require.InDelta(t, 0.1, table.Rows[0].Recall[0].Mean, 1e-9)
}

func TestOtherValidationSetsDoNotChoose(t *testing.T) {
	for name, change := range map[string]func(*recipe.Recipe){
		"fraction": func(r *recipe.Recipe) { r.Data.Validation = 0.4 },
		"dataset":  func(r *recipe.Recipe) { r.Data.Path = "more" },
		"protocol": func(r *recipe.Recipe) { r.Data.Protocol = recipe.ProtocolNew },
		"images":   func(r *recipe.Recipe) { r.Eval.HeldOut = 0 },
		"gallery":  func(r *recipe.Recipe) { r.Eval.Gallery = 0 },
	} {
		small, large := scoredRow(t, "small", onValidation, scores{9, 9, 1}), scoredRow(t, "large", onValidation, scores{5, 5, 9})
		change(large.Runs[0].Recipe)
		table := Tabulate([]*Row{small, large})
		require.Equal(t, onTest, table.BestBy, name)
		require.True(t, table.Rows[1].Best, name)
	}
}

func TestValidationChoosesOnlyAmongRunsOnOneDataset(t *testing.T) {
	ran := func(name, data string, s scores) StoredRun {
		r := scoredRow(t, name, onValidation, s).Runs[0]
		r.Recipe.Data.Path = name
		return StoredRun{Name: name, Data: data, Recipe: r.Recipe, result: r.Result, out: r.Out}
	}
	for data, want := range map[string]string{"#1": onValidation, "#2": onTest} {
		rows := GroupSeeds([]StoredRun{ran("small", "#1", scores{9, 9, 1}), ran("large", data, scores{5, 5, 9})})
		require.Equal(t, want, Tabulate(rows).BestBy)
	}
}

func TestTheCSVAndTheLaTeXMarkUnfinishedRuns(t *testing.T) {
	rows := []*Row{scoredRow(t, "whole", onValidation, scores{5, 4, 5}), scoredRow(t, "cut", onTest, scores{5, 4, 5})}
	require.NotContains(t, Tabulate(rows).latexCaption(), "Unfinished")
	rows[1].Runs[0].Result.Finished = false
	table := Tabulate(rows)
	require.Contains(t, table.latexCaption(), "Unfinished runs have their scores so far.")
	require.Equal(t, []string{"selected on the validation images", "of an unfinished run"}, columnOf(csvOf(t, table), "checkpoint"))
}

func TestWithoutTestScoresATableNamesItsValidationScores(t *testing.T) {
	rows := []*Row{scoredRow(t, "a", onValidation, scores{5, 4, 0}), scoredRow(t, "b", onValidation, scores{8, 6, 0})}
	for _, row := range rows {
		row.Runs[0].Result.Test = nil
	}
	table := Tabulate(rows)
	require.Equal(t, []string{"a", "b"}, columnOf(table.Ranking().MainCells, "validation images, in %"))
	require.Equal(t, []string{"50.0", "80.0"}, columnOf(csvOf(t, table), "validation R@1"))
	require.NotContains(t, strings.Join(csvOf(t, table)[0], ","), "test")
	require.Contains(t, string(table.latex()), `\caption{Validation scores`)
	require.Contains(t, table.Result, "On the validation images, b and a")
}

func TestAHeadSearchShowsTheValidationScoreOfItsHead(t *testing.T) {
	row := scoredRow(t, "head", onTest, scores{4, 4, 4})
	var err error
	row.Runs[0].Recipe, err = recipe.Load("features")
	require.NoError(t, err)
	jobs := scoring.Jobs{Known: scoring.Tally{Queries: 30, RecallAt1: 0.9}, New: scoring.Tally{Queries: 10, RecallAt1: 0.5}}
	row.Runs[0].Result.Final.Candidates = []scoring.Candidate{{}, {Chosen: true, Jobs: jobs}}
	table := Tabulate([]*Row{row})
	require.Equal(t, []string{"40.0"}, columnOf(table.Cells(), "R@1"))
	require.Equal(t, []string{"80.0"}, columnOf(table.Cells(), "validation R@1"))
	require.False(t, table.SelectedOnTest)
}

func TestOnlyTheCSVHasARecallThatIsAlwaysFull(t *testing.T) {
	row := madeUp("a", 0.5, 0.6)
	for _, r := range row.Runs {
		r.Result.Best.Metrics.Recall = slices.Insert(r.Result.Best.Metrics.Recall, 1, retrieval.RecallAt{K: 2, Value: 0.9})
	}
	table := Tabulate([]*Row{row})
	require.Equal(t, []string{"100.0"}, columnOf(csvOf(t, table), "test R@10"))
	for _, text := range []string{string(table.latex()), string(table.markdown(false))} {
		require.Contains(t, text, "R@2")
		require.NotContains(t, text, "R@10")
	}
}

// oddNames have what a spreadsheet or TeX would run, and characters that pdfLaTeX lacks.
var oddNames = []string{
	`=HYPERLINK("x"), "y"`, "+1", "@a", "[1pt] lr=1e-3", "*a--b ''c'' !` ,,", `\input{x} 50% #1 a_b & $x^2$ ~ <|> }{ ^^5c`,
	"Größe café Łódź Škoda ñ İ α=2 ±×", "商品 Привет 🙂 «ą» e\u0301\u0328", "a\nb\x1b\xfc\u202e",
}

func oddTable() *Table {
	var rows []*Row
	for _, name := range oddNames {
		rows = append(rows, madeUp(name, 0.5, 0.6))
	}
	rows[len(rows)-1].Runs[0].Recipe.Data.Protocol = recipe.ProtocolTrain // The caption then names the other rows.
	return Tabulate(rows)
}

func TestNamesStayTextInASpreadsheet(t *testing.T) {
	cells := csvOf(t, oddTable())
	for _, title := range []string{"name", "delta from"} {
		for _, name := range columnOf(cells, title) {
			require.NotRegexp(t, `^[-=+@]|[\n\x1b]`, name)
		}
	}
	for i, name := range columnOf(cells, "name") {
		require.Equal(t, usertext.Line(oddNames[i]), usertext.Cell(name))
	}
}

func TestANameThatLooksLikeANumberStaysText(t *testing.T) {
	cells := csvOf(t, Tabulate([]*Row{scoredRow(t, "007", onValidation, scores{8, 1, 5}), scoredRow(t, "1e-3", onValidation, scores{7, 2, 4})}))
	require.Equal(t, []string{"' 007", "' 1e-3"}, columnOf(cells, "name"))
	require.Equal(t, []string{"", "' 007"}, columnOf(cells, "delta from"))
	require.Equal(t, []string{"", "-10.0"}, columnOf(cells, "delta R@1"))
}

func TestDifferencesPassOverAFirstRowThatHasFailed(t *testing.T) {
	failed := scoredRow(t, "a", onValidation, scores{8, 1, 5})
	failed.Runs[0].State, failed.Runs[0].Result = Failed, nil
	table := Tabulate([]*Row{failed, scoredRow(t, "b", onValidation, scores{8, 1, 5}), scoredRow(t, "c", onValidation, scores{7, 2, 4})})
	require.Equal(t, []string{"", "", "-10.0"}, columnOf(csvOf(t, table), "delta R@1"))
	require.Equal(t, []string{"", "", "b"}, columnOf(csvOf(t, table), "delta from"))
	require.Contains(t, table.Caption(), "from the first row that has not failed.")
	require.NotNil(t, table.Rows[2].Difference)
}

func TestNamesStayTextInLaTeX(t *testing.T) {
	for name, want := range map[string]string{
		`\x{50%} a_b & $#`: `\textbackslash{}x\{50\%\} a\_b \& \$\#`,
		"[a]* --b\n":       `{[}a{]}{*} -{}-b\textbackslash{}n`,
		"Größe\u0301 α 商":  `Gr\"{o}\ss{}\'{e} $\alpha$ \metrixtext{商}{[U+5546]}`,
	} {
		require.Equal(t, want, latexText(name))
	}
}

func TestLaTeXCompilesTheTable(t *testing.T) {
	testenv.Long(t)
	if _, err := exec.LookPath("pdflatex"); err != nil {
		t.Skip("it needs pdflatex with booktabs, as in Debian's texlive-latex-recommended")
	}
	dir := t.TempDir()
	require.NoError(t, oddTable().SaveDocuments(dir))
	const paper = `\documentclass{article}\usepackage{booktabs}\begin{document}\input{table}\input{table}\end{document}`
	require.NoError(t, os.WriteFile(filepath.Join(dir, "paper.tex"), []byte(paper), 0o644))
	cmd := exec.CommandContext(t.Context(), "pdflatex", "-halt-on-error", "-interaction=nonstopmode", "paper.tex")
	cmd.Dir = dir
	log, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", log)
}

func TestATableReplacesNoFileOfTheUser(t *testing.T) {
	for _, ext := range sparedForms {
		dir, table := t.TempDir(), Tabulate([]*Row{madeUp("a", 0.5)})
		require.NoError(t, os.WriteFile(TableFile(dir, ext), []byte("path,label\n"), 0o644))
		require.ErrorContains(t, table.SaveDocuments(dir), "table."+ext+" exists")
		for range 2 {
			require.NoError(t, table.Save(dir))
			require.Len(t, warningsOf(table), 1)
			require.Contains(t, warningsOf(table)[0], "table."+ext+" is not written")
		}
		text, err := os.ReadFile(TableFile(dir, ext))
		require.NoError(t, err)
		require.Equal(t, "path,label\n", string(text))
		require.ErrorContains(t, table.SaveDocuments(dir), "has the table of a sweep")
	}
	dir := t.TempDir()
	for _, row := range []*Row{madeUp("a", -1), madeUp("a", 0.5), madeUp("b", 0.4)} {
		require.NoError(t, Tabulate([]*Row{row}).SaveDocuments(dir))
	}
}
