package xla

import (
	"errors"
	"strconv"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// rows implements engine.DeviceRows: n images, feature maps or embeddings of one shape in the memory of a device.
// Images stay bytes, a quarter of the size of floats, until they are used.
type rows struct {
	on       *client // the device
	n        int
	shape    model.Shape
	values   handle       // floats, or pixels if mirrored is not nil
	mirrored handle       // for pixels, a flag for each image that is to be mirrored; nil for floats
	source   engine.Input // the host's data of an upload, which must not change until done; it also says how to normalise pixels
	done     handle       // the event that ends the upload; nil if there is none
	inSlot   bool         // the buffers are reused in every step, and belong to an imageSlot (copies.go), so Release does not free them
}

// Release implements engine.DeviceRows. It waits for the upload, after which the host's data may change, and frees the buffers.
func (x *rows) Release() {
	_ = x.on.await(x.done) // If the upload has failed, the programs that read the rows report that.
	if !x.inSlot {
		x.on.free(x.values, x.mirrored)
	}
	*x = rows{on: x.on}
}

// floats returns the rows as floats. If they had to be converted from pixels, temporary is the same buffer as values, and otherwise
// it is nil. The caller frees it once the programs that read the values have been started.
func (x *rows) floats() (values, temporary handle, err error) {
	switch {
	case x.values == nil:
		return nil, nil, errors.New("the rows have been released")
	case x.mirrored == nil:
		return x.values, nil, nil
	}
	// The program mirrors and normalises the images. Levels has the normalised value of each byte, for each channel. A key must have
	// all that the text of its program depends on.
	key := programKey{"images", [4]int{x.n, x.shape.H, x.shape.W}, [2][3]float32{x.source.Mean, x.source.Deviation}}
	toFloats := x.on.programFor(key, func() program { return imagesProgram(x.n, x.shape.H, x.shape.W, x.source.Levels()) })
	values, err = x.on.runSingle(toFloats, x.values, x.mirrored)
	return values, values, err
}

// accelerator implements engine.Accelerator. It embeds the replica, whose client is the device.
type accelerator struct{ *replica }

// Accelerators implements engine.Accelerated.
func (r *replica) Accelerators() []engine.Accelerator { return []engine.Accelerator{accelerator{r}} }

// Upload implements engine.Accelerator. It starts to copy n rows of the given shape to the device. If x has fewer, it is padded
// with zeros. x must not change until the rows are released.
func (a accelerator) Upload(x engine.Input, n int, row model.Shape) (_ engine.DeviceRows, err error) {
	givenRows := max(len(x.Floats), len(x.Pixels)) / row.Size() // x has either floats or pixels.
	x = padRows(x, n-givenRows, row.Size())
	if err := x.Check(n, row); err != nil {
		return nil, err
	}
	sent := &rows{on: a.client, n: n, shape: row, source: x}
	if x.Floats != nil {
		sent.values, sent.done, err = startUpload(a.client, x.Floats)
	} else {
		// upload waits for its copy, so that only the pixels need an event.
		sent.mirrored, err = upload(a.client, flagBytes(x.Mirrored))
		if err == nil {
			sent.values, sent.done, err = startUpload(a.client, x.Pixels)
		}
	}
	if err != nil {
		sent.Release()
		return nil, err
	}
	return sent, nil
}

// Download implements engine.Accelerator. It copies x, which must be on this device, to dst as floats.
func (a accelerator) Download(dst []float32, x engine.DeviceRows) error {
	values, temporary, err := x.(*rows).floats()
	if err != nil {
		return err
	}
	defer a.free(temporary)
	return download(a.client, dst, values)
}

// Gather implements engine.Accelerator. It joins the rows in from, which are all on one device, and takes those with the indices in at,
// or all if at is nil. The result is on this device. Between GPUs, only the rows that at lists are transferred.
func (a accelerator) Gather(from []engine.DeviceRows, at []int32) (engine.DeviceRows, error) {
	first := from[0].(*rows)
	v := newInvocation(first.on)
	var parts []tensor
	n, sizes := 0, "" // sizes lists the rows of each part, for the program's key
	for _, part := range from {
		parts = append(parts, v.rowsArgument(part))
		n += part.(*rows).n
		sizes += strconv.Itoa(part.(*rows).n) + " "
	}
	var indices tensor
	if at != nil {
		indices, n = uploadArgument(v, at), len(at)
	}
	gathered, err := v.startRowsProgram(programKey{"gather", [4]int{len(at), first.shape.Size()}, sizes}, n, first.shape, func() tensor {
		all := v.matrix(v.concat(0, parts...), first.shape)
		if at == nil {
			return all
		}
		return v.indexSelect(all, indices)
	})
	if err != nil || gathered.on == a.client {
		return orNil(gathered, err)
	}
	// The rows have been gathered on the device of from, and now move to this one.
	defer gathered.Release()
	moved, err := a.receive(gathered.on, gathered.values, gathered.n*gathered.shape.Size())
	return orNil(&rows{on: a.client, n: gathered.n, shape: gathered.shape, values: moved}, err)
}

// termsAtOnce is how many terms of each row one program adds to a base. The greatest number of terms differs from step to step,
// and with a fixed number one program serves them all.
const termsAtOnce = 4

// Combine implements engine.Accelerator. Row i of the result is the sum of the terms c.Terms[i], added to row i of c.Base if there is
// a base. A term is a row of c.From times a weight. The caller releases the result, and keeps c.Base and c.From.
func (a accelerator) Combine(c engine.Combination) (engine.DeviceRows, error) {
	mostTerms := 1
	for _, terms := range c.Terms {
		mostTerms = max(mostTerms, len(terms))
	}
	// Without a base, all rows have the same number of terms, and one program adds them all.
	if c.Base == nil {
		return orNil(a.addTerms(c, 0, mostTerms))
	}
	for lo := 0; lo < mostTerms; lo += termsAtOnce {
		sums, err := a.addTerms(c, lo, lo+termsAtOnce)
		// From the second round on, the base is an intermediate result, and not the caller's.
		if lo > 0 {
			c.Base.Release()
		}
		if err != nil {
			return nil, err
		}
		c.Base = sums
	}
	return c.Base, nil
}

// addTerms adds the terms [lo, hi) of each row to the base, and returns the sums as new rows. If there is a base, a row may
// have fewer terms.
func (a accelerator) addTerms(c engine.Combination, lo, hi int) (*rows, error) {
	n, v := len(c.Terms), newInvocation(a.client)
	// Both tables are [terms][rows].
	indices, weights := make([]int32, (hi-lo)*n), make([]float32, (hi-lo)*n)
	for i, terms := range c.Terms {
		for j := lo; j < hi; j++ {
			term := engine.Term{Row: -1} // no term; indexSelect clamps the index to row 0
			if j < len(terms) {
				term = terms[j]
			}
			indices[(j-lo)*n+i], weights[(j-lo)*n+i] = term.Row, term.Weight
		}
	}
	shape, from := c.From.(*rows).shape, v.rowsArgument(c.From)
	allIndices, allWeights := uploadArgument(v, indices), uploadArgument(v, weights)
	// roundedProduct prevents a fused multiply-add, so that the bits are the host's. It does so with a zero that the compiler cannot
	// see, which is an argument. That is sent here, because the function below runs only when the program is first written.
	v.sendZero()
	var sum tensor // Without a base, it does not exist until the first term.
	if c.Base != nil {
		sum = v.rowsArgument(c.Base)
	}
	key := programKey{"combine", [4]int{n, hi - lo, from.size(), shape.Size()}, [2]bool{c.Base != nil, c.BFloat16}}
	return v.startRowsProgram(key, n, shape, func() tensor {
		for j := range hi - lo {
			// x becomes term j of all rows. The last argument of broadcast says that a vector has one value for each row of x.
			at := v.narrow(allIndices, 0, j*n, (j+1)*n)
			x := v.indexSelect(v.matrix(from, shape), at)
			if c.BFloat16 {
				x = v.toBFloat16(x)
			}
			x = v.roundedProduct(v.broadcast(v.narrow(allWeights, 0, j*n, (j+1)*n), x, 0), x)
			if sum.exists() {
				sum = v.matrix(sum, shape)
				hasTerm := v.broadcast(v.compare("GE", at, v.literal(at, "0")), x, 0) // A row without term j keeps its sum.
				x = v.do("select", hasTerm, v.do("add", sum, x), sum)
			}
			sum = x
		}
		return sum
	})
}

// rowsArgument makes x the program's next argument, as one vector of floats. v.start returns the error, if there is one, and frees
// the buffer of converted pixels.
func (v *invocation) rowsArgument(x engine.DeviceRows) tensor {
	source := x.(*rows)
	values, temporary, err := source.floats()
	if source.on != v.device {
		err = errors.New("the rows are on another device")
	}
	v.err = errors.Join(v.err, err)
	v.temporaries = append(v.temporaries, temporary)
	return v.argument("f32", source.n*source.shape.Size(), values)
}

// matrix reshapes x to [rows][values of a row].
func (v *invocation) matrix(x tensor, row model.Shape) tensor {
	return v.reshape(x, x.size()/row.Size(), row.Size())
}

// startRowsProgram starts the program for a key, which returns n rows. The program must have all its arguments by now. write is called only
// the first time.
func (v *invocation) startRowsProgram(key programKey, n int, shape model.Shape, write func() tensor) (*rows, error) {
	results, err := v.start(v.device.programFor(key, func() program { return v.program(v.reshape(write(), n*shape.Size())) }))
	if err != nil {
		return nil, err
	}
	return &rows{on: v.device, n: n, shape: shape, values: results[0]}, nil
}

// orNil keeps a nil pointer out of the interface.
func orNil(x *rows, err error) (engine.DeviceRows, error) {
	if err != nil {
		return nil, err
	}
	return x, nil
}
