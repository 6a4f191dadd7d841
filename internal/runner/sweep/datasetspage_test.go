package sweep

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "write the table of published methods in docs/reference/datasets.md anew")

const datasetsPage = "../../../docs/reference/datasets.md"

// methodNames are the names under which the methods of the comparison are known, by their recipes.
var methodNames = map[string]string{
	"proxy_anchor_metrix_feature": "Metrix", "oml_vit_s16": "OML", "hyp_vit_s16": "Hyp-ViT", "recall_at_k": "RS@k", "recall_at_k_vit_b16": "RS@k",
	"normsoftmax": "NormSoftmax", "roadmap": "ROADMAP", "contrastive_xbm": "XBM", "proxy_nca_pp": "ProxyNCA++", "smooth_ap": "Smooth-AP",
}

var backboneNames = strings.NewReplacer("resnet", "ResNet-", "vit_s", "ViT-S/", "vit_b", "ViT-B/")

// methodsTable has a row for each recipe of the comparison, from its keys and its header.
func methodsTable(t *testing.T) string {
	rows, err := grid(t).Rows(t.Context(), []string{publishedTable}, nil)
	require.NoError(t, err)
	table := "| method | recipe in `sop/` | backbone | dimensions | image size, pixels | published R@1 | settings |\n|---|---|---|---|---|---|---|\n"
	for _, row := range rows {
		name := strings.TrimPrefix(row.File, "sop/")
		require.Contains(t, methodNames, name)
		r := row.Runs[0].Recipe
		score := strings.TrimSuffix(fmt.Sprintf("%.2f", 100*row.Published[0].Value), "0")
		table += fmt.Sprintf("| %s | `%s` | %s | %d | %d | %s | %s |\n",
			methodNames[name], name, backboneNames.Replace(r.Model.Arch), r.Model.Dim, r.Data.Size, score, row.Fidelity)
	}
	return table
}

func TestReferenceOfThePublishedMethods(t *testing.T) {
	page, err := os.ReadFile(datasetsPage)
	require.NoError(t, err)
	written := regexp.MustCompile(`(?m)^\| method \|.*\n(\|.*\n)+`).FindString(string(page))
	require.NotEmpty(t, written)
	table := methodsTable(t)
	if *update {
		require.NoError(t, os.WriteFile(datasetsPage, []byte(strings.Replace(string(page), written, table, 1)), 0o644))
		return
	}
	require.Equal(t, table, written, "go test ./internal/runner/sweep -run TestReference -update writes the table anew")
}
