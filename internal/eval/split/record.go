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

// The checkpoint of a head search has two earlier heads, each as a tensor of the weights and then the bias. The head from before the refit
// has not seen the test images. The head of the first fold has not seen the validation images either.
const (
	HeadBeforeRefit      = "head_before_refit"
	HeadBeforeValidation = "head_before_validation"
)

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

// Among counts how many of the given content hashes are in the set.
func (s Seen) Among(sums []uint64) (n int) {
	for _, sum := range sums {
		if _, found := slices.BinarySearch(s, sum); found {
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
	// Heads says that the checkpoint has HeadBeforeRefit and HeadBeforeValidation, as far as they differ from its head.
	Heads      bool    `json:"heads,omitempty"`
	Protocol   string  `json:"protocol"`
	Validation float64 `json:"validation,omitempty"`

	images []recorded // empty unless the run validated on folds
}

// recorded is an image of a Record: its content hash, its classTag, its group and its role.
type recorded struct {
	sum, class, group uint64
	role              Role
}

// classTag returns a hash of the label of image i, which stands for its class in a Record.
func classTag(plan *Plan, i int) uint64 {
	return uint64(crc32.ChecksumIEEE([]byte(splitfile.Identify(plan.Pool, i).Label)))
}

// NewRecord returns the record of a model that had seen the files in before when its run began, and has fitted more in the run.
// plan may be nil.
func NewRecord(r *recipe.Recipe, plan *Plan, before Seen, fitted []uint64) *Record {
	// The run may have started from an earlier state of the model that has seen the unscored queries. They count as seen all the same,
	// so that metrix eval scores the run's queries.
	if plan != nil {
		before = before.With(pick(plan.Sums, plan.seenQueries))
	}
	c := &Record{Seen: before.With(fitted), Before: before, Heads: r.Searches() && len(fitted) > 0, Protocol: r.Data.Protocol, Validation: r.Data.Validation}
	if plan != nil && plan.Folded && plan.Sums != nil {
		for i, role := range plan.Roles() {
			c.images = append(c.images, recorded{plan.Sums[i], classTag(plan, i), uint64(plan.Groups[i]), role})
		}
	}
	return c
}

// SeenWith returns the files that the model has seen if the named earlier head replaces its own. For "", the model keeps its own head.
func (c *Record) SeenWith(head string) Seen {
	if c == nil {
		return nil
	}
	if !c.Heads || head == "" || len(c.images) == 0 {
		return c.Seen
	}
	var fitted []uint64
	for _, im := range c.images {
		// Both earlier heads were fitted on the training images, and the head from before the refit on the validation images too.
		if im.role == Trains || im.role == Validates && head == HeadBeforeRefit {
			fitted = append(fitted, im.sum)
		}
	}
	return c.Before.With(fitted)
}

// Write adds the record to a checkpoint. Its tensors hold float32 values, which are exact up to 24 bits, so each number of 48 bits
// takes two, the high half first. The tensor "images" has four numbers for each image: its hash, its classTag, its group and its
// role. A nil record adds nothing.
func (c *Record) Write(m *checkpoint.Manifest, files map[string][]checkpoint.Tensor) {
	if c == nil {
		return
	}
	text, _ := json.Marshal(c) // Strings and numbers cannot fail.
	m.Extra[recordKey] = string(text)
	var images []uint64
	for _, im := range c.images {
		images = append(images, im.sum, im.class, im.group, uint64(im.role))
	}
	for i, numbers := range [][]uint64{c.Seen, c.Before, images} { // in the order of recordTensors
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
	c := new(Record)
	if json.Unmarshal([]byte(m.Extra[recordKey]), c) != nil {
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
	c.Seen, c.Before = numbers[0], numbers[1]
	for n := numbers[2]; len(n) >= 4; n = n[4:] {
		c.images = append(c.images, recorded{sum: n[0], class: n[1], group: n[2], role: min(Role(n[3]), Tests)}) // Tests is the last role.
	}
	return c
}

// ReadRecord returns the record of the checkpoint that a folder stands for; see RecordOf.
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
	if _, has := m.Files[RecordFile+".safetensors"]; has {
		if tensors, err = checkpoint.ReadFile(filepath.Join(path, RecordFile+".safetensors")); err != nil {
			return nil, err
		}
	}
	return RecordOf(m, tensors), nil
}
