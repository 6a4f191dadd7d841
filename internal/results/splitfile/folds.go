package splitfile

// Folds has everything that a run has decided about its split, beyond its images and groups. The fields mirror split.Plan.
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

	// Stages lists the run's stages, and Refit is the data.refit that they were planned for.
	Stages []string `json:"stages"`
	Refit  string   `json:"refit"`

	Test       Fold   `json:"test"`
	Validation []Fold `json:"validation,omitempty"`
	OpenSet    []Fold `json:"open_set,omitempty"`
	Final      Places `json:"final"`
	Featured   Places `json:"featured,omitempty"`
	Fitted     Places `json:"fitted,omitempty"`
}

// Fold is the stored form of a split.Fold.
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

// Places is a list of indices into File.Images, in run-length encoding. Each run of consecutive indices is two numbers: its
// distance from the end of the previous run, and its length.
type Places []int

// PlacesOf encodes a list of indices.
func PlacesOf(list []int) (p Places) {
	end := 0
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
