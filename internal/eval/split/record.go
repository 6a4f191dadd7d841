package split

import (
	"encoding/json"
	"hash/crc32"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/splitfile"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/recipe"
)

// RecordFile is the file of a checkpoint that has the hashes of its Record. recordKey is the manifest's key for the other fields.
const RecordFile, recordKey = "split", "split"

// These constants name two tensors in the checkpoint of a head search. Each is an earlier head: its weights, and then its bias.
// HeadBeforeRefit has not seen the test images. HeadBeforeValidation, the head of the first fold, has not seen the validation images either.
const (
	HeadBeforeRefit      = "head_before_refit"
	HeadBeforeValidation = "head_before_validation"
)

// ModelBeforeRefit names the whole model that a run has tested. A run that keeps the refitted model of its parent has that model in a
// further file of its checkpoint, of this name. In any other checkpoint, the name stands for HeadBeforeRefit.
const ModelBeforeRefit = "before_refit"

// TakesModelBeforeRefit reports whether the name of an earlier head asks for the file ModelBeforeRefit, if a checkpoint has it.
func TakesModelBeforeRefit(head string) bool {
	return head == ModelBeforeRefit || head == HeadBeforeValidation
}

// Seen is a sorted set of files, identified by their content hashes.
type Seen []uint64

// SeenIn returns the set of the given images, where sums has the content hashes of all images.
func SeenIn(sums []uint64, images []int) Seen { return Seen{}.With(pick(sums, images)) }

// With returns the set with more files.
func (s Seen) With(more []uint64) Seen {
	all := slices.Concat(s, more)
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(sum uint64) bool { return sum == 0 }) // 0 stands for a file that cannot be read.
}

// Has reports whether a content hash is in the set.
func (s Seen) Has(sum uint64) bool {
	_, found := slices.BinarySearch(s, sum)
	return found
}

// Among counts how many of the given content hashes are in the set.
func (s Seen) Among(sums []uint64) (n int) {
	for _, sum := range sums {
		if s.Has(sum) {
			n++
		}
	}
	return n
}

// Record is what a checkpoint stores about images: which ones the model was fitted on, and how its run split them. Files are identified by
// their contents, so the record holds after they were moved, renamed or packed.
type Record struct {
	Seen   Seen `json:"-"` // files that were fitted in this run and in the runs that it started from
	Before Seen `json:"-"` // files that the initial model of this run had seen
	// Heads says that a head search has fitted the model. The checkpoint then has each of HeadBeforeRefit and HeadBeforeValidation
	// that differs from the model's own head.
	Heads bool `json:"heads,omitempty"`
	// HasModelBeforeRefit says that the checkpoint has the file ModelBeforeRefit.
	HasModelBeforeRefit bool `json:"before_refit,omitempty"`

	Protocol   string  `json:"protocol"`             // the run's data.protocol
	Validation float64 `json:"validation,omitempty"` // its data.validation; a later run compares both before it inherits the split

	images []recordedImage // the images of the pool, in order; empty unless the run validated on folds
}

// recordedImage is an image of a Record: its content hash, its classTag, its group and its role. A group is known by the position in
// the pool of its first image. The role is Trains, Validates or Tests.
type recordedImage struct {
	sum, class, group uint64
	role              Role
}

// classTag returns a hash of the label of image i, which stands for its class in a Record.
func classTag(plan *Plan, i int) uint64 {
	return uint64(crc32.ChecksumIEEE([]byte(splitfile.Identify(plan.Pool, i).Label)))
}

// NewRecord returns the record of a model. before has the files that it had seen when its run began, and fitted has the content hashes
// of those that the run has fitted it on. plan may be nil.
func NewRecord(r *recipe.Recipe, plan *Plan, before Seen, fitted []uint64) *Record {
	// seenQueries are the queries that the run does not score, because its initial model was fitted on them. before may lack them, if
	// the run has started from an earlier head of that model. They are added, so that metrix eval leaves out the same queries.
	if plan != nil {
		before = before.With(pick(plan.Sums, plan.seenQueries))
	}
	rec := &Record{Seen: before.With(fitted), Before: before, Heads: r.Searches() && len(fitted) > 0, Protocol: r.Data.Protocol, Validation: r.Data.Validation}
	if plan != nil && plan.Folded && plan.Sums != nil { // The run validates on folds, and the files have been hashed.
		for i, role := range plan.Roles() {
			rec.images = append(rec.images, recordedImage{plan.Sums[i], classTag(plan, i), uint64(plan.Groups[i]), role})
		}
	}
	return rec
}

