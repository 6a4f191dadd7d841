package command

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/message/console"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/scratch"
)

// diagnosis is what a brief printer shows of metrix doctor: the hardware, the engines that matter here, and last the verdict.
func (p *printer) diagnosis(r *devices.Report) {
	m := r.Machine
	p.field("CPU", fmt.Sprintf("%s, %d of %d cores, %s", cmp.Or(m.Processor, "unknown"), m.Usable, m.Cores, strings.Join(m.Vectors, " ")))
	p.field("memory", memoryText(m))
	for i, d := range r.CUDA.Devices {
		p.console.Paragraph(console.Plain, fmt.Sprint("GPU ", i), fmt.Sprintf("%s, %s", d.Name, usertext.Bytes(int64(d.MemoryBytes))))
	}
	if len(r.CUDA.Devices) == 0 {
		p.field("GPU", noGPU(r))
	}
	for _, e := range r.Engines { // from the fastest to the one in use
		switch {
		case e.Name == r.Used:
			p.field(e.Name, strings.TrimPrefix(e.Description, e.Name+": "))
		case !e.Usable && (!r.Irrelevant(e.Name) || e.Name == r.Asked):
			p.field(e.Name, "cannot be used: "+e.Reason)
		}
		if e.Name == r.Used {
			break
		}
	}
	_, cacheProblem := scratch.Examine()
	warnings := []string{r.Speed, cacheProblem}
	if !r.JPEGTurbo {
		warnings = append(warnings, "libjpeg-turbo is "+turboMissing)
	}
	for _, text := range warnings {
		if text != "" {
			p.console.Paragraph(console.Warning, "warning", usertext.Sentence(text))
		}
	}
	style := console.Good
	if r.Used == "" {
		style = console.Failure
	}
	p.console.Paragraph(style, "result", r.Verdict())
}

// noGPU says why there is none, unless the machine has no NVIDIA driver at all.
func noGPU(r *devices.Report) string {
	if r.CUDA.Driver.Path == "" {
		return "none; there is no NVIDIA driver"
	}
	return r.CUDA.Driver.Problem
}
