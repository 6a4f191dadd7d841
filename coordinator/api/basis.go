package api

// Basis is everything besides the recipe that determines a run's results bit for bit. The first member fixes the run's basis,
// and a worker with another basis is rejected.
type Basis struct {
	Data       string `json:"data"`       // hash of the data index: images, their order and classes
	Engine     string `json:"engine"`     // compute backend, with library version, precision and processor instructions
	Arithmetic string `json:"arithmetic"` // how the program's own functions round on this processor
	Build      string `json:"build"`      // version of what workers compute
	// Frames is the version of the messages that a worker sends to other workers, or 0 for the released version. It is not stored
	// with a run: the leader compares it with the versions that the current members report.
	Frames int `json:"frames,omitempty"`
}

// part is one field of a basis: its JSON key, its name in messages, its value, and the remedy if two workers differ in it.
type part struct{ key, name, value, remedy string }

// parts lists causes before their effects: another kind of processor also changes the engine, and the build's revisions depend on all
// the others.
func (b *Basis) parts() []part {
	return []part{
		{"data", "data index", b.Data, "give all workers the same images"},
		{"arithmetic", "arithmetic", b.Arithmetic, "use processors of one kind"},
		{"engine", "engine", b.Engine, "create the run with an engine.name, precision and isa that all workers have (see 'metrix doctor')"},
		{"build", "build", b.Build, "run one version of the program everywhere"},
	}
}

func (b *Basis) validate(worker string) *Error {
	if b == nil {
		return nil
	}
	for _, p := range b.parts() {
		if !printable(p.value, 0, MaxName) {
			return Errorf(CodeInvalid, "the %s of worker %s is at most %d printable characters", p.name, worker, MaxName)
		}
	}
	return nil
}

// Admit returns an error if the worker's basis b differs from the run's. A nil basis matches any other.
func (b *Basis) Admit(worker string, run *Basis) *Error {
	if b == nil || run == nil {
		return nil
	}
	fixed := run.parts()
	for i, p := range b.parts() {
		if p.value != fixed[i].value {
			refusal := Errorf(CodeUnfit, "worker %s cannot take part: its %s is %s, the run's is %s; %s", worker, p.name, p.value, fixed[i].value, p.remedy)
			refusal.Part = p.key
			refusal.Got = p.value
			refusal.Want = fixed[i].value
			return refusal
		}
	}
	return nil
}
