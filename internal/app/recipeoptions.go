package app

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/networks/trained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/training/dryrun"
	"github.com/metrixml/metrix/internal/training/protocol"
	"github.com/metrixml/metrix/internal/training/trainset"
	"github.com/metrixml/metrix/internal/training/workflow"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/recipes"
)

// recipeOptions say which recipes are trained on what: the flags that train, sweep and job have alike.
type recipeOptions struct {
	set     []string
	workers int
	data    string

	target  target          // nil for this machine
	scale   bool            // batches may be smaller than the recipe says
	fewer   string          // says so, if they are
	origins []recipe.Origin // of the recipe that was loaded last
	given   map[string]bool // which keys of the preprocessing it sets itself
	pixels  string          // how its images are resized, if they have decided that

	opener   workflow.Opener
	parent   string // what --from names
	planning bool   // nothing will be trained, so no image is read
}

// settings are the overrides of the command line, and more.
func (o *recipeOptions) settings(more ...string) []string {
	set := append(slices.Clone(o.set), more...)
	if o.workers > 0 {
		set = append(set, "workers="+strconv.Itoa(o.workers))
	}
	return set
}

// load reads a recipe with the overrides, of a run that begins from a network if one is given.
func (o *recipeOptions) load(path, from string, more ...string) (*recipe.Recipe, error) {
	o.scale, o.parent = o.scales(path), from
	// Signals end the program at once until something has begun.
	r, err := trained.Load(context.Background(), path, o.settings(more...), from, fetching(), o.asParent(from), o.asPacked, o.complete)
	if err != nil || path != onFeatures && path != allLayers {
		return r, err
	}
	return o.fitAspect(r)
}

// complete completes a recipe for its images and its target, and notes where its values came from.
func (o *recipeOptions) complete(r *recipe.Recipe, given func(key string) bool) (recipe.Completion, error) {
	o.given = map[string]bool{}
	for _, key := range []string{"data.fit", "data.resize", "data.width", "data.augment.ratio"} {
		o.given[key] = given(key)
	}
	c, err := o.fit(r, given)
	if c.GPU = o.target; o.target == nil {
		c.GPU = thisMachine
	}
	c.Explain = func(all []recipe.Origin) { o.origins = all }
	return c, err
}

// scales reports whether a recipe is one of the program and its batches are as large as the recipe says, not the user. Those of
// published results have the batches of large data sets, and fit smaller ones, too, also as the unchanged file in a checkout. Who saves memory with
// batch.micro has not chosen the size of batches.
func (o *recipeOptions) scales(path string) bool {
	_, builtIn, ofTheProgram := recipes.Find(path)
	if info, err := os.Stat(path); ofTheProgram && err == nil && info.Mode().IsRegular() {
		own, _ := os.ReadFile(path) // loading it says what is wrong
		ofTheProgram = bytes.Equal(own, builtIn)
	}
	return ofTheProgram && !slices.ContainsFunc(o.set, func(s string) bool {
		return strings.HasPrefix(s, "batch") && !strings.HasPrefix(s, "batch.micro=")
	})
}

// asParent completes a recipe that goes on from a run, on that run's images, with how it read and divided them.
func (o *recipeOptions) asParent(from string) recipe.Completer {
	return func(r *recipe.Recipe, given func(key string) bool) (c recipe.Completion, err error) {
		if from == "" || slices.ContainsFunc([]string{"data.pattern", "data.label", "data.protocol"}, given) {
			return c, nil
		}
		_, m, parent, err := rundir.Checkpoint(rundir.BeforeRefit(from))
		if err != nil || !trained.OwnData(m, parent, cmp.Or(o.data, r.Data.Path)) { // a published model is no checkpoint
			return c, nil
		}
		if r.Data.Pattern, r.Data.Label = parent.Data.Pattern, parent.Data.Label; !given("data.layout") {
			r.Data.Layout = parent.Data.Layout
		}
		if parent.Data.Protocol != recipe.ProtocolAll && parent.Data.Protocol != recipe.ProtocolTrain {
			r.Data.Protocol = parent.Data.Protocol
		}
		return c, nil
	}
}

// asPacked completes a recipe whose images are a pack with how that was made. If it cannot be read, others say so.
func (o *recipeOptions) asPacked(r *recipe.Recipe, given func(key string) bool) (c recipe.Completion, err error) {
	path := cmp.Or(o.data, r.Data.Path)
	if path == "" || given("data.store") && given("data.decoder") {
		return c, nil
	}
	set, err := dataset.OpenPack(path)
	if err != nil {
		return c, nil
	}
	defer set.Close()
	made, _ := set.Packed()
	if !given("data.store") {
		r.Data.Store = made.Store
	}
	if !given("data.decoder") {
		r.Data.Decoder = made.Decoder
	}
	if _, err := set.With(r.Data.Delivery(r.Seed)); err != nil && !given("data.exif_rotation") {
		r.Data.ExifRotation = made.ExifRotation
	}
	return c, nil
}

// fit completes a recipe with what suits its images. If they cannot be read, others say so.
func (o *recipeOptions) fit(r *recipe.Recipe, given func(key string) bool) (c recipe.Completion, err error) {
	path := cmp.Or(o.data, r.Data.Path)
	if path == "" || given("batch.classes") && !o.scale {
		return c, nil
	}
	open := trainset.OpenPlan
	if !o.planning {
		open = func(path string, r *recipe.Recipe) (*dataset.Set, *protocol.Plan, error) {
			hashing := (&counter{say: &printer{out: os.Stderr}}).watch(context.Background())
			return o.opener.Open(hashing, workflow.Source{Data: path, Parent: o.parent}, r)
		}
	}
	set, plan, err := open(path, r)
	if err != nil {
		return c, nil
	}
	defer set.Close()
	train := trainset.Trained(set, plan, r)
	if given("batch.classes") {
		settings := trainset.Smaller(r, train)
		if len(settings) > 0 {
			o.fewer = fmt.Sprintf("There are %d classes to train on, so batches are smaller than those of the recipe (%d classes).", len(train.Classes), r.Batch.Classes)
		}
		return recipe.Completion{From: "the data in " + path, Always: settings}, nil
	}
	return recipe.Completion{From: "the data in " + path, Unset: trainset.Fitting(r, train)}, nil
}

