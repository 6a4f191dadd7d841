package recipe

import "reflect"

// Recipe is one training run. Make one with Parse, Load or Default; check a changed one with
// Validate.
type Recipe struct {
	Version   int    // metrix writes it into the recipe of a run; leave it out of your own
	Name      string // name of the run and of its folder
	Seed      uint64 // random seed; with the recipe it makes the run bitwise reproducible
	Data      Data
	Model     Model
	Loss      Loss
	Mix       Mix
	Memory    Memory
	Semi      Semi
	Batch     Batch
	Optimizer Optimizer
	Schedule  Schedule
	Train     Train
	Eval      Eval
	Compare   string // with "without_mixing", `metrix train` first trains the same recipe without mixup
	Workers   int    // number of worker processes of `metrix train`, at most batch.shards
	Engine    Engine

	lacked string // the keys that a stored recipe lacks, each after a space
}

// Default returns the recipe in which every key has its default.
func Default() *Recipe {
	s := newResolution(Facts{})
	s.applyRules()
	return s.Recipe
}

func initialise(s section) {
	for _, f := range s.fields() {
		if sub, ok := f.value.(section); ok {
			initialise(sub)
			continue
		}
		f.reset()
	}
}

// reset gives a key its constant default.
func (f field) reset() {
	v := reflect.ValueOf(f.value).Elem()
	v.SetZero()
	if f.initial != nil {
		v.Set(reflect.ValueOf(f.initial).Convert(v.Type()))
	}
}

func (r *Recipe) fields() []field {
	return []field{
		intField("version", &r.Version, 1, frozenVersion).addedWith("1").initially(frozenVersion),
		{key: "name", value: &r.Name, domain: described("1 to 64 letters, digits, '-' or '_'", schema{"pattern": "^[A-Za-z0-9_-]{1,64}$"}), ok: validName(&r.Name), initial: "run"},
		{key: "seed", value: &r.Seed, domain: described("a whole number from 0 to 18446744073709551615", schema{"minimum": 0}), initial: 1},
		{key: "data", value: &r.Data},
		{key: "model", value: &r.Model},
		{key: "loss", value: &r.Loss},
		{key: "mix", value: &r.Mix},
		{key: "memory", value: &r.Memory},
		{key: "semi", value: &r.Semi},
		{key: "batch", value: &r.Batch},
		{key: "optimizer", value: &r.Optimizer},
		{key: "schedule", value: &r.Schedule},
		{key: "train", value: &r.Train},
		{key: "eval", value: &r.Eval},
		choice("compare", &r.Compare, "none", "without_mixing").outsideRun(),
		intField("workers", &r.Workers, 1, maxShards).outsideRun().initially(1),
		{key: "engine", value: &r.Engine},
	}
}
