// Package unionfind keeps disjoint sets of numbers.
package unionfind

// Sets is a union-find forest. s[i] is the parent of i: a member of the same set that is at most i. The root of a set is its
// smallest member.
type Sets []int32

// New returns n sets with a single member each.
func New(n int) Sets {
	s := make(Sets, n)
	for i := range s {
		s[i] = int32(i)
	}
	return s
}

// Root returns the first member of a member's set.
func (s Sets) Root(member int) int32 {
	i := int32(member)
	for ; s[i] != i; i = s[i] {
		s[i] = s[s[i]]
	}
	return i
}

// Join merges the sets of two members.
func (s Sets) Join(i, j int) {
	a, b := s.Root(i), s.Root(j)
	s[max(a, b)] = min(a, b)
}
