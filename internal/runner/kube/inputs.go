package kube

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/models/pretrained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/vfs"
	"github.com/metrixml/metrix/recipe"
)

// input is a dataset or a model of this machine, of which pods need a copy. The name of the copy is a hash of the contents, so a repeated
// command finds it, and changed images never pass for the old ones.
type input struct {
	source     string          // the path or the name that the user has given
	reading    dataset.Reading // how a dataset is read
	name       string          // name of the copy's folder
	pathInCopy string          // the path of a local model below that folder; empty for a dataset
	files      tree            // the files to copy; for a dataset that is not a pack, root is empty until it has been packed

	needsUnlabelled bool // a run trains on the images without a label
}

// localData reports whether the dataset of a run is only on this machine: neither in an object store nor on a volume of the pods.
func (p *Pods) localData(r Planned) bool {
	return r.Data != "" && !bucket.Is(r.Data) && !p.Mounted(r.Data)
}

// localModel reports whether the run has an initial model that is only on this machine: neither on huggingface.co, nor in an object
// store, nor on a volume of the pods.
func (p *Pods) localModel(r Planned) bool {
	return !pretrained.Shared(r.Pretrained) && !p.Mounted(r.Pretrained)
}

// relocate returns a run with the paths that its local inputs will have below a folder of the pods. It records each such input in
// s.inputs, to be copied later.
func (s *Submission) relocate(ctx context.Context, r Planned, folder string) (Planned, error) {
	parsed, err := r.recipe()
	if err != nil {
		return r, err
	}
	// A dataset becomes a pack, which stores its images in large files.
	if s.localData(r) {
		if r.Unreadable != "" { // This says why the data could not be read.
			return r, errors.New(r.Unreadable)
		}
		in, err := s.inputFor(r.Data, parsed.Data.Reading(), func(in *input) error { return in.findData(ctx) })
		if err != nil {
			return r, err
		}
		// A pack may leave out broken images without a label. That is refused for a run that trains on such images, as a
		// semi-supervised run or a head search on a catalogue does.
		in.needsUnlabelled = in.needsUnlabelled || split.TrainsOnUnlabelledRows(parsed) || r.Outline.Catalogue
		r.Data = path.Join(folder, in.name)
		// The pack has the thumbnails that show near-duplicates, so the pods decode none. The run thus needs neither the line that
		// spares them this work (NearDuplicates), nor the reason for refusing it (TooMuchDecoding).
		r.NearDuplicates, r.TooMuchDecoding = "", ""
	}
	if s.localModel(r) {
		in, err := s.inputFor(r.Pretrained, dataset.Reading{}, func(in *input) error { return in.findModel(parsed.Model) })
		if err != nil {
			return r, err
		}
		r.Pretrained = path.Join(folder, in.name, in.pathInCopy)
		r.Recipe, err = setPretrained(r, parsed)
		return r, err
	}
	// A model of huggingface.co is copied too, unless the pods can download it. They have shown that if a pod has planned the runs, and
	// this machine did not have to lend it any model.
	podsCanDownload := s.plannedInPod && len(s.lentModels) == 0
	if name, isOfHub := hubName(r); isOfHub && !podsCanDownload {
		in, err := s.inputFor(r.Pretrained, dataset.Reading{}, func(in *input) error { return in.findHubModel(ctx, name, parsed.Model.Parent) })
		if err != nil {
			return r, err
		}
		// The recipe keeps the model's name, and the pods find the copy as a Hugging Face cache.
		r.HubCache = path.Join(folder, in.name)
	}
	return r, nil
}

// setPretrained returns the text of a run's recipe with r.Pretrained as its initial model.
func setPretrained(r Planned, parsed *recipe.Recipe) (string, error) {
	moved, err := recipe.Parse(r.ID, parsed.Canonical(), []string{"model.pretrained=" + strconv.Quote(r.Pretrained)})
	if err != nil {
		return "", err
	}
	return r.textOf(moved), nil // textOf omits the keys that are left to the pods.
}

// inputFor returns the input for a source, which runs may share. On first use, it creates the input and calls complete to set its
// name and its files.
func (s *Submission) inputFor(source string, reading dataset.Reading, complete func(*input) error) (*input, error) {
	i := slices.IndexFunc(s.inputs, func(in *input) bool { return in.source == source && in.reading == reading })
	if i >= 0 {
		return s.inputs[i], nil
	}
	in := &input{source: source, reading: reading}
	s.inputs = append(s.inputs, in)
	return in, complete(in)
}

