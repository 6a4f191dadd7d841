package step

import (
	"math/bits"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// pool holds rows in device memory, identified by ids that are the same on all workers. Each accelerator has the rows of its own shards,
// followed by copies of the other rows that it needs. A row is an image, a feature map, or the gradient of a mixed feature map.
//
// Mixup uses a pool in this order: fill stores the own rows, addCopies adds the partners, indexOnDevice locates a row for a mix, and
// release frees all device memory. A device's Gather(arrays, indices) returns a new array on that device, which the caller must release.
// It concatenates the arrays, and takes the rows with the indices, or all rows if indices is nil. eachDevice runs a function
// concurrently for all devices that have own shards.
type pool struct {
	step       *step
	shape      model.Shape         // shape of one row
	firstOwnID int                 // id of the first own row
	shardRows  int                 // number of rows of each shard
	rows       []engine.DeviceRows // the rows of each device
	copies     []map[int32]int32   // for each device, the index of each row that it has copied from another device or worker
	uploads    []engine.DeviceRows // other workers' rows, for each device; kept to the end, because a release waits for the upload
}

// fill begins the pool anew with the rows of own shards, whose ids count from first. Shard i is on device i modulo the number of
// devices, where Gather concatenates the shards. The pool has copies, so the caller still owns shards.
func (p *pool) fill(s *step, shards []engine.DeviceRows, first, shardRows int, shape model.Shape) error {
	p.release()
	devices := min(len(s.devices), len(shards))
	*p = pool{
		step: s, shape: shape, firstOwnID: first, shardRows: shardRows,
		rows:    make([]engine.DeviceRows, devices),
		copies:  make([]map[int32]int32, devices),
		uploads: make([]engine.DeviceRows, devices),
	}
	return s.eachDevice(func(d int) (err error) {
		var own []engine.DeviceRows
		for i := d; i < len(shards); i += devices {
			own = append(own, shards[i])
		}
		p.rows[d], err = s.devices[d].Gather(own, nil)
		return err
	})
}

// release frees the device memory of the pool. The pool may be empty.
func (p *pool) release() { release(p.rows, p.uploads) }

// home returns the device that owns a row, and the row's index there. For other workers' rows, the device is one past the last.
func (p *pool) home(id int32) (device int, at int32) {
	row, devices := int(id)-p.firstOwnID, len(p.rows)
	// place.Own.Count is the number of this worker's shards.
	if row < 0 || row >= p.shardRows*p.step.place.Own.Count {
		return devices, 0
	}
	shard, inShard := row/p.shardRows, row%p.shardRows
	shardsBefore := shard / devices // the shards that precede this one on its device
	return shard % devices, int32(shardsBefore*p.shardRows + inShard)
}

// indexOnDevice returns the index of a row on device d, which must have the row or a copy of it.
func (p *pool) indexOnDevice(d int, id int32) int32 {
	if device, at := p.home(id); device == d {
		return at
	}
	return p.copies[d][id]
}

// byHome groups ids by the device that owns them, without duplicates and in ascending order. A further, last list has the ids of
// other workers' rows.
func (p *pool) byHome(ids []int32) [][]int32 {
	out := make([][]int32, len(p.rows)+1)
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		d, _ := p.home(id)
		out[d] = append(out[d], id)
	}
	return out
}

// copyRows returns a new array on device to with the rows ids, which device from must own. It is padded to n rows with copies of
// that device's first row. The caller releases it.
func (p *pool) copyRows(to, from int, ids []int32, n int) (engine.DeviceRows, error) {
	at := make([]int32, n)
	for i, id := range ids {
		_, at[i] = p.home(id)
	}
	return p.step.devices[to].Gather(p.rows[from:from+1], at)
}

// paddedRows rounds a number of rows up to 8, 12, 16, 24, 32 and so on, because engines compile a program for each size.
func paddedRows(n int) int {
	powerAbove := 1 << bits.Len(uint(n)) // the least power of two above n
	unit := max(4, powerAbove/4)
	return max(8, (n+unit-1)/unit*unit)
}

// foreignRows returns rows of other workers by their ids. It may pad them to the size that paddedRows gives.
type foreignRows func(ids []int32) (engine.Input, error)

