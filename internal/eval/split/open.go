package split

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/dircache"
	"github.com/metrixml/metrix/internal/storage/filehash"
	"github.com/metrixml/metrix/internal/storage/vfs"
	"github.com/metrixml/metrix/recipe"
)

// Source says where the images of a run are, and what may decide their split.
type Source struct {
	Data   string // folder, table or pack
	Stored string // output folder whose split.json is used, if it has one; empty for a new run
	// Parent returns the split of the run from which this one starts, as its checkpoint records it, or nil. The function may be nil.
	Parent func() (*Record, error)
	// Initial is like Parent, for the very model that this run starts from. That may be an export, or the parent's refit, which has
	// also trained on the held-out images. The function may be nil.
	Initial func() (*Record, error)
	Note    func(text string) // receives notes for the user; may be nil
	IsNew   func() bool       // reports whether the run of Stored has no checkpoint yet; may be nil

	Estimated bool // Estimated says that the split is only for an estimate and not for a run, so no image is decoded for it.
	// ForTraining says that the caller needs only the training images, and not the exact queries. As with Estimated, no file is then
	// hashed if the run uses the given splits as they are.
	ForTraining bool
	// MostDecoded, if not 0, refuses a new run that would decode more images in one search for near-duplicates; see decoding.go.
	MostDecoded int
}

// records returns the results of Parent and Initial. The second only changes the queries, so ForTraining does without it.
func (s Source) records() (parent, initial *Record, err error) {
	if s.Parent != nil {
		parent, err = s.Parent()
	}
	if err == nil && s.Initial != nil && !s.ForTraining {
		initial, err = s.Initial()
	}
	return parent, initial, err
}

// Opener opens each dataset once, and hashes and compares its images once. The zero value is ready, and it is safe for concurrent use.
type Opener struct {
	Listed string // Listed is an output folder in which another process may have left the listing of tar files (ShareListing).

	mu        sync.Mutex                // guards sets and sumsBySet
	sets      map[opening]*dataset.Set  // the open datasets
	sumsBySet map[*dataset.Set][]uint64 // content hashes of each set's files; see hashOnce
	found     sync.Map                  // caches Opener.find, which looks for the images of a stored run (reading.go)

	fullHashes filehash.Table // full-length hashes of the files, by which a head search caches their features
	folders    dircache.Cache // the listings of folders; see WithListings

	pairsMu      sync.Mutex                 // guards the two fields below
	pairsByClass map[comparedClass][][2]int // pairsByClass has the near-duplicates of each class whose thumbnails were needed.
	knownAnswers answers                    // near-duplicates that another process has found; see TakeNearDuplicates
}

// opening is the key under which an open dataset is cached.
type opening struct {
	path      string
	reading   dataset.Reading
	allImages bool // whether all images are taken, even if no run could train on them (dataset.Reading.OpenImages)
}

// WithListings returns a context in which no folder is listed again that the opener has listed.
func (o *Opener) WithListings(ctx context.Context) context.Context {
	return dircache.With(ctx, &o.folders)
}

// Whole returns the undivided dataset at a path, as a recipe reads it. The opener owns it, and it is open until Close.
func (o *Opener) Whole(ctx context.Context, path string, r *recipe.Recipe) (*dataset.Set, error) {
	return o.openOnce(ctx, path, r.Data.Reading(), false)
}

// openOnce opens a dataset, or returns it if it is open already. With allImages it accepts images on which no run could train.
func (o *Opener) openOnce(ctx context.Context, path string, reading dataset.Reading, allImages bool) (*dataset.Set, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	key := opening{vfs.Abs(path), reading, allImages}
	if set := o.sets[key]; set != nil {
		return set, nil
	}
	open := reading.OpenContext
	if allImages {
		open = reading.OpenImagesContext
	}
	// The context carries what is known already, the listings of folders and of tar files, so that neither is read again.
	set, err := open(archive.WithIndexes(o.WithListings(ctx), o.sharedListing()), key.path)
	if err != nil {
		return nil, err
	}
	if o.sets == nil {
		o.sets, o.sumsBySet = map[opening]*dataset.Set{}, map[*dataset.Set][]uint64{}
	}
	o.sets[key] = set
	return set, nil
}

