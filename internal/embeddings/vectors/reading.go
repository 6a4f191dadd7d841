package vectors

// Reading says how the labels of a table were read. The first three fields are those of dataset.Reading.
type Reading struct {
	Layout  string `json:"layout,omitempty"`
	Pattern string `json:"pattern,omitempty"`
	Label   string `json:"label,omitempty"`
	// Legacy is in some stored indexes, and has no effect: Found says how their labels were read.
	Legacy bool `json:"legacy,omitempty"`
	// Found is the layout that the images had when they were embedded.
	Found string `json:"found"`
}
