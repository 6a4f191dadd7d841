package report

import (
	"strings"

	"github.com/metrixml/metrix/internal/results/summary"
)

var glossaryTerms = strings.NewReplacer(
	"known classes", summary.Seen+" classes", "new classes", summary.Unseen+" classes",
	"known R@1", summary.Seen+" R@1", "new R@1", summary.Unseen+" R@1",
	"known MAP@R", summary.Seen+" MAP@R", "new MAP@R", summary.Unseen+" MAP@R",
)

// InGlossaryTerms rewords a text for a page or a terminal. Piped output and stored results keep "known" and "new" for the scripts that
// read them. The text must contain no path or label.
func InGlossaryTerms(text string) string { return glossaryTerms.Replace(text) }

// TableInGlossaryTerms applies InGlossaryTerms to a table of scores, in place.
func TableInGlossaryTerms(table [][]string) [][]string {
	for _, row := range table {
		for i, cell := range row {
			row[i] = InGlossaryTerms(cell)
		}
	}
	return table
}
