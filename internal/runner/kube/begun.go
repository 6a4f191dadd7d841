package kube

import (
	"context"
	"maps"
	"slices"

	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/runner/sweep"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/recipe"
)

// A run keeps the recipe values with which it began, and these decide what its pods need and how its images are copied. So a command
// looks for its stored runs before it plans them. If it cannot see an output folder, it leaves that to the pods; see recipe.OwnKeys.
// An Order is what metrix job is asked to train, and its field Begun collects the recipes that were found. A claim is here a
// PersistentVolumeClaim.

// Recipes has the recipe text of each run that has begun, by the run's folder below --out.
type Recipes map[string]string

// Folders returns the folders of the order's runs, without twins. It opens no dataset.
func (o *Order) Folders(ctx context.Context) (folders []string) {
	q := job.Request{Set: o.Set, Data: o.Data, From: o.From}
	if o.Sweeps() {
		return o.grid(q).Folders(ctx, o.Paths)
	}
	for _, file := range o.Paths {
		q.File = file
		// A run's folder has the name that its recipe file and the overrides give. That is empty if the file cannot be read.
		if name := q.Stated(ctx).Name; name != "" {
			folders = append(folders, name)
		}
	}
	return folders
}

// grid returns the sweep that the order describes. The sweep's stored recipes come from Begun, since their folders may be out of reach.
func (o *Order) grid(q job.Request) sweep.Grid {
	grid := sweep.Grid{Request: q, Seeds: max(1, o.Seeds), Values: o.Grid, Devices: max(1, o.Workers) * max(1, o.GPUs)}
	grid.OutOfJobs = o.Out
	grid.Elsewhere = map[string]*recipe.Recipe{}
	for folder := range o.Begun {
		grid.Elsewhere[folder] = o.Begun.parse(folder)
	}
	return grid
}

// parse returns the recipe of a folder. It is nil if there is none, or if this release cannot read it; the pods refuse such a recipe.
func (all Recipes) parse(folder string) *recipe.Recipe {
	r, _ := recipe.Parse(folder, []byte(all[folder]), nil)
	return r
}

// FindRecipes reads the stored recipes of the runs in some folders. It stops at the first folder that this process cannot reach.
func (o *Order) FindRecipes(ctx context.Context, folders []string) Recipes {
	found := Recipes{}
	// A bucket is tried only if something shows that this process can reach it. ReachesBucket says so, and so does an input in a bucket.
	if bucket.Is(o.Out) {
		mayReach := o.ReachesBucket || slices.ContainsFunc(o.inputs(), bucket.Is)
		if !mayReach {
			return found
		}
	}
	ctx = bucket.ShareClients(ctx)
	for _, folder := range folders {
		reaching, cancel := context.WithTimeout(ctx, recallTimeout)
		r, err := rundir.FindRecipe(reaching, o.folder(folder))
		cancel()
		if err != nil {
			break
		}
		if r != nil {
			found[folder] = string(r.Canonical())
		}
	}
	return found
}

// learn adds the found recipes to Begun. Entries that Begun already has take precedence.
func (o *Order) learn(found Recipes) {
	all := Recipes{}
	maps.Copy(all, found)
	maps.Copy(all, o.Begun)
	o.Begun = all
}

// unknown returns the folders for which Begun has no recipe yet.
func (o *Order) unknown(folders []string) []string {
	return slices.DeleteFunc(slices.Clone(folders), func(folder string) bool { return o.Begun[folder] != "" })
}

// asBegun returns the request with the run's stored recipe as Begun, if that differs from the recipe of a new run.
func (o *Order) asBegun(ctx context.Context, q job.Request) (job.Request, error) {
	name := q.Stated(ctx).Name
	stored := o.Begun.parse(name)
	if stored == nil {
		return q, nil
	}
	silent := q
	silent.Events = nil // Prepare resolves it again.
	// CheckOmitted refuses a command that omits a setting with which the user began the run.
	resolved, err := job.ResolveStored(ctx, silent, nil, stored, o.folder(name))
	if err == nil {
		err = job.CheckOmitted(ctx, silent, nil, resolved, o.folder(name), nil)
	}
	if err != nil {
		return q, err
	}
	resolved.Events = q.Events
	resolved.SayKept(o.folder(name)) // This tells the user which stored values the run keeps.
	q.Begun = resolved.Begun
	return q, nil
}

