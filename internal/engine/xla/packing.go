package xla

import (
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/bulk"
	"github.com/metrixml/metrix/optim"
)

// packing lists the trained parts of a vector, in ascending order. A packed vector has these parts alone, one after the other. The device
// keeps exact sums, moments and the EMA packed, so a frozen weight has none of them.
type packing []engine.Part

// trainedIn returns the packing of a part of the weights. Its offsets count from the beginning of that part.
func trainedIn(t *engine.Training, part engine.Part) packing {
	p := optim.Trained(t.Groups, part)
	for i := range p {
		p[i] = engine.Part{Lo: p[i].Lo - part.Lo, Hi: p[i].Hi - part.Lo}
	}
	return p
}

// size is the length of a packed vector.
func (p packing) size() (n int) {
	for _, part := range p {
		n += part.Len()
	}
	return n
}

// window is the packing of the elements [lo, hi) of the packed vector.
func (p packing) window(lo, hi int) (parts packing) {
	for _, part := range p {
		from, to := max(lo, 0), min(hi, part.Len())
		if from < to {
			parts = append(parts, engine.Part{Lo: part.Lo + from, Hi: part.Lo + to})
		}
		lo -= part.Len()
		hi -= part.Len()
	}
	return parts
}

// packed returns the trained parts of x. If they are contiguous, the result shares the memory of x.
func packed[E element](p packing, x []E) []E {
	if len(p) == 1 {
		return x[p[0].Lo:p[0].Hi]
	}
	values := bulk.Make[E](p.size())
	at := 0
	for _, part := range p {
		at += bulk.Copy(values[at:], x[part.Lo:part.Hi])
	}
	return values
}

// unpack copies the values of a packed vector to the trained parts of x.
func unpack[E element](p packing, x, values []E) {
	for _, part := range p {
		values = values[bulk.Copy(x[part.Lo:part.Hi], values):]
	}
}

// uploadPacked copies the trained parts of x to the device. If that needs a packed copy on the host, the devices take turns, so that only
// one such copy is in use at a time.
func uploadPacked(c *client, p packing, x []float32) (handle, error) {
	if len(p) > 1 {
		c.packMu.Lock()
		defer c.packMu.Unlock()
	}
	return uploadLong(c, packed(p, x))
}

// downloadPacked copies a packed vector from the device to the trained parts of x.
func downloadPacked(c *client, p packing, x []float32, from handle) error {
	values := packed(p, x)
	defer lock(c, values)()
	err := download(c, values, from)
	if err == nil && len(p) > 1 {
		unpack(p, x, values)
	}
	return err
}

// pack returns the trained parts of x.
func (b *builder) pack(p packing, x tensor) tensor {
	parts := make([]tensor, len(p))
	for i, part := range p {
		parts[i] = b.narrow(x, 0, part.Lo, part.Hi)
	}
	if len(parts) == 1 {
		return parts[0]
	}
	return b.concat(0, parts...)
}

// unpack returns x with its trained parts replaced by the values of a packed vector.
func (b *builder) unpack(p packing, x, values tensor) tensor {
	taken := 0
	for _, part := range p {
		x = b.overwrite(x, part.Lo, b.narrow(values, 0, taken, taken+part.Len()))
		taken += part.Len()
	}
	return x
}
