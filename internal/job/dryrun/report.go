package dryrun

import (
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/message/usertext"
)

// This file words a Plan. A pipe gets the details, and a terminal gets a summary in their place. A line of output.Aligned goes to both,
// and Line.Abridged gives it a shorter text for the terminal. In a pipe, tabs separate the columns that are aligned. A field such as
// Memory or Sent is a list of named numbers of bytes; Total adds them up, and partsText lists those above a hundredth of the total.

// Heading is the line with which a dry run begins. text is its wording for a pipe.
func Heading(text string) output.Line {
	return output.Line{Label: "dry run", Text: text, Short: "nothing is trained; --verbose adds the details"}
}

// Report returns the plan for people. Its last line on a terminal is the verdict, which says whether the run fits the machine
// host, and how long it takes. terms has the words in which a pipe and a terminal differ.
func (d *Plan) Report(host Host, terms output.Terms) (lines output.Report) {
	lines.Add(Heading(fmt.Sprintf("%s: %s (dry run, nothing is trained)", d.Recipe, strings.Join(d.Runs, ", then "))))
	lines.Add(d.dataLines()...)
	lines.Add(d.trainingLines(terms)...)
	lines.Add(d.resourceLines()...)
	lines.Add(d.speedLines()...)
	for _, advice := range d.Advice {
		lines.Add(output.Warning("advice\t", advice)) // The first argument is the prefix in a pipe.
	}
	// With --explain, a table follows after an empty line: each key of the recipe, its value, and where that came from.
	if len(d.Origins) > 0 {
		lines.Detailf("")
		lines.Add(detail("key", "value\tfrom"))
	}
	for _, o := range d.Origins {
		lines.Add(detail(o.Key, "%s\t%s", o.Value, usertext.Line(o.From)))
	}
	lines.Add(output.Conclusion(d.Verdict(host)).For(output.Summary))
	return lines
}

// detail returns a named value that a terminal leaves out.
func detail(label, format string, args ...any) output.Line {
	return output.Aligned(label, format, args...).For(output.Detail)
}

// summary returns a named value with which a terminal sums up some details.
func summary(label, format string, args ...any) output.Line {
	return output.Aligned(label, format, args...).For(output.Summary)
}

// dataLines say which images a run has, how they are split, and where evaluations take only a sample of them.
func (d *Plan) dataLines() (lines output.Report) {
	lines.Add(output.Aligned("data", "%s", d.Data))
	if d.Data.Contents != "" { // Contents says what the dataset holds, and Protocol how it is split.
		lines.Add(detail("classes", "%s", d.Data.Contents), detail("test", "%s", d.Data.Protocol))
	}
	for _, clause := range d.Data.Sampled {
		lines.Add(output.Aligned("sampled", "%s", clause))
	}
	for _, note := range d.Data.Notes {
		lines.Add(detail("note", "%s", note))
	}
	return lines
}

// trainingLines say what is trained, and how.
func (d *Plan) trainingLines(terms output.Terms) (lines output.Report) {
	lines.Add(output.Aligned("model", "%s, %d parameters (%d trainable), and %d of the proxies", d.Network, d.Parameters, d.trainableParams, d.Proxies))
	if d.isHeadSearch { // A head search has no batch or schedule to show.
		lines.Add(output.Aligned("steps", "a head search on cached features; validation selects the head and its number of steps"))
	} else {
		b := d.Batch
		shape := fmt.Sprintf("%d classes x %s", b.Classes, usertext.Count(b.Images, "image", "images"))
		batch := output.Aligned("batch", "%s = %d rows, in %d shards; a worker owns at most %d", shape, b.Rows, b.Shards, b.Own)
		lines.Add(batch.Abridged(fmt.Sprintf("%s, in %d shard(s)", shape, b.Shards)))
		if d.Loss != "" {
			lines.Add(detail("loss", "%s", d.Loss))
		}
		if d.Mixup != "" {
			lines.Add(detail("mixup", "%s", d.Mixup))
		}
		lines.Add(
			output.Aligned("steps", "%d in an epoch, %d in total", d.PerEpoch, d.Steps),
			output.Aligned("schedule", "%s", d.Schedule(terms)),
			detail("evaluations", "%d%s", d.Evaluations, d.firstEvaluationClause), // The clause is about the evaluation before the first step, if any.
			output.Aligned("delivers", "%s", d.Delivers()),                        // which checkpoint the run ends with
		)
	}
	// Search is the nearest-neighbour search of an evaluation, and has nothing to do with a head search.
	if d.validates() {
		lines.Add(detail("search", "for validation, %v", d.Search))
	} else {
		lines.Add(detail("search", "%v", d.Search))
	}
	for _, stage := range d.Stages {
		lines.Add(detail("stage", "%v", stage))
	}
	return lines
}

