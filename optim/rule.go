package optim

import "github.com/metrixml/metrix/internal/registry"

// Rule is how an optimizer moves parameters, element by element.
type Rule struct {
	// Name is what a recipe calls it.
	Name string
	// State names the values that are kept for each parameter; they start at 0.
	State []string
	// Update moves params. An element depends on itself alone: its parameter, its gradient and its values in
	// state, one slice for each name in State. It is called from several goroutines for different elements.
	Update func(c Config, m Move, params, grads []float32, state [][]float32)
}

// Move has the scalars that all elements of a group share in one update.
type Move struct {
	Rate  float64 // learning rate of the step times the group's LRScale
	Decay float64 // weight decay of the group
	Count float64 // updates of the group so far, including this one
}

var registeredRules registry.List[Rule]

// Register adds an optimizer that recipes can name. Call it at the start of main. It panics
// if the name is taken.
func Register(r Rule) { registeredRules.Add("optimizer", r.Name, Names(), r) }

// rules returns all optimizers: the built-in and the registered ones.
func rules() []Rule {
	const decoupled, coupled = true, false // how weight decay is applied
	return append([]Rule{adam("adamw", decoupled), adam("adam", coupled), sgd()}, registeredRules.All()...)
}

// Names lists the optimizers that Config.Name can be.
func Names() []string {
	var names []string
	for _, r := range rules() {
		names = append(names, r.Name)
	}
	return names
}