// ForSampling opens a dataset as a run has read it, like AsRun, for a caller that then reads a sample of the images. run may be nil.
// A head search (r.Searches) hashes all files anyway, so for such a recipe they are hashed first, and each file is opened once
// for both purposes.
func (o *Opener) ForSampling(ctx context.Context, run *Inventory, path string, r *recipe.Recipe) (*dataset.Set, error) {
	set, err := o.AsRun(ctx, run, path, r)
	if err == nil && r.Searches() {
		_, err = o.hashOnce(o.keepingHashes(ctx, r), set)
	}
	return set, err
}

// Close closes all datasets.
func (o *Opener) Close() (err error) {
	for _, set := range o.sets {
		err = errors.Join(err, set.Close())
	}
	return err
}

// Open decides the split of a run, and returns it as a Plan. It also returns the divided set: the run trains on its Train, and
// evaluates its Test during training. The set is valid until Close.
func (o *Opener) Open(ctx context.Context, from Source, r *recipe.Recipe) (*dataset.Set, *Plan, error) {
	plan, err := o.decide(ctx, from, r)
	if err != nil {
		return nil, nil, err
	}
	// A head search finds its cached features by the full-length hashes, which the opener has kept while hashing.
	if r.Searches() && plan.Hashes == nil {
		plan.Hashes = &o.fullHashes
	}
	set, err := plan.Divide()
	if err == nil {
		set = plan.withUnlabelled(set)
	}
	return set, plan, cmp.Or(err, ctx.Err())
}

// TrainsOnUnlabelledRows reports whether a recipe takes its unlabelled images from a table, instead of hiding labels. It
// does so if its batches have unlabelled images (Semi.Unlabelled) although it keeps all labels (Semi.Labelled is 1).
func TrainsOnUnlabelledRows(r *recipe.Recipe) bool {
	return r.Semi.Unlabelled > 0 && r.Semi.Labelled == 1
}

// withUnlabelled adds the rows without a label to a set, if the run trains on them, or guesses their labels in a catalogue (Guessed).
func (p *Plan) withUnlabelled(set *dataset.Set) *dataset.Set {
	if TrainsOnUnlabelledRows(p.recipe) || p.Guessed > 0 {
		return set.WithUnlabelled()
	}
	return set
}

// Described returns the set whose notes the user should see: the undivided dataset, with the unlabelled rows that the run uses.
func (p *Plan) Described() *dataset.Set { return p.withUnlabelled(p.set) }

// decide returns the split of a run: the stored split, the split of the run from which this one starts, or a new one.
func (o *Opener) decide(ctx context.Context, from Source, r *recipe.Recipe) (*Plan, error) {
	stored, err := storedSplit(ctx, from.Stored, r)
	if err != nil {
		return nil, err
	}
	if stored != nil {
		return o.resume(ctx, stored, from, r)
	}
	set, indexPlan, err := o.drawFromIndex(ctx, from, r)
	if err != nil {
		return nil, err
	}
	parent, initial, err := from.records()
	if err != nil {
		return nil, err
	}

	// Hashing reads every file, so it is avoided where possible. A run draws nothing if it uses the set's own test split (Given), has no
	// validation and starts from no model with a record. It then needs no groups of related images. Identical files could only change its queries
	// (copiesMatter), so the files are hashed only if those must be exact.
	drawsNothing := indexPlan.Given && !indexPlan.OwnValidation && !r.AsksForValidation() && !r.Searches() && parent == nil && initial == nil
	needsExactQueries := indexPlan.copiesMatter() && !from.Estimated && !from.ForTraining
	if drawsNothing && !needsExactQueries {
		return indexPlan, nil
	}
	// indexPlan knows only the index. plan also knows the files' contents, and so which images are identical copies.
	hashes, err := o.hashOnce(o.keepingHashes(ctx, r), set)
	if err != nil {
		return nil, err
	}
	// WithSums groups identical files, and withoutCopies keeps them from counting in the scores.
	plan, err := indexPlan.WithSums(hashes).withoutCopies()
	if err != nil {
		return nil, err
	}
	// If no copy changes the test, the plan without hashes is kept. The stored split of a large dataset then need not list its images.
	if drawsNothing && !plan.hasCopiesIn(plan.Test) {
		return indexPlan, nil
	}
	// The check of drawFromIndex is repeated, since the new groups of copies may leave the test or the validation without a score.
	if err := plan.checkScorableWithGroups(); err != nil {
		return nil, err
	}
	if plan.Guessed > 0 { // A catalogue's split also lists its unlabelled images, with their content hashes (Contents).
		if plan.unlabelled, err = listUnlabelled(o.keepingHashes(ctx, r), set, Contents); err != nil {
			return nil, err
		}
	}

	// These protocols prescribe the training images themselves, so a run with one of them inherits no split.
	inherited := parent
	if r.Data.Protocol == recipe.ProtocolAll || r.Data.Protocol == recipe.ProtocolTrain || Halves(r) {
		inherited = nil
	}
	// keepTogether inherits the parent's split if it can, and keeps near-duplicates on one side.
	if plan, err = o.keepTogether(ctx, plan, inherited, from); err != nil {
		return nil, err
	}
	// Queries on which the initial model was trained would flatter the scores, and are left out.
	return plan.withoutSeenQueries(initial, parent)
}

