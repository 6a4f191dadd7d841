package repo

import (
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// searches are the functions of packages strings and bytes that look for their second argument in their first.
var searches = []string{"Contains", "HasPrefix", "HasSuffix", "Cut", "CutPrefix", "CutSuffix", "Index", "Replace", "ReplaceAll", "TrimPrefix", "TrimSuffix"}

// mayMatchWords reports whether a file may look at messages: it is no part of the product, or reads those of earlier releases or of
// another program.
func mayMatchWords(s source) bool {
	return s.test || below(s.path, "bench", "examples", "internal/standin", "internal/testenv", "internal/message/storedtext") || slices.Contains([]string{
		"internal/runner/kube/refusals.go",        // kubectl
		"internal/storage/bucket/error.go",        // the SDK of S3
		"internal/engine/xla/failure.go",          // XLA
		"internal/message/errprefix/errprefix.go", // It finds a wrapped error in the text of its wrapper, and knows no words.
	}, s.path)
}

// eachSearch visits the calls of searches in the files that may not look at messages.
func eachSearch(t *testing.T, visit func(at token.Position, text, sought ast.Expr)) {
	for _, s := range sources(t) {
		if mayMatchWords(s) {
			continue
		}
		calls(s, func(call *ast.CallExpr, qualifier, name string) {
			if (qualifier == "strings" || qualifier == "bytes") && slices.Contains(searches, name) {
				visit(s.set.Position(call.Pos()), call.Args[0], call.Args[1])
			}
		})
	}
}

// stringLiterals returns the values of the string literals below a node.
func stringLiterals(node ast.Node) (values []string) {
	ast.Inspect(node, func(n ast.Node) bool {
		if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			value, _ := strconv.Unquote(literal.Value) // The parser has accepted it.
			values = append(values, value)
		}
		return true
	})
	return values
}

// isErrorText reports whether an expression is a call of a method Error.
func isErrorText(e ast.Expr) bool {
	call, ok := e.(*ast.CallExpr)
	if !ok {
		return false
	}
	method, ok := call.Fun.(*ast.SelectorExpr)
	return ok && method.Sel.Name == "Error" && len(call.Args) == 0
}

// quotesError reports whether any part of an expression is a call of a method Error.
func quotesError(e ast.Expr) (found bool) {
	ast.Inspect(e, func(n ast.Node) bool {
		if part, ok := n.(ast.Expr); ok && isErrorText(part) {
			found = true
		}
		return !found
	})
	return found
}

// ownPrefix matches the prefixes that package errprefix writes.
var ownPrefix = regexp.MustCompile(`^(metrix|model|dataset|xla): `)

func TestErrorsGetAndLoseTheirPrefixesByType(t *testing.T) {
	eachSearch(t, func(at token.Position, text, sought ast.Expr) {
		assert.False(t, isErrorText(text) && slices.ContainsFunc(stringLiterals(sought), ownPrefix.MatchString), "%s: use package errprefix", at)
	})
	for _, s := range sources(t) {
		if s.test || !below(s.path, "metrix", "model", "dataset", "internal/engine/xla") {
			continue
		}
		calls(s, func(call *ast.CallExpr, qualifier, name string) {
			if qualifier == "fmt" && name == "Errorf" || qualifier == "errors" && name == "New" {
				assert.False(t, slices.ContainsFunc(stringLiterals(call.Args[0]), ownPrefix.MatchString), "%s: use package errprefix", s.set.Position(call.Pos()))
			}
		})
	}
}

func TestNoPatternIsMadeOfAnError(t *testing.T) {
	for _, s := range sources(t) {
		calls(s, func(call *ast.CallExpr, qualifier, _ string) {
			if qualifier == "regexp" && !mayMatchWords(s) {
				assert.False(t, quotesError(call), "%s: log the error with an event.Code", s.set.Position(call.Pos()))
			}
		})
	}
}

var hasWords = regexp.MustCompile(`[A-Za-z]{2,} [a-z]{2,}|^(Note|Warning): `)

func TestNoCodeSearchesForTheProgramsOwnWords(t *testing.T) {
	var all strings.Builder
	for _, s := range sources(t) {
		if !mayMatchWords(s) {
			all.WriteString(strings.Join(stringLiterals(s.tree), "\n") + "\n")
		}
	}
	eachSearch(t, func(at token.Position, text, sought ast.Expr) {
		assert.False(t, quotesError(sought), "%s: compare errors with errors.Is, or give them an event.Code", at)
		for _, words := range stringLiterals(sought) {
			isOwn := hasWords.MatchString(words) && strings.Count(all.String(), words) > 1 // One occurrence is the search itself.
			assert.False(t, isOwn, "%s: the program writes %q itself; give that message an event.Code or a type", at, words)
			assert.False(t, isErrorText(text) && hasWords.MatchString(words), "%s: an error is known by its type or its event.Code", at)
		}
	})
}

func TestTheKindOfAnEventIsNotInItsText(t *testing.T) {
	marked := regexp.MustCompile(`^\s*(Note|Warning): `)
	senders := []string{"Info", "Infof", "Notice", "Noticef", "Note", "Advice", "Warn", "Warnf", "inform"}
	for _, s := range sources(t) {
		ast.Inspect(s.tree, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok || s.test {
				return true
			}
			name, _ := call.Fun.(*ast.Ident)
			if method, ok := call.Fun.(*ast.SelectorExpr); ok {
				name = method.Sel
			}
			if name != nil && slices.Contains(senders, name.Name) {
				assert.False(t, slices.ContainsFunc(stringLiterals(call), marked.MatchString), "%s: use event.Notice or event.Warn", s.set.Position(call.Pos()))
			}
			return true
		})
	}
}
