package step

import (
	"math/bits"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// pool holds rows in device memory, identified by ids that are the same on all workers. Each accelerator has the rows of its own shards,
// followed by copies of the other rows that it needs.
type pool struct {
	step         *step
	shape        model.Shape
	first, shard int                 // id of the first own row; rows of a shard
	rows         []engine.DeviceRows // the rows of each device
	copies       []map[int32]int32   // for each device, the index of each row that it has copied from another device or worker
	uploads      []engine.DeviceRows // kept to the end, because releasing an upload waits for its copy
}

// fill begins the pool anew with the rows of own shards, whose ids count from first. Shard i is on device i modulo the number of
// devices, where Gather concatenates the shards.
func (p *pool) fill(s *step, shards []engine.DeviceRows, first, shardRows int, shape model.Shape) error {
	p.release()
	devices := min(len(s.devices), len(shards))
	*p = pool{s, shape, first, shardRows, make([]engine.DeviceRows, devices), make([]map[int32]int32, devices), make([]engine.DeviceRows, devices)}
	return s.eachDevice(func(d int) (err error) {
		var own []engine.DeviceRows
		for i := d; i < len(shards); i += devices {
			own = append(own, shards[i])
		}
		p.rows[d], err = s.devices[d].Gather(own, nil)
		return err
	})
}

func (p *pool) release() { release(p.rows, p.uploads) }

// home returns the device that owns a row, and the row's index there. For other workers' rows, the device is one past the last.
func (p *pool) home(id int32) (device int, at int32) {
	row, devices := int(id)-p.first, len(p.rows)
	if row < 0 || row >= p.shard*p.step.place.Own.Count {
		return devices, 0
	}
	return row / p.shard % devices, int32(row/p.shard/devices*p.shard + row%p.shard)
}

// find returns the index of a row on device d, which must have the row or a copy of it.
func (p *pool) find(d int, id int32) int32 {
	if device, at := p.home(id); device == d {
		return at
	}
	return p.copies[d][id]
}

// byHome groups ids by the device that owns them, without duplicates and in ascending order.
func (p *pool) byHome(ids []int32) [][]int32 {
	out := make([][]int32, len(p.rows)+1)
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		d, _ := p.home(id)
		out[d] = append(out[d], id)
	}
	return out
}

// gather copies rows from device from to device to, padded to n rows.
func (p *pool) gather(to, from int, ids []int32, n int) (engine.DeviceRows, error) {
	at := make([]int32, n)
	for i, id := range ids {
		_, at[i] = p.home(id)
	}
	return p.step.devices[to].Gather(p.rows[from:from+1], at)
}

// bucket rounds a number of rows up by less than half, to 8, 12, 16, 24, 32 and so on, because engines compile a program for each size.
func bucket(n int) int {
	unit := max(4, 1<<bits.Len(uint(n))/4)
	return max(8, (n+unit-1)/unit*unit)
}

// complete gives each device the rows that needs lists for it. Rows of other devices are copied from there. foreign returns the rows
// of other workers, and may pad them to the size that bucket gives.
func (p *pool) complete(needs [][]int32, foreign func(ids []int32) (engine.Input, error)) error {
	devices, most := len(p.rows), 0
	// sources[d][from] lists the rows that device d needs from the device from. Its last list has the rows of other workers.
	sources := make([][][]int32, devices)
	for d := range sources {
		sources[d] = p.byHome(needs[d])
		sources[d][d] = nil
		for _, ids := range sources[d][:devices] {
			most = max(most, len(ids))
		}
	}
	// whole gets each device's own rows and copies in one array. It replaces p.rows only at the end, since other devices read those.
	whole := make([]engine.DeviceRows, devices)
	err := p.step.eachDevice(func(d int) (err error) {
		parts := make([]engine.DeviceRows, 0, devices)
		defer func() { release(parts) }()
		p.copies[d] = map[int32]int32{}
		// end is the number of rows that device d has so far. note records where n further rows, which begin with ids, will lie.
		end := (p.step.place.Own.Count - d + devices - 1) / devices * p.shard
		note := func(ids []int32, n int) int {
			for i, id := range ids {
				p.copies[d][id] = int32(end + i)
			}
			end += n
			return n
		}
		for from, ids := range sources[d][:devices] {
			if from == d || most == 0 {
				continue
			}
			x, err := p.gather(d, from, ids, note(ids, bucket(most))) // one size for all pairs of devices
			parts = append(parts, x)
			if err != nil {
				return err
			}
		}
		all := slices.Concat(p.rows[d:d+1], parts)
		if ids := sources[d][devices]; len(ids) > 0 {
			x, err := foreign(ids)
			if err == nil {
				p.uploads[d], err = p.step.devices[d].Upload(x, note(ids, bucket(len(ids))), p.shape)
			}
			all = append(all, p.uploads[d])
			if err != nil {
				return err
			}
		}
		if len(all) > 1 {
			whole[d], err = p.step.devices[d].Gather(all, nil)
		}
		return err
	})
	for d, x := range whole {
		if x != nil {
			p.rows[d].Release()
			p.rows[d] = x
		}
	}
	return err
}

// download copies own rows to the host, and returns a reader that reads one row by its id.
func (p *pool) download(ids []int32) (reader, error) {
	lists, values, width := p.byHome(ids), make([][]float32, len(p.rows)), p.shape.Size()
	err := p.step.eachDevice(func(d int) error {
		if len(lists[d]) == 0 {
			return nil
		}
		n := bucket(len(lists[d]))
		x, err := p.gather(d, d, lists[d], n)
		if err != nil {
			return err
		}
		defer x.Release()
		values[d] = make([]float32, n*width)
		return p.step.devices[d].Download(values[d], x)
	})
	return func(dst []float32, id int) error {
		d, _ := p.home(int32(id))
		at, _ := slices.BinarySearch(lists[d], int32(id))
		copy(dst, values[d][at*width:][:width])
		return nil
	}, err
}
