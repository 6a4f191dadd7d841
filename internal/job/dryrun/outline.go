package dryrun

import (
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/message/usertext"
)

// Outline returns the main lines of Print for one screen, each as a label and a text. The table of Nodes and the Verdict follow them.
func (d *Plan) Outline() (fields [][2]string) {
	add := func(label, format string, args ...any) {
		fields = append(fields, [2]string{label, fmt.Sprintf(format, args...)})
	}
	add("data", "%s", d.Data)
	for _, clause := range d.Data.Sampled {
		add("sampled", "%s", clause)
	}
	add("model", "%s, %d parameters, of which %d are trained", d.Network, d.Parameters, d.trainable)
	if b := d.Batch; d.searches {
		add("steps", "a head search on cached features")
	} else {
		add("batch", "%d classes x %d images, in %d shard(s)", b.Classes, b.Images, b.Shards)
		add("steps", "%d in an epoch, %d in total", d.PerEpoch, d.Steps)
		add("schedule", "%s", strings.Replace(d.Schedule(), "trunk", "backbone", 1))
		add("delivers", "%s", d.Delivers())
	}
	if d.gpu == nil {
		add("memory", "about %s for a worker", usertext.Bytes(d.MemoryBytes))
	} else {
		add("memory", "about %s on each GPU, and %s on the host for a worker", usertext.Bytes(Total(d.gpu)), usertext.Bytes(d.MemoryBytes))
	}
	for _, fit := range d.FitCaveats() {
		add("GPU fit", "%s", fit)
	}
	add("disk", "at most %s for checkpoints", usertext.Bytes(d.Disk))
	if d.Nodes != nil {
		add("cores", "%s", d.Nodes.cores())
	} else if d.Time != nil && d.Time.OnGPUs != nil {
		add("GPU busy", "about %d %% of the whole run, %s", d.Time.OnGPUs.Busy, d.Time.OnGPUs.cores())
	}
	return fields
}

// FitCaveats is GPUFit without the cards that simply fit.
func (d *Plan) FitCaveats() (all []string) {
	for _, card := range d.cards {
		if card.text != plainFit {
			all = append(all, card.String())
		}
	}
	return all
}

// cores says how many a node needs, and for how many the table is.
func (e *Nodes) cores() string {
	text := fmt.Sprintf("a node with H100s needs about %d", e.Cores)
	switch {
	case e.MoreCores != "":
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
		row := []string{fmt.Sprint(l.Gbit), fmt.Sprintf("%.2f", l.Speed), fmt.Sprint(l.Busy), "–", "–"}
		if l.Remedy != nil {
			row[3] = l.Remedy.Flags
			row[4] = fmt.Sprint(l.Remedy.Busy)
		}
		cells = append(cells, row)
	}
	return cells
}

// Caption says how to read the table, and what its model leaves out.
func (e *Nodes) Caption() string {
	sentences := []string{"The speed-up is over one node."}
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
	for _, f := range e.Fabrics {
		if f.Gbit == usualFabric && f.isFaster() && !e.usesNCCL {
			sentences = append(sentences, fmt.Sprintf("On InfiniBand or RoCE at %d Gbit/s, --transport nccl keeps the GPUs %d %% busy.", f.Gbit, f.NCCL))
		}
	}
	return strings.Join(sentences, " ")
}
