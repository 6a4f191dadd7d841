package report

import (
	"cmp"
	"fmt"

	"github.com/metrixml/metrix/internal/results/rundir"
)

// TradeOff is the table from which a threshold for "unknown" is picked, with its caption: of the validation images if the best model has
// them, or else of the test images. It is nil if there is neither.
func TradeOff(r *rundir.Result) (caption string, rows [][]string) {
	points, images := cmp.Or(r.Best, r.Final, &rundir.Evaluation{}).TradeOff, "validation"
	if points == nil && r.Tested != nil {
		points, images = r.Tested.TradeOff, "test"
	}
	if len(points) == 0 {
		return "", nil
	}
	return fmt.Sprintf("Thresholds for \"unknown\" on the %s images, with rates in percent. To use one, pass it as --threshold to search or serve.", images), ThresholdTable(points)
}

// ThresholdTable has a row for each threshold, with its rates in percent.
func ThresholdTable(points []rundir.Effect) [][]string {
	rows := [][]string{{"threshold", "correct matches rejected", "SE", "strangers accepted", "SE"}}
	for _, p := range points {
		row := []string{fmt.Sprintf("%.4f", p.Threshold), Percent(p.Lost.Share()), Percent(p.Lost.StandardError), "-", "-"}
		if p.Accepted.Of > 0 {
			row[3], row[4] = Percent(p.Accepted.Share()), Percent(p.Accepted.StandardError)
		}
		rows = append(rows, row)
	}
	return rows
}
