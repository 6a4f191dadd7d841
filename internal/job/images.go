package job

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/vfs"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/recipes"
)

// A command may name images (a folder, a table or a pack) in place of a recipe. It then uses one of these built-in recipes.
const (
	featuresRecipe = "features" // chooses a head on cached features
	finetuneRecipe = "finetune" // fine-tunes all layers of the model that --from names
)

// IsImages reports whether an argument names images and not a recipe. Every data file counts as images, even a broken one, so that
// the dataset reader can say what is wrong with it.
func IsImages(path string) bool {
	if bucket.Is(path) { // In an object store, only the name is examined.
		return !strings.HasSuffix(path, ".yaml")
	}
	info, err := os.Stat(path)
	if err != nil {
		return false
	}
	extension := strings.ToLower(filepath.Ext(path))
	if info.IsDir() {
		return true
	}
	// A pipe can be read only once, so it is taken for a recipe without a look at it.
	if !info.Mode().IsRegular() || extension == ".yaml" || extension == ".yml" {
		return false
	}
	if slices.Contains([]string{".csv", ".tsv", ".jsonl", ".ndjson", ".parquet"}, extension) {
		return true
	}
	// Any other file counts as data if it is not plain text, or begins like a table or a JSON list of records. CheckPlain fails
	// for an archive and for a Git LFS pointer.
	head := readHead(path)
	isText := strings.HasPrefix(http.DetectContentType(head), "text/plain") && disk.CheckPlain(path) == nil
	return !isText || dataset.LooksLikeTable(path) || bytes.HasPrefix(bytes.TrimSpace(head), []byte("["))
}

// readHead returns the first bytes of a file. They are all zero, and so no text, if the file cannot be opened.
func readHead(path string) []byte {
	const sniffedBytes = 512 // as many as http.DetectContentType looks at
	head := make([]byte, sniffedBytes)
	f, err := os.Open(path)
	if err != nil {
		return head
	}
	defer f.Close()
	n, _ := f.Read(head) // Whoever reads the file reports the error.
	return head[:n]
}

// takeImages handles a request whose File, the command's argument, names images. It makes them the dataset, names the run after them, and
// sets File to a built-in recipe. A File that names a recipe is left as it is. The fields of the request are embedded in p: Data is
// --data, From is --from, and Set has the overrides.
func (p *preparation) takeImages(ctx context.Context) error {
	path := p.File
	builtInFile, _, isBuiltIn := recipes.Find(path)
	isImages := IsImages(path) || p.isUnread(path) // A dry run of metrix job may name images that only its pods can read.
	_, statErr := os.Stat(path)
	// An existing file or folder takes precedence over a built-in recipe of the same name. Without one, the user is told that the
	// built-in recipe is used, if the name could also have meant a folder or a file.
	couldBeLocal := !strings.Contains(path, "/") || strings.HasSuffix(path, ".yaml")
	if statErr != nil && isBuiltIn && couldBeLocal {
		p.Events.Detailf("Using the built-in recipe %s.", builtInFile)
		return nil
	}
	if !isImages {
		// The path is left as the recipe, unless it looks like a mistyped folder of images.
		namesNothing := errors.Is(statErr, fs.ErrNotExist) && !isBuiltIn
		if namesNothing && p.Data == "" && filepath.Ext(path) == "" {
			return fmt.Errorf("there is no folder of images, recipe file or built-in recipe %s%s; 'metrix help recipe' explains recipes",
				path, recipe.Suggestion(path, namesBeside(path)))
		}
		return nil
	}
	if p.Data != "" {
		return fmt.Errorf("%s is not a recipe, and --data names other images: leave out one of them", path)
	}
	if rundir.Holds(path) {
		return fmt.Errorf("%s is the folder of a run; repeat its command with --resume to continue it, or begin another with `metrix train IMAGES --from %s`",
			path, usertext.Quote(path))
	}
	// The images have the name of a built-in recipe, and win. About makes a note that a terminal shows under the label "data".
	if isBuiltIn {
		p.send(event.About("data", ""), fmt.Sprintf("Training on the images in %s. %s is the recipe of that name.", path, builtInFile))
	}
	p.Data = path
	p.Set = append([]string{"name=" + strconv.Quote(RunName(path))}, p.Set...) // The user's overrides follow, and so prevail.
	p.namedByImages = true                                                     // This records that the first override is not the user's.
	if p.From != "" {
		p.File = finetuneRecipe
		return nil
	}
	p.File = featuresRecipe
	return p.checkImagesEarly(ctx, path)
}

// checkImagesEarly refuses images that cannot be trained on, before a model is fetched. It skips a run that may be resumed, which keeps
// its own reading and split, and a cluster, whose images may be out of reach.
func (p *preparation) checkImagesEarly(ctx context.Context, path string) error {
	mayResume := p.Resume || p.Repeated && p.Out == "" // A command that is Repeated resumes without --resume.
	// Begun is the stored recipe of a resumed run, and Submit is the purpose of a job for a cluster.
	if mayResume || p.Begun != nil || p.Purpose == Submit {
		return nil
	}
	// The recipe is resolved with the facts about the images alone, since those about the model would fetch it.
	ofImages := recipe.Facts{Images: p.facts(ctx).Images}
	r, _, _, err := recipe.Resolve(p.File, p.settings(), ofImages)
	if err != nil {
		return ctx.Err() // A fault of the recipe is reported when it is resolved with all facts.
	}
	// Open fails if the images cannot be split. With Estimated, it decodes none of them.
	_, _, err = p.Datasets.Open(ctx, split.Source{Data: path, Estimated: true}, r)
	if err != nil && ctx.Err() == nil {
		return withSearchHint(p.Datasets.WithListings(ctx), err, path) // With that context, no folder is listed again.
	}
	return ctx.Err()
}

// namesBeside lists what a mistyped path may mean: the entries of its folder, and the built-in recipes.
func namesBeside(path string) []string {
	names := recipes.Names()
	entries, _ := os.ReadDir(filepath.Dir(path)) // an unreadable folder has no entries
	for _, e := range entries {
		names = append(names, filepath.Join(filepath.Dir(path), e.Name()))
	}
	return names
}

// ExampleNetwork is the pretrained model that messages suggest to users who have not trained one.
const ExampleNetwork = "facebook/dinov2-small"

// withSearchHint extends the error for images that cannot be trained on with a hint that they can be searched without training.
func withSearchHint(ctx context.Context, err error, path string) error {
	if bucket.Is(path) { // A remote dataset's shards would be downloaded only for this hint.
		return err
	}
	// The zero Reading has the defaults. Unlike a dataset for training, these images need no labels.
	images, openErr := dataset.Reading{}.OpenImagesContext(ctx, path)
	if openErr != nil { // The images cannot be embedded either.
		return err
	}
	withHint := fmt.Errorf("%w. To search in them, no training is needed: metrix embed %s %s --out %s.npy",
		err, ExampleNetwork, usertext.Quote(path), RunName(path))
	return errors.Join(withHint, images.Close())
}

// notInNames matches the characters that a run's name cannot have.
var notInNames = regexp.MustCompile(`[^A-Za-z0-9_-]+`)

// RunName derives the name of a run from the path of its images: the last element without its extension, of at most 60 characters.
func RunName(path string) string {
	path = vfs.Abs(cmp.Or(path, "."))
	name := strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))
	name = strings.Trim(notInNames.ReplaceAllString(name, "-"), "-")
	return cmp.Or(name[:min(len(name), 60)], "images")
}
