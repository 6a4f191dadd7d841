package report

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// TableFile returns the path of one form of the table in a folder.
func TableFile(out, ext string) string { return filepath.Join(out, "table."+ext) }

// TableFiles lists all files that Save may write.
func TableFiles(out string) (files []string) {
	for _, ext := range []string{"svg", "png", "csv", "tex", "json", "md"} {
		files = append(files, TableFile(out, ext))
	}
	return files
}

// ownBeginnings has, for each extension, a pattern of how the table file begins if metrix has written it.
var ownBeginnings = map[string]*regexp.Regexp{
	"md":  regexp.MustCompile(`^\| \w+ images, in % \|`),
	"csv": regexp.MustCompile(`^name,seeds,.*,checkpoint,best row\r?\n`),
	"tex": regexp.MustCompile("^" + regexp.QuoteMeta(latexMark)),
}

// sparedForms lists the extensions for which a user may have another file named table.EXT in a sweep's folder, such as the
// labels of a dataset.
var sparedForms = []string{"csv", "tex"}

// isForeign reports whether a folder has a file table.EXT that metrix has not written.
func isForeign(out, ext string) bool {
	text, _ := os.ReadFile(TableFile(out, ext)) // Writing the table reports any problem with the folder.
	return len(text) > 0 && !ownBeginnings[ext].Match(text)
}

// Save writes the table in all its forms to the folder of a sweep. It leaves a user's own table.csv or table.tex alone, with a warning.
func (t *Table) Save(out string) error {
	object, err := json.MarshalIndent(t, "", "  ")
	if err != nil {
		return err
	}
	var spared []string
	t.saveWarnings = nil
	for _, ext := range sparedForms {
		if isForeign(out, ext) {
			spared = append(spared, ext)
			t.saveWarnings = append(t.saveWarnings, fmt.Sprintf("table.%s is not written, since the folder has another file of that name; move that away, and repeat the command", ext))
		}
	}
	plotted := t.DeliveredScoresOf != ""
	files, err := t.documents(plotted)
	if err != nil {
		return err
	}
	for _, ext := range spared {
		delete(files, ext)
	}
	files["json"] = append(object, '\n')
	if plotted {
		t.addPlots(files)
	}
	return writeTable(out, files)
}

// addPlots draws the plots. If one cannot be drawn, table.md says so and the sweep continues.
func (t *Table) addPlots(files map[string][]byte) {
	for _, format := range []string{"svg", "png"} {
		plot, err := t.draw(format)
		if err != nil {
			files["md"] = fmt.Appendf(files["md"], "\ntable.%s could not be drawn: %v\n", format, err)
			continue
		}
		files[format] = plot
	}
}

// SaveDocuments writes table.md, table.csv and table.tex to a folder. It replaces only what an earlier call has written.
func (t *Table) SaveDocuments(out string) error {
	if _, err := os.Stat(TableFile(out, "json")); err == nil {
		return fmt.Errorf("%s has the table of a sweep", out)
	}
	for _, ext := range append([]string{"md"}, sparedForms...) {
		if isForeign(out, ext) {
			return fmt.Errorf("%s exists, and is no table of an earlier comparison", TableFile(out, ext))
		}
	}
	files, err := t.documents(false)
	if err != nil {
		return err
	}
	return writeTable(out, files)
}

// documents returns the Markdown, CSV and LaTeX files by their extensions. If plotted is set, the Markdown shows table.svg.
func (t *Table) documents(plotted bool) (map[string][]byte, error) {
	csv, err := t.csv()
	return map[string][]byte{"md": t.markdown(plotted), "csv": csv, "tex": t.latex()}, err
}

func writeTable(out string, files map[string][]byte) error {
	if err := os.MkdirAll(out, 0o777); err != nil {
		return fmt.Errorf("output folder: %w", err)
	}
	for ext, b := range files {
		if err := disk.WriteFile(TableFile(out, ext), b); err != nil {
			return fmt.Errorf("writing the table: %w", err)
		}
	}
	return nil
}
