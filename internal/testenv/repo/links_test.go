package repo

import (
	"fmt"
	"go/ast"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

var (
	fencedCode   = regexp.MustCompile("(?ms)^```.*?^```")
	heading      = regexp.MustCompile(`(?m)^#+ (.*)$`)
	notInAnchors = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
	localLink    = regexp.MustCompile(`(?:\]\(|src=")([^)#:"]*)(?:#([^)]*))?[)"]`)
	namedPage    = regexp.MustCompile(`\b(docs/[a-z/-]+\.md)(?:#([a-z0-9-]+))?`)
)

// anchors lists the anchors that GitHub makes of a page's headings.
func anchors(page string) []string {
	var all []string
	seen := map[string]int{}
	for _, match := range heading.FindAllStringSubmatch(fencedCode.ReplaceAllString(page, ""), -1) {
		plain := strings.ReplaceAll(notInAnchors.ReplaceAllString(strings.ToLower(match[1]), ""), " ", "-")
		anchor := plain
		if seen[plain] > 0 {
			anchor = fmt.Sprint(plain, "-", seen[plain])
		}
		seen[plain]++
		all = append(all, anchor)
	}
	return all
}

func TestAnchorsAreThoseOfGitHub(t *testing.T) {
	page := "# The trunk's rate\n## `--dry-run`, again\n```sh\n# a comment\n```\n### The trunk's rate\n"
	assert.Equal(t, []string{"the-trunks-rate", "--dry-run-again", "the-trunks-rate-1"}, anchors(page))
}

// assertLeads checks a link to a file and, unless anchor is empty, to a heading in it.
func assertLeads(t *testing.T, pages map[string]string, from, target, anchor string) {
	t.Helper()
	if assert.True(t, exists(target), "%s links to %s, which is not there", from, target) && anchor != "" {
		assert.True(t, slices.Contains(anchors(pages[target]), anchor), "%s links to %s#%s, which is no heading", from, target, anchor)
	}
}

// linkTarget is the file of a match of localLink.
func linkTarget(page string, match []string) string {
	if match[1] == "" {
		return page
	}
	return path.Join(path.Dir(page), match[1])
}

func TestLinksLeadToFilesAndHeadings(t *testing.T) {
	pages := documents(t)
	for name, text := range pages {
		for _, match := range localLink.FindAllStringSubmatch(fencedCode.ReplaceAllString(text, ""), -1) {
			assertLeads(t, pages, name, linkTarget(name, match), match[2])
		}
	}
}

func TestProgramsNamePagesThatExist(t *testing.T) {
	pages := documents(t)
	kinds := strings.Fields(".go .py .ipynb .sh .yaml .yml .md .toml .html .js .c .h .txt")
	for name, text := range files(t, func(name string) bool {
		return slices.Contains(kinds, path.Ext(name)) && !strings.Contains(name, "testdata")
	}) {
		for _, match := range namedPage.FindAllStringSubmatch(text, -1) {
			assertLeads(t, pages, name, match[1], match[2])
		}
	}
}

// Users' recipes name the schema by its path, for their editors.
func TestTheSchemaStaysInPlace(t *testing.T) {
	assert.True(t, exists("docs/recipe.schema.json"))
}

func TestTheIndexListsEveryPage(t *testing.T) {
	const index = "docs/README.md"
	pages := documents(t)
	listed := []string{index}
	for _, match := range localLink.FindAllStringSubmatch(pages[index], -1) {
		listed = append(listed, linkTarget(index, match))
	}
	for name := range pages {
		assert.True(t, !strings.HasPrefix(name, "docs/") || slices.Contains(listed, name), "%s does not list %s", index, name)
	}
}

func TestTheSiteHasEveryPageAndTheTargetsOfItsLinks(t *testing.T) {
	const config = "zensical.toml"
	navigation := files(t, func(name string) bool { return name == config })[config]
	for name, text := range documents(t) {
		page, inManual := strings.CutPrefix(name, "docs/")
		if !inManual {
			continue
		}
		assert.True(t, strings.Contains(navigation, `"`+page+`"`), "%s does not list %s", config, page)
		for _, match := range localLink.FindAllStringSubmatch(fencedCode.ReplaceAllString(text, ""), -1) {
			assert.True(t, strings.HasPrefix(linkTarget(name, match), "docs/"), "%s links to %s, which is not on the site", name, match[1])
		}
	}
}

// A bare path leads nowhere without a clone. Help texts are raw strings, to which the help command adds the way to their pages.
func TestMessagesSayHowToReadTheirPages(t *testing.T) {
	for _, s := range sources(t) {
		if s.test {
			continue
		}
		for node := range ast.Preorder(s.tree) {
			literal, ok := node.(*ast.BasicLit)
			if !ok || !strings.HasPrefix(literal.Value, `"`) {
				continue
			}
			for _, page := range namedPage.FindAllString(literal.Value, -1) {
				assert.Contains(t, literal.Value, "metrix help "+page, s.path)
			}
		}
	}
}
