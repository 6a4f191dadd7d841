package app

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/compat"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/training/trainset"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/recipes"
)

// Images can take the place of a recipe: a folder, a table or a pack. The recipe is then one of these of the program.
const (
	onFeatures = "features" // chooses a head on cached features
	allLayers  = "finetune" // goes on from a network of metrix with all of its layers
)

// takeImages makes the argument of train the data set, if it stands for images, and returns the recipe for them.
func (o *trainOptions) takeImages(path string) (string, error) {
	switch {
	case !isImages(path):
		return path, nil
	case o.data != "":
		return "", fmt.Errorf("%s is not a recipe, and --data names other images: leave out one of them", path)
	case rundir.Holds(path):
		return "", fmt.Errorf("%s is the folder of a run; repeat its command with --resume to continue it, or begin another with `metrix train IMAGES --from %s`",
			path, quote(path))
	}
	if err := o.learnable(path); err != nil {
		return "", err
	}
	return o.useImages(path, o.from), nil
}

// useImages makes images the data set and the name of the run, and returns the recipe for them.
func (o *recipeOptions) useImages(path, from string) string {
	o.data = path
	o.set = append([]string{"name=" + strconv.Quote(runName(path))}, o.set...)
	if from != "" {
		return allLayers
	}
	return onFeatures
}

// fitAspect adapts the recipes for images to their aspect ratio: elongated ones are squeezed and not cropped, and random crops follow that. The
// model of an earlier run keeps its preprocessing.
func (o *recipeOptions) fitAspect(r *recipe.Recipe) (*recipe.Recipe, error) {
	path, squeezed := cmp.Or(o.data, r.Data.Path), r.Data.Fit == dataset.FitSqueeze
	_, _, _, notARun := rundir.Checkpoint(r.Model.Pretrained)
	decides := !squeezed && (notARun != nil || r.Model.Pretrained == "") && !o.given["data.fit"] && !o.given["data.resize"] && !o.given["data.width"]
	crops := !r.KeepsFeatures() && !o.given["data.augment.ratio"]
	if o.pixels = ""; path == "" || compat.Of(r).PublishedPixels || !decides && !(squeezed && crops) {
		return r, nil
	}
	set, err := trainset.Open(path, r)
	if err != nil { // others say so, unless only the workers of a cluster read the images
		if decides {
			o.pixels = fmt.Sprint("not squeezed, as they cannot be read from here; for elongated ones, add --set data.fit=squeeze --set data.resize=", r.Data.Size)
		}
		return r, nil
	}
	defer set.Close()
	aspects := trainset.Aspects(set.Pool())
	var settings []string
	if decides {
		settings, o.pixels = trainset.Squeezing(aspects, r.Data.Size)
	}
	if crops && (squeezed || settings != nil) {
		settings = append(settings, trainset.SqueezedCrops(aspects, r)...)
	}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		if at := slices.IndexFunc(o.origins, func(x recipe.Origin) bool { return x.Key == key }); at >= 0 {
			o.origins[at].Value, o.origins[at].From = value, "the data in "+path
		}
	}
	return recipe.Parse(r.Name, r.Canonical(), settings)
}

// withoutTraining adds to the error of images that cannot be trained on that they can be searched.
func withoutTraining(err error, path string) error {
	if some, failed := dataset.OpenImages(path, dataset.LayoutAuto); failed == nil {
		err = errors.Join(fmt.Errorf("%w. To search in them, no training is needed: metrix embed %s %s --out %s.npy", err, exampleNetwork, quote(path), runName(path)), some.Close())
	}
	return err
}

// learnable refuses images that cannot be trained on as the settings read them, before a model is fetched.
func (o *trainOptions) learnable(path string) error {
	images := recipeOptions{data: path}
	r, err := recipe.LoadWith(images.asPacked, onFeatures, o.settings()...)
	if err != nil || o.from != "" || o.resume { // the run says how they are read, and loading it what is wrong
		return nil
	}
	set, err := trainset.Open(path, r)
	if err != nil {
		return withoutTraining(err, path)
	}
	return set.Close()
}

// taken says what an argument of train was taken for, where it could have been something else.
func taken(path, name string) string {
	_, _, ofTheProgram := recipes.Find(path)
	switch _, err := os.Stat(path); {
	case name != path && ofTheProgram:
		return fmt.Sprintf("Training on the images in %s. recipes/%s.yaml is the recipe of that name.", path, filepath.Clean(path))
	case err != nil && ofTheProgram:
		file, _, _ := recipes.Find(path)
		return fmt.Sprintf("Using the built-in recipe %s.", file)
	}
	return ""
}
