package serve

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode"
)

// Clients add parameters of their own, such as request_id. Such parameters are ignored, and named in the response. An unknown
// parameter that may be meant to change the result is refused.

const (
	ignoredHeader = "Metrix-Ignored-Parameters"
	maxIgnored    = 32 // most ignored parameters in a request
)

// otherNames are what other search APIs call our parameters, in lower case and without separators.
var otherNames = strings.Fields(`k n limit count maxresults numresults classes classname label labels category where group distinct
	minscore minsimilarity dim dims format encoding bbox input inputs`)

// resemblesOurs reports whether a name is a parameter of any route, contains one as a word, misspells one, or is another API's
// name for one.
func resemblesOurs(name string) bool {
	words := strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return !unicode.IsLetter(r) })
	joined := strings.Join(words, "")
	for _, ours := range slices.Concat(embeddingParameters, searchParameters, storedSearchParameters, imageParameters) {
		if slices.Contains(words, ours) || withinOneTypo(joined, strings.ReplaceAll(ours, "_", "")) {
			return true
		}
	}
	return slices.Contains(otherNames, joined)
}

// withinOneTypo reports whether a and b differ by at most one added, dropped or replaced letter, or by two swapped letters.
func withinOneTypo(a, b string) bool {
	// What remains without the common prefix and suffix is the difference.
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	swapped := len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]
	return max(len(a), len(b)) <= 1 || swapped
}

// ignore notes a parameter that the route does not take, or refuses it. A question is a parsed request, and its method unknown
// returns the refusal.
func (q *question) ignore(name string) error {
	name = fmt.Sprintf("%.100s", name) // the first 100 characters
	if resemblesOurs(name) {
		return q.unknown(name)
	}
	if slices.Contains(q.ignored, name) {
		return nil
	}
	if len(q.ignored) == maxIgnored {
		return fmt.Errorf("the request has more than %d parameters that this route does not take; leave them out", maxIgnored)
	}
	q.ignored = append(q.ignored, name)
	return nil
}

// refuseColumns refuses an ignored parameter that names a column of the index, since it is meant as a filter.
func (q *question) refuseColumns(columns []string) error {
	for _, name := range q.ignored {
		if slices.ContainsFunc(columns, func(column string) bool { return strings.EqualFold(column, name) }) {
			return q.unknown(name)
		}
	}
	return nil
}

// nameIgnored lists the ignored parameters in a response header, which also works for responses that are not JSON.
func (q *question) nameIgnored(w http.ResponseWriter) {
	for _, name := range q.ignored {
		w.Header().Add(ignoredHeader, url.QueryEscape(name))
	}
}
