package command

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/recipe"
)

// addRecipeHelp extends the help command with "help recipe", which explains the keys of recipes, and with the pages of the manual.
// It also makes the help command refuse unknown commands.
func addRecipeHelp(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	help, _, err := root.Find([]string{"help"})
	if err != nil {
		return
	}
	help.Args = func(_ *cobra.Command, args []string) error {
		_, _, err := root.Find(args)
		return err
	}
	addPageHelp(root, help)
	var schema bool
	cmd := &cobra.Command{
		Use:   "recipe [KEY]",
		Short: "Explain the keys of a recipe: all, those of a section, or one",
		Example: `  metrix help recipe optimizer
  metrix help recipe mix.level
  metrix help recipe --schema >recipe.schema.json`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if schema {
				return printSchema(cmd.OutOrStdout())
			}
			key := "" // stands for all keys
			if len(args) > 0 {
				key = args[0]
			}
			return explainKeys(cmd.OutOrStdout(), key)
		},
	}
	cmd.Flags().BoolVar(&schema, "schema", false, "print a JSON schema, with which editors complete and check recipes")
	help.AddCommand(cmd)
}

func printSchema(out io.Writer) error {
	text, err := recipe.Schema()
	if err == nil {
		_, err = out.Write(text)
	}
	return err
}

// explainKeys prints the help of one key or of a section. An empty key stands for all.
func explainKeys(out io.Writer, key string) error {
	sections, err := recipe.Explain(key)
	if err != nil {
		return cli.Usage(err)
	}
	var text strings.Builder
	for _, s := range sections {
		if s.Path != "" {
			fmt.Fprintf(&text, "\n%s: %s\n\n", s.Path, s.Meaning)
		}
		for _, k := range s.Keys {
			fmt.Fprintf(&text, "  %s: %s\n      %s; %s\n", k.Path, k.Default, k.Meaning, k.Values)
			// Dependents lists the defaults that depend on other keys.
			for _, d := range recipe.Dependents() {
				if d.Key == k.Path {
					fmt.Fprintf(&text, "      default: %s (%s)\n", d.Default, d.When)
				}
			}
		}
	}
	if hint := pageHint(fmt.Sprint(sections)); hint != "" {
		fmt.Fprintf(&text, "\n%s\n", hint)
	}
	return cli.WriteHelp(out, text.String())
}
