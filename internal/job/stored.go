package job

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// metrix sweep and metrix job are repeated without --resume, and the defaults may have changed since their runs began. If a run's
// stored recipe equals the one that the command gives today, it is planned exactly like a new run, so a repetition makes the same
// Kubernetes Jobs. Any other run keeps its stored values where the user states none.
//
// This file compares three recipes:
//
//	stored  the recipe in the run's output folder
//	fresh   what the command gives for a new run
//	kept    what the command gives with the stored values in place of the defaults
//
// q is the command's Request. q.Set has the user's overrides, and q.Begun, if set, is a stored recipe whose values replace the defaults.
// Resolving sends remarks to q.Events. The purpose Submit is that of metrix job, whose run trains later in the pods of a cluster.

// Resolved is a request whose field Recipe has been set. Its field Begun is nil unless a stored run has decided that recipe.
type Resolved struct {
	Request
	Kept    []string // the keys in which the stored run makes Recipe differ from that of a new run
	Differs bool     // a new run has other values, or is not possible
}

// ResolveStored is Resolve for a run that may have begun in the folder out. stored is that run's recipe, or nil if it has not begun.
// defaults are overrides that the command adds to a new run; the user's overrides take precedence over them.
func ResolveStored(ctx context.Context, q Request, defaults []string, stored *recipe.Recipe, out string) (Resolved, error) {
	if stored == nil {
		return resolveWithDefaults(ctx, q, defaults)
	}
	// Only the events of the version that is returned, fresh or kept, are sent.
	fresh, sendFreshEvents, freshErr := resolveFresh(ctx, q, defaults, stored)
	hasFresh := freshErr == nil

	// The fresh recipe is used if it is the stored one anyway. It is also used if the command names another initial model than the
	// run's. The kept recipe would silently ignore that model, whereas the fresh one makes the check of the output folder refuse.
	namesOtherModel := false
	if name := q.namedModel(ctx); name != "" {
		// keepsModel also accepts a name that stands for a later state of the run's initial model.
		isRunsModel := (hasFresh && fresh.mayShareInitialModel(stored)) || q.keepsModel(ctx, name, stored, out)
		namesOtherModel = !isRunsModel
	}
	if namesOtherModel || (hasFresh && fresh.equalsStored(stored)) {
		sendFreshEvents()
		return fresh, freshErr
	}

	// The kept recipe comes from a request that resumes a copy of the stored recipe.
	resumed, sendKeptEvents := q.holdingEvents()
	resumed.Begun = new(*stored)
	resumed.Begun.Engine.ISA = "auto" // Each run fixes its own instruction set, and records its engine.
	resumed.Begun.Engine.Used = ""
	// Model.Parent is the hash of the initial weights. If it is the same, the command's path replaces the stored one, which may be a pod's.
	if hasFresh && stored.Model.Parent != "" && stored.Model.Parent == fresh.Recipe.Model.Parent {
		resumed.Begun.Model.Pretrained = fresh.Recipe.Model.Pretrained
	}
	kept, err := resolveWithDefaults(ctx, resumed, nil) // The stored values take the place of the command's defaults too.
	if err != nil {                                     // The command describes another run, which the check of the output folder refuses.
		sendFreshEvents()
		return fresh, cmp.Or(freshErr, ctx.Err())
	}
	sendKeptEvents()
	kept.Events = q.Events // Later events are no longer held back.
	if hasFresh {
		kept.Kept = DifferingKeys(kept.Recipe, fresh.Recipe)
	}
	kept.Differs = !hasFresh || len(kept.Kept) > 0
	return kept, nil
}

// resolveFresh resolves a request as a new run, and holds its events back until sendEvents is called. Near-duplicates seldom change a
// recipe, so it looks for them only in a second attempt, if the first has not given the stored recipe.
func resolveFresh(ctx context.Context, q Request, defaults []string, stored *recipe.Recipe) (fresh Resolved, sendEvents func(), err error) {
	quiet, sendEvents := q.holdingEvents()
	quiet.OnlyChecks = true // This skips the search for near-duplicates.
	fresh, err = resolveWithDefaults(ctx, quiet, defaults)
	if stored.GroupsNearDuplicates() && (err != nil || !fresh.equalsStored(stored)) {
		quiet, sendEvents = q.holdingEvents()
		fresh, err = resolveWithDefaults(ctx, quiet, defaults)
	}
	// The result gets back the caller's values of the fields that were changed above.
	fresh.OnlyChecks = q.OnlyChecks
	fresh.Events = q.Events
	return fresh, sendEvents, err
}

// resolveWithDefaults resolves a request on top of some default overrides. It sets Request.OwnKeys to the recipe's comment line that
// lists the keys which the user has stated. The defaults are not listed there, although they are overrides too.
func resolveWithDefaults(ctx context.Context, q Request, defaults []string) (Resolved, error) {
	stated := keysOf(q.Set)
	q.Set = slices.Concat(defaults, q.Set)
	p := newPreparation(q)
	err := p.resolve(ctx) // This sets p.Recipe, and p.origins, which says where each key's value came from.
	p.File = ""           // The resolved recipe replaces the file.
	isDefault := func(o recipe.Origin) bool {
		return slices.Contains(keysOf(defaults), o.Key) && !slices.Contains(stated, o.Key)
	}
	p.OwnKeys = recipe.OwnKeys(slices.DeleteFunc(p.origins, isDefault))
	return Resolved{Request: p.Request}, err
}

// keysOf returns the keys of some overrides.
func keysOf(set []string) (keys []string) {
	for _, setting := range set {
		key, _, _ := strings.Cut(setting, "=")
		keys = append(keys, strings.TrimSpace(key))
	}
	return keys
}

