package event

import (
	"errors"
	"net/url"
	"regexp"
	"strings"

	"github.com/metrixml/metrix/internal/message/usererror"
)

// Code identifies an event or an error across processes and versions. It travels as a tag at the end of a line, such as
// " [metrix:unsaved=120]", in which the value after the = is the event's Subject. A worker's supervisor is the metrix train
// process that has started it.
//
// An Event (event.go) has a Text, a Prefix that precedes it in its Line, and a Kind, which says how much attention it needs.
type Code string

// The codes of errors.
const (
	TimedOut          Code = "timed_out"          // a worker has waited for --timeout, and a new worker would do the same
	OtherRun          Code = "other_run"          // the output folder has a run of another recipe, or of other images
	ModelUnreachable  Code = "model_unreachable"  // Subject names a model that cannot be downloaded
	LeaderUnreachable Code = "leader_unreachable" // a run is active, but does not answer on this machine
	SumHung           Code = "sum_hung"           // the first all-reduce or copy among a worker's GPUs has not finished
	WholeShards       Code = "whole_shards"       // a task has found that shards cannot be embedded one by one
	NoImages          Code = "no_images"          // a worker has left because it cannot read its images
)

// The codes of what a worker tells its supervisor.
const (
	Device        Code = "device"          // the device on which the worker computes
	GPUProblem    Code = "gpu_problem"     // why the worker uses no GPU, or should use none
	WrongPeerCopy Code = "wrong_peer_copy" // copies and sums between the worker's GPUs go through the host
	WrongSum      Code = "wrong_sum"       // sums among the worker's GPUs go through the host
	CacheFreed    Code = "cache_freed"     // what it has deleted from its cache, and why
	Telemetry     Code = "telemetry"       // why metrics or spans are lost
	Network       Code = "network"         // the network interface that carries the worker's gradients
	FasterNetwork Code = "faster_network"  // another network interface is faster
	SlowTransport Code = "slow_transport"  // why gradients do not go from GPU to GPU, although that was asked for
	Bandwidth     Code = "bandwidth"       // the bus bandwidth that NCCL has reached
	Unsaved       Code = "unsaved"         // Subject is the step at which the worker stops without a checkpoint
	OtherHardware Code = "other_hardware"  // the worker was refused, because its CPU or GPU rounds differently
)

// The codes of what a pod tells metrix job. The refit trains the selected model again, with the held-out images. An incident is a
// failure from which the run recovers by itself.
const (
	RunBegins   Code = "run"      // the training of the run itself begins
	TwinBegins  Code = "twin"     // the twin is the same run without mixup
	RefitBegins Code = "refit"    // the refit begins
	Progress    Code = "progress" // Text has figures such as the step and the loss; see OfProgress
	SetupNote   Code = "setup"    // a note on the data or the recipe, which the runs of a sweep have in common; Subject is its Kind
	Incident    Code = "incident"
)

// The codes of notes about a threshold that was calibrated after training.
const (
	Calibrated      Code = "calibrated"       // the model of a resumed run had a calibrated threshold
	CalibrationLost Code = "calibration_lost" // that threshold no longer applies to the run's model
)

// The codes of notes on a dataset.
const (
	NotComparable Code = "not_comparable" // a copy of a benchmark differs from the published one
	Uncertain     Code = "uncertain"      // the name of a column, folder or file only suggests something; a run warns of that
	SimilarLabels Code = "similar_labels" // some labels may be typing errors
)

// The codes of what metrix doctor --train looks for in a worker's log.
const (
	PeakGPUMemory    Code = "peak_gpu_memory"   // Subject is the number of bytes
	KeepsActivations Code = "keeps_activations" // the worker skips the gradient cache
	BrokenSums       Code = "broken_sums"       // the sums from GPU to GPU have failed within a step, which is repeated
	AbortedSums      Code = "aborted_sums"      // a worker has given those sums up, as when they have failed on another
)

// figureSeparator divides the Text of a Progress event. Pods of other releases write it too, so it must stay.
const figureSeparator = "  "

// OfProgress returns a Progress event with some figures, such as "step 7 of 90" and "loss 1.5".
func OfProgress(figures ...string) Event {
	return Event{Code: Progress, Text: strings.Join(figures, figureSeparator)}
}

// Figures returns what OfProgress was given. Any other text is one figure.
func (e Event) Figures() []string { return strings.Split(e.Text, figureSeparator) }

// InPod returns the event as a pod writes it for metrix job. A remark or a warning without a code becomes a SetupNote.
func (e Event) InPod() Event {
	if e.Kind != Detail && e.Code == "" { // A Detail is the least important kind, and is written as it is.
		e.Code = SetupNote
		e.Subject = string(e.Kind)
	}
	return e
}

// FromPod turns a parsed SetupNote back into an event with the kind and the prefix that it had in the pod. The notes of
// pods of earlier releases have no kind, and are shown as they are.
func (e Event) FromPod() Event {
	restored := Info(e.Text)
	if e.Subject == "" {
		return restored
	}
	restored.Kind = Kind(e.Subject)
	restored.Topic = NoteTopic // The topic makes a terminal show the event too.
	// The pod has written the prefix and the text as one line, so they are separated again.
	for _, prefix := range []string{notePrefix, warningPrefix} {
		if text, found := strings.CutPrefix(e.Text, prefix); found {
			restored.Prefix = prefix
			restored.Text = text
		}
	}
	return restored
}

// Tagged returns the event's line, with its code at the end if it has one.
func (e Event) Tagged() string {
	switch {
	case e.Code == "":
		return e.Line()
	case e.Subject == "":
		return e.Line() + tagStart + string(e.Code) + "]"
	}
	return e.Line() + tagStart + string(e.Code) + "=" + url.QueryEscape(e.Subject) + "]"
}

// tagStart begins the tag that carries a code.
const tagStart = " [metrix:"

// tagPattern matches a tag at the end of a line. Its groups are the code and the subject, which is escaped as in a URL's query.
var tagPattern = regexp.MustCompile(regexp.QuoteMeta(tagStart) + `([a-z_]+)(?:=([\w.~%+-]+))?\]\s*$`)

// Parse reads a line that Tagged has written. Any other line becomes the Text of an event without a code. The line's prefix
// stays part of Text.
func Parse(line string) Event {
	m := tagPattern.FindStringSubmatch(line)
	if m == nil {
		return Event{Text: line}
	}
	subject, err := url.QueryUnescape(m[2])
	if err != nil {
		return Event{Text: line}
	}
	return Event{Code: Code(m[1]), Subject: subject, Text: strings.TrimSuffix(line, m[0])}
}

// In reports whether a text contains the tag of this code, without a subject, at any position.
func (c Code) In(text string) bool { return strings.Contains(text, Event{Code: c}.Tagged()) }

// codedError is an error with the code and the subject that its event will have; see OfError.
type codedError struct {
	error
	code    Code
	subject string
}

func (e codedError) Unwrap() error { return e.error }

// Mark gives an error the code, and leaves its message as it is.
func (c Code) Mark(err error) error { return c.MarkAbout("", err) }

// MarkAbout is like Mark, but also gives the error a subject. A nil error stays nil.
func (c Code) MarkAbout(subject string, err error) error {
	if err == nil || c == "" {
		return err
	}
	return codedError{err, c, subject}
}

// OfError returns an error as an event of one line, with the outermost code in the error's chain.
func OfError(err error) Event {
	var coded codedError
	errors.As(err, &coded) // If there is none, the code and the subject stay empty.
	return Event{Code: coded.code, Subject: coded.subject, Text: usererror.Sentence(err)}
}
