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
	// A kind of GPU that the runs simply fit is a detail. So is every sentence of the summary but that on runs with several GPUs.
	for _, fit := range e.GPUFit {
		isCaveat := slices.Contains(e.caveats, fit)
		lines.Add(output.Line{Label: "GPU fit", Prefix: "GPU fit: ", Text: fit}.DetailIf(!isCaveat))
	}
	for _, sentence := range e.Summary {
		lines.Add(output.Line{Label: "GPUs", Prefix: "Estimate: ", Text: sentence}.DetailIf(sentence != e.wide))
	}
	short, minor := e.shortCells()
	table := &output.Table{Rows: e.Cells(), Short: short, Wrapped: true, Minor: minor}
	lines.Add(output.Line{Section: output.Scores}, output.Line{Label: "estimate", Section: output.Scores, Table: table})
	lines.Detailf("\nHours are estimated for one GPU per worker unless stated, with the evaluations (see 'metrix help docs/guides/scaling.md'). Memory is that of the host.")
	lines.Add(output.Conclusion(e.Verdict()).For(output.Summary))
	return lines
}

// The columns of Cells.
const (
	nameColumn = iota
	runsColumn
	h100Column
	t4Column
	memoryColumn
	diskColumn
	busyColumn
	coresColumn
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
		cells = only(cells, nameColumn, runsColumn, memoryColumn, diskColumn)
	case e.fit == "": // The memory was planned for CPUs, and would mislead beside hours on GPUs.
		cells = only(cells, nameColumn, runsColumn, h100Column, t4Column, diskColumn, busyColumn, coresColumn)
	}
	return cells, minor
}

// only keeps some columns of a table.
func only(cells [][]string, columns ...int) [][]string {
	kept := make([][]string, len(cells))
	for i, row := range cells {
		for _, column := range columns {
			kept[i] = append(kept[i], row[column])
		}
	}
	return kept
}

// sharedWords returns the leading words that the names of all rows share, with the separator after them, such as "cub_" for
// cub_ms and cub_contrastive. No name may consist of them alone.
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
	t := e.Total
	if t.Runs == 0 {
		return "No run is left."
	}
	memory := usertext.Bytes(t.Memory)
	disk := usertext.Bytes(t.Disk)
	if t.H100 == 0 { // No hours were estimated.
		needs := fmt.Sprintf("The sweep needs about %s of memory and %s of disk space.", memory, disk)
		return needs + " The dry run of metrix train estimates the time of a run on cached features."
	}
	var needs string
	if e.fit == "" { // The plan is for CPUs. Otherwise fit is a phrase such as "fits the GPUs (80 GB)".
		needs = fmt.Sprintf("On CPUs, the sweep needs about %s of memory and %s of disk space; add --set engine.name=xla to see which GPUs it fits.", memory, disk)
	} else {
		needs = fmt.Sprintf("The sweep %s, and needs about %s on the host and %s of disk space.", e.fit, memory, disk)
	}
	cores := fmt.Sprintf("with %d cores", t.Cores)
	if e.givenCores {
		cores = fmt.Sprintf("with the cores that it is given (%d are advised)", t.Cores)
	}
	gpus := "an H100"
	if t.GPUs > 1 {
		gpus = fmt.Sprintf("%d H100s", t.GPUs)
	}
	duration := &dryrun.Duration{Seconds: t.H100 * time.Hour.Seconds()} // H100 is in hours.
	return fmt.Sprintf("%s By estimate, it takes %s on %s, %s.", needs, duration.Total(), gpus, cores)
}