// resourceLines say how much memory, disk space and network traffic a run needs.
func (d *Plan) resourceLines() (lines output.Report) {
	memory := usertext.Bytes(d.MemoryBytes)
	lines.Add(detail("checkpoint", "%s each; at most %s on disk for all of them, including the best model", usertext.Bytes(d.Checkpoint), usertext.Bytes(d.Disk)))
	if d.gpuMemory == nil { // The run trains on CPUs.
		line := output.Aligned("memory", "a worker needs about %s: %s", memory, partsText(d.Memory))
		lines.Add(line.Abridged(fmt.Sprintf("about %s for a worker", memory)))
	} else {
		gpu := usertext.Bytes(Total(d.gpuMemory))
		line := output.Aligned("memory", "a worker needs about %s on the host: %s", memory, partsText(d.Memory))
		lines.Add(line.Abridged(fmt.Sprintf("about %s on each GPU, and %s on the host for a worker", gpu, memory)))
		lines.Add(detail("GPU memory", "each GPU needs about %s: %s", gpu, partsText(d.gpuMemory)))
	}
	// GPUFit has a sentence for each kind of GPU. A terminal shows only those that say more than that the run fits.
	caveats := d.FitCaveats()
	for _, fit := range d.GPUFit {
		simplyFits := !slices.Contains(caveats, fit)
		lines.Add(output.Aligned("GPU fit", "%s", fit).DetailIf(simplyFits))
	}
	lines.Add(summary("disk", "at most %s for checkpoints", usertext.Bytes(d.Disk)))
	if d.Files > 0 {
		lines.Add(detail("files", "a worker writes at most %s during a step", usertext.Bytes(d.Files)))
	}
	if len(d.Sent) > 0 { // A single worker sends nothing. way names the transport, and is empty for the ring.
		lines.Add(detail("traffic", "a worker sends about %s in a step%s: %s", usertext.Bytes(Total(d.Sent)), d.way(), partsText(d.Sent)))
		if d.mixesSent > 0 {
			lines.Add(detail("", "the embeddings include those of %d mixes for each image, and the gradients of all", d.mixesSent))
		}
	}
	return lines
}

// speedLines say how long a run takes, and how busy its GPUs are.
func (d *Plan) speedLines() (lines output.Report) {
	// Nodes is nil unless the GPUs of several nodes train. Fields returns its labels and texts, and nothing for nil.
	for _, field := range d.Nodes.Fields() {
		label, text := field[0], field[1]
		lines.Add(detail(label, "%s", text))
	}
	if d.Time != nil {
		lines.Add(detail("time", "%v", d.Time))
	}
	// A terminal shows the estimate in a section of its own, the one that has the scores of a real run.
	lines.Add(output.Gap(output.Scores))
	if d.Nodes != nil {
		lines.Add(
			summary("cores", "%s", d.Nodes.cores()),
			output.Line{Label: "estimate", Table: &output.Table{Rows: d.Nodes.Cells(), Wrapped: true}, Audience: output.Summary, Section: output.Scores},
			summary("", "%s", d.Nodes.Caption()).In(output.Scores),
		)
	} else if d.Time != nil && d.Time.OnGPUs != nil { // The run trains on the GPUs of one node.
		lines.Add(summary("GPU busy", "about %d %% of the whole run, %s", d.Time.OnGPUs.Busy, d.Time.OnGPUs.cores()))
	}
	return lines
}

// FitCaveats is GPUFit without the kinds of GPU that the run simply fits.
func (d *Plan) FitCaveats() (all []string) {
	for _, card := range d.cards {
		if card.text != plainFit {
			all = append(all, card.String())
		}
	}
	return all
}

// The rest of this file words Nodes, the estimate for several nodes with H100s, as a table. Each row is a Link: one bandwidth of the
// network, how busy the GPUs are with it, and the flags that would help most (the remedy).

// cores says how many cores a node needs, and how many the table assumes.
func (e *Nodes) cores() string {
	text := fmt.Sprintf("a node with H100s needs about %d", e.Cores)
	switch {
	case e.MoreCores != "": // This is the advice for a launcher that gives too few.
		return text + "; " + e.MoreCores
	case e.GivenCores > 0:
		return fmt.Sprintf("%s; the table is for the %g that it is given", text, e.GivenCores)
	}
	return text + ", which the table assumes"
}

// Cells is the table of the links, its header first.
func (e *Nodes) Cells() [][]string {
	cells := [][]string{{"link, Gbit/s", "speed-up", "busy, %", "remedy", "busy then, %"}}
	for _, l := range e.Links {
		remedy, busyThen := "–", "–"
		if l.Remedy != nil {
			remedy = l.Remedy.Flags
			busyThen = fmt.Sprint(l.Remedy.Busy)
		}
		cells = append(cells, []string{fmt.Sprint(l.Gbit), fmt.Sprintf("%.2f", l.Speed), fmt.Sprint(l.Busy), remedy, busyThen})
	}
	return cells
}

// Caption says how to read the table, and what its model leaves out.
func (e *Nodes) Caption() string {
	sentences := []string{"The speed-up is over one node."}
	// The links are listed fastest first, so all after the first that is slower than one node are slower too.
	if i := slices.IndexFunc(e.Links, Link.isSlower); i >= 0 {
		sentences = append(sentences, fmt.Sprintf("At %d Gbit/s or less, one node is faster.", e.Links[i].Gbit))
	}
	if slices.ContainsFunc(e.Links, func(l Link) bool { return l.Remedy != nil && l.Remedy.ChangesResult }) {
		sentences = append(sentences, "A remedy with --set changes the result.")
	}
	if e.OnHost != "" {
		sentences = append(sentences, "The GPUs are less busy than this, since they also wait for "+e.OnHost+".")
	}
	if e.NoNCCL != "" {
		sentences = append(sentences, "Gradients will pass through the hosts, and not NCCL: "+e.NoNCCL+".")
	}
	// NCCL is suggested only for the usual bandwidth of such networks, and only if it is clearly faster than the default transport.
	// A Fabric compares the two on InfiniBand or RoCE of one speed, and its NCCL is the percentage of a step in which the GPUs compute.
	for _, f := range e.Fabrics {
		if f.Gbit == usualFabric && f.isFaster() && !e.usesNCCL {
			sentences = append(sentences, fmt.Sprintf("On InfiniBand or RoCE at %d Gbit/s, --transport nccl keeps the GPUs %d %% busy.", f.Gbit, f.NCCL))
		}
	}
	return strings.Join(sentences, " ")
}
