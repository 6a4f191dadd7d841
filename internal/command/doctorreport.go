package command

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine/cuda/probe"
	"github.com/metrixml/metrix/internal/message/console"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/scratch"
)

const turboMissing = "not found; new runs decode JPEG files several times slower, and models with data.decoder: turbo need it (Debian: apt-get install libturbojpeg0; Ubuntu: libturbojpeg; without root: make install, or the wheel)"

// diagnosis is the output of metrix doctor: the hardware, the libraries and the engines, and last the verdict. A terminal leaves out
// the lines for output.Detail, and shows the Abridged text of a line that has one.
func diagnosis(r *devices.Report) (lines output.Report) {
	build := "without the CUDA engine"
	if r.Program.GPU {
		build = "with the CUDA engine"
	}
	lines.Add(output.Aligned("program", "%s, %s, %s", build, r.Program.Go, r.Program.Platform).For(output.Detail))
	m := r.Machine
	lines.Add(
		output.Aligned("processor", "%s, %s", cmp.Or(m.Processor, "unknown"), cmp.Or(strings.Join(m.Vectors, " "), "unknown")),
		output.Aligned("cores", "%d, of which %d are used", m.Cores, m.Usable),
		output.Aligned("memory", "%s", memoryText(m)),
	)
	cache, problem := scratch.Examine()
	lines.Add(output.Aligned("cache", "%s", cache).For(output.Detail))
	if problem != "" {
		lines.Add(output.Warning("warning\t", problem))
	}
	lines.Add(gpuLines(r.CUDA)...)
	lines.Add(output.Aligned("OpenBLAS", "%s", r.OpenBLAS).For(output.Detail))
	if r.JPEGTurbo {
		lines.Add(output.Aligned("libjpeg-turbo", "found").For(output.Detail))
	} else {
		lines.Add(output.Warning("libjpeg-turbo\t", turboMissing).Abridged(usertext.Sentence("libjpeg-turbo is " + turboMissing)))
	}
	lines.Detailf("")
	lines.Add(engineLines(r)...)
	if r.Device != "" {
		lines.Add(output.Aligned("device", "%s", r.Device).For(output.Detail))
	}
	if r.Speed != "" {
		lines.Add(output.Warning("speed\t", r.Speed))
	}
	result := output.Line{Label: "result", Prefix: "\n", Text: r.Verdict(), Section: output.Result, Style: console.Good}
	if r.Used == "" {
		result.Style = console.Failure
	}
	lines.Add(result)
	return lines
}

// gpuLines have the cards, the driver and the libraries.
func gpuLines(m *probe.Machine) (lines output.Report) {
	for i, d := range m.Devices {
		lines.Add(output.Aligned(fmt.Sprint("GPU ", i), "%s, %s, compute capability %s", d.Name, usertext.Bytes(int64(d.MemoryBytes)), d.Capability))
	}
	switch {
	case m.Driver.Problem == "":
		lines.Add(output.Aligned("NVIDIA driver", "serves CUDA %s", m.CUDA).For(output.Detail))
	case m.Driver.Path == "": // No driver was found.
		lines.Add(output.Aligned("GPU", "%s", m.Driver.Problem).Abridged("none; there is no NVIDIA driver"))
	default: // The driver was found, but does not work.
		lines.Add(output.Aligned("GPU", "%s", m.Driver.Problem))
	}
	if len(m.Devices) == 0 {
		return lines // Without a card, nobody misses its libraries.
	}
	lines.Add(libraryLine("cuDNN", m.CuDNN), libraryLine("cuBLAS", m.CuBLAS))
	return lines
}

func libraryLine(name string, l probe.Library) output.Line {
	text := cmp.Or(l.Version, "unknown") + ", " + l.Path
	if l.Problem != "" {
		text = "not found: " + l.Problem
	}
	return output.Aligned(name, "%s", text).For(output.Detail)
}

// engineLines describe the engines, the fastest first. A terminal shows only the engine in use, and each faster engine that suits
// this hardware but cannot be used.
func engineLines(r *devices.Report) (lines output.Report) {
	faster := true // The engines before the one in use are faster than it.
	for _, e := range r.Engines {
		line := output.Aligned("engine "+e.Name, "%s", e.Description).Labelled("engine")
		if !e.Usable {
			line.Label = e.Name
			line.Text = "no: " + e.Reason
			line.Short = "cannot be used: " + e.Reason
		}
		inUse := e.Name == r.Used
		expected := !r.Irrelevant(e.Name) || e.Name == r.Asked // It suits the hardware and the build, or --engine names it.
		missed := faster && expected && !e.Usable
		onTerminal := inUse || missed
		lines.Add(line.DetailIf(!onTerminal))
		if inUse {
			faster = false
		}
	}
	return lines
}

func memoryText(m devices.Machine) string {
	text := usertext.Bytes(int64(m.MemoryBytes))
	if m.LimitBytes > 0 {
		text += ", of which this job or container may use " + usertext.Bytes(int64(m.LimitBytes))
	}
	return text + ", free " + usertext.Bytes(int64(m.FreeBytes))
}
