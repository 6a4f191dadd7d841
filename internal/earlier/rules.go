package earlier

import "github.com/metrixml/metrix/recipe"

// ResumeNote returns the note that a user sees when an unfinished run resumes. It is empty if this release computes as the
// run's release did. A recipe "has older rules" if this release may compute another result from its keys than its own release did.
func ResumeNote(r *recipe.Recipe) string {
	if !r.HasOlderRules() {
		return ""
	}
	return "an earlier release began this run. It keeps its keys and its split, and ends under this release's code, so its bits may differ."
}

// CanRepeatTest reports whether this release's test of a finished run gives the scores that the run has stored.
func CanRepeatTest(r *recipe.Recipe) bool { return !r.HasOlderRules() }

// AdmitsThisBuild reports whether a run may resume with this release's workers although its coordinators recorded another build.
func AdmitsThisBuild(r *recipe.Recipe) bool { return r.HasOlderRules() }