// holdingEvents returns the request with its events held back until release is called.
func (q Request) holdingEvents() (held Request, release func()) {
	var events []event.Event
	held = q
	held.Events = func(e event.Event) { events = append(events, e) }
	return held, func() { q.Events.Send(events...) }
}

// mayShareInitialModel reports whether a stored run may have begun from the initial model of r. Model.Parent is that model's hash.
// A run that has an initial model but has not stored its hash may have begun from any.
func (r Resolved) mayShareInitialModel(stored *recipe.Recipe) bool {
	storedModel := stored.Model
	return storedModel.Pretrained != "" && (storedModel.Parent == "" || storedModel.Parent == r.Recipe.Model.Parent)
}

// equalsStored reports whether r, resolved as a new run, has the stored recipe. Keys that a Kubernetes Job leaves to its pods do not count.
func (r Resolved) equalsStored(stored *recipe.Recipe) bool {
	adapted := *stored
	// adapted takes r's value for each key that does not count. Pods with GPUs choose the engine and its precision. Pods may also choose
	// the precision on a CPU, and the image decoder. Target reports whether the workers have GPUs.
	if gpus, _ := r.Target(r.Recipe); gpus && r.Purpose == Submit {
		adapted.Engine.Name = r.Recipe.Engine.Name
		adapted.Engine.Precision = r.Recipe.Engine.Precision
	}
	if r.LeavesCPUPrecision() {
		adapted.Engine.Precision = r.Recipe.Engine.Precision
	}
	if r.LeavesDecoder {
		adapted.Data.Decoder = r.Recipe.Data.Decoder
	}
	if len(DifferingKeys(r.Recipe, &adapted)) > 0 {
		return false
	}
	adapted.Model.Pretrained = r.Recipe.Model.Pretrained // No key differs, so another path means that the initial model has moved.
	return adapted.Hash() == r.Recipe.Hash()
}

// DifferingKeys returns the keys by which two recipes give other models or scores.
func DifferingKeys(a, b *recipe.Recipe) (keys []string) {
	for _, change := range a.Changes(b) { // A change is a text that begins with its key.
		keys = append(keys, keyOf(change))
	}
	// These keys are not in a recipe's hash, so Changes does not report them.
	outsideHash := []string{"data.layout", "data.pattern", "data.label", "data.refit", "eval.threshold", "eval.prediction"}
	others := b.Settings(outsideHash...) // Settings writes keys as overrides, key=value.
	differing := slices.DeleteFunc(a.Settings(outsideHash...), func(setting string) bool { return slices.Contains(others, setting) })
	return append(keys, keysOf(differing)...)
}

// SayKept tells the user which settings the run in out keeps. It is silent if the user's own settings prevent the run from resuming.
func (r Resolved) SayKept(out string) {
	if len(r.Kept) > 0 && len(r.Recipe.Hindrances(r.Begun)) == 0 {
		r.send(event.Note(""), "the run in "+out+" keeps the settings with which it began, where a new run would have others: "+
			strings.Join(r.Recipe.Settings(r.Kept...), ", ")+". For those, choose another folder with --out.")
	}
}

// CheckOmitted refuses a request that omits a setting with which the user began the run in out. It takes the arguments and the result
// of ResolveStored. mirror is the output folder in an object store, or nil for one on a disk.
// Defaults of the run's release, and values that followed from its machine or its images, do not count as such settings.
//
// For a Kubernetes Job, only a finished run is checked, since its result would pass for the Job's. An unfinished run is always continued,
// as the pods would do if only they could see it.
func CheckOmitted(ctx context.Context, q Request, defaults []string, kept Resolved, out string, mirror *rundir.Mirror) error {
	if !kept.Differs {
		return nil
	}
	notStated := keysOf(defaults) // keys whose stored values the user need not have stated
	if q.Purpose == Submit {
		result, err := rundir.FetchResult(ctx, out)
		if err != nil || !result.Finished { // Here and below, ctx.Err() accepts the request unless the command was interrupted.
			return ctx.Err()
		}
		notStated = append(notStated, "engine.name", "engine.precision", "data.decoder") // The Job's pods have decided these keys.
	}
	// asked is the command's recipe with the defaults of the run's release, and with the stored values only for the keys in notStated.
	// It differs from the kept recipe where the user has omitted a setting, or where the machine or the images have changed.
	// differenceFrom rules out the latter.
	q.Set = slices.Concat(kept.Begun.Settings(notStated...), q.Set)
	p := q.withLayers(ctx) // a silent preparation that reads the recipe's file again
	if p == nil {          // The recipe cannot be read again, as from a pipe.
		return ctx.Err()
	}
	p.Purpose = q.Purpose
	p.Stored = mirror
	known := p.facts(ctx)
	known.Earlier = kept.Begun // This selects the defaults of the run's release.
	asked, _, _, err := recipe.Resolve(p.File, p.settings(), known)
	if err != nil { // Only the stored run can tell what the command means.
		return ctx.Err()
	}
	changes := asked.Changes(kept.Recipe)
	if len(changes) == 0 {
		return nil
	}
	// Hindrances are the changes that prevent a resume. Any other concerns the run's length, which does not depend on the machine.
	mayFollowFromMachine := len(asked.Hindrances(kept.Recipe)) == len(changes)
	if mayFollowFromMachine {
		difference, err := p.differenceFrom(ctx, out, kept.Begun) // why the command could not have begun the run
		if difference == "" {                                     // The command could have begun this run.
			return err
		}
	}
	return event.OtherRun.Mark(fmt.Errorf("%s contains a run of another recipe, so it cannot continue with this one: %s; "+
		"choose another folder with --out, or add the settings with which the run began", mirror.Address(out), strings.Join(changes[:min(3, len(changes))], ", ")))
}
