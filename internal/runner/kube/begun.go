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

// Folders returns the folders of the order's runs, relative to Out. It leaves out twins, the runs without mixup that are trained in a
// subfolder for comparison. It opens no dataset.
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
	// Devices is the number of devices of each run. A flag that was not given is 0 in the order, and counts as 1.
	grid := sweep.Grid{Request: q, Seeds: max(1, o.Seeds), Values: o.Grid, Devices: max(1, o.Workers) * max(1, o.GPUs)}
	// The Jobs write the output, not this process. So the grid takes the address as OutOfJobs, and the stored recipes as Elsewhere.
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

// FindRecipes reads the stored recipes of the runs in some folders below Out. A folder without a run gets no entry.
// It stops at the first folder that this process cannot read within recallTimeout.
func (o *Order) FindRecipes(ctx context.Context, folders []string) Recipes {
	found := Recipes{}
	// A bucket is tried only if something shows that this process can reach it. ReachesBucket says so, and so does an input in a bucket.
	if bucket.Is(o.Out) {
		mayReach := o.ReachesBucket || slices.ContainsFunc(o.inputs(), bucket.Is)
		if !mayReach {
			return found
		}
	}
	ctx = bucket.ShareClients(ctx) // All folders are read with the same client.
	for _, folder := range folders {
		limitedCtx, cancel := context.WithTimeout(ctx, recallTimeout)
		stored, err := rundir.FindRecipe(limitedCtx, o.folder(folder))
		cancel()
		if err != nil {
			break
		}
		if stored != nil {
			found[folder] = string(stored.Canonical()) // the recipe as YAML, with all keys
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

// withoutRecipes returns the folders for which Begun has no recipe yet.
func (o *Order) withoutRecipes(folders []string) []string {
	return slices.DeleteFunc(slices.Clone(folders), func(folder string) bool { return o.Begun[folder] != "" })
}

// asBegun returns the request with the run's stored recipe as Begun, if that differs from the recipe of a new run.
// Otherwise, and for a run that has not begun, the request is to be planned like a new run.
func (o *Order) asBegun(ctx context.Context, q job.Request) (job.Request, error) {
	name := q.Stated(ctx).Name
	stored := o.Begun.parse(name)
	if stored == nil {
		return q, nil
	}
	silent := q
	silent.Events = nil // job.Prepare resolves the recipe again later, and would repeat the remarks.
	// ResolveStored resolves the command against the stored recipe. CheckOmitted refuses a command that omits a setting with which
	// the user began the run. The nil arguments say that there are no default overrides, and no local copy of the output folder.
	resolved, err := job.ResolveStored(ctx, silent, nil, stored, o.folder(name))
	if err == nil {
		err = job.CheckOmitted(ctx, silent, nil, resolved, o.folder(name), nil)
	}
	if err != nil {
		return q, err
	}
	resolved.Events = q.Events
	resolved.SayKept(o.folder(name)) // This tells the user which stored values the run keeps.
	q.Begun = resolved.Begun         // It is nil if the run needs no stored values.
	return q, nil
}

// findBegun looks for stored recipes where the planning process cannot: in existing Jobs, on this machine, on a volume, and on the
// command's own claim. pod mounts the user's volumes, and is nil if no volume has to be read. It adds them to s.Order.Begun.
func (s *Submission) findBegun(ctx context.Context, pod *Temporary) error {
	o := &s.Order
	folders := o.Folders(ctx)
	// If a pod plans the runs, their names may follow from files on a volume. So that pod is asked for the folders.
	if s.plannedInPod {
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
	// The output folder is on this machine. Runs that have been fetched, or copied from the claim, are there, and the others on the claim.
	case s.fetches:
		o.learn(o.FindRecipes(ctx, o.withoutRecipes(folders)))
		return s.findOnClaim(ctx, folders)
	// The output is on a volume, which only a pod sees. A pod that plans finds the recipes there itself.
	case s.Mounted(o.Out) && !s.plannedInPod:
		return s.askForRecipes(ctx, pod, o.Out, folders)
	}
	return nil
}

// recipesOfJobs returns the recipes of the Jobs that write to one of the folders and have not ended.
// Their runs may have written nothing yet.
func (s *Submission) recipesOfJobs(ctx context.Context, folders []string) Recipes {
	found := Recipes{}
	jobs, _ := list(ctx, s.Namespace, "jobs") // applying the Jobs reports any error
	for _, folder := range folders {
		out := s.Order.folder(folder)
		// own stands for the Job that this command would make. It has only the fields by which writes compares outputs: Out is
		// the path as the user gave it, and Output is a name for it that does not depend on the working directory or the mount point.
		own := &Job{Planned: Planned{Out: out}, Output: s.outputOf(out)}
		for _, existing := range jobs {
			ended, _ := existing.outcome()
			// A Job carries the text of its resolved recipe, which existing.recipe returns.
			if !ended && existing.writes(own) && existing.recipe() != "" {
				found[folder] = existing.recipe()
			}
		}
	}
	return found
}

// findOnClaim reads the stored recipes on the claim that an earlier command has left, if there is one.
func (s *Submission) findOnClaim(ctx context.Context, folders []string) error {
	if len(s.Order.withoutRecipes(folders)) == 0 {
		return nil
	}
	// The claim is named after the output folder, so a repeated command finds the same one.
	name := claimName(s.claimedOutput(folders))
	claim, err := getClaim(ctx, s.Namespace, name)
	// Only a claim that has a volume (bound) and is not being deleted can have runs.
	if err != nil || claim == nil || !claim.bound() || claim.Metadata.DeletionTimestamp != "" {
		return nil // addClaim looks for the claim again later, and reports any error.
	}
	// Commands on this machine that use the same claim take turns, by a lock whose key is a hash of the claim's name.
	endTurn, err := s.takeTurn(ctx, keyOf(name))
	if err != nil {
		return err
	}
	defer endTurn()
	current, err := getClaim(ctx, s.Namespace, name)
	if err != nil {
		return err
	}
	// If the claim has gone during the wait, the command whose turn it was has fetched the runs to this machine.
	if current == nil {
		s.Order.learn(s.Order.FindRecipes(ctx, folders))
		return nil
	}
	// The pod mounts only the claim, which has no files of other users. So Kubernetes may change their group (fsGroup).
	pods := s.Pods // a copy of the settings for temporary pods
	pods.Volumes = []Volume{{Claim: name, Path: ownMount, OneNode: !slices.Contains(claim.Spec.AccessModes, "ReadWriteMany")}}
	pods.AllowsFSGroup = true
	// withTemporary starts the pod, and deletes it afterwards. The claim is mounted writable at ownMount, and has the runs below ownRuns.
	return pods.withTemporary(ctx, keyOf(name), Visit{Writes: ownMount}, func(pod *Temporary) error {
		return s.askForRecipes(ctx, pod, ownRuns, folders)
	})
}

// askForRecipes has a pod look for runs below out, a folder that it mounts. It adds their recipes to s.Order.Begun.
func (s *Submission) askForRecipes(ctx context.Context, pod *Temporary, out string, folders []string) error {
	answer, err := pod.Ask(ctx, Question{Order: Order{Out: out}, Begun: folders})
	s.Order.learn(answer.Begun)
	return err
}
