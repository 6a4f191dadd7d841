package split

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/metrixml/metrix/internal/numeric/thumbnail"
)

// metrix job draws a split to plan a run, and the pods draw it again while they hold GPUs. To spare them the decoding, the command
// passes them the near-duplicates that it has found, in a comment of their recipe. A question is the list of images that a finder is
// asked to compare, and an answer is the pairs that it returns. An answer counts only for the same question about the same files, so
// it changes no result.

// answersTitle begins the recipe's comment with the answers.
const answersTitle = "# The near-duplicates among the images, which need not be decoded again: "

// answers has the pairs of a finder, by the hash of the question. Each image index is stored as its difference from the one before.
// So the pairs (3, 5) and (9, 10) appear in the comment as {"HASH":[3,2,4,1]}.
type answers map[string][]int

// NearDuplicates returns the plan's answers as a comment line for Opener.TakeNearDuplicates. It is empty if the draw has needed no
// thumbnails.
func (p *Plan) NearDuplicates() string {
	if len(p.answers) == 0 {
		return ""
	}
	text, _ := json.Marshal(p.answers) // Strings and integers cannot fail.
	return answersTitle + string(text) + "\n"
}

// NearDuplicatesIn returns the comment line with the answers from a recipe's text, or "".
func NearDuplicatesIn(text string) string {
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, answersTitle) {
			return line
		}
	}
	return ""
}

// TakeNearDuplicates makes the opener use the answers in a recipe's text. Without valid answers, the opener decodes the images.
func (o *Opener) TakeNearDuplicates(text string) {
	var parsed answers
	if json.Unmarshal([]byte(strings.TrimPrefix(NearDuplicatesIn(text), answersTitle)), &parsed) != nil {
		return
	}
	o.pairsMu.Lock()
	defer o.pairsMu.Unlock()
	o.knownAnswers = parsed
}

// answering wraps find, a finder for the pool of a plan, so that it is called only for questions that the opener has no answer to.
// All answers are added to dst.
func (o *Opener) answering(dst answers, p *Plan, find finder) finder {
	return func(classes [][]int) (pairs [][2]int, err error) {
		question := p.question(classes)
		o.pairsMu.Lock()
		deltas, isAnswered := o.knownAnswers[question]
		o.pairsMu.Unlock()
		pairs, valid := p.pairsOf(deltas)
		if !isAnswered || !valid {
			pairs, err = find(classes)
		}
		dst[question] = deltasOf(pairs)
		return pairs, err
	}
}

// question hashes everything that decides the near-duplicates within the given classes.
func (p *Plan) question(classes [][]int) string {
	h := sha256.New()
	fmt.Fprintln(h, thumbnail.Version)
	var words []byte
	for _, class := range classes {
		words = binary.AppendUvarint(words[:0], uint64(len(class)))
		for _, i := range class {
			box := p.Pool.Images[i].Box
			words = binary.LittleEndian.AppendUint64(words, p.Sums[i])
			for _, n := range []int{i, box.Min.X, box.Min.Y, box.Max.X, box.Max.Y} {
				words = binary.AppendVarint(words, int64(n))
			}
		}
		h.Write(words)
	}
	return fmt.Sprintf("%.16x", h.Sum(nil))
}

// deltasOf delta-encodes pairs of image indices.
func deltasOf(pairs [][2]int) []int {
	deltas, last := make([]int, 0, 2*len(pairs)), 0
	for _, pair := range pairs {
		deltas = append(deltas, pair[0]-last, pair[1]-pair[0])
		last = pair[1]
	}
	return deltas
}

// pairsOf is the inverse of deltasOf. The pairs are valid if each has two images of one class.
func (p *Plan) pairsOf(deltas []int) (pairs [][2]int, valid bool) {
	images, last := p.Pool.Images, 0
	for ; len(deltas) >= 2; deltas = deltas[2:] {
		a := last + deltas[0]
		b := a + deltas[1]
		if min(a, b) < 0 || max(a, b) >= len(images) || images[a].Class != images[b].Class {
			return nil, false
		}
		pairs = append(pairs, [2]int{a, b})
		last = b
	}
	return pairs, len(deltas) == 0
}
