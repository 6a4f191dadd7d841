package sampler

import (
	"errors"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/registry"
	"github.com/metrixml/metrix/run"
)

// Rule is a way to choose the classes of each batch. The images of these classes, and the length of an epoch, are as without a rule.
type Rule struct {
	// Name is the value of the recipe's key batch.sampler that selects the rule.
	Name string
	// Build prepares the rule for the training classes, or says why it does not suit them. A run can call it several times, such as
	// once for each fold of a cross-validation.
	Build func(classes []Class) (Chooser, error)
}

// Class describes a training class to a Rule.
type Class struct {
	// Name is the label. In a pack of several datasets, it begins with the dataset's name and a slash.
	Name string
	// Images is the number of labelled training images, >= 1.
	Images int
}

// Chooser returns the classes of a step's batch: n different indices into the classes given to Rule.Build, of which there are at least n.
// Shards take consecutive ranges of the result, unless Config.Spread is set. The result must depend on the arguments alone, since every
// worker asks for the same steps, in any order and from several goroutines.
type Chooser func(seed uint64, step run.Step, n int) []int

// ErrRule is wrapped by the error for a batch that a Rule has chosen wrongly. Every worker would get the same error.
var ErrRule = errors.New("the sampler has failed")

// registeredRules has the rules that Register has added.
var registeredRules registry.List[Rule]

// Register adds a rule to those that recipes can name. Call it in main, before anything else. It panics if the name is taken.
func Register(r Rule) { registeredRules.Add("sampler", r.Name, Names(), r) }

// Names lists the registered rules.
func Names() (names []string) {
	for _, r := range registeredRules.All() {
		names = append(names, r.Name)
	}
	return names
}

// trialSteps is how many batches of a rule are checked before a run begins.
const trialSteps = 64

// Use makes the registered rule of that name choose the classes, and checks its first batches. labels has the name of each class given
// to New. Call Use before Batch, and then call Check before training on a step. An empty name changes nothing.
func (s *Sampler) Use(name string, labels []string) error {
	if name == "" {
		return nil
	}
	rules := registeredRules.All()
	at := slices.IndexFunc(rules, func(r Rule) bool { return r.Name == name })
	if at < 0 || rules[at].Build == nil {
		return fmt.Errorf("the sampler %q is not registered with a Build function; call sampler.Register in main", name)
	}
	classes := make([]Class, len(s.classes))
	// s.classes has the images of each class, but leaves out the classes without any. The rule's indices are those of s.classes.
	// s.numbers has the index that each remaining class had in the argument of New, and so in labels.
	for i, number := range s.numbers {
		if number >= len(labels) {
			return fmt.Errorf("the sampler %q needs the name of class %d, but there are %d labels", name, number, len(labels))
		}
		classes[i] = Class{Name: labels[number], Images: len(s.classes[i])}
	}
	choose, err := rules[at].Build(classes)
	if err != nil {
		return fmt.Errorf("the sampler %q does not suit the training classes: %w", name, err)
	}
	s.rule = &builtRule{name: name, choose: choose, classes: classes}
	for step := range run.Step(trialSteps) {
		if err := s.Check(step); err != nil {
			return err
		}
	}
	return nil
}

// Check returns an ErrRule if the rule of Use chooses invalid classes for a step, or other classes when it is asked twice. Batch cannot
// fail, and returns a placeholder for invalid classes. So a loader can run ahead, and the run still ends at that very step.
func (s *Sampler) Check(step run.Step) error {
	if s.rule == nil {
		return nil
	}
	chosen, err := s.rule.chooseChecked(s.cfg, step)
	if err == nil {
		again, _ := s.rule.chooseChecked(s.cfg, step) // A failure is a different result too.
		if slices.Equal(chosen, again) {
			return nil
		}
		err = errors.New("chose other classes when it was asked again; it must keep no state, and draw its random numbers from the seed and the step")
	}
	return fmt.Errorf("%w: at step %d, %q %w", ErrRule, step, s.rule.name, err)
}

// builtRule is a Rule that was built for a training set.
type builtRule struct {
	name    string
	choose  Chooser
	classes []Class
}

// chooseChecked returns the cfg.Classes classes that the rule chooses for a step. It turns an invalid choice or a panic of the user's
// code into an error, which is a clause without a subject that Check completes.
func (r *builtRule) chooseChecked(cfg Config, step run.Step) (_ []int, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("panicked: %v", cause)
		}
	}()
	chosen := slices.Clone(r.choose(cfg.Seed, step, cfg.Classes)) // The rule may reuse its slice.
	if len(chosen) != cfg.Classes {
		return nil, fmt.Errorf("chose %d classes; it must choose batch.classes, which is %d", len(chosen), cfg.Classes)
	}
	taken := make(map[int]bool, len(chosen))
	for _, class := range chosen {
		switch {
		case class < 0 || class >= len(r.classes):
			return nil, fmt.Errorf("chose class %d; the indices are 0 to %d", class, len(r.classes)-1)
		case taken[class]:
			return nil, fmt.Errorf("chose class %d (%q) twice; the classes of a batch must differ", class, r.classes[class].Name)
		}
		taken[class] = true
	}
	return chosen, nil
}

// walkRule fills plan, which has the labelled rows of all steps of an epoch, with the rule's classes. A slot is the place of one class
// in a batch, and slotRows returns its rows in plan. cursors has one cursor for each class, whose visit fills rows with the class's
// next images. If the rule's choice for a step is invalid, the rows of that step stay zero, which is the placeholder of Check.
func (s *Sampler) walkRule(plan []pick, epoch int, cursors []cursor) {
	for stepInEpoch := range s.StepsPerEpoch() {
		chosen, _ := s.rule.chooseChecked(s.cfg, run.Step(epoch*s.StepsPerEpoch()+stepInEpoch)) // Check reports the error.
		for slot, class := range chosen {
			cursors[class].visit(s.slotRows(plan, stepInEpoch, slot))
		}
	}
}
