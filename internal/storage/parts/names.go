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

// onceName is a file that earlier releases kept beside the parts. It is known here only so that it is tolerated and cleaned up.
const onceName = ".once"

// MaxParts is the largest number of parts of a result.
const MaxParts = 1_000_000

// plan is what the names of one job's files have in common. The package comment has an example of each name.
type plan struct {
	hash  string // PLAN in those examples
	parts int    // the number of parts
}

// hashOf returns the first 8 bytes of the SHA-256 of a text, as 16 hexadecimal digits.
func hashOf(text string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(text))) }

// kind is the prefix of the name of a plan's file.
type kind string

const (
	partFile   kind = "part"    // a finished part
	markFile   kind = "_begun"  // the heartbeat of a task that works on a step
	intentFile kind = "_commit" // shows that a task is about to write the manifest
	draftFile  kind = ".new"    // a part that is being written to a disk
)

// partName returns the file name of part i. ext begins with a dot.
func (p plan) partName(i int, ext string) string {
	return fmt.Sprintf("%s-%05d-of-%05d-%s%s", partFile, i, p.parts, p.hash, ext)
}

// markName returns the file name of a task's mark for a step. The steps of a job are its parts, and then its finish, whose number is
// p.parts.
func (p plan) markName(step, rank int) string {
	return fmt.Sprintf("%s-%05d-of-%05d-%s.%d", markFile, step, p.parts, p.hash, rank)
}

// newIntentName and newDraftName return random file names, so that no two tasks use the same. They create no file.
func (p plan) newIntentName() string { return fmt.Sprintf("%s-%s.%s", intentFile, p.hash, rand.Text()) }
func (p plan) newDraftName() string {
	return fmt.Sprintf("%s-%s.%s.tmp", draftFile, p.hash, rand.Text())
}

// entry is the parsed name of a plan's file. Intents and drafts have only a kind and a hash.
type entry struct {
	plan
	kind  kind
	index int // the number of a part, or the step of a mark
	rank  int // the rank of the task that has left a mark
}

// parseEntry parses the name of a plan's file. It reports false for any other name. The names have these forms:
//
//	KIND-INDEX-of-COUNT-HASH.ENDING   a part or a mark
//	KIND-HASH.ENDING                  an intent or a draft
func parseEntry(name string) (entry, bool) {
	const digits = "0123456789"
	const minDigits, maxDigits = 5, 7 // of an index or a count
	const hashDigits, maxEnding = 16, 16
	prefix, rest, _ := strings.Cut(name, "-")
	e := entry{kind: kind(prefix)}
	if e.kind == partFile || e.kind == markFile {
		var index, count string
		index, rest, _ = strings.Cut(rest, "-of-")
		count, rest, _ = strings.Cut(rest, "-")
		if !consistsOf(index, digits, minDigits, maxDigits) || !consistsOf(count, digits, minDigits, maxDigits) {
			return entry{}, false
		}
		e.index, _ = strconv.Atoi(index) // Both are a few digits, so neither conversion fails.
		e.parts, _ = strconv.Atoi(count)
	}
	var ending string
	e.hash, ending, _ = strings.Cut(rest, ".")
	// The ending is the extension of a part, the rank of a mark, or a random text. The index of a mark may
	// equal the number of parts, which stands for the finish.
	ok := false
	switch e.kind {
	case partFile:
		ok = e.index < e.parts && consistsOf(ending, digits+"abcdefghijklmnopqrstuvwxyz", 1, maxEnding)
	case markFile:
		ok = e.index <= e.parts && consistsOf(ending, digits, 1, maxEnding)
		e.rank, _ = strconv.Atoi(ending)
	case intentFile, draftFile:
		ok = !strings.Contains(ending, "/")
	}
	if !ok || e.parts > MaxParts || !consistsOf(e.hash, digits+"abcdef", hashDigits, hashDigits) {
		return entry{}, false
	}
	return e, true
}

// consistsOf reports whether a text has only the given letters, and a length from least to most.
func consistsOf(text, letters string, least, most int) bool {
	return least <= len(text) && len(text) <= most && strings.TrimLeft(text, letters) == ""
}

// state is what a listing says of one plan.
type state struct {
	finished   []bool         // for each part, whether the listing has its file
	missing    int            // the number of parts that are not finished
	marks      []mark         // the heartbeats of this plan's tasks, each with its file, its step and its task's rank
	otherPlans map[string]int // for every other plan that has files, by its hash, how many of them are finished parts
	unrelated  []string       // the files that belong to no plan
}

// stateOf sorts the files of the folder into the state of p.
func (p plan) stateOf(files []vfs.Entry) *state {
	s := &state{finished: make([]bool, p.parts), missing: p.parts, otherPlans: map[string]int{}}
	for _, file := range files {
		e, ok := parseEntry(file.Name)
		if !ok {
			s.unrelated = append(s.unrelated, file.Name)
			continue
		}
		// An intent or a draft of this plan matches no case, and is ignored.
		switch {
		case e.plan == p && e.kind == partFile:
			s.setFinished(e.index)
		case e.plan == p: // It is a mark, since only parts and marks have the number of parts in their names.
			s.marks = append(s.marks, mark{Entry: file, step: e.index, rank: e.rank})
		case e.hash != p.hash && e.kind == partFile:
			s.otherPlans[e.hash]++
		case e.hash != p.hash:
			// Adding 0 creates the entry, which records that the other plan has files, even if none of them is a part.
			s.otherPlans[e.hash] += 0
		}
	}
	return s
}

// setFinished records that a part is finished.
func (s *state) setFinished(part int) {
	if !s.finished[part] {
		s.finished[part] = true
		s.missing--
	}
}

// due reports whether a step can be worked on. A part is due until it is finished. The finish is due once no part is missing; the
// state does not know whether it has been done.
func (s *state) due(step int) bool {
	if step == len(s.finished) { // The step after the last part is the finish.
		return s.missing == 0
	}
	return !s.finished[step]
}
