package coordinator

import (
	"maps"
	"sync"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/run"
)

// planCounts counts the plans that a node has made as the leader. Unlike an OpenTelemetry counter, it forgets a run when the state does.
type planCounts struct {
	mu    sync.Mutex
	byRun map[run.ID]map[api.Op]int64
}

func (c *planCounts) add(id run.ID, cause api.Op) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byRun[id] == nil {
		c.byRun[id] = map[api.Op]int64{}
	}
	c.byRun[id][cause]++
}

// observe calls show with the counts of the runs in s, and forgets all other runs. A run that is not over has a count for every
// cause, on followers too, since Prometheus misses the first increase of a new series.
func (c *planCounts) observe(s *State, show func(id run.ID, cause api.Op, count int64)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	kept := map[run.ID]map[api.Op]int64{}
	for _, r := range s.runs {
		counts := map[api.Op]int64{}
		if !r.Phase.Over() {
			counts = map[api.Op]int64{api.OpCreate: 0, api.OpJoin: 0, api.OpLeave: 0, api.OpExpire: 0, api.OpRegroup: 0, api.OpFinish: 0, api.OpFail: 0}
		}
		maps.Copy(counts, c.byRun[r.Spec.Run])
		for cause, count := range counts {
			show(r.Spec.Run, cause, count)
		}
		kept[r.Spec.Run] = c.byRun[r.Spec.Run]
	}
	c.byRun = kept
}
