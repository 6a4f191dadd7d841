package metrix_test

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/metrix"
)

var update = flag.Bool("update", false, "write docs/reference/losses.md anew")

// about is what docs/reference/losses.md says of a loss beside what its Row has. A parameter is "meaning | name in pytorch-metric-learning".
type about struct {
	paper, formula, pml, note string
	parameters                map[string]string
}

const (
	temperature = "temperature T | `temperature`"
	scale       = "scale c of the logits | `scale`"
	all         = "1 adds the positives to the second sum |"
	radians     = "angular margin m, in radians | `margin`, in degrees: 28.6 is 0.5"

	averageMixes = "1 averages the mixed loss over the mixes; their sum grows with the number of classes |"
)

const groupedNegatives = `### Grouped negatives

With ~loss.group_classes~, an anchor's loss is the mean of the formula above over groups of classes. Each group has its own negatives and all of the anchor's positives, and the miner works within a group.

The number of groups is the batch's classes divided by that key, rounded, and at least one. The classes are taken in the order of their first rows in the global batch, so the groups do not depend on the workers.

The key affects only the first loss of a sum, and not the mixed loss. It cannot be combined with a cross-batch memory. [Scaling](../guides/scaling.md#grouped-negatives) sets it for a large batch.`

var abouts = map[string]about{
	"contrastive": {
		paper: "Hadsell, Chopra and LeCun, CVPR 2006, in the form of the Metrix paper", pml: "`ContrastiveLoss(distance=CosineSimilarity())`, with `reduction: nonzero`",
		formula: "SUM_p (m+ - s_p) + SUM_n [s_n - m]+", note: "With a reduction other than `paper`, `positive_margin` and `hinge` are 1 by default.",
		parameters: map[string]string{"margin": "margin m of the negatives | `neg_margin`", "positive_margin": "margin m+ of the positives | `pos_margin`", "hinge": "1 takes [m+ - s_p]+ |"},
	},
	"contrastive_euclidean": {
		paper: "Hadsell, Chopra and LeCun, CVPR 2006, as the code of the Metrix paper computes it", pml: "`ContrastiveLoss`", formula: "SUM_p d_p + SUM_n [m - d_n]+",
		parameters: map[string]string{"margin": "margin m; a distance of 0.5 is a cosine of 0.875 | `neg_margin`"},
	},
	"multi_similarity": {
		paper: "Wang et al., CVPR 2019", pml: "`MultiSimilarityLoss`",
		formula: "log(1 + SUM_p e^{-beta (s_p - m)}) / beta + log(1 + SUM_n e^{gamma (s_n - m)}) / gamma",
		note: "**pytorch-metric-learning's `beta` is `gamma` here.** The names follow the Metrix paper, whose values are Go's defaults. " +
			"The miner does not affect the mixed loss.\n\n" + strings.ReplaceAll(groupedNegatives, "~", "`"),
		parameters: map[string]string{
			"beta": "scale of the positives | `alpha`", "gamma": "scale of the negatives | `beta`", "margin": "offset m | `base`",
			"miner":   "1 keeps only negatives with s > min s_p - epsilon, and positives with s < max s_n + epsilon | `MultiSimilarityMiner`",
			"epsilon": "margin of the miner | its `epsilon`",
		},
	},
	"binomial_deviance": {
		paper: "Yi et al., ICPR 2014, in the form of the Metrix paper", formula: "log(1 + SUM_p e^{-beta (s_p - m)}) + log(1 + SUM_n e^{gamma (s_n - m)})",
		parameters: map[string]string{"beta": "scale of the positives |", "gamma": "scale of the negatives |", "margin": "offset m |"},
	},
	"lifted_structure": {
		paper: "Hermans, Beyer and Leibe, 2017, after Song et al., CVPR 2016", pml: "`GeneralizedLiftedStructureLoss(distance=CosineSimilarity())`",
		formula: "[ log SUM_p e^{-s_p} + log SUM_n e^{s_n - m} ]+", parameters: map[string]string{"margin": "margin m | `neg_margin`, with `pos_margin=0`"},
	},
	"nca": {
		paper: "Goldberger et al., NeurIPS 2004", pml: "`NCALoss`, with `all: 1`", formula: "-log SUM_p e^{s_p/T} + log SUM_n e^{s_n/T}",
		parameters: map[string]string{"temperature": "temperature T | 1 / (2 `softmax_scale`)", "all": all},
	},
	"proxy_anchor": {
		paper: "Kim et al., CVPR 2020", pml: "`ProxyAnchorLoss`", formula: "log(1 + SUM_p e^{-alpha (s_p - delta)}) + log(1 + SUM_n e^{alpha (s_n + delta)})",
		note:       "The proxies are the anchors. The first term is averaged over those whose class is in the batch, the second over all.",
		parameters: map[string]string{"alpha": "scale | `alpha`", "delta": "margin | `margin`"},
	},
	"proxy_nca": {
		paper: "Movshovitz-Attias et al., ICCV 2017; with `all: 1` ProxyNCA++, Teh et al., ECCV 2020", pml: "`ProxyNCALoss`, with `all: 1`",
		formula: "-s_p/T + log SUM_n e^{s_n/T}", note: "p and n are proxies. ProxyNCA++ divides the squared distance 2 - 2s by 1/9, which is the default.",
		parameters: map[string]string{"temperature": "temperature T | 1 / (2 `softmax_scale`)", "all": all},
	},
	"cosface": {
		paper: "Wang et al., CVPR 2018", pml: "`CosFaceLoss`", formula: "log(1 + SUM_n e^{c (s_n - s_p + m)})", note: "p and n are proxies. With `margin: 0` it is the normalised softmax.",
		parameters: map[string]string{"scale": scale, "margin": "additive margin m | `margin`", "average_mixes": averageMixes},
	},
	"arcface": {
		paper: "Deng et al., CVPR 2019", pml: "`ArcFaceLoss`", formula: "log(1 + SUM_n e^{c (s_n - cos(arccos s_p + m))})", note: "p and n are proxies.",
		parameters: map[string]string{"scale": scale, "margin": radians, "average_mixes": averageMixes},
	},
	"subcenter_arcface": {
		paper: "Deng et al., ECCV 2020", pml: "`SubCenterArcFaceLoss`", formula: "arcface, where the similarity with a class is the largest with its proxies",
		note: "Mislabelled images gather around sub-centers of their own. A `margin_spread` of 0.45 gives the dynamic margins of the winners of Google Landmark Recognition 2020.",
		parameters: map[string]string{
			"scale": scale, "margin": radians, "centers": "proxies of a class | `sub_centers`",
			"margin_spread": "by how much the margin falls from the rarest class to the most frequent, linearly in n^(-1/4) for n images |",
		},
	},
	"triplet": {
		paper: "Schroff, Kalenichenko and Philbin, CVPR 2015", pml: "`TripletMarginLoss`", formula: "SUM_p SUM_n [d_p - d_n + m]+",
		parameters: map[string]string{
			"margin": "margin m | `margin`", "cosine": "1 takes -s for d | `distance=CosineSimilarity()`", "smooth": "1 takes the softplus for the hinge | `smooth_loss`",
			"swap":     "1 takes the smaller of d(a, n) and d(p, n) for d_n | `swap`",
			"hard":     "1 keeps only the farthest positive and the nearest negative (batch-hard mining) | `BatchHardMiner`",
			"semihard": "1 keeps only negatives that are farther than the positive, by at most m; ignored if `hard` is 1 | `TripletMarginMiner(type_of_triplets=\"semihard\")`",
		},
	},
	"nt_xent": {
		paper: "InfoNCE: van den Oord, Li and Vinyals, 2018; Chen et al., ICML 2020", pml: "`NTXentLoss`", formula: "SUM_p log(1 + SUM_n e^{(s_n - s_p)/T})",
		parameters: map[string]string{"temperature": temperature},
	},
	"nt_xent_hyperbolic": {
		paper: "Ermolov et al., CVPR 2022", formula: "nt_xent, with minus the distance in the Poincaré ball for s",
		note:       "All embeddings have the length `radius` before the exponential map. The distance is then a function of the cosine, so cosine search finds the same neighbours.",
		parameters: map[string]string{"temperature": "temperature T |", "curvature": "minus the curvature of the ball |", "radius": "clipping radius |"},
	},
	"supcon": {
		paper: "Khosla et al., NeurIPS 2020", pml: "`SupConLoss`", formula: "mean over p of ( log SUM_x e^{s_x/T} - s_p/T )", parameters: map[string]string{"temperature": temperature},
	},
	"recall_at_k": {
		paper:   "Patel, Tolias and Matas, CVPR 2022",
		formula: "1 - mean over k in 1, 2, 4, 8, 16 of min(k, SUM_p sigmoid((k - r_p)/T1)) / min(k, P),    r_p = 1 + SUM_{x != p} sigmoid((s_x - s_p)/T2)",
		note:    "P is the number of positives.",
		parameters: map[string]string{
			"rank_temperature": "temperature T1 of the ranks |", "temperature": "temperature T2 of the similarities |", "by_k": "1 multiplies T1 by k, as an earlier version of the authors' code does |",
			"count_query": "1 counts the anchor among the x, as the authors' code does, so the best rank is about 2 |",
		},
	},
	"sup_ap": {
		paper:   "Ramzi et al., NeurIPS 2021",
		formula: "1 - mean over p of r+_p / (r+_p + SUM_n H(s_n - s_p)),    r+_p the true rank among the positives",
		note: "H(x) is sigmoid(x/T) up to 0, then sigmoid(x/T) + 0.5 up to `delta`, and `rho` (x - `delta`) + `offset` above. " +
			"The anchor counts among its positives, as in the authors' code. ROADMAP is its [sum](#a-weighted-sum-of-losses) with a contrastive loss.",
		parameters: map[string]string{
			"temperature": "temperature T |", "rho": "slope of the linear part of H |", "delta": "where the linear part begins |", "offset": "value at which it begins |",
		},
	},
	"smooth_ap": {
		paper: "Brown et al., ECCV 2020", pml: "`SmoothAPLoss`", formula: "1 - mean over p of r+_p / r_p,    r_p = 1 + SUM_{x != p} sigmoid((s_x - s_p)/T),    r+_p the same among the positives",
		note: "The anchor counts among its positives, as in the authors' code.", parameters: map[string]string{"temperature": temperature},
	},
}

