package coordinator

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
)

// A killed node shows in the status and the metrics until it returns, whichever node leads.
func TestAKilledNodeIsUnreachableUntilItReturns(t *testing.T) {
	reader := readMetrics(t)
	simulate(t, 3, func(t *testing.T, c *cluster) {
		client := c.client()
		expect := func(tolerance int, lost ...string) {
			t.Helper()
			require.EventuallyWithT(t, func(try *assert.CollectT) {
				s, err := client.Status(c.ctx())
				require.NoError(try, err)
				assert.Equal(try, lost, api.UnreachableNodes(s.Nodes))
				assert.Equal(try, &tolerance, s.FailureTolerance)
				got := collect(t, reader)
				assert.EqualValues(try, len(lost), got["metrix.coordinator.unreachable"])
				assert.EqualValues(try, tolerance, got["metrix.coordinator.failure_tolerance"])
			}, patience, 10*time.Millisecond)
		}
		expect(1)

		leader := c.leader()
		follower := slices.DeleteFunc([]string{"n0", "n1"}, func(id string) bool { return id == leader })[0]
		require.Nil(t, c.nodes[follower].Status().FailureTolerance, "a follower cannot know")
		c.crash(follower)
		expect(0, follower)

		c.nodes[leader].consensus.transferLeadership()
		expect(0, follower)
		c.start(follower)
		expect(1)

		leader = c.leader()
		c.crash(leader)
		expect(0, leader)
		c.start(leader)
		expect(1)
	})
}
