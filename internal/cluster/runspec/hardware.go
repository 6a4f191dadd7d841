package runspec

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"runtime"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine"
)

// OtherHardware explains the refusal of a worker whose CPU, GPU or library rounds differently from those of the run. It is empty for other errors.
func OtherHardware(err error) string {
	if errors.As(err, new(*devices.NoBF16)) {
		return err.Error()
	}
	var refusal *api.Error
	if !errors.As(err, &refusal) || refusal.Code != api.CodeUnfit {
		return ""
	}
	remedy := "Use machines of one kind (metrix job --node-selector, or sbatch --constraint)"
	switch refusal.Part {
	case "engine":
		if engine.Has(engine.ParseDescription(refusal.Want).Name, engine.GPU) {
			remedy += ", with the libraries and the XLA_FLAGS with which the run began"
		} else {
			remedy += ", or for CPUs start a new run with --set engine.isa=avx2"
		}
		remedy = cmp.Or(devices.Remedy(refusal.Got, refusal.Want), remedy)
	case "arithmetic": // no instruction set bridges two architectures
	default:
		return ""
	}
	processor := cmp.Or(devices.ReadMachine(os.DirFS("/")).Processor, runtime.GOARCH)
	return fmt.Sprintf("this machine (%s) cannot take part, since its results would not be bitwise identical: its %s is %s, the run's is %s. "+
		"%s. A new run with --from keeps what this one has learned, on any machine", processor, refusal.Part, refusal.Got, refusal.Want, remedy)
}

// Misplaced returns the error with which a worker ends on unsuitable hardware; text comes from OtherHardware. It is no usage error,
// since a replacement on another machine may be admitted. s is the status of the run, or nil if that is not known.
func Misplaced(text string, s *api.RunStatus) error {
	if s == nil || len(s.Members) == 0 {
		return errors.New(text)
	}
	return fmt.Errorf("%s; %w", text, cli.ErrElsewhere)
}