// SeenWith returns the files that the model has seen if the named earlier head replaces its own. For "", the model keeps its own head.
// A nil record has seen nothing.
func (rec *Record) SeenWith(head string) Seen {
	if rec == nil {
		return nil
	}
	replacesHead := rec.Heads && head != ""
	replacesModel := rec.HasModelBeforeRefit && TakesModelBeforeRefit(head)
	if !replacesHead && !replacesModel || len(rec.images) == 0 {
		return rec.Seen
	}
	// Of the tested models, only the head of a head search was fitted on the validation images too.
	hasSeenValidation := replacesHead && head != HeadBeforeValidation
	var fitted []uint64
	for _, im := range rec.images {
		if im.role == Trains || im.role == Validates && hasSeenValidation {
			fitted = append(fitted, im.sum)
		}
	}
	return rec.Before.With(fitted)
}

// SeenAtStart returns the files that a run of r has seen before its first step, if it starts from the recorded model with the named
// head. A head search replaces the head, so it takes over only what the backbone has seen.
func (rec *Record) SeenAtStart(r *recipe.Recipe, head string) Seen {
	if rec != nil && rec.Heads && r.Searches() {
		return rec.Before
	}
	return rec.SeenWith(head)
}

// WithRefit returns the record of a checkpoint that has a refitted model, and in ModelBeforeRefit the model that rec describes. refit is
// the record of the former. If either record is nil, the result is refit.
func (rec *Record) WithRefit(refit *Record) *Record {
	if rec == nil || refit == nil {
		return refit
	}
	both := *rec
	both.Seen = refit.Seen
	both.HasModelBeforeRefit = true
	return &both
}

// Write adds the record to a checkpoint that is about to be stored: its JSON to m.Extra, which must not be nil, and its lists to files,
// which has the tensors of each file. A nil record adds nothing.
//
// A tensor holds float32 values, which are exact up to 24 bits. So a number may have 48 bits, and takes two values, the high half first.
// The tensor "images" has four numbers for each image: its hash, its classTag, its group and its role.
func (rec *Record) Write(m *checkpoint.Manifest, files map[string][]checkpoint.Tensor) {
	if rec == nil {
		return
	}
	text, _ := json.Marshal(rec) // Strings and numbers cannot fail.
	m.Extra[recordKey] = string(text)
	var images []uint64
	for _, im := range rec.images {
		images = append(images, im.sum, im.class, im.group, uint64(im.role))
	}
	for i, numbers := range [][]uint64{rec.Seen, rec.Before, images} { // in the order of recordTensors
		t := checkpoint.Tensor{Name: recordTensors()[i], Shape: []int{len(numbers), 2}}
		for _, n := range numbers {
			t.Data = append(t.Data, float32(n>>24), float32(n&(1<<24-1)))
		}
		if len(numbers) > 0 {
			files[RecordFile] = append(files[RecordFile], t)
		}
	}
}

// recordTensors returns the names of the tensors for Seen, Before and images, in that order.
func recordTensors() []string { return []string{"seen", "seen_before", "images"} }

// RecordOf returns the record of a checkpoint; nil if it has none, as those of earlier releases and published models.
func RecordOf(m checkpoint.Manifest, tensors []checkpoint.Tensor) *Record {
	rec := new(Record)
	if json.Unmarshal([]byte(m.Extra[recordKey]), rec) != nil {
		return nil
	}
	var numbers [3][]uint64 // the numbers of each of recordTensors
	for _, t := range tensors {
		i := slices.Index(recordTensors(), t.Name)
		if i < 0 {
			continue
		}
		for halves := t.Data; len(halves) >= 2; halves = halves[2:] {
			numbers[i] = append(numbers[i], uint64(halves[0])<<24|uint64(halves[1]))
		}
	}
	rec.Seen, rec.Before = numbers[0], numbers[1]
	for n := numbers[2]; len(n) >= 4; n = n[4:] {
		rec.images = append(rec.images, recordedImage{sum: n[0], class: n[1], group: n[2], role: min(Role(n[3]), Tests)}) // Tests is the last role.
	}
	return rec
}

// ReadRecord returns the record of the checkpoint that rundir.FindCheckpoint finds for a folder, such as that of a run. It returns nil
// for the folder "", and for a checkpoint without a record.
func ReadRecord(folder string) (*Record, error) {
	if folder == "" {
		return nil, nil
	}
	path, m, _, err := rundir.Checkpoint(folder)
	if err != nil {
		return nil, err
	}
	return RecordIn(path, m)
}

// RecordIn returns the record of the checkpoint at a path, whose manifest has been read; see RecordOf.
func RecordIn(path string, m checkpoint.Manifest) (_ *Record, err error) {
	var tensors []checkpoint.Tensor
	if _, has := m.Files[RecordFile+".safetensors"]; has { // A record whose lists are all empty has no file.
		if tensors, err = checkpoint.ReadFile(filepath.Join(path, RecordFile+".safetensors")); err != nil {
			return nil, err
		}
	}
	return RecordOf(m, tensors), nil
}
