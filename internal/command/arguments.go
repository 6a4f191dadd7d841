package command

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/recipe"
)

// This file explains mistakes in a command line: first unknown flags, and from oneRecipe on misplaced arguments. quote writes a
// word as a shell takes it. job.IsImages tells images from a recipe, and job.ExampleNetwork is the model that messages suggest.

// suggestFlags makes a command and its subcommands answer an unknown flag with a suggestion. That is a recipe key if other
// tools have such a flag, or else a flag with a similar name.
func suggestFlags(cmd *cobra.Command) {
	cmd.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		hint := ""
		if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
			// pflag's error lacks the flag's value, so that is taken from os.Args.
			hint = flagHint(c, unknown.GetSpecifiedName(), typedValue(os.Args, unknown.GetSpecifiedName()))
		}
		// An invalid value of --resume is taken for a path, as in --resume=runs/a.
		var invalid *pflag.InvalidValueError
		if errors.As(err, &invalid) && invalid.GetFlag().Name == "resume" {
			return cli.Usage(resumeWithPath(invalid.GetValue()))
		}
		return cli.Usage(fmt.Errorf("%w%s; see '%s --help'", err, hint, c.CommandPath()))
	})
	for _, c := range cmd.Commands() {
		suggestFlags(c)
	}
}

// typedValue returns the value that the user has written after an unknown flag, or "".
func typedValue(args []string, name string) string {
	for i, arg := range args {
		value, joined := strings.CutPrefix(arg, "--"+name+"=")
		if joined {
			return value
		}
		if arg == "--"+name && i+1 < len(args) && !strings.HasPrefix(args[i+1], "--") {
			return args[i+1]
		}
	}
	return ""
}

// withValue puts the user's value into the recipe settings that correspond to a flag of other tools, so that --lr 0.1 gives
// optimizer.lr=0.1. Each setting has the form key=example. They are returned as they are if the value does not suit the first key, or
// if there is none, as for the switch --amp.
func withValue(settings []string, value string) []string {
	key, example, _ := strings.Cut(settings[0], "=")
	switch {
	case value == "", isNumber(example) && !isNumber(value): // The user has given no value, or text for a number.
		return settings
	case key == "batch.classes": // The value is a batch size.
		if size, err := strconv.Atoi(value); err == nil {
			return batchSettings(size)
		}
		return settings
	case strings.HasPrefix(key, "engine."): // Other tools have different names for the values of engine keys.
		return settings
	}
	return []string{quote(key + "=" + value)}
}

func isNumber(text string) bool {
	_, err := strconv.ParseFloat(text, 64)
	return err == nil
}

// batchSettings turns a batch size into classes x images. It takes up to 4 images per class: the most that divide the size and leave
// at least two classes.
func batchSettings(size int) []string {
	images := 4
	fits := func(images int) bool { return size%images == 0 && size >= 2*images }
	for images > 1 && !fits(images) {
		images--
	}
	return []string{fmt.Sprint("batch.classes=", size/images), fmt.Sprint("batch.images=", images)}
}

// flagHint returns the hint that is appended to the error for an unknown flag, or "". name has no dashes in front.
func flagHint(c *cobra.Command, name, value string) string {
	settings := recipe.Elsewhere(name) // the recipe's settings for what other tools call by that name, if any
	if c.Flags().Lookup("set") != nil && len(settings) > 0 {
		return " (did you mean --set " + strings.Join(withValue(settings, value), " --set ") + "?)"
	}
	var known []string
	c.Flags().VisitAll(func(f *pflag.Flag) { known = append(known, "--"+f.Name) })
	return recipe.Suggestion("--"+name, known)
}

// oneRecipe checks that train has one argument. It explains the usual mistakes: images after the recipe, or a value after --resume.
func oneRecipe(c *cobra.Command, args []string) error {
	if len(args) != 2 {
		return cobra.ExactArgs(1)(c, args)
	}
	hasResume, hasData := c.Flags().Changed("resume"), c.Flags().Changed("data")
	// --resume takes a value only after "=", so a word that follows it arrives here as a second argument. That word may be "auto". It is
	// taken for a path to resume from if it belongs to a run, or if it cannot be the images because --data names those.
	if hasResume && slices.Contains(args, resumeAuto) {
		return errors.New("write --resume=auto with the equals sign")
	}
	if hasResume && (runOf(args[1]) != "" || hasData) {
		return resumeWithPath(args[1])
	}
	// A recipe is followed by images.
	if !hasData && !job.IsImages(args[0]) && job.IsImages(args[1]) {
		return fmt.Errorf("the images are a flag: %s %s --data %s", c.CommandPath(), quote(args[0]), quote(args[1]))
	}
	return cobra.ExactArgs(1)(c, args)
}

