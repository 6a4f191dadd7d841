package job

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/recipe"
)

// A run may start from a model that metrix has trained: a checkpoint of its parent run, or an export. This file has the warnings that
// follow from that. A leak is an overlap between the data that this model has seen and the data on which the new run is scored.
//
// A split.Plan is the new run's split. Its Pool has the images, into which Test.Train and Test.Queries index. Given says that the test
// split comes with the dataset, and Sums has the content hashes of the files. With recipe.ProtocolAll, a run trains on all images.

// inheritedWarnings returns the warnings that follow from the images on which metrix has trained the initial model: leaks into the
// test images, and classes that the model may forget.
func (p *preparation) inheritedWarnings(ctx context.Context) []event.Event {
	r := p.Recipe
	// The warnings are lasting: a run that has begun has them in its output folder, and does not repeat them.
	alreadyWarned := p.Purpose == Train && (p.Resume || p.Begun != nil)
	if alreadyWarned || p.Split == nil || !p.mayStartFromOwnModel() {
		return nil
	}
	// head names an earlier head of the initial model that the run takes, or is empty for the model's own head.
	start, head, err := split.Start(r, p.Split, p.Images.HeldOut)
	if err != nil { // Whoever loads the weights reports the error.
		return nil
	}
	initial, err := trained.Open(ctx, start.Pretrained, nil)
	if err != nil { // Whoever loads the weights reports the error.
		return nil
	}
	// forgetting, leak and leftOut are templates. Their method Each makes a copy for every text that is not empty.
	forgetting := event.Advice("")
	forgetting.Lasting = true
	leak := forgetting
	leak.Remedy = "Score images that it has not seen, with `metrix eval RUN IMAGES`."
	leaks := append(p.seenByInitial(initial, head), p.selectedByTest(ctx, initial))
	leftOut := forgetting
	leftOut.Remedy = split.SeenRemedy
	return slices.Concat(leftOut.Each(p.Split.SeenClauses()...), leak.Each(leaks...), forgetting.Each(p.missingClasses(initial)...))
}

// selectedByTest warns if the test images of the run have chosen its initial model, in an earlier run on the same dataset.
func (p *preparation) selectedByTest(ctx context.Context, initial *trained.Network) string {
	// If the model is a checkpoint, folder holds it, and out is the output folder of its run.
	folder := filepath.Dir(initial.Path)
	out := filepath.Dir(folder)
	// Only a run's best checkpoint has been selected, and only a test split that comes with the dataset is the same in both runs.
	if folder != rundir.Best(out) || !p.Split.Given {
		return ""
	}
	result, err := rundir.ResultSoFar(out)
	if err != nil || !result.SelectedOnTest(initial.Recipe) {
		return ""
	}
	images, _ := split.ReadInventory(ctx, out) // A damaged inventory cannot say whether the dataset is the same.
	if images == nil {
		return ""
	}
	changes, err := p.Datasets.Compare(ctx, images, p.Data, initial.Recipe, split.Names)
	if err != nil || images.AllGone(changes) { // If none of the earlier run's images is left, this is another dataset.
		return ""
	}
	return "the initial model was selected on the test images, so their scores are optimistic"
}

// mayStartFromOwnModel reports whether the initial model can be a run or an export. No model is downloaded to find that out.
func (p *preparation) mayStartFromOwnModel() bool {
	name := p.Recipe.Model.Pretrained
	// initialFacts describes the model if the resolver has looked at it. It has no Recipe if others have published that model.
	if p.initialFacts != nil && p.initialFacts.Recipe == nil {
		return false
	}
	// Without facts, a model on the hub counts as published by others, since it would have to be downloaded.
	return name != "" && (p.initialFacts != nil || !onHub(name))
}

// seenByInitial warns if the initial model, a checkpoint or an export, was trained on this run's validation or test data. head is
// the result of split.Start.
func (p *preparation) seenByInitial(initial *trained.Network, head string) []string {
	r, plan := p.Recipe, p.Split
	if initial.HasNoRun() || r.Data.Protocol == recipe.ProtocolAll {
		return nil
	}
	// HeldOut recognises a checkpoint of an earlier release, without a record of its images, whose head was fitted without this test split.
	if trained.HeldOut(initial.Manifest, plan.Split(plan.Test)) {
		return []string{fmt.Sprintf("the head in %s was fitted on the validation images, so their scores are too high; repeat that run with this version of metrix", r.Model.Pretrained)}
	}
	record, _ := initial.ReadRecord() // Deciding the split has reported a damaged record.
	leaks := split.Leaks(record.SeenAtStart(r, head), plan)
	// An inherited split is the parent's own, so its classes need no warning. Neither do those of a test without a score.
	if plan.Inherited || plan.IsTestSeen() {
		return leaks
	}
	text := trainedClasses(r, initial.Manifest, record, plan)
	if text == "" && initial.LacksRecord() {
		text = "this export does not record its training images; if some are tested here, the scores are too high"
	}
	return append(leaks, text)
}

// missingClasses warns if the initial model was trained on classes that the dataset lacks.
func (p *preparation) missingClasses(initial *trained.Network) []string {
	earlier := trained.ClassesOf(initial.Manifest)
	missing := len(earlier) - len(earlier.Among(p.Split.Pool.Classes))
	if missing <= 0 {
		return nil
	}
	return []string{fmt.Sprintf("this dataset lacks %d of the earlier run's %d classes, so the model can forget them, and no score shows that; "+
		"to keep them, train on the old and the new images together", missing, len(earlier))}
}

// trainedClasses returns a warning if a checkpoint's model was trained on test classes, or may have been. Otherwise it returns "".
// record says which images the model's run has seen, and may be nil.
func trainedClasses(r *recipe.Recipe, m checkpoint.Manifest, record *split.Record, plan *split.Plan) string {
	queries := plan.Test.Queries
	if plan.Given {
		// The first queries are of training classes by design, so only the others count.
		queries = queries[plan.Test.Known:]
	}
	classes, testClasses := trained.ClassesOf(m), plan.Pool.Select(queries).Classes
	sharedClasses := classes.Among(testClasses)
	if len(sharedClasses) > 0 {
		// The names may agree by chance. The warning is milder if the hashes show that the model has seen none of the queries.
		hasHashes := record != nil && plan.Sums != nil
		if hasHashes && record.Seen.Among(split.SeenIn(plan.Sums, queries)) == 0 {
			return split.SameNames(len(sharedClasses), len(testClasses), sharedClasses[0])
		}
		return fmt.Sprintf("the model in %s was trained on %d of the %d classes that are tested, such as %q, so the scores can be too high",
			r.Model.Pretrained, len(sharedClasses), len(testClasses), sharedClasses[0])
	}
	// A checkpoint that does not list its classes has only a digest of them, which shows whether they are this run's training classes.
	if classes == nil && m.Extra[checkpoint.TrainedOn] != plan.Pool.Select(plan.Test.Train).ClassDigest() {
		return fmt.Sprintf("the model in %s does not list the classes that it was trained on; if some are tested here, the scores are too high", r.Model.Pretrained)
	}
	return ""
}
