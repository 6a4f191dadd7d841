package metrix_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Every name in README.md is one that the sources of this package or of packages retrieval, recipe, step and
// worker hold.
func TestMethodPageNamesWhatExists(t *testing.T) {
	page, err := os.ReadFile("README.md")
	require.NoError(t, err)
	var sources strings.Builder
	for _, dir := range []string{".", "../retrieval", "../recipe", "../internal/train/step", "../worker", "../internal/train/method"} {
		entries, err := os.ReadDir(dir)
		require.NoError(t, err)
		for _, e := range entries {
			if strings.HasSuffix(e.Name(), ".go") {
				raw, err := os.ReadFile(dir + "/" + e.Name())
				require.NoError(t, err)
				sources.WriteString(e.Name())
				sources.Write(raw)
			}
		}
	}
	for _, quoted := range regexp.MustCompile("`([A-Za-z_.]+)`").FindAllStringSubmatch(string(page), -1) {
		for word := range strings.SplitSeq(quoted[1], ".") {
			require.True(t, strings.Contains(sources.String(), word), "README.md names %s", quoted[1])
		}
	}
}

func TestNumbersOnMethodPageAreTheRecordedOnes(t *testing.T) {
	raw, err := os.ReadFile("README.md")
	require.NoError(t, err)
	page := string(raw)
	for _, name := range []string{"contrastive_cosine", "ms_default", "ms_default_miner_0.1", "proxyanchor_4", "triplet_default", "ntxent_0.07"} {
		require.Contains(t, page, fmt.Sprintf(" %.6f |", recorded[name]), name)
	}
	for _, name := range []string{"multi-similarity", "proxy anchor"} {
		require.Contains(t, page, fmt.Sprintf(" %.6f |", recordedTerms()[name]["positive-negative"]), name)
	}
}
