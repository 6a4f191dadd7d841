package command

import (
	"errors"
	"strconv"

	"github.com/spf13/pflag"

	"github.com/metrixml/metrix/internal/job"
)

// resumeAuto is the value of --resume that begins a run if there is none.
const resumeAuto = "auto"

// resumeFlag is --resume: a boolean flag that also takes resumeAuto.
type resumeFlag struct{ request *job.Request }

func addResumeFlag(f *pflag.FlagSet, request *job.Request) {
	const usage = "resume the run in the output folder; --resume=auto begins one if there is none"
	f.VarPF(resumeFlag{request}, "resume", "", usage).NoOptDefVal = "true"
}

// Set implements pflag.Value.
func (f resumeFlag) Set(text string) error {
	resume, err := strconv.ParseBool(text)
	if err != nil && text != resumeAuto {
		return errors.New("it must be true, false or auto")
	}
	f.request.Resume = resume
	// With auto, the job resumes if its folder holds a run (Repeated), but only a run that this command could have begun (OnlyOwn).
	f.request.Repeated = text == resumeAuto
	f.request.OnlyOwn = f.request.Repeated
	return nil
}

// String implements pflag.Value.
func (f resumeFlag) String() string {
	if f.request.Repeated {
		return resumeAuto
	}
	return strconv.FormatBool(f.request.Resume)
}

// Type implements pflag.Value.
func (resumeFlag) Type() string { return "bool" }

// IsBoolFlag keeps the default out of the help.
func (resumeFlag) IsBoolFlag() bool { return true }
