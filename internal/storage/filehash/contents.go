package filehash

import "slices"

// contentsBudget is the number of bytes of file contents that a Table keeps in memory. The contents serve the images that a
// process reads again: the samples for its estimates and for its report. The first files stay, as every stage reads in about the
// same order.
const contentsBudget = 64 << 20

// Keep stores a copy of a file's contents, if the budget allows it. MarshalText leaves contents out.
func (t *Table) Keep(key Key, data []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.contents[key] != nil || t.keptBytes+len(data) > contentsBudget {
		return
	}
	if t.contents == nil {
		t.contents = map[Key][]byte{}
	}
	t.contents[key] = slices.Clone(data)
	t.keptBytes += len(data)
}

// Contents returns a copy of what Keep has stored, or nil.
func (t *Table) Contents(key Key) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.contents[key])
}

// Drop undoes Keep.
func (t *Table) Drop(key Key) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.keptBytes -= len(t.contents[key])
	delete(t.contents, key)
}
