package metrix

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/message/errprefix"
	"github.com/metrixml/metrix/internal/registry"
)

// Row is a loss that recipes can name, such as a row of the table in the package comment. It has nothing to do with the rows of a
// batch. NewForm makes a Form of it, which is the loss with values for its constants.
type Row struct {
	// Name is what a recipe calls it, in loss.form.
	Name string
	// Constants are the numbers of its formula that a recipe may set, in loss.params.
	Constants []Constant
	// Reductions lists the reductions that the loss supports, its default first. Empty means MeanOverAnchors alone.
	Reductions []Reduction
	// Averaged has, by name, defaults that replace Constant.Default if the reduction is not MeanOverAnchors.
	Averaged map[string]float64
	// Preferred has the values that a recipe gets for constants that it does not set, where Constant.Default is not the best choice.
	// Constant.Default must not change, since recipes that are written out in full rely on it. Package recipe applies
	// these values, and NewForm does not.
	Preferred map[string]float64
	// ProxyRate is the default learning rate of the proxies, as a multiple of the network's learning rate. 0 means 100.
	ProxyRate float64
	// Build completes a form whose Name, Reduction and Constants are set; c holds the value of every constant.
	Build func(f *Form, c map[string]float64)
}

// Constant is a number of a formula: its default and the range [Min, Max] that it must lie in.
type Constant struct {
	Name              string
	Default, Min, Max float64
}

// registeredRows has the losses that the program has added with Register.
var registeredRows registry.List[Row]

// Register adds a loss that recipes can name. Call it at the start of main. It panics if the name is empty or taken. The
// exception is the name of a loss that a later release has built in, such as sup_ap. The registered loss then replaces that one, so
// that a new built-in loss never breaks a program.
func Register(r Row) {
	// The third argument lists the names that are taken. table has the original built-in losses, and laterRows the later ones.
	registeredRows.Add("loss form", r.Name, namesOf(append(table(), registeredRows.All()...)), r)
}

// allRows returns all losses: the built-in and the registered ones.
func allRows() []Row {
	registered := registeredRows.All()
	later := slices.DeleteFunc(laterRows(), func(r Row) bool { return slices.Contains(namesOf(registered), r.Name) })
	return slices.Concat(table(), later, registered)
}

// Find returns the loss of that name.
func Find(name string) (Row, bool) {
	all := allRows()
	i := slices.IndexFunc(all, func(r Row) bool { return r.Name == name })
	if i < 0 {
		return Row{}, false
	}
	return all[i], true
}

// Forms returns the names that NewForm knows, the built-in losses first.
func Forms() []string { return namesOf(allRows()) }

func namesOf(rows []Row) (names []string) {
	for _, r := range rows {
		names = append(names, r.Name)
	}
	return names
}

// NewForm returns the form of a name with params in place of its default constants, reduced as it is by
// default. The error names what is unknown or out of range and lists what is valid.
func NewForm(name string, params map[string]float64) (Form, error) {
	return NewFormReduced(name, params, "")
}

// NewFormReduced is NewForm with a reduction: "paper" (sum over the terms of an anchor, mean over
// all anchors), "nonzero" (mean over the strictly positive terms of the batch), "mean" (mean over
// all of its terms), or "" for the form's own. A term is a pair, a triplet, or for supcon an anchor
// with positives. The error lists the reductions that the form has a meaning for.
func NewFormReduced(name string, params map[string]float64, reduction string) (Form, error) {
	row, ok := Find(name)
	if !ok {
		return Form{}, errprefix.Metrix.Errorf("no loss form %q; choose one of %s", name, strings.Join(Forms(), ", "))
	}
	if row.Build == nil {
		return Form{}, errprefix.Metrix.Errorf("loss form %s is registered without a Build function; give it one", name)
	}
	chosen, err := row.reductionNamed(reduction)
	if err != nil {
		return Form{}, err
	}
	constants, err := row.constants(params, chosen)
	if err != nil {
		return Form{}, err
	}
	f := Form{Name: name, Reduction: chosen, Constants: constants}
	row.Build(&f, constants)
	f.builtIn = !slices.Contains(namesOf(registeredRows.All()), name)
	return f, nil
}

// reductionNamed returns the reduction of that name, or the row's default for "".
func (r Row) reductionNamed(name string) (Reduction, error) {
	valid := r.Reductions
	if len(valid) == 0 {
		valid = []Reduction{MeanOverAnchors}
	}
	if name == "" {
		return valid[0], nil
	}
	var names []string
	for _, candidate := range valid {
		if candidate.String() == name {
			return candidate, nil
		}
		names = append(names, candidate.String())
	}
	return 0, errprefix.Metrix.Errorf("loss form %s cannot be reduced by %q; it can by %s", r.Name, name, strings.Join(names, ", "))
}

// constants returns the value of every constant: that of params, or else the default for the reduction by. It refuses unknown
// names and values out of range.
func (r Row) constants(params map[string]float64, by Reduction) (map[string]float64, error) {
	values := map[string]float64{}
	for _, c := range r.Constants {
		values[c.Name] = c.Default
	}
	if by != MeanOverAnchors {
		maps.Copy(values, r.Averaged)
	}
	for _, name := range slices.Sorted(maps.Keys(params)) {
		i := slices.IndexFunc(r.Constants, func(c Constant) bool { return c.Name == name })
		if i < 0 {
			return nil, errprefix.Metrix.Errorf("loss form %s has no parameter %q; it has %s", r.Name, name, r.constantsText())
		}
		c, v := r.Constants[i], params[name]
		if math.IsNaN(v) || v < c.Min || v > c.Max {
			return nil, errprefix.Metrix.Errorf("parameter %s of loss form %s is %v; it must lie in [%v, %v]", name, r.Name, v, c.Min, c.Max)
		}
		values[name] = v
	}
	return values, nil
}

// constantsText returns the row's constants with their defaults, for messages.
func (r Row) constantsText() string {
	if len(r.Constants) == 0 {
		return "none"
	}
	var out []string
	for _, c := range r.Constants {
		out = append(out, fmt.Sprintf("%s (%.4g)", c.Name, c.Default))
	}
	return strings.Join(out, ", ")
}
