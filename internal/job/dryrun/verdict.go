package dryrun

import (
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/message/usertext"
)

// Host is the machine on whose CPU a plan's workers run. Its zero value stands for an unknown one.
type Host struct {
	Workers int
	Bytes   uint64 // bytes of memory
}

// Verdict says whether the run fits, how long it takes, and which change helps most, if the plan knows one. It returns
// whole sentences, whose parts the functions below give in lower case and without a full stop.
func (d *Plan) Verdict(host Host) string {
	fit, remedy := d.fitOn(host)
	sentences := []string{"it " + fit}
	if d.Time != nil {
		sentences = append(sentences, d.Time.sentence())
	}
	if remedy != "" {
		sentences = append(sentences, "to make it fit, "+remedy)
	} else {
		sentences = append(sentences, d.faster()...)
	}
	for i, sentence := range sentences {
		sentences[i] = usertext.Capital(sentence) + "."
	}
	return strings.Join(sentences, " ")
}

// fitOn says whether the run fits, as a verb phrase such as "fits this machine's memory". It gives a remedy if the run fits nowhere.
func (d *Plan) fitOn(host Host) (fit, remedy string) {
	switch {
	case len(d.cards) > 0:
		largest := d.cards[len(d.cards)-1]
		return FitOnGPUs(d), largest.remedy
	case host.Bytes == 0:
		return fmt.Sprintf("needs about %s of memory for a worker", usertext.Bytes(d.MemoryBytes)), ""
	case d.OutOfMemory(host.Workers, host.Bytes) != nil:
		_, remedy = d.lessMemory()
		return "may not fit this machine's memory", remedy
	}
	return "fits this machine's memory", ""
}

// FitOnGPUs says, as a verb phrase, which kinds of GPU all the plans fit. It is empty if no plan is for GPUs.
func FitOnGPUs(plans ...*Plan) string {
	var kinds, tooSmall []string
	for _, d := range plans {
		for _, card := range d.cards {
			if !slices.Contains(kinds, card.name) {
				kinds = append(kinds, card.name)
			}
			if card.remedy != "" { // Only a card that the run does not fit has a remedy.
				tooSmall = append(tooSmall, card.name)
			}
		}
	}
	fitting := slices.DeleteFunc(slices.Clone(kinds), func(kind string) bool { return slices.Contains(tooSmall, kind) })
	// unfit is tooSmall without repetitions, in the order of kinds.
	unfit := slices.DeleteFunc(kinds, func(kind string) bool { return !slices.Contains(tooSmall, kind) })
	switch {
	case len(fitting)+len(unfit) == 0:
		return ""
	case len(fitting) == 0:
		return fmt.Sprintf("does not fit the GPUs (%s)", strings.Join(unfit, ", "))
	case len(unfit) == 0:
		return fmt.Sprintf("fits the GPUs (%s)", strings.Join(fitting, ", "))
	}
	return fmt.Sprintf("fits some GPUs (%s), but not others (%s)", strings.Join(fitting, ", "), strings.Join(unfit, ", "))
}

// sentence says how long the command takes, without a remedy.
func (t *Duration) sentence() string {
	e := t.OnGPUs
	if e == nil {
		return "it takes " + t.textForCPU()
	}
	h100 := timeText(secondsPerHour * e.H100)
	var text string
	if onSeveralNodes := e.Gbit > 0; onSeveralNodes {
		text = fmt.Sprintf("%s on %d H100s at %d Gbit/s, and %s on one node", h100, e.GPUs, e.Gbit, timeText(secondsPerHour*e.OneNode))
	} else if e.GPUs > 1 {
		text = fmt.Sprintf("%s on %d H100s", h100, e.GPUs)
	} else {
		text = fmt.Sprintf("%s on an H100, and %s on a T4", h100, timeText(secondsPerHour*e.T4))
	}
	if e.OmitsNATS {
		text += "; " + natsIsOmitted
	}
	return "by estimate, it takes " + text
}

// faster returns one sentence on what shortens the run most, or none.
func (d *Plan) faster() []string {
	if d.Time == nil {
		return nil
	}
	if d.Time.OnGPUs == nil { // A long run on CPUs has its own remedy, and a short one needs none.
		if d.Time.isLong() {
			return []string{d.Time.remedy}
		}
		return nil
	}
	// On GPUs, a remedy for the wait for the network comes before one for idle GPUs.
	if remedy := d.remedyOfLink(); remedy != nil {
		return []string{fmt.Sprintf("using %s helps most, and %s the result", remedy.Flags, remedy.effect())}
	}
	if remedy := d.ForIdleGPUs; remedy != nil {
		return []string{fmt.Sprintf("using %s puts the idle GPUs to work, and %s the result", remedy.Flags, remedy.effect())}
	}
	return nil
}

// remedyOfLink returns the remedy of a run on several nodes, for the bandwidth that its total time assumes. It is nil if there is none.
func (d *Plan) remedyOfLink() *Remedy {
	if d.Nodes == nil {
		return nil
	}
	for _, l := range d.Nodes.Links {
		if l.Gbit == d.Time.OnGPUs.Gbit {
			return l.Remedy
		}
	}
	return nil
}
