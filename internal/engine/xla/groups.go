package xla

import (
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/optim"
)

// groupIndex finds the optimizer's group of each trained weight, without storing a number for each weight. It counts only the groups
// that are trained. A packed vector is divided into tiles, and the table has a column for each tile. The first row has the group of the
// tile's first weight. The other rows have the positions in the packed vector at which further groups begin within the tile, padded
// with math.MaxInt32.
type groupIndex struct {
	table       handle
	rows, tiles int
}

// tileBits is log2 of the number of weights in a tile. Few groups of a real network are smaller than a tile, so the table has few rows.
const tileBits = 8

// indexGroups uploads the groupIndex, once.
func (r *replica) indexGroups() (err error) {
	if r.groups.table != nil || len(r.trainedParts) == 0 {
		return nil
	}
	table := groupTable(r.training.Groups, r.trainedParts.size())
	r.groups.rows, r.groups.tiles = len(table), len(table[0])
	r.groups.table, err = uploadLong(r.client, slices.Concat(table...))
	return err
}

// groupTable returns the rows of a groupIndex. trained is the number of trained weights.
func groupTable(groups []optim.Group, trained int) [][]int32 {
	var starts []int
	at := 0
	for _, g := range groups {
		if g.LRScale != 0 {
			starts = append(starts, at)
			at += g.Hi - g.Lo
		}
	}
	tiles := (trained-1)>>tileBits + 1
	table := [][]int32{make([]int32, tiles)}
	for tile := range tiles {
		// starts[next:end] are the groups that begin in the tile after its first weight. That weight belongs to the group before them.
		next, _ := slices.BinarySearch(starts, tile<<tileBits+1)
		end, _ := slices.BinarySearch(starts, (tile+1)<<tileBits)
		table[0][tile] = int32(next - 1)
		for i, start := range starts[next:end] {
			if i+1 == len(table) {
				table = append(table, slices.Repeat([]int32{math.MaxInt32}, tiles))
			}
			table[i+1][tile] = int32(start)
		}
	}
	return table
}

// argument gives a program the table.
func (x groupIndex) argument(v *invocation) tensor { return v.argument("i32", x.rows*x.tiles, x.table) }

// groupOfEachWeight returns the group of each weight in a part of a packed vector. table is the result of argument.
func (x groupIndex) groupOfEachWeight(v *builder, table tensor, part engine.Part) tensor {
	at := v.iota(tensor{dims: []int{part.Len()}}, 0)
	at = v.do("add", at, v.intConstant(at, part.Lo))
	tile := v.do("shift_right_logical", at, v.intConstant(at, tileBits))
	row := func(i int) tensor { return v.indexSelect(v.narrow(table, 0, i*x.tiles, (i+1)*x.tiles), tile) }
	group := row(0)
	for i := 1; i < x.rows; i++ {
		group = v.do("add", group, v.convert("i32", v.compare("GE", at, row(i))))
	}
	return group
}