// findBegun looks for stored recipes where the planning process cannot: in existing Jobs, on this machine, on a volume, and on the
// command's own claim. pod mounts the user's volumes, and is nil if no volume has to be read.
func (s *Submission) findBegun(ctx context.Context, pod *Temporary) error {
	o := &s.Order
	folders := o.Folders(ctx)
	if s.plannedInPod { // the names may follow from files on a volume
		answer, err := pod.Ask(ctx, Question{Order: *o, Names: true})
		// An error in the answer itself says what is wrong with the order, which the plan reports later.
		if err != nil && answer.Error == "" {
			return err
		}
		folders = answer.Folders
	}
	o.learn(s.recipesOfJobs(ctx, folders))
	if s.DryRun { // A dry run looks no further, since only a pod could read a claim.
		return nil
	}
	switch {
	// The output is on this machine, but runs that have not been fetched are still on the claim.
	case s.fetches:
		o.learn(o.FindRecipes(ctx, o.unknown(folders)))
		return s.findOnClaim(ctx, folders)
	// The output is on a volume, which only a pod sees. A pod that plans finds the recipes there itself.
	case s.Mounted(o.Out) && !s.plannedInPod:
		return s.askForRecipes(ctx, pod, o.Out, folders)
	}
	return nil
}

// recipesOfJobs returns the recipes of the Jobs that have not ended. Their runs may have written nothing yet.
func (s *Submission) recipesOfJobs(ctx context.Context, folders []string) Recipes {
	found := Recipes{}
	jobs, _ := list(ctx, s.Namespace, "jobs") // applying the Jobs reports any error
	for _, folder := range folders {
		out := s.Order.folder(folder)
		// own stands for the Job that this command would make. It has only the fields that identify its output.
		own := &Job{Planned: Planned{Out: out}, Output: s.outputOf(out)}
		for _, existing := range jobs {
			ended, _ := existing.outcome()
			if !ended && existing.writes(own) && existing.recipe() != "" {
				found[folder] = existing.recipe()
			}
		}
	}
	return found
}

// findOnClaim reads the stored recipes on the claim that an earlier command has left, if there is one.
func (s *Submission) findOnClaim(ctx context.Context, folders []string) error {
	if len(s.Order.unknown(folders)) == 0 {
		return nil
	}
	name := claimName(s.claimedOutput(folders))
	claim, err := getClaim(ctx, s.Namespace, name)
	if err != nil || claim == nil || !claim.bound() || claim.Metadata.DeletionTimestamp != "" {
		return nil // addClaim reports the error
	}
	// Commands on this machine that use the same claim take turns.
	end, err := s.takeTurn(ctx, keyOf(name))
	if err != nil {
		return err
	}
	defer end()
	// If the claim has gone during the wait, the command whose turn it was has fetched the runs to this machine.
	if current, _ := getClaim(ctx, s.Namespace, name); current == nil {
		s.Order.learn(s.Order.FindRecipes(ctx, folders))
		return nil
	}
	// The pod mounts only the claim, which has no files of other users. So Kubernetes may change their group (fsGroup).
	pods := s.Pods
	pods.Volumes = []Volume{{Claim: name, Path: ownMount, OneNode: !slices.Contains(claim.Spec.AccessModes, "ReadWriteMany")}}
	pods.AllowsFSGroup = true
	return pods.visit(ctx, keyOf(name), Visit{Writes: ownMount}, func(pod *Temporary) error {
		return s.askForRecipes(ctx, pod, ownRuns, folders)
	})
}

// askForRecipes has a pod look for runs below a folder that it mounts.
func (s *Submission) askForRecipes(ctx context.Context, pod *Temporary, out string, folders []string) error {
	a, err := pod.Ask(ctx, Question{Order: Order{Out: out}, Begun: folders})
	s.Order.learn(a.Begun)
	return err
}
