package summary

import (
	"context"
	"path/filepath"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// Data describes the dataset of a run. The counts are 0 if the run's folder does not list its images.
type Data struct {
	Name        string `json:"name,omitempty"`
	Images      int    `json:"images,omitempty"`
	Classes     int    `json:"classes,omitempty"`
	Training    int    `json:"training_images,omitempty"` // includes the validation images
	Test        int    `json:"test_images,omitempty"`
	Unlabelled  int    `json:"unlabelled_images,omitempty"` // unlabelled images that were trained on, not counted in Images
	Description string `json:"description,omitempty"`       // describes the test
}

func (s Source) data() (d Data) {
	if path := s.Recipe.Data.Path; path != "" {
		d.Name = filepath.Base(path)
	}
	if t := s.Result.Tested; t != nil {
		d.Description = t.Description
	}
	var stored struct {
		Images     []struct{ Label, Split string }
		Unlabelled []struct{} // the unlabelled images of a catalogue
	}
	if rundir.ReadSplit(context.Background(), s.Folder, &stored) != nil { // the first releases stored no split
		return d
	}
	classes := map[string]bool{}
	for _, image := range stored.Images {
		classes[image.Label] = true
		if image.Split == "test" && s.Recipe.Data.Protocol != recipe.ProtocolAll { // with ProtocolAll the queries are trained on
			d.Test++
		}
	}
	d.Images = len(stored.Images)
	d.Unlabelled = max(s.Result.Unlabelled, len(stored.Unlabelled))
	d.Classes = len(classes)
	d.Training = d.Images - d.Test
	return d
}
