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
	// OpenBLAS says which library does the matrix products of the gorgonia engine.
	OpenBLAS string `json:"openblas"`
	// JPEGTurbo reports whether libjpeg-turbo is installed, which data.decoder: turbo needs.
	JPEGTurbo bool   `json:"jpeg_turbo"`
	Precision string `json:"precision"`
	// Asked is the engine that --engine names. Used is the engine that this resolves to, or empty if none is usable.
	Asked string `json:"asked"`
	Used  string `json:"used,omitempty"`
	// Device names the CPU or the GPU on which the engine Used computes.
	Device string `json:"device,omitempty"`
	// Speed says why bf16 is slow on this CPU, or what a newer oneDNN would gain.
	Speed string `json:"speed,omitempty"`
}

// Program describes this binary.
type Program struct {
	Revision string `json:"revision,omitempty"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
	// GPU reports whether the binary was built with the CUDA engine.
	GPU bool `json:"gpu"`
}

// State says whether an engine is usable, with its description if it is and the reason if it is not.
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

// Examine tries every engine and returns the report. The error says why the requested engine cannot be used.
// try must run TryXLA, in this process or in another. The engine xla counts as usable only if it opens and try succeeds too.
func Examine(e recipe.Engine, device int, try func(precision string, device int) error) (*Report, error) {
	if p, err := xla.Look(); err == nil {
		p.Preload() // as training does, so that the report lists the libraries that training gets
	}
	// device may be RankDevice, which is resolved here so that all engines try the same GPU. They report an error themselves.
	if number, err := deviceFor("auto", device); err == nil {
		device = number
	}
	xlaFailure := try(e.Precision, device)
	r := &Report{
		Program: Program{Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH},
		Machine: ReadMachine(os.DirFS("/")), CUDA: probe.Look(), OpenBLAS: gorgonia.FindBLAS().String(),
		JPEGTurbo: dataset.HasTurbo(), Asked: e.Name, Precision: e.Precision,
	}
	for _, name := range Names {
		description, err := describe(name, e.Precision, device)
		if name == "xla" {
			err = cmp.Or(err, xlaFailure)
		}
		s := State{Name: name, Usable: err == nil, Description: description}
		if err != nil {
			s.Reason = usererror.Sentence(err)
		}
		if name == "cuda" {
			r.Program.GPU = !errors.Is(err, cuda.ErrNotBuilt)
		}
		r.Engines = append(r.Engines, s)
	}
	// Now the requested engine is opened, which also resolves auto.
	eng, _, err := Find(e, device)
	if err != nil {
		return r, err
	}
	if eng.Name() == "xla" && xlaFailure != nil {
		return r, errors.Join(xlaFailure, Close(eng))
	}
	at := newPlacement(eng.Name(), e.Precision, device)
	r.Used, r.Device = eng.Name(), at.Device()
	if r.Used == "onednn" { // Its speed depends on the instruction set for bf16, and on whether the library is the older version 2.
		r.Speed = speedNote(e.Precision, isaForBF16(), hasOneDNN2())
	}
	return r, Close(eng)
}

// describe opens and closes an engine, and returns its description.
func describe(name, precision string, device int) (string, error) {
	eng, err := openNamed(name, precision, device, nil)
	if err != nil {
		return "", err
	}
	description := eng.Description()
	return description, Close(eng)
}
