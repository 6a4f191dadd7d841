package splitfile

// Folds are all that a run has decided beyond its images and groups. The fields are those of split.Plan.
type Folds struct {
	Protocol      string `json:"protocol"`
	Given         bool   `json:"given,omitempty"`
	OwnValidation bool   `json:"own_validation,omitempty"`
	Folded        bool   `json:"folded,omitempty"`
	Bare          bool   `json:"bare,omitempty"`
	IgnoresGroups bool   `json:"ignores_declared_groups,omitempty"`
	IgnoresCopies bool   `json:"ignores_identical_files,omitempty"`
	Division      string `json:"division"`

	// GroupsBesideCameras says that the group of an image hides matches even if the image has a camera.
	GroupsBesideCameras bool `json:"groups_beside_cameras,omitempty"`

	// Stages are those of the run, whose data.refit is Refit.
	Stages []string `json:"stages"`
	Refit  string   `json:"refit"`

	Test       Fold   `json:"test"`
	Validation []Fold `json:"validation,omitempty"`
	OpenSet    []Fold `json:"open_set,omitempty"`
	Final      Places `json:"final"`
	Featured   Places `json:"featured,omitempty"`
	Fitted     Places `json:"fitted,omitempty"`
}

// Fold is a split.Fold.
type Fold struct {
	Train        Places `json:"train"`
	Queries      Places `json:"queries"`
	Gallery      Places `json:"gallery"`
	Known        int    `json:"known,omitempty"`
	Copied       int    `json:"copied,omitempty"`
	Given        bool   `json:"given,omitempty"`
	Limited      bool   `json:"limited,omitempty"`
	WholeGallery int    `json:"whole_gallery,omitempty"`
}

// Places is a list of places in File.Images, in run-length encoding. Each run of consecutive places is two numbers: its distance from the
// end of the previous run, and its length.
type Places []int

// PlacesOf encodes a list.
func PlacesOf(list []int) (p Places) {
	end := 0
	for _, place := range list {
		if place != end || p == nil {
			p = append(p, place-end, 0)
		}
		p[len(p)-1]++
		end = place + 1
	}
	return p
}

// List decodes places among so many images. It reports whether they are valid.
func (p Places) List(images int) (list []int, valid bool) {
	end := 0
	for ; len(p) >= 2; p = p[2:] {
		distance, length := p[0], p[1]
		if distance < -end || distance > images-end || length < 1 || length > images-end-distance || length > images-len(list) {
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