// findData names the copy of a dataset after a hash of its contents. A dataset that is already a pack is copied as it is.
func (in *input) findData(ctx context.Context) error {
	set, err := in.reading.OpenContext(ctx, in.source)
	if err != nil {
		return err
	}
	defer set.Close()
	sums, err := split.Hash(ctx, set)
	if err != nil {
		return err
	}
	// The hash covers the images' names and labels (Digest), their contents (sums), and how a raw pack, whose images are already
	// decoded, was made. It also covers each image's group and part, such as "val" or "query", and the images and columns outside
	// the two splits (RestDigest).
	packedWith, isRawPack := set.Packed()
	h := sha256.New()
	fmt.Fprintln(h, set.Digest(), sums, packedWith, isRawPack)
	for _, images := range []*dataset.Split{set.Train, set.Test} {
		for i, im := range images.Images {
			fmt.Fprintln(h, im.Group, set.Part(images, i))
		}
	}
	rest, err := set.RestDigest()
	if err != nil {
		return err
	}
	fmt.Fprint(h, rest)
	in.name = fmt.Sprintf("data-%.8x", h.Sum(nil))
	if set.Layout == dataset.LayoutPack {
		in.files = tree{root: set.Root, names: []string{"."}}
	}
	return nil
}

// findModel chooses the files of a checkpoint, a published model's folder, or a file of weights, and names their copy.
func (in *input) findModel(m recipe.Model) error {
	source := vfs.Abs(in.source)
	info, err := os.Stat(source)
	if err == nil && info.IsDir() {
		source, err = filepath.EvalSymlinks(source)
	}
	if err != nil {
		return err
	}
	in.files = tree{root: filepath.Dir(source), names: []string{filepath.Base(source)}}
	beforeRefit, err := rundir.BeforeRefit(source)
	if err != nil {
		return err
	}
	if beforeRefit != source {
		// The source is a refitted model. A run that inherits the split starts from the model before the refit, so both are copied, with
		// their paths below the folder that has the earlier one.
		runFolder := filepath.Dir(beforeRefit)
		in.files = tree{root: runFolder, names: []string{strings.TrimPrefix(source, runFolder+"/"), filepath.Base(beforeRefit)}}
	} else if !info.IsDir() {
		in.files.names = append(in.files.names, companions(source)...)
	}
	in.pathInCopy = in.files.names[0] // In each case, the first name is that of the source.
	// m.Parent is the hash of the model's weights.
	in.name = fmt.Sprintf("model-%.8x", sha256.Sum256(fmt.Append(nil, m.Parent, in.files.names)))
	return nil
}

// companions lists the files beside a weights file that describe its model. If the file is the index of weights in several files, as
// model.safetensors.index.json is for model-00001-of-00002.safetensors, it also lists those.
func companions(file string) (names []string) {
	entries, _ := os.ReadDir(filepath.Dir(file)) // the weights may be all that can be read
	for _, e := range entries {
		name := e.Name()
		isPartOfWeights := strings.HasSuffix(file, ".index.json") && strings.Contains(name, "-of-")
		if name != filepath.Base(file) && (isPartOfWeights || strings.HasSuffix(name, "config.json")) {
			names = append(names, name)
		}
	}
	// An export of metrix may have a further file, with the originals of the tensors that were converted for other programs.
	for _, name := range pretrained.OriginalsFiles() {
		if _, err := os.Stat(filepath.Join(filepath.Dir(file), name)); err == nil && name != filepath.Base(file) {
			names = append(names, name)
		}
	}
	return names
}

// pack packs a dataset below folder, unless the input already has its files. The same images always give the same bytes, so an
// interrupted copy can continue.
func (in *input) pack(ctx context.Context, folder string) error {
	if in.files.root != "" {
		return nil
	}
	set, err := in.reading.OpenContext(ctx, in.source)
	if err != nil {
		return err
	}
	defer set.Close()
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return err
	}
	temp, err := os.MkdirTemp(folder, "")
	if err != nil {
		return err
	}
	in.files = tree{root: temp, names: []string{"."}}
	var count func(int) // nil until the first report, which gives the total
	// Encoded stores the original files and not their pixels, so the pack suits any recipe. Progress is called for each image.
	err = dataset.Pack(ctx, temp, set, dataset.PackOptions{Encoded: true, Progress: func(_, total int) {
		if count == nil {
			count = progress.Begin(ctx, "images packed", total)
		}
		count(1)
	}})
	if err == nil && in.needsUnlabelled {
		err = checkUnlabelled(set, temp)
	}
	if dataset.Unusable(err) || errors.Is(err, errUnlabelled) {
		return fmt.Errorf("%w; only intact images can be copied to a cluster: `metrix data verify %s` lists all such files", err, usertext.Quote(in.source))
	}
	return err
}

var errUnlabelled = errors.New("some images without a label are missing or corrupt")

// checkUnlabelled refuses a pack that has left out some of the unlabelled images of a set.
func checkUnlabelled(set *dataset.Set, pack string) error {
	packed, err := dataset.OpenPack(pack)
	if err != nil {
		return err
	}
	defer packed.Close()
	if len(packed.WithUnlabelled().Train.Images) < len(set.WithUnlabelled().Train.Images) {
		return errUnlabelled
	}
	return nil
}
