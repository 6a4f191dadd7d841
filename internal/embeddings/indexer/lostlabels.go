package indexer

import (
	"cmp"
	"fmt"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/message/usertext"
)

// checkTable refuses a new table that must not replace the old index (Update.check). It also warns, once, if most rows are about to
// lose their labels.
func (w *indexing) checkTable(t *vectors.Table) error {
	if err := w.update.check(w.target.Address, t); err != nil {
		return err
	}
	if !w.update.hasOld() || w.warnedOfLabels {
		return nil
	}
	if text := lostLabels(w.update.Old, t); text != "" {
		w.warnedOfLabels = true
		w.show.Line("Warning: in %s, %s.", w.target.Address, text)
	}
	return nil
}

// lostLabels returns a warning, with the probable cause, if most labelled rows of an index have no label in the new table.
// Otherwise it returns "".
func lostLabels(old, now *vectors.Table) string {
	labelled := countLabels(old)
	unlabelledNow := now.Len() - countLabels(now)
	if labelled == 0 || 2*unlabelledNow <= labelled { // Too few rows lack a label, so the rows need not be matched.
		return ""
	}
	lost, example := 0, ""
	holders := map[string]int{}                   // holders counts the lost labels that each column has.
	for i, row := range vectors.Match(old, now) { // Row i of old has become row of now, or is gone if row is -1.
		if row < 0 || old.Labels[i] == "" || now.Labels[row] != "" {
			continue
		}
		lost++
		example = cmp.Or(example, now.Paths[row])
		for name, cells := range now.Columns {
			if dataset.SameLabel(cells[row], old.Labels[i]) {
				holders[name]++
			}
		}
	}
	if 2*lost <= labelled {
		return ""
	}
	cause := "Probably their label column or label files were removed, renamed or emptied; --label, --layout and --pattern say where the labels are"
	for _, name := range now.ColumnNames() {
		if 2*holders[name] > lost {
			cause = fmt.Sprintf("The column %s still has them, but is not taken for the label; repeat the command with --label %s", name, usertext.Quote(name))
			break
		}
	}
	return fmt.Sprintf("%d of %d labelled images lose their labels, such as %s. %s", lost, labelled, example, cause)
}

func countLabels(t *vectors.Table) (n int) {
	for _, label := range t.Labels {
		if label != "" {
			n++
		}
	}
	return n
}
