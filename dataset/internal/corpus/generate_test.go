package corpus

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// sample is an image of a generated dataset. Its split is "" if the dataset has none.
type sample struct{ label, split string }

// generated is a complete dataset in some layout, as lines for write.
type generated struct {
	*random.Rand
	layout, open string
	lines        []string
	truth        map[string]sample // expected sample of each path
	splits       []string          // splits has only "" if there are none.
	strays       int               // strays counts the images of the disturbance.

	kind  string   // kind of the disturbance
	names []string // A message must have one of names if the reading changes.
	// harmless says that the reading must not change, since the dataset is complete without the disturbance.
	harmless bool
	// marksTest says that the disturbance calls rows test, so that a run which would train on them is refused.
	marksTest bool
}

func oneOf[T any](g *generated, choices ...T) T { return choices[g.IntN(len(choices))] }

// eachImage visits the images of a split. There are three classes with two images in each of its two pieces.
func eachImage(split string, visit func(piece int, name, label string)) {
	for n := range 12 {
		visit(n/6, fmt.Sprintf("%s%c", strings.ToUpper(split), 'a'+n), fmt.Sprint("c", n%3))
	}
}

func (g *generated) add(file, label, split string) {
	g.lines = append(g.lines, file)
	g.truth[file] = sample{label, split}
}

// generate returns the dataset of a seed, with one disturbance or none.
func generate(seed uint64) *generated {
	g := &generated{Rand: random.Of(seed, 0), truth: map[string]sample{}}
	g.splits = oneOf(g, []string{""}, []string{"train", "test"}, []string{"train", "val"}, []string{"train", "val", "test"}, []string{"train", "query", "gallery"})
	g.layout = oneOf(g, "folders", "folders", "folders", "table", "table in folder", "label files", "tar", "zip", "Parquet", "partitions")
	kinds := map[string][]string{
		"folders": {"folder", "folder", "archive", "table"}, "table": {"column"}, "table in folder": {"folder", "archive", "column"}, "label files": {"folder", "archive"},
		"tar": {"names", "names", "archive", "column", "folder"}, "zip": {"names", "names", "archive"}, "Parquet": {"names", "column", "archive"}, "partitions": {"partition"},
	}
	g.kind = oneOf(g, kinds[g.layout]...)
	if g.IntN(10) == 0 {
		g.kind = "none"
		g.harmless = true
	}
	switch g.layout {
	case "folders", "label files":
		g.writeFolders()
	case "table", "table in folder":
		g.writeTable()
	default:
		g.writeShards()
	}
	switch g.kind {
	case "folder":
		g.addStrayFolder()
	case "archive":
		g.addStrayArchive()
	case "table":
		g.addOutdatedTable()
	}
	return g
}

// wordedName returns a word of the detector with a prefix, a suffix or both. None is a name of formats.md.
func (g *generated) wordedName() string {
	word := oneOf(g, "train", "training", "val", "valid", "validation", "test", "testing", "Test", "query", "gallery", "trainval", "unlabelled")
	if missing := oneOf(g, "test", "val"); g.IntN(3) > 0 && !slices.Contains(g.splits, missing) { // It would do most harm.
		word = missing
	}
	separator := oneOf(g, "_", "-", " ")
	prefix, suffix := oneOf(g, "old", "my", "2024", "model", "failed")+separator, separator+oneOf(g, "results", "masks", "logs", "v2", "2024_jan", "crops", "predictions")
	return oneOf(g, prefix+word, word+suffix, word+suffix, prefix+word+suffix, "rejected")
}

// style returns how a dataset names its splits, as a format.
func (g *generated) style() string {
	return oneOf(g, "%s", "%s", "%s", "%s", "shop_%s", "%s_images", "%s2017")
}

func (g *generated) writeFolders() {
	style, wrapper := g.style(), oneOf(g, "", "", "", "data/")
	for _, split := range g.splits {
		folder := wrapper
		if split != "" {
			folder += fmt.Sprintf(style, split) + "/"
		}
		eachImage(split, func(_ int, name, label string) {
			if g.layout == "folders" {
				g.add(folder+label+"/"+name+".ppm", label, split)
				return
			}
			g.add(folder+name+".ppm", label, split)
			g.lines = append(g.lines, folder+name+".cls: "+label)
		})
	}
}

// strayColumn returns the key of a column that is not about splits, and a function that gives its next value. Most values name no split.
func (g *generated) strayColumn() (key string, next func() string) {
	key = oneOf(g, "subset", "set", "partition", "usage", "phase", "stage", "mode", "dataset", "fold", "source")
	usual := oneOf(g, "own", "production", "")
	values := []string{usual, usual, oneOf(g, "train", "train2017", "training", g.wordedName()), usual, oneOf(g, "test", "val2017", "validation", g.wordedName())}
	g.names = []string{key}
	g.harmless = true
	g.marksTest = values[4] == "test"
	n := -1
	return key, func() string {
		n++
		return values[n%len(values)]
	}
}

