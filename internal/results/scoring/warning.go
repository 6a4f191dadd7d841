package scoring

// Warning is something about a run that needs the user's attention.
type Warning struct {
	Code   string `json:"code,omitempty"`   // identifies the kind, whatever the wording. Earlier releases stored none
	Text   string `json:"text"`             // a sentence
	Remedy string `json:"remedy,omitempty"` // a sentence that says what to do
}
