package dataset

// StoredBytes estimates the total size of the set's image files from at most 1000 files of each split. It reads none of them.
func (s *Set) StoredBytes() (total int64) {
	const most = 1000
	for _, split := range s.splits() {
		sample := min(most, len(split.Images))
		var bytes int64
		for k := range sample {
			bytes += max(0, split.source().size(split, k*len(split.Images)/sample))
		}
		total += bytes * int64(len(split.Images)) / int64(max(1, sample))
	}
	return total
}
