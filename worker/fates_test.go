package worker

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator"
	"github.com/metrixml/metrix/run"
)

// fate is something that may happen to a crew, or to one of it.
type fate struct {
	name   string
	befall func(c *crew, some *hand) bool // false: it cannot happen now
}

var fates = []fate{
	{"workers join", func(c *crew, _ *hand) bool {
		if len(c.present()) > 5 {
			return false // more workers would overload a machine of two cores
		}
		for range 1 + c.random.IntN(3) {
			c.hire(forever)
		}
		return true
	}},
	{"a worker leaves", func(_ *crew, some *hand) bool {
		some.gone = true
		some.leave()
		return true
	}},
	{"a worker dies", func(c *crew, some *hand) bool { return c.lose(some, true) }},
	{"a worker is cut off and continues alone", func(c *crew, some *hand) bool { return c.lose(some, false) }},
	{"a worker freezes for 2 s", func(c *crew, some *hand) bool {
		if len(c.present()) == 1 || c.frozen != nil {
			return false
		}
		c.frozen, c.thaw = some, time.Now().Add(2*time.Second)
		for _, way := range some.ways {
			way.Freeze()
		}
		return true
	}},
	{"all workers die, others begin again", func(c *crew, _ *hand) bool {
		for _, w := range c.present() {
			c.lose(w, c.random.IntN(2) == 0)
		}
		return true
	}},
	{"a worker joins and dies in the handover", func(c *crew, _ *hand) bool {
		c.hire(int32(3 + c.random.IntN(12))).gone = true
		return true
	}},
	{"the output folder cannot be written", func(c *crew, _ *hand) bool {
		if slices.ContainsFunc(c.present(), func(w *hand) bool { return w.step == 0 }) {
			return false // a worker that is still starting would refuse the folder
		}
		c.away = true
		assert.NoError(c.t, os.Rename(c.out, c.out+".away"))
		return assert.NoError(c.t, blockFolder(c.out)) // a file in its place stops root, too
	}},
	{"a worker cannot read its images", func(c *crew, some *hand) bool {
		if len(c.present()) == 1 {
			return false
		}
		c.blind = some
		return assert.NoError(c.t, os.Rename(some.images, some.images+".away"))
	}},
	{"a NATS server falls silent", func(c *crew, _ *hand) bool {
		if c.frozen != nil {
			return false
		}
		c.silent = c.random.IntN(servers)
		for _, w := range c.workers {
			w.ways[c.silent].Freeze()
		}
		return true
	}},
	{"direct connections are cut one way", func(c *crew, _ *hand) bool { return c.cut(int32(1 + c.random.IntN(2))) }},
	{"direct connections are cut both ways", func(c *crew, _ *hand) bool { return c.cut(outward | inward) }},
	{"links are slow", func(c *crew, _ *hand) bool {
		c.mail.slow.Store(int64(time.Duration(1+c.random.IntN(10)) * time.Millisecond))
		return true
	}},
	{"a frame is lost", func(c *crew, _ *hand) bool { return c.mislay(lost) }},
	{"a frame is late", func(c *crew, _ *hand) bool { return c.mislay(late) }},
	{"a frame is repeated", func(c *crew, _ *hand) bool { return c.mislay(repeated) }},
	{"a frame is corrupted", func(c *crew, _ *hand) bool { return c.mislay(corrupted) }},
	{"the leader of the coordinators dies", func(c *crew, _ *hand) bool {
		if len(c.nodes) < 3 {
			return false
		}
		c.loseLeader()
		return true
	}},
	{"a coordinator is added", func(c *crew, _ *hand) bool { return (len(c.nodes) == 2 || len(c.nodes) == 3) && c.grow() }},
	{"a coordinator is removed", func(c *crew, _ *hand) bool { return len(c.nodes) > 2 && c.shrink() }},
}

