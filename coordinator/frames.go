package coordinator

import (
	"cmp"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
)

// releasedFrames is the frame version of workers from before the version was reported, which leave it at 0. Frames are the
// messages that workers send to each other.
const releasedFrames = 7

// checkFrameVersion rejects a worker whose frames the current members could not read. Former members do not count, so that a
// run continues with newer workers once the older ones have left. It clears the version in the basis of joiner.
func (a *admission) checkFrameVersion(r *record, joiner *api.Member) *api.Error {
	if joiner.Basis == nil {
		return nil
	}
	joinerVersion := cmp.Or(joiner.Basis.Frames, releasedFrames)
	joiner.Basis.Frames = 0 // the basis is stored with the run, where coordinators of earlier versions lack this field
	for i, m := range r.Members {
		progress, _ := a.leases.pulse(r.lease(i), time.Now())
		noBeatYet := progress.Frames == 0 && progress.Step == 0
		if noBeatYet || m.Worker == joiner.Worker {
			continue
		}
		if memberVersion := cmp.Or(progress.Frames, releasedFrames); memberVersion != joinerVersion {
			return api.Errorf(api.CodeUnfit, "worker %s cannot take part: it is of another release of metrix than worker %s (frames of version %d, not %d); "+
				"run one version of the program everywhere", joiner.Worker, m.Worker, joinerVersion, memberVersion)
		}
	}
	return nil
}
