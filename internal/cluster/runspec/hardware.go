package runspec

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"runtime"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/engines"
)

// releasedRefusal matches the message of coordinators up to release 0.3.0, whose refusals have no Part. They serve newer workers during a
// rolling upgrade.
var releasedRefusal = regexp.MustCompile(`cannot take part: its (engine|arithmetic) is (.*?), the run's is (.*?); (?:create the run|use processors)`)

// OtherHardware explains the refusal of a worker whose CPU or GPU rounds differently from those of the run. It is empty for other errors.
func OtherHardware(err error) string {
	var refusal *api.Error
	if !errors.As(err, &refusal) || refusal.Code != api.CodeUnfit {
		return ""
	}
	if m := releasedRefusal.FindStringSubmatch(refusal.Message); refusal.Part == "" && m != nil {
		refusal = &api.Error{Part: m[1], Got: m[2], Want: m[3]}
	}
	isa := ""
	switch refusal.Part {
	case "engine":
		isa = ", or for CPUs start a new run with --set engine.isa=avx2"
	case "arithmetic": // no instruction set bridges two architectures
	default:
		return ""
	}
	processor := cmp.Or(engines.ReadMachine(os.DirFS("/")).Processor, runtime.GOARCH)
	return fmt.Sprintf("this machine (%s) cannot take part, since its results would not be bitwise identical: its %s is %s, the run's is %s. "+
		"Use machines of one kind (metrix job --node-selector)%s. If the run began with an older metrix, finish it with that one",
		processor, refusal.Part, refusal.Got, refusal.Want, isa)
}

// Misplaced is the error with which a worker ends that OtherHardware has a text for. It is no usage error, since a replacement on another
// machine may be admitted. s is the status of the run, or nil if that is not known.
func Misplaced(text string, s *api.RunStatus) error {
	if s == nil || len(s.Members) == 0 {
		return errors.New(text)
	}
	return fmt.Errorf("%s; %w", text, cli.ErrElsewhere)
}
