package command

import (
	"fmt"
	"io"
	"io/fs"
	"path"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/docs"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/message/console"
)

var namedPage = regexp.MustCompile(`docs/[a-z/-]+\.md`)

// addPageHelp lets the help command print the pages of the manual, by the paths with which messages name them.
// Other arguments go to the command's earlier functions. Cobra prefers RunE to Run.
func addPageHelp(root, help *cobra.Command) {
	checkCommand := help.Args
	explainCommand := help.Run
	help.Args = func(cmd *cobra.Command, args []string) error {
		if asksForManual(args) {
			return nil
		}
		return checkCommand(cmd, args)
	}
	help.RunE = func(cmd *cobra.Command, args []string) error {
		if asksForManual(args) {
			return printManual(cmd.OutOrStdout(), args[0])
		}
		explainCommand(cmd, args)
		return nil
	}
	root.Long += "\n\n'metrix help docs' lists the pages of the manual."
	addPageHints(root)
}

// addPageHints adds a pageHint to the help of a command and its subcommands.
func addPageHints(cmd *cobra.Command) {
	if hint := pageHint(cmd.Long); hint != "" {
		cmd.Long += "\n\n" + hint
	}
	for _, below := range cmd.Commands() {
		addPageHints(below)
	}
}

// pageHint says how to read the first page that a text names. It is empty if there is none.
func pageHint(text string) string {
	page := namedPage.FindString(text)
	if page == "" {
		return ""
	}
	return "To read a page of the manual: metrix help " + page
}

func asksForManual(args []string) bool {
	return len(args) == 1 && (args[0] == "docs" || strings.HasPrefix(args[0], "docs/") || strings.Contains(args[0], ".md"))
}

// printManual prints the page that name stands for. If it stands for several, it lists them with their titles.
func printManual(out io.Writer, name string) error {
	pages := findPages(name)
	if len(pages) == 0 {
		return cli.Usage(fmt.Errorf("the manual has no page %q; 'metrix help docs' lists its pages", name))
	}
	var list strings.Builder
	for _, page := range pages {
		text, err := fs.ReadFile(docs.Pages(), page)
		if err != nil {
			return err
		}
		if len(pages) == 1 {
			return printPage(out, text)
		}
		title, _, _ := strings.Cut(string(text), "\n")
		fmt.Fprintf(&list, "metrix help docs/%-28s %s\n", page, title)
	}
	return cli.WriteHelp(out, list.String())
}

func printPage(out io.Writer, text []byte) error {
	if screen := console.Open(out); screen != nil {
		return screen.Page(string(text))
	}
	_, err := out.Write(text)
	return err
}

// findPages returns the pages that a path, a folder or a link between pages can mean. The name may be any run of whole components of a
// page's path, so "concepts", "../concepts/design.md#shards" and "docs/concepts/design" all find concepts/design.md. Only the whole
// path may omit ".md".
func findPages(name string) []string {
	name, _, _ = strings.Cut(name, "#")
	name = path.Clean("/" + name)             // This also drops a leading "../".
	all, _ := fs.Glob(docs.Pages(), "*/*.md") // the pattern is valid
	var found []string
	for _, page := range append([]string{"README.md"}, all...) {
		whole := "/docs/" + page
		if strings.Contains(whole+"/", name+"/") || whole == name+".md" {
			found = append(found, page)
		}
	}
	return found
}
