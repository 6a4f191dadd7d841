package serve

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// These are the parameters that each route takes.
var (
	// embeddingParameters are those of POST /v1/embeddings.
	embeddingParameters = []string{"encoding_format", "dimensions", "model"}
	// searchParameters are those of POST /v1/search, which searches with uploaded images.
	searchParameters = []string{"top", "class", "filter", "group_by", "threshold", "dimensions", "model"}
	// storedSearchParameters are those of GET /v1/search, which searches with a row of the index.
	storedSearchParameters = []string{"path", "box", "top", "class", "filter", "group_by", "model"}
	// imageParameters are those of the route that shows the image of a row.
	imageParameters = []string{"path", "box", "large"}
	// clientParameters are accepted and have no effect. OpenAI's and Azure's clients send them, and jQuery sends "_" to bypass caches.
	clientParameters = []string{"user", "api-version", "_"}
)

// question is a parsed request: its images and its parameters. readQuestion makes it.
type question struct {
	Query               // which hits a search is to return: Top, Classes, Filters and GroupBy
	input      [][]byte // image files
	model      string   // name of the expected model; a request is refused if the name ends in another model's hash
	format     string   // encoding of the vectors in the answer: float or base64; empty for float
	dimensions int      // expected length of the vectors; 0 for any
	threshold  *float64 // similarity below which the answer is "unknown"; nil for the model's own
	path       string   // path of a row of the index
	box        *Box     // region of the image that this row shows, as a file may have several rows; nil if not given
	// large asks for an image that fills a screen instead of a thumbnail.
	large bool

	routeParameters []string          // parameters that the route accepts
	singleValues    map[string]string // texts of the single-valued parameters so far, to notice a conflicting repetition
	ignored         []string          // given parameters that the route does not accept, which the response names
}

// knows reports whether the route takes a parameter, or accepts it without effect.
func (q *question) knows(name string) bool {
	return slices.Contains(q.routeParameters, name) || slices.Contains(clientParameters, name)
}

// unknown returns the error for a parameter that the route does not take.
func (q *question) unknown(name string) error {
	if len(q.routeParameters) == 0 {
		return fmt.Errorf("%.100q is no parameter of this route, which takes none", name)
	}
	hint := ""
	if slices.Contains(q.routeParameters, "filter") {
		hint = "; filter by a column with filter=COLUMN=VALUE"
	}
	return fmt.Errorf("%.100q is no parameter of this route, which takes %s%s", name, strings.Join(q.routeParameters, ", "), hint)
}

// set records the values of a parameter. Only class and filter can have several; any other may be repeated only with the same
// value. For a parameter that the route does not take, ignore adds it to q.ignored, or refuses it if it resembles one of the server's.
func (q *question) set(name string, values ...string) error {
	if !q.knows(name) {
		return q.ignore(name)
	}
	for _, value := range values {
		earlierValue, repeated := q.singleValues[name]
		switch {
		case len(value) > maxTextBytes:
			return errLongText
		case name == "class":
			if value != "" { // A form's empty field names no class.
				q.Classes = append(q.Classes, value)
			}
		case name == "filter":
			q.Filters = append(q.Filters, value)
		case repeated && earlierValue != value:
			return fmt.Errorf("%s is given as both %.100q and %.100q; give it once", name, earlierValue, value)
		default:
			q.singleValues[name] = value
			if err := q.setOne(name, value); err != nil {
				return err
			}
		}
	}
	if len(q.Classes)+len(q.Filters) > maxValues {
		return fmt.Errorf("the request has more than %d classes and filters", maxValues)
	}
	return nil
}

// setOne parses the value of a single-valued parameter into its field. The clientParameters match no case, and so have no effect.
func (q *question) setOne(name, value string) (err error) {
	switch name {
	case "top":
		q.Top, err = strconv.Atoi(value)
		if err != nil || q.Top < 1 || q.Top > maxTop {
			return fmt.Errorf("top is %s; it must be a whole number from 1 to %d", describeValue(value), maxTop)
		}
	case "dimensions":
		q.dimensions, err = strconv.Atoi(value)
		if err != nil || q.dimensions < 1 {
			return fmt.Errorf("dimensions is %s; it must be a whole number of 1 or more", describeValue(value))
		}
	case "encoding_format":
		q.format = value
		if value != "" && value != "float" && value != "base64" {
			return fmt.Errorf("encoding_format is %s; it must be float or base64", describeValue(value))
		}
	case "threshold":
		q.threshold, err = ParseThreshold(value)
	case "group_by":
		q.GroupBy = value
	case "model":
		q.model = value
	case "path":
		q.path = value
	case "box":
		q.box = new(Box)
		*q.box, err = parseBox(value)
	case "large":
		q.large, err = strconv.ParseBool(value)
		if value == "" { // The parameter alone, as in ?large, switches it on.
			q.large, err = true, nil
		}
		if err != nil {
			return fmt.Errorf("large is %s; it must be 1 or 0", describeValue(value))
		}
	}
	return err
}

// describeValue formats a value for an error message: a whole number as it is, and the beginning of anything else in quotes.
func describeValue(value string) string {
	if _, err := strconv.Atoi(value); err == nil && len(value) < 100 {
		return value
	}
	return fmt.Sprintf("%.100q", value)
}