// resumeWithPath returns the error for a run or a checkpoint after --resume, which is how other trainers take that flag.
func resumeWithPath(path string) error {
	return fmt.Errorf("--resume takes no path: use --resume --out %s to continue a run from its last checkpoint, or --from %s to start a new run from a model",
		quote(cmp.Or(runOf(path), path)), quote(path))
}

// runOf returns the output folder of a run, given that folder or one of its checkpoints. It returns "" for any other path.
func runOf(path string) string {
	if bucket.Is(path) {
		return ""
	}
	for range 4 { // The deepest such path has four components: RUN/checkpoints/STEP/FILE.
		if rundir.Holds(path) { // The folder holds a run.
			return path
		}
		path = filepath.Dir(filepath.Clean(path))
		if path == "." {
			break
		}
	}
	return ""
}

// checkModelFirst checks the order of the arguments: the model comes first, then the images. Its error shows the corrected command.
func checkModelFirst(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	var flags []string // the flags of the corrected command
	if out := c.Flag("out"); out != nil && out.Value.String() != "" {
		flags = []string{"--out", out.Value.String()}
	}
	takesIndex := c.Flag("index") != nil
	// Clean drops the slash with which a shell completes the name of an index that is a folder of parts.
	switch extension := filepath.Ext(vectors.Clean(args[0])); {
	// An index stands in place of the model. If it can be read, it names the model that has made it.
	case extension == ".npy" || extension == ".parquet":
		model := job.ExampleNetwork
		if index, err := vectors.ReadTable(args[0]); err == nil {
			model = index.Checkpoint
		}
		if takesIndex {
			flags = append(flags, "--index", args[0])
		}
		return wrongOrder(c, args[0]+" holds embeddings", append([]string{model}, args[1:]...), flags)
	// There are images but no model. That is not judged for a command with --index, such as serve, which may take no images.
	case len(args) == 1 && !takesIndex && job.IsImages(args[0]) && !holdsModel(args[0]):
		return wrongOrder(c, "which model should embed "+args[0]+"?", []string{job.ExampleNetwork, args[0]}, flags)
	// The images precede the model. holdsModel(args[1]) comes last, because in a correct call it would list the folder of the images.
	case len(args) == 2 && job.IsImages(args[0]) && !holdsModel(args[0]) && holdsModel(args[1]):
		return wrongOrder(c, args[1]+" holds a model and no images", []string{args[1], args[0]}, flags)
	}
	return nil
}

// wrongOrder is the error of checkModelFirst. args and flags make up the corrected command.
func wrongOrder(c *cobra.Command, problem string, args, flags []string) error {
	words := slices.Concat(args, flags)
	for i, word := range words {
		words[i] = quote(word)
	}
	return fmt.Errorf("%s; the model comes first: %s %s", problem, c.CommandPath(), strings.Join(words, " "))
}

// holdsModel reports whether a folder has a checkpoint or the files of a pretrained model. It does not look into an object store.
func holdsModel(folder string) bool {
	if bucket.Is(folder) {
		return false
	}
	files, _ := filepath.Glob(filepath.Join(folder, "*.safetensors")) // A malformed pattern finds no files.
	_, err := rundir.FindCheckpoint(folder)
	return err == nil || len(files) > 0
}

// ordered returns a check of a command's arguments that runs checkModelFirst, and then check.
func ordered(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if err := checkModelFirst(c, args); err != nil {
			return err
		}
		return check(c, args)
	}
}

// takeArgs sets the named flags from the positional arguments, in order. It refuses an argument whose flag is given too.
// There must be no more arguments than flags.
func takeArgs(cmd *cobra.Command, args []string, flags ...string) error {
	for i, arg := range args {
		if cmd.Flags().Changed(flags[i]) {
			return fmt.Errorf("%q and --%s say the same thing twice: leave out one of them", arg, flags[i])
		}
		if err := cmd.Flags().Set(flags[i], arg); err != nil {
			return err
		}
	}
	return nil
}
