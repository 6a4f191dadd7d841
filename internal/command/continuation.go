package command

import (
	"os"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/watch"
)

// repeatCommand returns the dashboard's advice for continuing a stopped run: this process's command line, with more flags.
func repeatCommand(more ...string) watch.Continuation {
	folder, _ := os.Getwd() // A folder that is gone has no relative paths either.
	return watch.Continuation{
		Advice:  "This command continues from the last checkpoint, and prints the address of a new dashboard:",
		Command: commandLine(folder, os.Args, more),
	}
}

// commandLine returns a shell command that works from any folder. It changes to folder, unless that is "", and runs args with the flags
// in more. It drops --nats if the URL has a password, which must not be shown, since the embedded NATS server works too.
func commandLine(folder string, args, more []string) string {
	flagsEnd := slices.Index(args, "--")
	if flagsEnd < 0 {
		flagsEnd = len(args)
	}
	args = slices.Concat(args[:flagsEnd], more, args[flagsEnd:])
	var words []string
	if folder != "" {
		words = []string{"cd", usertext.Quote(folder), "&&"}
	}
	for i := 0; i < len(args); i++ {
		if args[i] == "--nats" && i+1 < len(args) && strings.Contains(args[i+1], "@") {
			i++ // The URL is dropped too.
			continue
		}
		if strings.HasPrefix(args[i], "--nats=") && strings.Contains(args[i], "@") {
			continue
		}
		words = append(words, usertext.Quote(args[i]))
	}
	return strings.Join(words, " ")
}

// continuation says how to continue this command, with more flags.
func (o trainOptions) continuation(more ...string) watch.Continuation {
	if o.inPod {
		return watch.Continuation{Advice: "Kubernetes starts the pod again, which continues from the last checkpoint."}
	}
	c := repeatCommand(more...)
	if o.Cluster != nil { // This process leads the tasks of a launcher.
		c.Advice = "Other tasks may still train the run. If all have ended, start this command as before, with your launcher or on each machine:"
	} else if o.InJob { // A scheduler or a launcher has started this process.
		c.Advice = "Unless the job is requeued, start this command as before, with your launcher. It continues from the last checkpoint:"
	}
	return c
}

// resuming returns the flags that must be added to this command to resume its run. out is the address of the run's output folder.
func (o trainOptions) resuming(out string) (more []string) {
	if !slices.ContainsFunc(os.Args, func(arg string) bool { return arg == "--out" || strings.HasPrefix(arg, "--out=") }) {
		more = []string{"--out", out}
	}
	if !o.Resume && !o.OnlyOwn { // With OnlyOwn, the command resumes its own run without the flag.
		more = append(more, "--resume")
	}
	return more
}