const lossesHead = `# Losses

A recipe chooses a loss and its hyperparameters as in ~loss: {form: supcon, params: {temperature: 0.05}}~. Each formula is the loss of one anchor: s_p and s_n
are its cosine similarities with positives and negatives, s_x with all candidates, d = sqrt(2 - 2s) is the Euclidean distance of normalised
embeddings, and [x]+ is max(x, 0). A switch is 0 or 1. Names under "PML" are those of pytorch-metric-learning 2.9.

The defaults are those of recipes. Where ~metrix.NewForm~ has others, a table has the column "default in Go". A recipe that sets every key, but omits a parameter, gets that value too.

See also [which loss to choose](../guides/choosing.md), [reductions and mixup](../concepts/method.md), and [how to add a loss](../guides/extending.md).
This page is generated by ~go test ./metrix -run TestLossesPage -update~.

`

const lossesSum = `
## A weighted sum of losses

~loss.second~ and ~loss.third~ add further terms, each with its own ~form~, ~params~, ~reduction~ and ~weight~. This is ArcFace plus a batch-hard triplet loss:

    loss:
      form: arcface
      second: {form: triplet, params: {hard: 1, margin: 0.2}, weight: 0.5}

~loss.weight~ is the weight of the first term. The [step log](outputs.md) has each term times its weight: the first as ~clean~ and ~mixed~, the others as ~second~ and ~third~.

- **Proxies** belong to the first term, and so does Partial FC. A further term with proxies is refused.
- **Mixup** applies to the first term. The others see the clean embeddings, so they may be losses that cannot be mixed.
- **The cross-batch memory** is used by every term whose candidates are images. With ~memory: no~, a further term compares within the batch. With ~memory: wait~, it does so too, and is 0 before ~memory.start_step~.
- **On GPUs**, the sum stays there if each of its terms can. Otherwise the host computes all terms, and the run says so.
`

