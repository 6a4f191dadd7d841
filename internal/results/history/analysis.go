package history

import "slices"

// Analysis shows where a model fails, and what its embedding looks like. Its size is bounded, however large the dataset is.
type Analysis struct {
	Step    int64  `json:"step"`   // step of the analysed model
	Images  string `json:"images"` // test, validation or training
	Queries int    `json:"queries"`
	Classes int    `json:"classes"` // number of classes among the queries
	Errors  int    `json:"errors"`  // queries whose nearest image is of another class
	Traced  int    `json:"traced"`  // errors that were counted for Confusions

	ByClass    []ClassScore `json:"by_class"`   // the worst class first; only the worst if there are many
	Confusions []Confusion  `json:"confusions"` // the most frequent first
	Worst      []Miss       `json:"worst_queries"`
	Map        []Placed     `json:"map"` // sorted by class

	// Earlier releases stored none of the following fields.
	Mistakes []Mistake `json:"mistakes,omitempty"` // sorted by class; only a sample if there are many
	Framing  []Framed  `json:"framing,omitempty"`
	// Predictions is a CSV file with every query, which is stored beside the analysis. Large tests have none.
	Predictions    []byte `json:"-"`
	HasPredictions bool   `json:"has_predictions,omitempty"`
}

// Mistake is a query with its nearest image, which is of another class.
type Mistake struct {
	Query      *Thumbnail `json:"query"`
	Nearest    *Thumbnail `json:"nearest"`
	Similarity float32    `json:"similarity"`
}

// Framed is an image, and what the model sees of it.
type Framed struct {
	Whole *Thumbnail `json:"whole"`
	Input *Thumbnail `json:"input"`
}

// Thumbnail is a small copy of an image.
type Thumbnail struct {
	Path  string `json:"path"`
	Class string `json:"class"`
	JPEG  []byte `json:"jpeg"` // empty if the image could not be read
}

// ClassScore has the mean scores of the queries of a class, in [0, 1].
type ClassScore struct {
	Class     string     `json:"class"`
	Unseen    bool       `json:"unseen,omitempty"` // the class was not in training, while other classes of the queries were
	Queries   int        `json:"queries"`
	RecallAt1 float64    `json:"recall_at_1"`
	MAPAtR    float64    `json:"map_at_r"`
	Example   *Thumbnail `json:"example,omitempty"` // only the worst classes have an example
}

// Confusion counts the queries of a class whose nearest image is of one other class.
type Confusion struct {
	Count   int        `json:"count"`
	Of      int        `json:"of"`    // number of all queries of the class
	Query   *Thumbnail `json:"query"` // one of the counted queries
	Nearest *Thumbnail `json:"nearest"`
}

// Miss is a query whose nearest image is of another class.
type Miss struct {
	Query   *Thumbnail  `json:"query"`
	Rank    int         `json:"rank"` // rank of the first image of the query's class, from 1
	Nearest []Retrieved `json:"nearest"`
}

// Retrieved is an image that a query finds.
type Retrieved struct {
	Image      *Thumbnail `json:"image"`
	Same       bool       `json:"same"` // the image is of the query's class
	Similarity float32    `json:"similarity"`
}

// Placed is a query on the 2D map of the embedding. X and Y are from 0 to 1.
type Placed struct {
	Image *Thumbnail `json:"image"`
	X     float64    `json:"x"`
	Y     float64    `json:"y"`
	Wrong bool       `json:"wrong,omitempty"` // its nearest image is of another class
}

// Complete reports whether every entry names its images.
func (a *Analysis) Complete() bool {
	var images []*Thumbnail
	for _, c := range a.Confusions {
		images = append(images, c.Query, c.Nearest)
	}
	for _, m := range a.Worst {
		images = append(images, m.Query)
		for _, r := range m.Nearest {
			images = append(images, r.Image)
		}
	}
	for _, m := range a.Mistakes {
		images = append(images, m.Query, m.Nearest)
	}
	for _, f := range a.Framing {
		images = append(images, f.Whole, f.Input)
	}
	for _, p := range a.Map {
		images = append(images, p.Image)
	}
	return !slices.Contains(images, nil)
}
