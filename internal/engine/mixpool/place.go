package mixpool

import (
	"fmt"

	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// Setup is all that decides whether a step on accelerators mixes there or on the host. That choice changes the rounding, so it must
// not depend on the numbers of workers and devices, and Setup does not have them.
type Setup struct {
	Network      *model.Network
	Loss         metrix.Form // the loss, or the first term of a sum of losses; only this term sees mixes
	Further      []Term      // the further terms of a sum of losses
	Mix          metrix.MixConfig
	WithinShards bool // an image's partners come from its own shard
	Spread       bool // the rows of a class lie in several shards

	Rows, ClassRows    int // rows of the global batch, and of each of its classes
	Shards, LossShards int // shards of the batch, and shards in which the loss is evaluated; both at least 1
	Memory             int // rows of the cross-batch memory
	Proxies            int // number of proxies that take part in a step
	Classes            int // number of classes in the training split; 0 if unknown

	Semi bool // the batch has unlabelled rows
}

// Placement says where a run on accelerators mixes. The zero value says that nothing is mixed on the host, and that no step needs the
// fused mixup of all negatives.
type Placement struct {
	Fused    bool   // Device.Fuse mixes the feature maps with all negatives
	Reason   string // why the host mixes, as a clause; empty if it does not
	TooLarge bool   // the size of the batch is the only obstacle
	Setting  string // an override of the recipe, as key=value, with which the accelerators would mix; may be empty
}

// WithinShards is the Setting for a batch whose shards are small enough to be mixed one by one.
const WithinShards = "mix.partners=shard"

// FewNegatives is the Setting that replaces all negatives by the fewest from which every loss learns.
const FewNegatives = "mix.feature.hardest=2"

// Flags returns a value of Placement.Setting as the flags of a command. Classes that are spread over several shards can be mixed
// within shards only with few negatives.
func (s Setup) Flags(setting string) string {
	if setting == WithinShards && s.Spread && s.mixesAllNegatives() {
		return "--set " + setting + " --set " + FewNegatives
	}
	return "--set " + setting
}

// OnHost reports whether the host mixes in some steps.
func (p Placement) OnHost() bool { return p.Reason != "" }

// Place decides where mixup runs. Accelerators always mix images, and feature maps with their hardest negatives. That leaves two kinds
// to decide: feature maps with all negatives, and embeddings.
func Place(s Setup) Placement {
	switch {
	case s.mixesAllNegatives():
		return s.placeAllNegatives()
	case s.mixesAt(metrix.LevelEmbed):
		return s.placeEmbeddings()
	}
	return Placement{}
}

// mixesAllNegatives reports whether some steps mix feature maps with all negatives, which Hardest = 0 stands for.
func (s Setup) mixesAllNegatives() bool {
	return s.mixesAt(metrix.LevelFeature) && s.Mix.At(metrix.LevelFeature).Hardest == 0
}

// mixesAt reports whether some steps mix at a level, which is that of images, of feature maps or of embeddings.
func (s Setup) mixesAt(level string) bool {
	return (s.Mix.Level == level || s.Mix.Level == metrix.LevelRandom) && s.Mix.At(level).Weight > 0
}

// The Reason and the Setting for a loss that is evaluated in fewer shards than the batch has. loss.shards=0 gives it the
// shards of the batch.
const (
	fewLossShards = "loss.shards is below batch.shards"
	allLossShards = "loss.shards=0"
)

// placeAllNegatives places feature mixup with all negatives. A device can do it only in a fused step (Device.Fuse), in which it runs
// the head, the mixup and the loss of each shard by itself.
func (s Setup) placeAllNegatives() Placement {
	if reason := s.whyNeverFused(); reason != "" {
		return Placement{Reason: reason, Setting: FewNegatives}
	}
	if s.Spread && s.WithinShards { // an anchor's mixes would lie on several devices
		return Placement{Reason: "all negatives are mixed within shards, and a class's images lie in several", Setting: FewNegatives}
	}
	// Each of a shard's rows is mixed with the whole batch, or only with its own shard.
	shardRows, partners := s.Rows/s.Shards, s.Rows
	if s.WithinShards {
		partners = shardRows
	}
	// Fusing needs room on a GPU for the mixes of a shard, and a shard of the loss for each shard of the batch. More shards of the loss
	// are suggested only if the mixes would then fit.
	_, fits := Workspace(s.Network, shardRows, partners)
	switch {
	case s.LossShards < s.Shards && fits:
		return Placement{Reason: fewLossShards, Setting: allLossShards}
	case s.LossShards < s.Shards:
		return Placement{Reason: fewLossShards, Setting: FewNegatives}
	case fits:
		return Placement{Fused: true}
	}
	p := Placement{Reason: fmt.Sprintf("a shard's %d images x %d partners are too many mixes for a GPU", shardRows, partners), TooLarge: true, Setting: FewNegatives}
	// Mixing within shards helps only if that fits, and if a shard has more than one class and thus negatives.
	if _, fitsWithin := Workspace(s.Network, shardRows, shardRows); fitsWithin && shardRows > s.ClassRows {
		p.Setting = WithinShards
	}
	return p
}

// whyNeverFused returns what rules out Device.Fuse with all negatives for any batch, or "" if nothing does.
func (s Setup) whyNeverFused() string {
	f := s.Loss
	addsMixesAsRows := f.Virtual
	needsHardLabels := f.Listwise != nil && !f.Listwise.Soft                // The loss has no meaning for labels between 0 and 1.
	hasSeveralAnchorsPerClass := f.Anchors == metrix.Proxy && f.Centers > 1 // Centers is the number of proxies of each class.
	switch {
	case addsMixesAsRows, needsHardLabels, hasSeveralAnchorsPerClass:
		return fmt.Sprintf("the GPUs cannot mix all negatives for the loss %s", f.Name)
	case Of(s.Network) == nil: // The network has no pooling that this package can compute.
		return "the head does not begin with a pooling"
	case s.Memory > 0:
		return "the run has a cross-batch memory"
	case s.Mix.Level == metrix.LevelRandom:
		return "mix.level is random"
	case !s.furtherFit(s.Shards): // A device has no room for the similarities of one of the further terms.
		return TooManyTerms
	}
	// whyLossOnHost gives a reason if devices have no program for some term of the loss.
	return s.whyLossOnHost()
}

// placeEmbeddings places embedding mixup, which is a part of the loss and so runs where the loss runs.
func (s Setup) placeEmbeddings() Placement {
	if reason := s.whyLossOnHost(); reason != "" {
		return Placement{Reason: reason}
	}
	terms := s.largestTerms()
	// fitsIn reports whether a device has room for the similarities of every term, if the loss is evaluated in that many shards.
	fitsIn := func(shards int) bool { return terms.Fit(shards) && s.furtherFit(shards) }
	if fitsIn(s.LossShards) {
		return Placement{}
	}
	// If the loss does not fit in its own shards, it may fit in the shards of the batch, which are then suggested.
	if fitsIn(s.Shards) {
		return Placement{Reason: fewLossShards, Setting: allLossShards}
	}
	return Placement{Reason: "a shard has too many mixed embeddings for a GPU", TooLarge: true}
}

// largestTerms returns the largest sizes that the similarities of the first loss reach, with embedding mixup and a full cross-batch
// memory. Terms.Firsts is the number of rows that can be the first partner in an anchor's mixes. The pair type decides whether these are
// its positives, or only the anchor or its proxy. If the type is drawn at random, largestTerms assumes the positives, which cost more.
func (s Setup) largestTerms() Terms {
	// A device pads the memory to a power of two. A loss that compares with proxies uses none of it (memoryOfFirst).
	t := Terms{Anchors: s.Rows, Firsts: s.ClassRows - 1, Candidates: s.Rows, Memory: PaddedMemory(s.memoryOfFirst())}
	switch {
	// The batch grows by the mixes of every two rows of a class, so a class of n rows then has n + n(n-1)/2 = n(n+1)/2.
	case s.Loss.Virtual:
		t.Firsts = s.ClassRows * (s.ClassRows + 1) / 2
		t.Anchors = s.Rows * (s.ClassRows + 1) / 2
		t.Candidates = t.Anchors
		t.Operator = t.Anchors * s.Rows // This matrix makes the grown batch from the original rows.
	case s.Loss.Anchors == metrix.Proxy:
		t.Anchors, t.Firsts = s.Proxies, s.ClassRows
	case s.Loss.Candidates == metrix.Proxy:
		t.Candidates, t.Firsts = s.Proxies, 1
	case s.Mix.At(metrix.LevelEmbed).Pairs == "anchor_negative":
		t.Firsts = 1
	}
	return t
}

// IndependentShards reports whether the loss of each shard can be evaluated without the embeddings of the other shards, as long as no
// images or feature maps are mixed.
func (s Setup) IndependentShards() bool {
	f := s.Loss
	comparesOnlyWithProxies := f.Candidates == metrix.Proxy && !f.Virtual && !s.Semi && len(s.Further) == 0
	countsOverBatch := f.Reduction == metrix.MeanOverNonZero // The divisor depends on the other shards.
	return comparesOnlyWithProxies && !countsOverBatch && s.LossShards == s.Shards
}