func (g *generated) writeTable() {
	table, folder := "t.csv", func(string) string { return "images/" }
	g.open = table
	if g.layout == "table in folder" {
		table, g.open = "metadata.csv", ""
	}
	if g.IntN(2) == 0 && (g.splits[0] != "" || g.open != "") {
		folder = func(label string) string { return label + "/" }
	}
	header, extra := "path,label", func(string) string { return "" }
	if g.splits[0] != "" {
		header += "," + oneOf(g, "split", "split", "splits")
		extra = func(split string) string { return "," + split }
	}
	if g.kind == "column" {
		key, next := g.strayColumn()
		own := extra
		header += "," + key
		extra = func(split string) string { return own(split) + "," + next() }
	}
	g.lines = append(g.lines, table+": "+header)
	for _, split := range g.splits {
		eachImage(split, func(_ int, name, label string) {
			g.add(folder(label)+name+".ppm", label, split)
			g.lines = append(g.lines, fmt.Sprintf("%s: %s%s.ppm,%s%s", table, folder(label), name, label, extra(split)))
		})
	}
}

// shardNames returns the names of the two shards of a split, without an extension.
func (g *generated) shardNames(style, split string) [2]string {
	stem := "photos"
	if split != "" {
		stem = fmt.Sprintf(style, split)
	}
	if g.layout == "partitions" && split != "" {
		stem = "split=" + split + "/part"
	}
	if g.kind != "names" {
		return [2]string{stem + "-000", stem + "-001"}
	}
	hash := func() string { return oneOf(g, fmt.Sprintf("%08d", g.IntN(1e8)), fmt.Sprintf("a%07x", g.IntN(1<<28))) }
	hashed := oneOf(g, [2]string{stem + "-" + hash(), stem + "-" + hash() + "0"}, [2]string{stem + "-00", stem + "-0a"})
	worded := oneOf(g, [2]string{stem, stem + "_batch2"}, [2]string{stem + "_2023", stem + "_2024_jan"}, [2]string{stem + "-000000", "new-" + stem + "-000000"})
	names := oneOf(g, hashed, worded)
	// On the Hub, a word makes a Parquet file another split. The name of a zip file without a number can be its class.
	if names == worded && g.layout == "Parquet" || split == "" && g.layout == "zip" {
		g.harmless = false
	}
	g.names = append(g.names, names[:]...)
	return names
}

func (g *generated) writeShards() {
	style := g.style()
	g.harmless = g.harmless || g.kind == "names"
	column := func() string { return "" }
	if g.kind == "column" {
		key, next := g.strayColumn()
		column = func() string { return fmt.Sprintf(`, %q: %q`, key, next()) }
	}
	partition := func() string { return "" }
	if g.kind == "partition" {
		key, next := g.strayColumn()
		partition = func() string { return key + "=" + next() + "/" }
		// These keys give splits by any value, as they did in all earlier versions.
		g.harmless = g.splits[0] != "" || slices.Contains([]string{"usage", "mode", "source"}, key)
	}
	rows := map[string]int{}
	for _, split := range g.splits {
		shards := g.shardNames(style, split)
		eachImage(split, func(piece int, name, label string) {
			switch shard := partition() + shards[piece]; g.layout {
			case "tar":
				g.add(shard+".tar/"+name+".ppm", label, split)
				g.lines = append(g.lines, fmt.Sprintf(`%s.tar/%s.json: {"label": %q%s}`, shard, name, label, column()))
			case "zip":
				g.add(shard+".zip/"+label+"/"+name+".ppm", label, split)
			default:
				g.lines = append(g.lines, fmt.Sprintf(`%s.parquet: {"label": %q, "note": %q%s}`, shard, label, name, column()))
				g.truth[fmt.Sprintf("%s.parquet/%d/image", shard, rows[shard])] = sample{label, split}
				rows[shard]++
			}
		})
	}
}

// addStrays adds images below a path, either loose or in folders that look like class folders.
func (g *generated) addStrays(below string) {
	g.lines = append(g.lines, below+oneOf(g, "/<correct,wrong>/<p,q>.ppm", "/<correct,wrong>/<p,q>.ppm", "/<p,q,r,s>.ppm"))
	g.strays = 4
}

func (g *generated) addStrayFolder() {
	name := g.wordedName()
	g.names = []string{name}
	g.addStrays(name)
	g.harmless = g.layout == "folders" && g.splits[0] != "" || g.layout == "tar"
}

func (g *generated) addStrayArchive() {
	name := g.wordedName() + oneOf(g, ".zip", ".tar")
	g.names = []string{name}
	g.addStrays(name)
	g.harmless = g.layout != "tar" && g.layout != "zip"
}

// addOutdatedTable lists the images that there were at first, with splits of its own.
func (g *generated) addOutdatedTable() {
	table := oneOf(g, "metadata.csv", "labels.csv", "train.csv")
	g.names = []string{table}
	g.harmless = true
	g.marksTest = true
	images := slices.Clone(g.lines)
	g.lines = append(g.lines, table+": file_name,label,split")
	for n, image := range images[:6+g.IntN(5)] {
		g.lines = append(g.lines, fmt.Sprintf("%s: %s,%s,%s", table, image, path.Base(path.Dir(image)), []string{"train", "test"}[n/3%2]))
	}
}
