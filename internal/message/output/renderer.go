package output

// Renderer shows lines. Several goroutines may use it, as far as they may use its writer.
type Renderer interface {
	// Show writes those of some lines that are meant for this renderer. It sorts and aligns only the lines of one call.
	Show(lines ...Line) error
	// Shows reports whether lines for an audience would be written, so that the work for hidden ones can be skipped.
	Shows(Audience) bool
	// Terms returns the words in which a report for this renderer is built.
	Terms() Terms
}

// Terms are the words in which pipes differ from the manual.
type Terms struct {
	Seen, Unseen string // These name the classes that were trained on, and the others.
	Backbone     string
}

var (
	// ScriptTerms are the terms of pipes and of stored results, which scripts read.
	ScriptTerms = Terms{Seen: "known", Unseen: "new", Backbone: "trunk"}
	// GlossaryTerms are the terms of terminals and pages.
	GlossaryTerms = Terms{Seen: "seen", Unseen: "unseen", Backbone: "backbone"}
)
