package parts

import (
	"fmt"
	"regexp"
	"strconv"
)

// ManifestName is the file that makes a result complete.
const ManifestName = "_manifest.json"

// MaxParts is the most parts of a result.
const MaxParts = 1_000_000

// plan is what the names of one job's files have in common.
type plan struct {
	hash  string // of the job's ID
	parts int
}

func (p plan) part(i int, ext string) string {
	return fmt.Sprintf("part-%05d-of-%05d-%s%s", i, p.parts, p.hash, ext)
}

func (p plan) mark(i, rank int) string {
	return fmt.Sprintf("_begun-%05d-of-%05d-%s.%d", i, p.parts, p.hash, rank)
}

// entry is the name of a part or of a mark.
type entry struct {
	plan
	index int
	mark  bool
	rank  int // of the task that has left a mark
}

var entryName = regexp.MustCompile(`^(?:part|(_begun))-(\d{5,7})-of-(\d{5,7})-([0-9a-f]{16})\.([0-9a-z]{1,16})$`)

// parseEntry reports whether a name is that of a part or of a mark.
func parseEntry(name string) (entry, bool) {
	m := entryName.FindStringSubmatch(name)
	if m == nil {
		return entry{}, false
	}
	e := entry{plan: plan{hash: m[4]}, mark: m[1] != ""}
	e.index, _ = strconv.Atoi(m[2]) // the pattern admits only numbers
	e.parts, _ = strconv.Atoi(m[3])
	var err error
	if e.mark {
		e.rank, err = strconv.Atoi(m[5])
	}
	return e, err == nil && e.index < e.parts && e.parts <= MaxParts
}

// state is what a listing says of one plan.
type state struct {
	finished []bool
	missing  int
	begun    map[int][]int // the ranks that have marked a part
	ranks    map[int]bool  // that have marked any
	marks    []string
	foreign  []string // parts and marks of other plans
	manifest bool     // of any plan
	rest     []string
}

func (p plan) stateOf(names []string) *state {
	s := &state{finished: make([]bool, p.parts), missing: p.parts, begun: map[int][]int{}, ranks: map[int]bool{}}
	for _, name := range names {
		e, ok := parseEntry(name)
		switch {
		case name == ManifestName:
			s.manifest = true
		case !ok:
			s.rest = append(s.rest, name)
		case e.plan != p:
			s.foreign = append(s.foreign, name)
		case e.mark:
			s.begun[e.index] = append(s.begun[e.index], e.rank)
			s.ranks[e.rank] = true
			s.marks = append(s.marks, name)
		default:
			s.finish(e.index)
		}
	}
	return s
}

func (s *state) finish(part int) {
	if !s.finished[part] {
		s.finished[part] = true
		s.missing--
	}
}