// addCopies gives each device d the rows whose ids are in needs[d]. Rows of other devices are copied from there, and rows of other
// workers come from foreign and are uploaded. It is called once after each fill.
func (p *pool) addCopies(needs [][]int32, foreign foreignRows) error {
	devices := len(p.rows)
	// sources[d][from] lists the rows that device d needs from the device from. Its last list has the rows of other workers.
	sources := make([][][]int32, devices)
	longest := 0 // the most rows that go from one device to another
	for d := range sources {
		sources[d] = p.byHome(needs[d])
		sources[d][d] = nil // A device has its own rows already.
		for _, ids := range sources[d][:devices] {
			longest = max(longest, len(ids))
		}
	}
	// The new arrays replace p.rows only at the end, since other devices read the old ones.
	extended := make([]engine.DeviceRows, devices)
	err := p.step.eachDevice(func(d int) (err error) {
		extended[d], err = p.extend(d, sources[d], longest, foreign)
		return err
	})
	for d, array := range extended {
		if array != nil {
			p.rows[d].Release()
			p.rows[d] = array
		}
	}
	return err
}

// extend returns a new array with the own rows of device d, followed by copies of the rows in sources. It returns nil if nothing is
// copied. All copies between devices are padded to one size, which is enough for longest rows.
func (p *pool) extend(d int, sources [][]int32, longest int, foreign foreignRows) (engine.DeviceRows, error) {
	devices := len(p.rows)
	ownShards := (p.step.place.Own.Count - d + devices - 1) / devices // the shards d, d+devices and so on
	end := ownShards * p.shardRows                                    // the number of rows of the new array so far
	p.copies[d] = map[int32]int32{}
	// reserve records that the next padded rows of the new array begin with the copies of ids.
	reserve := func(ids []int32, padded int) {
		for i, id := range ids {
			p.copies[d][id] = int32(end + i)
		}
		end += padded
	}

	// Every other device contributes an array of the same size, even if none of its rows are needed. So few programs are compiled.
	fromDevices := make([]engine.DeviceRows, 0, devices)
	defer func() { release(fromDevices) }()
	for from, ids := range sources[:devices] {
		if from == d || longest == 0 {
			continue
		}
		padded := paddedRows(longest)
		reserve(ids, padded)
		x, err := p.copyRows(d, from, ids, padded)
		fromDevices = append(fromDevices, x)
		if err != nil {
			return nil, err
		}
	}
	parts := slices.Concat(p.rows[d:d+1], fromDevices)

	// The rows of other workers come last.
	if ids := sources[devices]; len(ids) > 0 {
		x, err := foreign(ids)
		if err != nil {
			return nil, err
		}
		padded := paddedRows(len(ids))
		reserve(ids, padded)
		if p.uploads[d], err = p.step.devices[d].Upload(x, padded, p.shape); err != nil {
			return nil, err
		}
		parts = append(parts, p.uploads[d])
	}
	if len(parts) == 1 { // There are only the own rows.
		return nil, nil
	}
	return p.step.devices[d].Gather(parts, nil)
}

// download copies own rows to the host, and returns a reader that copies one of them to dst, by its id.
// The reader is valid only if there is no error, and only for these ids.
func (p *pool) download(ids []int32) (reader, error) {
	idsByDevice, values, width := p.byHome(ids), make([][]float32, len(p.rows)), p.shape.Size()
	err := p.step.eachDevice(func(d int) error {
		if len(idsByDevice[d]) == 0 {
			return nil
		}
		// The rows are first collected in one array on their own device.
		n := paddedRows(len(idsByDevice[d]))
		collected, err := p.copyRows(d, d, idsByDevice[d], n)
		if err != nil {
			return err
		}
		defer collected.Release()
		values[d] = make([]float32, n*width)
		return p.step.devices[d].Download(values[d], collected)
	})
	return func(dst []float32, id int) error {
		d, _ := p.home(int32(id))
		at, _ := slices.BinarySearch(idsByDevice[d], int32(id)) // byHome has sorted the ids.
		copy(dst, values[d][at*width:][:width])
		return nil
	}, err
}
