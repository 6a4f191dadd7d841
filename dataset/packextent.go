package dataset

// Extent returns where image i lies among all the bytes of its pack, and its length there. Reading in the order of the offsets is
// sequential. Both are 0 for an image that is in no pack.
func (s *Split) Extent(i int) (offset, length int64) {
	p := s.pack()
	if p == nil {
		return 0, 0
	}
	im := &p.images[s.originIndices[i]]
	return im.Offset, im.Bytes()
}
