package sweep

import (
	"io"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/recipes"
	"github.com/metrixml/metrix/retrieval"
)

// header is what the comment at the top of a recipe says of its source:
//
//	# Score: R@1 85.5, R@10 94.9 published for SOP; not yet reproduced here.
//	# Settings: the authors' settings
//
// It is free text, so lines of another form mean nothing. A recipe that extends another has changed it, and inherits neither line.
type header struct {
	scores    []retrieval.RecallAt
	benchmark string // the scores' benchmark, in lower case; empty if it follows from the recipe's data.layout
	settings  string // how faithful the recipe is
}

var (
	scoreLine    = regexp.MustCompile(`^# Score: ((?:R@\d{1,6} \d{1,3}(?:\.\d+)?(?:, )?)+) published(?: for ([\w-]+))?`)
	score        = regexp.MustCompile(`R@(\d+) ([\d.]+)`)
	settingsLine = regexp.MustCompile(`^# Settings: (the authors' settings|approximate)\b`)
)

// headerBytes is how much of a file is read for its header.
const headerBytes = 64 << 10

// readHeader returns the header of a recipe file, or else of the built-in recipe of that name.
func readHeader(path string) header {
	info, err := os.Stat(path)
	if err != nil || info.IsDir() {
		_, text, _ := recipes.Find(path)
		return parseHeader(string(text))
	}
	if !info.Mode().IsRegular() { // a pipe can be read only once
		return header{}
	}
	f, err := os.Open(path)
	if err != nil { // loading the recipe reports the error
		return header{}
	}
	defer f.Close() //nolint:errcheck // nothing was written
	text, _ := io.ReadAll(io.LimitReader(f, headerBytes))
	return parseHeader(string(text))
}

func parseHeader(text string) (h header) {
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "#") && strings.TrimSpace(line) != "" {
			break
		}
		if found := settingsLine.FindStringSubmatch(line); found != nil {
			h.settings = found[1]
		}
		if found := scoreLine.FindStringSubmatch(line); found != nil {
			h.scores = parseScores(found[1])
			h.benchmark = strings.ToLower(found[2])
		}
	}
	return h
}

// parseScores returns nil unless K rises, and all values are percentages.
func parseScores(text string) (scores []retrieval.RecallAt) {
	last := 0
	for _, found := range score.FindAllStringSubmatch(text, -1) {
		k, _ := strconv.Atoi(found[1]) // scoreLine has matched only digits
		value, _ := strconv.ParseFloat(found[2]+"e-2", 64)
		if k <= last || value > 1 {
			return nil
		}
		scores = append(scores, retrieval.RecallAt{K: k, Value: value})
		last = k
	}
	return scores
}
