package watch

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
)

func TestTheDashboardWarnsWhileACoordinatorIsUnreachable(t *testing.T) {
	group := new(api.Client)
	b := Board{groups: []*api.Client{group}}
	nodes := []api.Node{{ID: "c0", Leader: true}, {ID: "c1"}, {ID: "c2", Unreachable: true}}
	known := map[*api.Client]api.Status{group: {Nodes: nodes}}
	require.Len(t, b.page(known).Warnings, 1)
	nodes[2].Unreachable = false
	require.Empty(t, b.page(known).Warnings)
}