// prepared is a recipe whose data is there and fits.
type prepared struct {
	recipe *recipe.Recipe
	data   string // folder
	steps  int64
	plan   *protocol.Plan // whose images cannot be read any more
	needs  *dryrun.Plan
}

// prepare makes sure that recipe and data go together before anything is started. begun is the address of the run that is
// continued, whose split holds, or empty.
func (o *recipeOptions) prepare(ctx context.Context, r *recipe.Recipe, begun string, resume bool, say *printer) (prepared, error) {
	data, err := trainset.Find(ctx, o.data, r, say.line)
	if err != nil {
		return prepared{}, err
	}
	o.opener.Note = func(text string) { say.line("Note: %s", text) }
	set, plan, err := o.opener.Open((&counter{say: say}).watch(ctx), workflow.Source{Data: data, Stored: begun}, r)
	if err != nil {
		return prepared{}, cli.Usage(err)
	}
	defer set.Close()
	train := trainset.Trained(set, plan, r)
	say.line("data        %s", plan.Contents(set))
	if r.Data.Protocol != recipe.ProtocolAll {
		say.line("test        %s", plan)
	}
	if o.pixels != "" && !resume {
		say.line("images      %s", o.pixels)
	}
	for _, text := range plan.Grouped {
		say.line("grouped     %s", text)
	}
	var stages []string
	for _, stage := range workflow.Stages(r, plan) {
		stages = append(stages, string(stage))
	}
	say.line("stages      %s", strings.Join(stages, ", "))
	for _, text := range plan.Notes() {
		say.line("Note: %s", text)
	}
	if text := set.Faint(); text != "" {
		say.line("Note: %s", text)
	}
	counts, _ := dryrun.Describe(data, set, plan, r)
	needs, err := dryrun.Of(r, titles(r), counts, train)
	if err != nil {
		return prepared{}, cli.Usage(err)
	}
	if !r.Searches() {
		say.line("schedule    %s", needs.Schedule())
	}
	for _, text := range needs.FewSteps(r) {
		say.line("Warning: %s", text)
	}
	if text := trainset.Repeated(r.Batch.Images, train); text != "" {
		say.line("Note: %s", text)
	}
	for _, advice := range r.Advice() {
		say.line("Note: %s", advice)
	}
	if !resume {
		err = checkPretrained(r, say)
		for _, text := range seenByParent(r, plan, set.HeldOut) {
			say.line("Note: %s", text)
		}
	}
	return prepared{r, data, needs.Steps, plan, needs}, cli.Usage(err)
}

// seenByParent warns if a run begins from one that was trained on what it validates or tests with.
func seenByParent(r *recipe.Recipe, plan *protocol.Plan, holdsOut bool) []string {
	if r.Model.Pretrained == "" || r.Data.Protocol == recipe.ProtocolAll {
		return nil
	}
	start, head := workflow.Start(r, plan, holdsOut)
	_, m, _, err := rundir.Checkpoint(start.Pretrained)
	if err != nil { // a published model is no checkpoint
		return nil
	}
	if trained.HeldOut(m, plan.Split(plan.Test)) {
		return []string{fmt.Sprintf("the head in %s was fitted on the validation images, so their scores are too high; repeat that run with this version of metrix", r.Model.Pretrained)}
	}
	record, _ := workflow.ReadRecord(start.Pretrained)
	leaks := workflow.Leaks(record.SeenWith(head), plan)
	if text := trainedClasses(r, m, plan); text != "" && !plan.Inherited {
		leaks = append(leaks, text)
	}
	return leaks
}

// trainedClasses says so if the model of a checkpoint was trained on classes that are tested.
func trainedClasses(r *recipe.Recipe, m checkpoint.Manifest, plan *protocol.Plan) string {
	queries := plan.Test.Queries
	if plan.Given {
		queries = queries[plan.Test.Known:]
	}
	classes, tested := trained.ClassesOf(m), plan.Pool.Select(queries).Classes
	if both := classes.Among(tested); len(both) > 0 {
		return fmt.Sprintf("the model in %s was trained on %d of the %d classes that are tested, such as %q, so the scores can be too high", r.Model.Pretrained, len(both), len(tested), both[0])
	}
	if classes == nil && m.Extra[checkpoint.TrainedOn] != plan.Pool.Select(plan.Test.Train).ClassDigest() {
		return fmt.Sprintf("the model in %s does not list the classes that it was trained on; if some are tested here, the scores are too high", r.Model.Pretrained)
	}
	return ""
}

// checkPretrained makes sure that a new run can start from the weights that its recipe names.
func checkPretrained(r *recipe.Recipe, say *printer) error {
	if r.Model.Pretrained == "" {
		return nil
	}
	network, err := r.NewNetwork()
	if err != nil {
		return err
	}
	report, err := trained.LoadPretrained(r.Model, network, make([]float32, network.NumParams()), make([]float32, network.NumBuffers()))
	if err == nil {
		say.line("Starting from %s: %s", r.Model.Pretrained, report)
	}
	return err
}