// mislay lets one of the next frames meet a mishap.
func (c *crew) mislay(what mishap) bool {
	if len(c.present()) == 1 {
		return false
	}
	c.mail.what.Store(int32(what))
	c.mail.next.Store(int32(1 + c.random.IntN(30)))
	return true
}

// cut cuts the direct connections, and any new connections that would replace them.
func (c *crew) cut(ways int32) bool {
	if c.carrier != byLink || len(c.present()) == 1 {
		return false
	}
	c.cables.cut.Store(ways)
	return true
}

// lose cuts a worker off from everybody. It may die of it at once, or go on as long as it can.
func (c *crew) lose(w *hand, dies bool) bool {
	w.gone = true
	for _, nc := range w.connections {
		nc.Close()
	}
	if dies {
		w.leave()
	}
	return true
}

// befall lets something happen to the crew, after what lasts of earlier fates has ended.
func (c *crew) befall(step run.Step) {
	c.endFaults()
	for happened := false; !happened; {
		f, there := fates[c.random.IntN(len(fates))], c.present()
		some := there[c.random.IntN(len(there))]
		if happened = f.befall(c, some); happened {
			c.t.Log("at step", step, f.name, some.name)
			c.pauses = append(c.pauses, pause{fate: f.name})
		}
	}
	c.moved = time.Now()
}

// endFaults ends what lasts of a fate.
func (c *crew) endFaults() {
	c.mount()
	if c.blind != nil {
		assert.NoError(c.t, os.Rename(c.blind.images+".away", c.blind.images))
		c.blind = nil
	}
	c.cables.cut.Store(0)
	c.mail.slow.Store(0)
	if c.silent >= 0 {
		for _, w := range c.workers {
			w.ways[c.silent].Thaw()
		}
		c.silent = -1
	}
	if c.changing != nil { // the group of coordinators
		assert.NoError(c.t, <-c.changing)
		c.changing = nil
	}
	if c.lost.ID != "" {
		c.add(c.lost)
		c.lost = coordinator.Config{}
	}
}

// change asks the coordinators to change their group while training goes on.
func (c *crew) change(ask func(context.Context) error) bool {
	c.changing = make(chan error, 1)
	go func() { c.changing <- ask(context.Background()) }()
	return true
}

// grow adds a coordinator.
func (c *crew) grow() bool {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(c.t, err)
	id, address := fmt.Sprint("c", len(c.given)), l.Addr().String()
	peers := map[string]string{id: address}
	for other, cfg := range c.given {
		peers[other] = cfg.RaftAddr
	}
	c.add(coordinator.Config{ID: id, Peers: peers, RaftAddr: address, Listener: l, DataDir: c.t.TempDir()})
	return c.change(func(ctx context.Context) error { return c.client.AddNode(ctx, id, address) })
}

// shrink removes a coordinator, which may be the leader.
func (c *crew) shrink() bool {
	i := c.random.IntN(len(c.nodes))
	id := c.nodes[i].ID()
	c.nodes = slices.Delete(c.nodes, i, i+1)
	return c.change(func(ctx context.Context) error { return c.client.RemoveNode(ctx, id) })
}

// mount makes the output folder writable again.
func (c *crew) mount() {
	if c.away {
		c.away = false
		assert.NoError(c.t, restoreFolder(c.out))
	}
}

// pause is the longest time between two steps after a fate.
type pause struct {
	fate string
	time.Duration
}

// summary is a table of the pauses by fate.
func summary(pauses []pause) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d faults; longest time without a finished step, in seconds:\n%-42s %6s %6s %6s\n", len(pauses), "", "count", "median", "worst")
	by := map[string][]time.Duration{}
	for _, p := range pauses {
		by[p.fate] = append(by[p.fate], p.Duration)
	}
	for _, f := range fates {
		if all := by[f.name]; len(all) > 0 {
			slices.Sort(all)
			fmt.Fprintf(&b, "%-42s %6d %6.2f %6.2f\n", f.name, len(all), all[len(all)/2].Seconds(), all[len(all)-1].Seconds())
		}
	}
	return b.String()
}
