package earlier

import "github.com/metrixml/metrix/recipe"

// ResumeNote is what a user is told when an unfinished run goes on. It is empty if this release computes as the run's release did.
func ResumeNote(r *recipe.Recipe) string {
	if !r.HasOlderRules() {
		return ""
	}
	return "an earlier release began this run. It keeps its keys and its split, and ends under this release's code, so its bits may differ."
}

// CanRepeatTest reports whether this release's test of a finished run gives the scores that the run has stored.
func CanRepeatTest(r *recipe.Recipe) bool { return !r.HasOlderRules() }

// AdmitsThisBuild reports whether a run goes on with this release's workers although its coordinators have recorded another build.
func AdmitsThisBuild(r *recipe.Recipe) bool { return r.HasOlderRules() }