// parameterTable lists the parameters of a loss. It has a column for the defaults of NewForm if they differ from a recipe's defaults.
func parameterTable(t *testing.T, row metrix.Row) string {
	inRecipes, inGo := form(t, row.Name, row.Preferred).Constants, form(t, row.Name, nil).Constants
	differs := !maps.Equal(inRecipes, inGo)
	var table strings.Builder
	if differs {
		table.WriteString("| parameter | default | default in Go | meaning | PML |\n|---|---|---|---|---|\n")
	} else {
		table.WriteString("| parameter | default | meaning | PML |\n|---|---|---|---|\n")
	}
	for _, c := range row.Constants {
		require.Contains(t, abouts[row.Name].parameters, c.Name, row.Name)
		fmt.Fprintf(&table, "| `%s` | %.4g |", c.Name, inRecipes[c.Name])
		if differs {
			fmt.Fprintf(&table, " %.4g |", inGo[c.Name])
		}
		fmt.Fprintf(&table, " %s |\n", abouts[row.Name].parameters[c.Name])
	}
	return table.String()
}

// Every loss and parameter is explained, and docs/reference/losses.md has the defaults of the code.
func TestLossesPage(t *testing.T) {
	var index, page strings.Builder
	index.WriteString(strings.ReplaceAll(lossesHead, "~", "`") + "| loss | compares images with | mixup | PML |\n|---|---|---|---|\n")
	for _, name := range builtIn() {
		row, _ := metrix.Find(name)
		a, f := abouts[name], form(t, name, row.Preferred)
		require.NotEmpty(t, a.formula, name)
		require.Len(t, a.parameters, len(row.Constants), name)
		candidates, mixup := "images", "yes"
		if f.UsesProxies() {
			candidates = "proxies"
		}
		if f.Virtual {
			mixup = "`same_class` only"
		} else if f.Listwise != nil && !f.Listwise.Soft {
			mixup = "no"
		}
		fmt.Fprintf(&index, "| [`%s`](#%[1]s) | %s | %s | %s |\n", name, candidates, mixup, cmp.Or(a.pml, "none"))

		var reductions []string
		for _, r := range row.Reductions {
			reductions = append(reductions, "`"+r.String()+"`")
		}
		fmt.Fprintf(&page, "\n## %s\n\n%s.\n\n    %s\n\n%s", name, a.paper, a.formula, parameterTable(t, row))
		if len(reductions) > 0 {
			a.note = strings.TrimSpace("`loss.reduction` can be " + strings.Join(reductions, ", ") + "; the first is the default. " + a.note)
		}
		if a.note != "" {
			fmt.Fprintf(&page, "\n%s\n", a.note)
		}
	}
	const file = "../docs/reference/losses.md"
	want := index.String() + strings.ReplaceAll(lossesSum, "~", "`") + page.String()
	if *update {
		require.NoError(t, os.WriteFile(file, []byte(want), 0o644))
	}
	got, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, want, string(got), "go test ./metrix -run TestLossesPage -update writes it anew")
}
