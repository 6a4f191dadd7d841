package scoring

// Warning is something about a run that needs the user's attention.
type Warning struct {
	Code   string `json:"code,omitempty"`   // identifies the kind of warning, whatever the wording. Earlier releases stored no code
	Text   string `json:"text"`             // a sentence
	Remedy string `json:"remedy,omitempty"` // a sentence that says what to do
}
