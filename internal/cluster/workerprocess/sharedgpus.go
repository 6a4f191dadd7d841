package workerprocess

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cluster/gpushare"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/results/claim"
)

// cardsOf returns the entry of this worker's claim that lists the GPUs which it has opened. It is nil if the worker has no GPUs,
// or the driver gives no UUIDs.
func cardsOf(gpus []int) *claim.Cards {
	if len(gpus) == 0 {
		return nil
	}
	cards := &claim.Cards{Takes: gpus, Settled: true}
	for _, gpu := range devices.Identify() {
		cards.UUIDs = append(cards.UUIDs, gpu.UUID)
	}
	if cards.UUIDs == nil {
		return nil
	}
	return cards
}

// warnOfSharedGPUs warns if another worker's claim lists one of this worker's GPUs. It ignores claims of workers that are neither
// alive nor members, which may be this worker's predecessors.
func (p *Process) warnOfSharedGPUs(ctx context.Context, folder *claim.Folder, me claim.Holder, members []api.MemberStatus) {
	if me.Cards == nil {
		return
	}
	all, _ := claim.NewObserver(folder).All(ctx) // an error costs only the warning
	var others []claim.Holder
	for _, s := range all {
		member := slices.ContainsFunc(members, func(m api.MemberStatus) bool { return m.Worker == s.Worker })
		if s.Worker != me.Worker && (s.Alive || member) {
			others = append(others, s.Holder)
		}
	}
	me.Host = p.Host
	if shared := gpushare.Shared([]claim.Holder{me}, others...); shared != "" {
		p.log.Warn(shared + "; give each worker its own with --device")
	}
}
