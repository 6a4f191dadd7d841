package sampler

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/run"
)

// Most draws are taken where they are made. In a whole batch, the other draws would hide one that ignores a key.
func TestEachDrawDependsOnEachOfItsKeys(t *testing.T) {
	const classes, images = 36, 16
	type keys = map[string]int
	set := training(1, classes, images, images)
	upTo := func(n int) (all []int) {
		for i := range n {
			all = append(all, i)
		}
		return all
	}
	with := func(k keys, cfg Config) *Sampler {
		cfg.Seed = uint64(k["seed"])
		s, err := New(cfg, set, upTo(classes))
		require.NoError(t, err)
		return s
	}
	classesOf := func(picks []pick) (all []int) {
		for _, p := range picks {
			all = append(all, int(p.class))
		}
		return all
	}
	balanced := Config{Shards: 1, Classes: 3, Images: 1, SuperClasses: 3, Supers: slices.Repeat(upTo(3), classes/3)}

	for _, c := range []struct {
		name, keys string
		draw       func(k keys) any
	}{
		{"classes of the shards", "seed epoch", func(k keys) any {
			s := with(k, Config{Shards: 3, Classes: classes, Images: 1})
			return slices.Sorted(slices.Values(classesOf(s.newPlan(k["epoch"])[:classes/3])))
		}},
		{"order of a shard's classes", "seed epoch pass shard", func(k keys) any {
			const perShard = classes / 3
			s := with(k, Config{Shards: 3, Classes: classes, Images: 1})
			plan := make([]pick, s.passesPerEpoch*classes)
			cursors := make([]cursor, perShard)
			for class := range cursors {
				cursors[class] = cursor{class: class, size: 1}
			}
			s.walk(plan, k["epoch"], k["pass"], k["shard"], upTo(perShard), cursors)
			return classesOf(plan[k["pass"]*classes+k["shard"]*perShard:][:perShard])
		}},
		{"order of a class's images", "seed epoch class round", func(k keys) any {
			var order []int32
			for _, p := range with(k, Config{Shards: 1, Classes: classes, Images: images / 2}).longPlan(k["epoch"]) {
				if int(p.class) == k["class"] && int(p.use) == k["round"] {
					order = append(order, p.index)
				}
			}
			require.Len(t, order, images)
			return order
		}},
		{"order of the unlabelled images", "seed round", func(k keys) any {
			var order []int
			for _, item := range with(k, Config{Shards: 1, Classes: 1, Images: 1, Unlabelled: classes}).unlabelledItems(run.Step(k["round"])) {
				order = append(order, item.Image)
			}
			return order
		}},
		{"classes by size", "seed epoch", func(k keys) any {
			return classesOf(with(k, Config{Shards: 1, Classes: 6, Images: 4, BySize: "pad"}).newPlan(k["epoch"]))
		}},
		{"independent batches", "seed epoch step", func(k keys) any {
			s := with(k, Config{Shards: 1, Classes: 12, Images: 1, Independent: true})
			return classesOf(s.newPlan(k["epoch"])[k["step"]*12:][:12])
		}},
		{"shards of spread rows", "seed step round", func(k keys) any {
			const shards, rounds = 12, 3
			var rows []pick
			for row := range shards * rounds {
				rows = append(rows, pick{class: int32(row % shards)})
			}
			dealt := with(k, Config{Shards: shards, Classes: classes, Images: 1, Spread: true}).spread(run.Step(k["step"]), rows)
			var order []int32
			for shard := range shards {
				order = append(order, dealt[shard*rounds+k["round"]].class)
			}
			return order
		}},
		{"order of a super class's classes", "seed epoch pass super", func(k keys) any {
			var order []int
			for _, class := range classesOf(with(k, balanced).newPlan(k["epoch"])[k["pass"]*classes:][:classes]) {
				if class%3 == k["super"] {
					order = append(order, class/3)
				}
			}
			return order
		}},
		{"super classes of the steps", "seed epoch pass", func(k keys) any {
			many := balanced
			many.Supers = slices.Repeat(upTo(12), classes/12)
			return with(k, many).dealSupers(k["epoch"], k["pass"])
		}},
		{"classes of Partial FC", "seed step", func(k keys) any {
			return SampleClasses(uint64(k["seed"]), run.Step(k["step"]), nil, 1000, 20)
		}},
	} {
		t.Run(c.name, func(t *testing.T) { testenv.DependsOnEachKey(t, c.keys, c.draw) })
	}
}

// longPlan is the plan of an epoch of six steps.
func (s *Sampler) longPlan(epoch int) []pick {
	s.cutEpochTo(6)
	return s.newPlan(epoch)
}
