package launch

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/results/claim"
)

func TestTasksWithUnequalPartsOfTheGPUsShareNoPort(t *testing.T) {
	ports := func(planned claim.Holder, workers ...int) (all [][]int) {
		for rank, n := range workers {
			task := &Task{Job: rendezvous.Job{LocalRank: rank, LocalSize: len(workers)}, Workers: n, initialClaim: planned}
			own := task.share()
			own.ports = task.ports()
			all = append(all, nil)
			for i := range n {
				all[rank] = append(all[rank], own.port(own.first+i))
			}
		}
		return all
	}
	require.Equal(t, [][]int{{0, 1}, {2, 3}}, ports(claim.Holder{Workers: 2}, 2, 2), "without UUIDs")
	require.Equal(t, [][]int{{0, 1}, {2, 3}}, ports(claim.Holder{Workers: 2, Cards: new(claim.Cards)}, 2, 2), "as planned")
	require.Equal(t, [][]int{{0, 2, 4}, {1, 3}}, ports(claim.Holder{Workers: 1, Cards: new(claim.Cards)}, 3, 2), "five MIG instances")
	joined := claim.Holder{Workers: 1, Devices: 2, Cards: &claim.Cards{Joined: true}}
	require.Equal(t, [][]int{{0, 1}, {2, 3, 7, 10}, {4, 5}}, ports(joined, 2, 4, 2), "a worker for each GPU after all")
}