// drawFromIndex opens the dataset of a new run, and returns the plan that follows from its index, without regard to the files' contents.
func (o *Opener) drawFromIndex(ctx context.Context, from Source, r *recipe.Recipe) (*dataset.Set, *Plan, error) {
	set, err := o.Whole(ctx, from.Data, r)
	if err != nil {
		return nil, nil, err
	}
	if err := CheckDraw(set, r); err != nil {
		return nil, nil, err
	}
	// With the protocol of halves, the classes stay in the halves that they had in the earlier run.
	set, err = o.halvedAsParent(ctx, set, from.Data, r)
	if err != nil {
		return nil, nil, err
	}
	plan, err := draw(set, r)
	if err != nil {
		return nil, nil, err
	}
	if err := plan.checkScorableWithGroups(); err != nil {
		return nil, nil, err
	}
	// For a given split, the index already shows how many images the search for near-duplicates would decode. So a run that exceeds
	// the limit is refused before any file is read.
	if err := plan.CheckDecoding(ctx, from.MostDecoded); err != nil {
		return nil, nil, err
	}
	plan.reading = readingOf(set, from.Data) // the layout and the table that were detected, for split.json
	// copyMark lets another machine tell whether it sees the very same files.
	plan.copyMark = copyMark(ctx, set)
	return set, plan, nil
}

// CheckDraw refuses a new run whose data may have a test split that the run would ignore: it would be scored on other images, or be
// trained on the test images.
func CheckDraw(set *dataset.Set, r *recipe.Recipe) error {
	// The protocol all asks to train on every image. The protocol train is safe too, unless rows are marked for the test.
	if r.Data.Protocol == recipe.ProtocolAll || r.Data.Protocol == recipe.ProtocolTrain && !set.MarksTestRows() {
		return nil
	}
	return set.CheckDraw()
}

// draw returns the plan that follows from the index of a set, with its images delivered as a recipe says.
func draw(set *dataset.Set, r *recipe.Recipe) (_ *Plan, err error) {
	if set, err = set.With(r.Data.Delivery(r.Seed)); err != nil {
		return nil, err
	}
	return New(set, r)
}

// keepingHashes returns a context in which hashing a file also records its full-length hash in o.fullHashes. Only a head search needs
// these, so for any other recipe it returns ctx.
func (o *Opener) keepingHashes(ctx context.Context, r *recipe.Recipe) context.Context {
	if !r.Searches() {
		return ctx
	}
	return filehash.With(ctx, &o.fullHashes)
}

// hashOnce is Hash, but hashes each set only once. The set must be one that the opener has opened, or be derived from one.
func (o *Opener) hashOnce(ctx context.Context, set *dataset.Set) ([]uint64, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if sums := o.sumsBySet[set]; sums != nil {
		return sums, nil
	}
	sums, err := Hash(ctx, set)
	if err == nil {
		o.sumsBySet[set] = sums
	}
	return sums, err
}

// Hash returns the content hash of each file in both splits of a set.
func Hash(ctx context.Context, set *dataset.Set) ([]uint64, error) {
	// NewFiles also returns a copy of the set that refuses changed files, which is not needed here.
	_, files, err := dataset.NewFiles(ctx, set)
	if err != nil {
		return nil, err
	}
	addProgress := progress.Begin(ctx, "images hashed", files.Len())
	return files.Sums(ctx, func() { addProgress(1) })
}
