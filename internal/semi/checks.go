package semi

import (
	"fmt"
	"math"
)

// check refuses settings that give NaN or no triplets, and a form that is not known. An empty form is Margin.
func (c Config) check() error {
	switch {
	case c.Neighbors < 2:
		return fmt.Errorf("semi: Config.Neighbors is %d; a triplet needs at least 2, and DefaultConfig has 10", c.Neighbors)
	case !(c.Damping >= 0 && c.Damping < 1):
		return fmt.Errorf("semi: Config.Damping is %v; it must be at least 0 and below 1", c.Damping)
	case c.Form != "" && c.Form != Margin && c.Form != Angular:
		return fmt.Errorf("semi: Config.Form is %q; it must be %s or %s", c.Form, Margin, Angular)
	case c.Form == Angular && !(c.Angle >= 0 && c.Angle < 90):
		return fmt.Errorf("semi: Config.Angle is %v; it must lie between 0 and 90 degrees", c.Angle)
	case c.Form != Angular && (math.IsNaN(c.Margin) || math.IsInf(c.Margin, 0)):
		return fmt.Errorf("semi: Config.Margin is %v; it must be finite", c.Margin)
	}
	return nil
}

// checkMatrix refuses floats that are not a matrix of that shape.
func checkMatrix(x []float32, rows, cols int) error {
	if rows < 1 || cols < 1 || len(x) != rows*cols {
		return fmt.Errorf("semi: %d floats are not %d rows of %d; there must be at least one row and one column, and a float for each element", len(x), rows, cols)
	}
	return nil
}
