package devices

import (
	"cmp"
	"errors"
	"os"
	"runtime"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/cuda"
	"github.com/metrixml/metrix/internal/engine/cuda/probe"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/engine/xla"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/recipe"
)

// Report says what this machine has, and which engines can use it.
type Report struct {
	Program Program        `json:"program"`
	Machine Machine        `json:"machine"`
	CUDA    *probe.Machine `json:"cuda"`
	Engines []State        `json:"engines"`
	// OpenBLAS says which library multiplies for the gorgonia engine.
	OpenBLAS string `json:"openblas"`
	// JPEGTurbo reports whether libjpeg-turbo is there, for data.decoder: turbo.
	JPEGTurbo bool   `json:"jpeg_turbo"`
	Precision string `json:"precision"`
	// Asked is the engine that --engine names, Used the one that it comes to; empty if there is none.
	Asked string `json:"asked"`
	Used  string `json:"used,omitempty"`
	// Device is what Used computes on.
	Device string `json:"device,omitempty"`
	// Speed says why bf16 is slow on this CPU, or what a newer oneDNN would gain.
	Speed string `json:"speed,omitempty"`
}

// Program is this binary.
type Program struct {
	Revision string `json:"revision,omitempty"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
	// GPU reports whether it was built with the CUDA engine.
	GPU bool `json:"gpu"`
}

// State is one engine, what it would compute with or why it cannot.
type State struct {
	Name        string `json:"name"`
	Usable      bool   `json:"usable"`
	Description string `json:"description,omitempty"`
	Reason      string `json:"reason,omitempty"`
}

// TryXLA runs one convolution with the engine xla. It can crash the process.
func TryXLA(precision string, device int) error {
	p, err := xla.Look()
	if err != nil {
		return err
	}
	if device, err = deviceOf(device); err != nil {
		return err
	}
	return p.Try(engine.Precision(precision), device)
}

// Examine fills the report; the error says why the engine asked for cannot be used. try is TryXLA, in this process or another.
func Examine(e recipe.Engine, device int, try func(precision string, device int) error) (*Report, error) {
	if p, err := xla.Look(); err == nil {
		p.Preload() // as training does, so that the libraries in the report are the ones that it gets
	}
	if number, err := deviceFor("auto", device); err == nil { // otherwise the engines report it
		device = number
	}
	tried := try(e.Precision, device)
	r := &Report{
		Program: Program{Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH},
		Machine: ReadMachine(os.DirFS("/")), CUDA: probe.Look(), OpenBLAS: gorgonia.FindBLAS().String(),
		JPEGTurbo: dataset.HasTurbo(), Asked: e.Name, Precision: e.Precision,
	}
	for _, name := range Names {
		s := State{Name: name}
		eng, err := openNamed(name, e.Precision, device, nil)
		if err == nil {
			s.Description = eng.Description()
			err = Close(eng)
		}
		if name == "xla" {
			err = cmp.Or(err, tried)
		}
		s.Usable = err == nil
		if err != nil {
			s.Reason = usererror.Sentence(err)
		}
		if name == "cuda" {
			r.Program.GPU = !errors.Is(err, cuda.ErrNotBuilt)
		}
		r.Engines = append(r.Engines, s)
	}
	eng, _, err := Find(e, device)
	if err != nil {
		return r, err
	}
	if eng.Name() == "xla" && tried != nil {
		return r, errors.Join(tried, Close(eng))
	}
	at := placed(eng.Name(), e.Precision, device)
	r.Used, r.Device = eng.Name(), at.Device()
	if r.Used == "onednn" {
		r.Speed = speedNote(e.Precision, isaForBF16(), hasOneDNN2())
	}
	return r, Close(eng)
}
