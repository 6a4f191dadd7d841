package parts

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/storage/vfs"
)

// ManifestName is the file that makes a result complete.
const ManifestName = "_manifest.json"

// onceName is a file that earlier releases kept beside the parts.
const onceName = ".once"

// MaxParts is the largest number of parts of a result.
const MaxParts = 1_000_000

// plan is what the names of one job's files have in common.
type plan struct {
	hash  string
	parts int
}

func hashOf(text string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(text))) }

// kind is the prefix of the name of a plan's file.
type kind string

const (
	partFile   kind = "part"
	markFile   kind = "_begun"
	intentFile kind = "_commit"
	draftFile  kind = ".new" // a part that is being written to a disk
)

func (p plan) part(i int, ext string) string {
	return fmt.Sprintf("%s-%05d-of-%05d-%s%s", partFile, i, p.parts, p.hash, ext)
}

// mark returns the file name of a task's mark for a step. The steps of a job are its parts, and then its finish.
func (p plan) mark(step, rank int) string {
	return fmt.Sprintf("%s-%05d-of-%05d-%s.%d", markFile, step, p.parts, p.hash, rank)
}

func (p plan) newIntent() string { return fmt.Sprintf("%s-%s.%s", intentFile, p.hash, rand.Text()) }
func (p plan) newDraft() string  { return fmt.Sprintf("%s-%s.%s.tmp", draftFile, p.hash, rand.Text()) }

// entry is the parsed name of a plan's file. Intents and drafts have only a kind and a hash.
type entry struct {
	plan
	kind  kind
	index int
	rank  int // the rank of the task that has left a mark
}

// parseEntry parses the name of a plan's file. It reports false for any other name.
func parseEntry(name string) (entry, bool) {
	const digits = "0123456789"
	const minDigits, maxDigits = 5, 7 // of an index or a count
	const hashDigits, maxEnding = 16, 16
	first, rest, _ := strings.Cut(name, "-")
	e := entry{kind: kind(first)}
	if e.kind == partFile || e.kind == markFile {
		var index, count string
		index, rest, _ = strings.Cut(rest, "-of-")
		count, rest, _ = strings.Cut(rest, "-")
		if !consistsOf(index, digits, minDigits, maxDigits) || !consistsOf(count, digits, minDigits, maxDigits) {
			return entry{}, false
		}
		e.index, _ = strconv.Atoi(index)
		e.parts, _ = strconv.Atoi(count)
	}
	e.hash, rest, _ = strings.Cut(rest, ".")
	// rest is now what follows the hash: the extension of a part, the rank of a mark, or a random text. The index of a mark may
	// equal the number of parts, which stands for the finish.
	ok := false
	switch e.kind {
	case partFile:
		ok = e.index < e.parts && consistsOf(rest, digits+"abcdefghijklmnopqrstuvwxyz", 1, maxEnding)
	case markFile:
		ok = e.index <= e.parts && consistsOf(rest, digits, 1, maxEnding)
		e.rank, _ = strconv.Atoi(rest)
	case intentFile, draftFile:
		ok = !strings.Contains(rest, "/")
	}
	if !ok || e.parts > MaxParts || !consistsOf(e.hash, digits+"abcdef", hashDigits, hashDigits) {
		return entry{}, false
	}
	return e, true
}

func consistsOf(text, letters string, least, most int) bool {
	return least <= len(text) && len(text) <= most && strings.TrimLeft(text, letters) == ""
}

// state is what a listing says of one plan.
type state struct {
	finished   []bool // by part
	missing    int    // the number of parts that are not finished
	marks      []mark
	otherPlans map[string]int // the number of parts of every other plan that has files, by its hash
	unrelated  []string       // the files that belong to no plan
}

func (p plan) stateOf(files []vfs.Entry) *state {
	s := &state{finished: make([]bool, p.parts), missing: p.parts, otherPlans: map[string]int{}}
	for _, file := range files {
		e, ok := parseEntry(file.Name)
		switch {
		case !ok:
			s.unrelated = append(s.unrelated, file.Name)
		case e.plan == p && e.kind == partFile:
			s.finish(e.index)
		case e.plan == p: // Only parts and marks have the number of parts in their names.
			s.marks = append(s.marks, mark{Entry: file, step: e.index, rank: e.rank})
		// An intent or a draft of this plan is ignored.
		case e.hash == p.hash:
		case e.kind == partFile:
			s.otherPlans[e.hash]++
		default:
			// This records that the other plan has files, though none of them may be a part.
			s.otherPlans[e.hash] += 0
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

// due reports whether a step is still to be done and can begin. The finish can begin once no part is missing.
func (s *state) due(step int) bool {
	if step == len(s.finished) {
		return s.missing == 0
	}
	return !s.finished[step]
}
