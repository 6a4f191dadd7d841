package splitfile

// Folds has everything that a run has decided about its split, beyond its images and groups. The fields mirror split.Plan.
type Folds struct {
	// Protocol says whether the queries are of known classes, of new ones, or of both.
	Protocol string `json:"protocol"`
	// Given says that Test is a split of the dataset, and OwnValidation that the dataset has a validation split too.
	Given         bool `json:"given,omitempty"`
	OwnValidation bool `json:"own_validation,omitempty"`
	// Folded says that the run validates on its folds, and not on whole classes or the test split.
	Folded bool `json:"folded,omitempty"`
	// Bare says that nearly all classes of a catalogue have a single labelled image.
	Bare bool `json:"bare,omitempty"`
	// IgnoresGroups says that the dataset declares groups which the run does not use.
	IgnoresGroups bool `json:"ignores_declared_groups,omitempty"`
	// IgnoresCopies says that identical files are left out of the scores of the given splits.
	IgnoresCopies bool `json:"ignores_identical_files,omitempty"`
	// Division says which images the workers train on: "undivided" for the dataset as it is, "classes" for its training split
	// without some validation classes, and "fold" for a fold of the pool.
	Division string `json:"division"`

	// GroupsBesideCameras says that the dataset gives images both groups and cameras, and that both hide matches from a query.
	GroupsBesideCameras bool `json:"groups_beside_cameras,omitempty"`

	// Stages lists the run's stages, such as "baseline", "training" and "test". Refit is the value of data.refit that they were
	// planned for.
	Stages []string `json:"stages"`
	Refit  string   `json:"refit"`

	Test       Fold   `json:"test"`
	Validation []Fold `json:"validation,omitempty"`
	// OpenSet has folds with both known and new classes, on which the threshold for "unknown" is calibrated.
	OpenSet []Fold `json:"open_set,omitempty"`
	// SeenQueries has the images that the initial model was fitted on, and that could be queries. A fold keeps them only if it has no
	// score without them.
	SeenQueries Places `json:"seen_queries,omitempty"`
	// Final has the images on which the delivered model is trained.
	Final Places `json:"final"`
	// Featured has the images whose features a head search computes, and is empty for all. Fitted has those among them on which
	// the head is fitted.
	Featured Places `json:"featured,omitempty"`
	Fitted   Places `json:"fitted,omitempty"`
}

// Fold is the stored form of a split.Fold.
type Fold struct {
	Train   Places `json:"train"`
	Queries Places `json:"queries"`
	Gallery Places `json:"gallery"`
	// Known is the number of queries, at the start, whose classes Train has.
	Known int `json:"known,omitempty"`
	// Copied is the number of a given split's queries that are left out, since they have an identical training file.
	Copied int `json:"copied,omitempty"`
	// Fitted is the number of its other queries that are left out, since the initial model was fitted on them.
	Fitted int `json:"fitted,omitempty"`
	// Given says that the dataset has this split, so the run did not draw it.
	Given bool `json:"given,omitempty"`
	// Limited says that eval.held_out has lowered the number of queries.
	Limited bool `json:"limited,omitempty"`
	// WholeGallery is the number of images from which Gallery was sampled; 0 if it is no sample.
	WholeGallery int `json:"whole_gallery,omitempty"`
}

// Places is a list of indices into File.Images, in run-length encoding. Each run of consecutive indices is two numbers: its
// distance from the end of the previous run, and its length. The first run counts from 0, and a distance may be negative.
// For example, the indices 5, 6, 7, 10, 0 are stored as 5, 3, 2, 1, -11, 1.
type Places []int

// PlacesOf encodes a list of indices.
func PlacesOf(list []int) (p Places) {
	end := 0 // the index after the last run
	for _, index := range list {
		if index != end || p == nil {
			p = append(p, index-end, 0)
		}
		p[len(p)-1]++
		end = index + 1
	}
	return p
}

// List decodes the indices, and reports whether they are valid for the given number of images.
func (p Places) List(images int) (list []int, valid bool) {
	end := 0 // the index after the last run
	for ; len(p) >= 2; p = p[2:] {
		distance, length := p[0], p[1]
		// The run must lie within 0 to images, and the list must not grow longer than images. The terms are arranged not to overflow.
		startsWithin := -end <= distance && distance <= images-end
		fits := startsWithin && 1 <= length && length <= images-end-distance && length <= images-len(list)
		if !fits {
			return nil, false
		}
		end += distance
		for range length {
			list = append(list, end)
			end++
		}
	}
	return list, len(p) == 0
}
