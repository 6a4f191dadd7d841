package gpushare

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/claim"
)

// tasksOf parses tasks such as "abcd:c": the GPUs that a task sees, and the GPUs that it would take alone. The letters f, j and s
// after a second colon make it flexible, joined or settled.
func tasksOf(text string) (tasks []claim.Holder) {
	for rank, word := range strings.Fields(text) {
		parts := strings.Split(word+":", ":")
		has := func(letter string) bool { return strings.Contains(parts[2], letter) }
		c := &claim.Cards{UUIDs: strings.Split(parts[0], ""), Rank: rank, Flexible: has("f"), Joined: has("j"), Settled: has("s")}
		for _, card := range parts[1] {
			c.Takes = append(c.Takes, strings.IndexRune(parts[0], card))
		}
		t := claim.Holder{Name: fmt.Sprint("task", 9-rank), Host: "node", Workers: len(c.Takes), Devices: 1, Cards: c}
		if c.Joined {
			t.Workers, t.Devices = 1, len(c.Takes)
		}
		tasks = append(tasks, t)
	}
	return tasks
}

// divided settles the tasks, and returns the cards of each.
func divided(t *testing.T, tasks []claim.Holder, complete bool) string {
	division := Divide(tasks, complete)
	var all []string
	for i := range tasks {
		task := &tasks[i]
		Settle(task, division[task.Name])
		require.Len(t, task.Cards.Takes, task.Workers*task.Devices)
		cards := ""
		for _, at := range task.Cards.Takes {
			cards += task.Cards.UUIDs[at]
		}
		all = append(all, cards)
	}
	return strings.Join(all, " ")
}

func TestTasksDivideTheCardsThatTheySee(t *testing.T) {
	for tasks, want := range map[string]string{
		"ab:a:f cd:d:f ab:a:f cd:d:f":    "a d b c", // bound to sockets in turn
		"ab:a:f ba:a:f":                  "a b",     // numbered differently
		"abcd:ab:fj acbd:bd:fj":          "ab dc",   // so that a worker's GPUs do not follow each other
		"abcd:ab:fj abcd:cd:fj":          "ab cd",   // each task keeps its own plan
		"abcd:a:f abcd:b:f abcd:c:f":     "a b c",   // which leaves one idle
		"abcde:abcde:fj abcde:abcde:fj":  "abc de",  // started by hand
		"ab:a:f cd:d:f":                  "ab dc",   // whose cards are their own
		"ab:a cd:d":                      "a d",     // with stated numbers of workers
		"abc:ab abc:ca":                  "ab cc",   // more workers than GPUs
		"ab:a:f a:a:f":                   "b a",     // one has no choice
		"abcd:ab:fjs abcd:abcd:fj":       "ab cd",   // one is training already
		"abcd:b:s abcd:a:s abcd:b":       "b a c",   // and the late one takes what is left
		"a:a:f a:a:f":                    "a a",     // one card
		"abcd:abcd:f efgh:efgh:fj i:i:f": "abcd efgh i",
	} {
		require.Equal(t, want, divided(t, tasksOf(tasks), true), tasks)
	}
	require.Equal(t, "a", divided(t, tasksOf("abcd:a:f"), false), "a task that has yet to come needs the others")
}

func TestATaskThatComesBackTakesOnlyAPart(t *testing.T) {
	for tasks, want := range map[string]string{
		"abcd:cd:fjs abcd:abcd:fj":                     "cd ab",
		"abcde:abc:fjs abcde:abcde:fj":                 "abc de",
		"abcdef:cd:fs abcdef:abcdef:f abcdef:abcdef:f": "cd ab ef",
		"ab:ab:fjs ab:ab:fj":                           "ab ab",  // nothing is left
		"abcd:ab:fjs abcd:abc":                         "ab cda", // its number is stated
		"abcd:a:s abcd:abcd:fj":                        "a bcda", // the other's is, so nothing was divided
	} {
		require.Equal(t, want, divided(t, tasksOf(tasks), false), tasks)
	}
}

func TestATaskThatNobodyRivalsFindsItsOwnFreeGPU(t *testing.T) {
	require.Equal(t, map[string][]int{"task9": nil, "task8": nil}, Divide(tasksOf("ab:a cd:c"), true))
	tasks := tasksOf("abcd:c abcd:c")
	for _, task := range tasks {
		task.Cards.Busy = []int{0, 1}
	}
	require.Equal(t, "c d", divided(t, tasks, true))
}

func TestNothingIsDividedBesideATaskWithoutUUIDs(t *testing.T) {
	require.Nil(t, Divide(append(tasksOf("ab:a ab:a"), claim.Holder{Name: "earlier release"}), true))
}

func TestSharedAndIdleGPUsAreFound(t *testing.T) {
	tasks := tasksOf("ab:a ba:a cd:d")
	require.Equal(t, "workers share GPUs and may run out of memory: GPU 0 on node (UUID a) has 2 workers", Shared(tasks))
	require.Contains(t, Shared(tasks[1:2], tasks[0]), "GPU 1 on node (UUID a) has 2 workers")
	require.Empty(t, Shared(tasks[2:], tasks[:2]...))
	require.Contains(t, Shared(tasksOf("abcdef:abcdefabcdef")), "and 2 more")
	all, used := Count(tasks)
	require.Equal(t, []int{4, 2}, []int{all, used})
	tasks[0].Cards.OnNode = 8
	all, _ = Count(tasks)
	require.Equal(t, 8, all, "the launcher has hidden four")
}

func FuzzClaims(f *testing.F) {
	seed, err := json.Marshal(tasksOf("ab:a:f ba:ba:fj"))
	require.NoError(f, err)
	f.Add(seed)
	f.Add([]byte(`[{"devices": 9, "cards": {"uuids": ["a", "a"], "takes": [1, 1, 1], "busy": [0, 1]}}, {"cards": {"uuids": ["a"], "takes": [0]}}]`))
	f.Fuzz(func(t *testing.T, text []byte) {
		var tasks []claim.Holder
		if json.Unmarshal(text, &tasks) != nil || !Known(tasks) {
			return
		}
		division := Divide(tasks, true)
		for i := range tasks {
			Settle(&tasks[i], division[tasks[i].Name])
		}
		require.True(t, Known(tasks))
		all, used := Count(tasks)
		require.GreaterOrEqual(t, all, used)
		Shared(tasks)
	})
}
