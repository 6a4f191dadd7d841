package telemetry

import (
	"flag"
	"fmt"
	"io/fs"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/metric"
)

var update = flag.Bool("update", false, "write the metrics' types and meanings in docs/reference/telemetry.md anew")

const (
	root          = "../../.."
	telemetryPage = root + "/docs/reference/telemetry.md"
)

var (
	instrumentInCode = regexp.MustCompile(`\.(?:Int|Float)64(?:Observable)?(\w+)\("([\w.]+)",\s*(?:metric.WithUnit\("(\w+)"\),\s*)?metric.WithDescription\("([^"]+)"\)`)
	anyInstrument    = regexp.MustCompile(`\.(?:Int|Float)64(?:Observable)?(?:\w*Counter|Gauge|Histogram)\("[\w.]+"[,)]`)
	coordinatorGauge = regexp.MustCompile(`:= gauge\(\d+, "(\w+)", "([^"]+)"`)
	metricInScrape   = regexp.MustCompile(`# HELP (metrix_\w+) (.*)\n# TYPE \w+ (\w+)`)
	metricInPage     = regexp.MustCompile("(?m)^\\| `(metrix_\\w+)` \\|[^|]*\\|([^|]*)\\|.*$")
)

// sources returns the text of the Go files that are no tests and contain one of the words.
func sources(t *testing.T, words ...string) (all []string) {
	t.Helper()
	require.NoError(t, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && path != root && (entry.Name() == "bin" || strings.HasPrefix(entry.Name(), ".")):
			return filepath.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		data, err := os.ReadFile(path)
		text := string(data)
		if slices.ContainsFunc(words, func(word string) bool { return strings.Contains(text, word) }) {
			all = append(all, text)
		}
		return err
	}))
	return all
}

// matches returns the distinct matches of an expression in the texts, each as its groups with spaces between them.
func matches(expression string, texts ...string) (all []string) {
	for _, match := range regexp.MustCompile(expression).FindAllStringSubmatch(strings.Join(texts, "\n"), -1) {
		all = append(all, strings.Join(match[1:], " "))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// reference returns the two parts of the manual's page.
func reference(t *testing.T) (metrics, spans string) {
	t.Helper()
	page, err := os.ReadFile(telemetryPage)
	require.NoError(t, err)
	metrics, spans, _ = strings.Cut(string(page), "\n## Spans")
	return metrics, spans
}

// record makes an instrument, and gives it a value.
func record(t *testing.T, kind, name, unit, description string) {
	meter := otel.Meter("reference")
	switch kind {
	case "Counter":
		counter, err := meter.Int64Counter(name, metric.WithUnit(unit), metric.WithDescription(description))
		require.NoError(t, err)
		counter.Add(t.Context(), 1)
	case "Gauge":
		gauge, err := meter.Int64Gauge(name, metric.WithUnit(unit), metric.WithDescription(description))
		require.NoError(t, err)
		gauge.Record(t.Context(), 1)
	case "Histogram":
		histogram, err := meter.Int64Histogram(name, metric.WithUnit(unit), metric.WithDescription(description))
		require.NoError(t, err)
		histogram.Record(t.Context(), 1)
	default:
		t.Fatalf("this test cannot make the %s %s", kind, name)
	}
}

// scrapeAll returns the /metrics of all programs. It makes the instruments of the source again, so that the real exporter gives them their names.
func scrapeAll(t *testing.T) string {
	tel := Install(t.Context(), "worker", "reference", func(text string) { t.Error(text) })
	defer tel.Shutdown()
	code := strings.Join(sources(t, "otel.Meter("), "\n")
	instruments := instrumentInCode.FindAllStringSubmatch(code, -1)
	require.Len(t, instruments, len(anyInstrument.FindAllString(code, -1)), "an instrument needs its name, any unit, and then a description")
	for _, found := range instruments {
		record(t, found[1], found[2], found[3], found[4])
	}
	for _, found := range coordinatorGauge.FindAllStringSubmatch(code, -1) {
		record(t, "Gauge", "metrix.coordinator."+found[1], "", found[2])
	}
	scraped := httptest.NewRecorder()
	tel.metricsHandler.ServeHTTP(scraped, httptest.NewRequest("GET", "/metrics", nil))
	return scraped.Body.String()
}

// The page gives each metric its place and its labels, which an instrument does not declare. The rest of a row is the exporter's.
func TestTheReferenceHasExactlyTheMetrics(t *testing.T) {
	scraped := scrapeAll(t)
	text, err := os.ReadFile(telemetryPage)
	require.NoError(t, err)
	page := string(text)
	rows := map[string][]string{}
	for _, row := range metricInPage.FindAllStringSubmatch(page, -1) {
		rows[row[1]] = row
	}
	require.NotEmpty(t, rows)
	for _, found := range metricInScrape.FindAllStringSubmatch(scraped, -1) {
		name := found[1]
		row := rows[name]
		require.NotNil(t, row, "the page needs a row with the name and the labels of %s", name)
		page = strings.Replace(page, row[0], fmt.Sprintf("| `%s` | %s |%s| %s |", name, found[3], row[2], found[2]), 1)
		delete(rows, name)
	}
	require.Empty(t, rows, "no program has these metrics")
	if *update {
		require.NoError(t, os.WriteFile(telemetryPage, []byte(page), 0o644))
		return
	}
	assert.Equal(t, page, string(text), "go test ./internal/cluster/telemetry -run TestTheReference -update writes the rows anew")
}

func TestTheReferenceHasExactlyTheSpansAndAllAttributes(t *testing.T) {
	code := sources(t, "otel/attribute", ".Phase(\"", ".span(ctx")
	require.Len(t, matches(`[tT]racer(?:\([^)]*\))?\.Start\((.*)`, code...), 3, "a new kind of span needs a pattern here")
	spans := matches(`(?:\.span\(ctx, |\.Phase\(|phases\.done\(|\.Start\(ctx, fmt.Sprintf\()"([^"]+)"`, code...)
	for i := range spans {
		spans[i] = strings.ReplaceAll(spans[i], "%d", "N")
	}
	metrics, page := reference(t)
	assert.Equal(t, spans, matches("(?m)^\\| `([^`]+)` \\|", page))
	for _, key := range matches(`attribute\.\w+\("(\w+)",`, code...) {
		assert.Contains(t, metrics+page, "`"+key+"`")
	}
}
