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
// run continues with newer workers once the older ones have left.
func (a *admission) checkFrameVersion(r *record, joins *api.Member) *api.Error {
	if joins.Basis == nil {
		return nil
	}
	own := cmp.Or(joins.Basis.Frames, releasedFrames)
	joins.Basis.Frames = 0 // the basis is stored with the run, where coordinators of earlier versions lack this field
	for i, m := range r.Members {
		p, _ := a.leases.pulse(r.lease(i), time.Now())
		if p.Frames == 0 && p.Step == 0 || m.Worker == joins.Worker {
			continue // the member may not have sent a beat yet
		}
		if theirs := cmp.Or(p.Frames, releasedFrames); theirs != own {
			return api.Errorf(api.CodeUnfit, "worker %s cannot take part: it is of another release of metrix than worker %s (frames of version %d, not %d); "+
				"run one version of the program everywhere", joins.Worker, m.Worker, own, theirs)
		}
	}
	return nil
}
