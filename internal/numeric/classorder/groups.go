package classorder

// GroupCount is the number of groups of about size classes each: classes/size, rounded half up, and at
// least one. A size of 0 gives one group.
func GroupCount(classes, size int) int {
	if size <= 0 || size >= classes {
		return 1
	}
	return (2*classes + size) / (2 * size)
}

// Groups cuts the classes of a batch, in the order of their first rows, into GroupCount groups whose sizes differ by at most one class.
// It returns the group of each row, or nil if there is only one group.
func Groups(labels []int32, size int) (groupOf []int32, groups int) {
	if size <= 0 {
		return nil, 1
	}
	ranks := map[int32]int32{}
	groupOf = make([]int32, len(labels))
	for row, label := range labels {
		rank, seen := ranks[label]
		if !seen {
			rank = int32(len(ranks))
			ranks[label] = rank
		}
		groupOf[row] = rank
	}
	groups = GroupCount(len(ranks), size)
	if groups == 1 {
		return nil, 1
	}
	for row, rank := range groupOf {
		groupOf[row] = int32(int(rank) * groups / len(ranks))
	}
	return groupOf, groups
}
