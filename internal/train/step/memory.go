package step

import "github.com/metrixml/metrix/run"

// memory is the cross-batch memory: the embeddings of the last rows that were
// trained on. Every rank enqueues the same gathered rows in the same slots, which follow from the
// step alone, so all hold the same bits. It is part of the state that ranks give each other and that
// checkpoints keep.
type memory struct {
	size, dim int
	start     run.Step  // number of steps before the memory is read
	skipped   run.Step  // number of steps before the memory is written
	batch     int       // rows of a step
	rows      []float32 // size x dim
	marks     []float32 // size x 2: a class number in two halves of 16 bits, which floats hold exactly
}

func newMemory(c Memory, dim, batch int) *memory {
	m := &memory{
		size: c.Size, dim: dim, batch: batch, start: c.Start,
		rows: make([]float32, c.Size*dim), marks: make([]float32, 2*c.Size),
	}
	if c.StartsEmpty {
		m.skipped = c.Start
	}
	return m
}

// isRead reports whether a step compares with the memory, even if the memory is still empty.
func (m *memory) isRead(step run.Step) bool { return m.size > 0 && step >= m.start }

// enqueued is the number of rows that were stored before a step.
func (m *memory) enqueued(step run.Step) int64 {
	return max(0, int64(step)-int64(m.skipped)) * int64(m.batch)
}

// read returns what the memory holds at a step, in order of its slots; nothing before start.
func (m *memory) read(step run.Step) (rows []float32, labels []int32) {
	if !m.isRead(step) {
		return nil, nil
	}
	n := int(min(int64(m.size), m.enqueued(step)))
	labels = make([]int32, n)
	for i := range labels {
		labels[i] = int32(m.marks[2*i])<<16 | int32(m.marks[2*i+1])
	}
	return m.rows[:n*m.dim], labels
}

// enqueue stores the rows of a step over the oldest ones.
func (m *memory) enqueue(step run.Step, rows []float32, labels []int32) {
	if m.size == 0 || step < m.skipped {
		return
	}
	// If the batch is larger than the memory, only its last rows are stored.
	for i := max(0, m.batch-m.size); i < m.batch; i++ {
		slot := int((m.enqueued(step) + int64(i)) % int64(m.size))
		copy(m.rows[slot*m.dim:(slot+1)*m.dim], rows[i*m.dim:])
		m.marks[2*slot], m.marks[2*slot+1] = float32(labels[i]>>16), float32(labels[i]&0xffff)
	}
}
