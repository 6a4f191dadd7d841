package sweep

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/results/report"
)

// rowsOfLengths returns rows with two seeds each.
func rowsOfLengths(lengths ...float64) (rows []*report.Row) {
	for _, length := range lengths {
		rows = append(rows, &report.Row{Length: length, Runs: []*report.Run{{}, {}}})
	}
	return rows
}

func TestEachSeedOfAParallelSweepStartsItsLongestRunsFirst(t *testing.T) {
	rows := rowsOfLengths(1, 3, 1, 2)
	rows[3].Runs[1].State = report.Finished
	order := func(o Grid) (numbers []int) {
		o.Seeds = 2
		for _, r := range o.newQueue(rows, nil).waiting {
			numbers = append(numbers, r.number)
		}
		return numbers
	}
	require.Equal(t, []int{1, 2, 3, 4, 5, 6, 7}, order(Grid{Parallel: 1}))
	require.Equal(t, []int{2, 4, 1, 3, 6, 5, 7}, order(Grid{Parallel: 2}))
	require.Equal(t, []int{2, 4, 1, 3, 6, 5, 7}, order(Grid{Parallel: 1, Tasks: rendezvous.Job{Size: 2}}))
}

func TestTheTimetableFindsTheRunsThatNeedMostTogether(t *testing.T) {
	rows := rowsOfLengths(4, 2, 1, 1)
	dealt := simulateSchedule(Grid{Seeds: 1, Parallel: 2}.left(rows), equalSlots(2), nil, lengthOf)
	require.Equal(t, 4.0, dealt.end())
	cores := map[*report.Row]float64{rows[0]: 1, rows[1]: 5, rows[2]: 7, rows[3]: 6}
	peak := dealt.peak(func(row *report.Row) float64 { return cores[row] })
	require.Len(t, peak, 2)
	require.Same(t, rows[0], peak[0])
	require.Same(t, rows[2], peak[1])
}
