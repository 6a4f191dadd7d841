package sweep

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/message/usertext"
)

// This file words the Estimate of a sweep's dry run (estimate.go). A row is one recipe of the sweep, with a run for each seed.
//
// A report serves two audiences. A pipe and --verbose get the details: the lines of Detailf, and those for which DetailIf holds. A
// terminal gets the lines for output.Summary instead. Other lines go to both, with Prefix in a pipe and with Label on a terminal.
// H100 and T4 are two kinds of GPU. The fields of these names have the estimated hours on them.

// Report returns the estimate for people.
func (e *Estimate) Report() (lines output.Report) {
	lines.Add(dryrun.Heading(fmt.Sprintf("Dry run, nothing is trained: %v.", e.Data)))
	lines.Add(output.Line{Label: "data", Text: e.Data.String(), Audience: output.Summary})
	for _, note := range e.Data.Notes {
		lines.Detailf("Note: %s", note)
	}
	for _, advice := range e.Advice {
		lines.Add(output.Warning("Note: ", advice))
	}
	// GPUFit has a sentence for each kind of GPU. A terminal shows only the caveats, which say more than that the runs fit.
	for _, fit := range e.GPUFit {
		isCaveat := slices.Contains(e.caveats, fit)
		lines.Add(output.Line{Label: "GPU fit", Prefix: "GPU fit: ", Text: fit}.DetailIf(!isCaveat))
	}
	// Summary has sentences on the cores and on idle GPUs. A terminal shows only the one on runs with several GPUs.
	for _, sentence := range e.Summary {
		lines.Add(output.Line{Label: "GPUs", Prefix: "Estimate: ", Text: sentence}.DetailIf(sentence != e.wideRunsSentence))
	}
	short, minor := e.shortCells()
	// A terminal shows Short in place of Rows, and continues a wide cell on further lines (Wrapped).
	table := &output.Table{Rows: e.Cells(), Short: short, Wrapped: true, Minor: minor}
	// An empty line precedes the table.
	lines.Add(output.Line{Section: output.Scores}, output.Line{Label: "estimate", Section: output.Scores, Table: table})
	lines.Detailf("\nHours are estimated for one GPU per worker unless stated, with the evaluations (see 'metrix help docs/guides/scaling.md'). Memory is that of the host.")
	lines.Add(output.Conclusion(e.Verdict()).For(output.Summary))
	return lines
}

// These are the columns of Estimate.Cells, the table with a header and then a line for each row.
const (
	nameColumn = iota
	runsColumn
	h100Column
	t4Column
	memoryColumn
	diskColumn
	busyColumn  // share of the time in which the GPUs compute
	coresColumn // advised number of cores
)

// shortCells returns the table of Cells in a shorter form. The beginning that all names share moves into the heading, and the
// columns that do not apply are left out. minor has the headings of the columns that a narrow terminal does without, the least
// important first.
func (e *Estimate) shortCells() (cells [][]string, minor []string) {
	cells = e.Cells()
	cells[0][nameColumn] = "one run of"
	cells[0][runsColumn] = "runs"
	prefix := sharedWords(e.Rows)
	if prefix != "" {
		cells[0][nameColumn] += " " + prefix + "…"
	}
	for i, row := range e.Rows {
		cells[1+i][nameColumn] = strings.TrimPrefix(row.Name, prefix)
	}
	for _, column := range []int{diskColumn, memoryColumn, t4Column, busyColumn, coresColumn} {
		minor = append(minor, cells[0][column])
	}
	switch {
	case e.Total.H100 == 0: // No hours were estimated, as for runs on cached features.
		cells = keepColumns(cells, nameColumn, runsColumn, memoryColumn, diskColumn)
	case e.fitPhrase == "": // The memory was planned for CPUs, and would mislead beside hours on GPUs.
		cells = keepColumns(cells, nameColumn, runsColumn, h100Column, t4Column, diskColumn, busyColumn, coresColumn)
	}
	return cells, minor
}

// keepColumns returns a table with only the given columns, in that order.
func keepColumns(cells [][]string, columns ...int) [][]string {
	kept := make([][]string, len(cells))
	for i, row := range cells {
		for _, column := range columns {
			kept[i] = append(kept[i], row[column])
		}
	}
	return kept
}

// sharedWords returns the leading words that the names of all rows share, with the separator after them, such as "cub_" for
// cub_ms and cub_contrastive. It stops before words that are a whole name, so that no name becomes empty.
func sharedWords(rows []Needs) (prefix string) {
	if len(rows) < 2 {
		return ""
	}
	first := rows[0].Name
	for i, letter := range first {
		if !strings.ContainsRune("_/ ", letter) {
			continue
		}
		words := first[:i+1]
		if slices.ContainsFunc(rows, func(row Needs) bool { return !strings.HasPrefix(row.Name, words) || row.Name == words }) {
			break
		}
		prefix = words
	}
	return prefix
}

// Verdict says whether the runs that are left fit, and how long they take.
func (e *Estimate) Verdict() string {
	total := e.Total
	if total.Runs == 0 {
		return "No run is left."
	}
	memory := usertext.Bytes(total.Memory)
	disk := usertext.Bytes(total.Disk)
	if total.H100 == 0 { // No hours were estimated.
		needs := fmt.Sprintf("The sweep needs about %s of memory and %s of disk space.", memory, disk)
		return needs + " The dry run of metrix train estimates the time of a run on cached features."
	}
	var needs string
	if e.fitPhrase == "" { // The plan is for CPUs. Otherwise the phrase is one such as "fits the GPUs (80 GB)".
		needs = fmt.Sprintf("On CPUs, the sweep needs about %s of memory and %s of disk space; add --set engine.name=xla to see which GPUs it fits.", memory, disk)
	} else {
		needs = fmt.Sprintf("The sweep %s, and needs about %s on the host and %s of disk space.", e.fitPhrase, memory, disk)
	}
	cores := fmt.Sprintf("with %d cores", total.Cores)
	if e.givenCores { // The hours are for the cores that the launcher or engine.threads gives.
		cores = fmt.Sprintf("with the cores that it is given (%d are advised)", total.Cores)
	}
	gpus := "an H100"
	if total.GPUs > 1 {
		gpus = fmt.Sprintf("%d H100s", total.GPUs)
	}
	duration := &dryrun.Duration{Seconds: total.H100 * time.Hour.Seconds()} // It serves only to word the time.
	return fmt.Sprintf("%s By estimate, it takes %s on %s, %s.", needs, duration.Total(), gpus, cores)
}
