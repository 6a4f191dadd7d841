package kube

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/metrixml/metrix/internal/message/usertext"
)

// literal escapes a text for a container's variable or argument, in which Kubernetes expands $(NAME) and turns $$ into $.
func literal(text string) string { return strings.ReplaceAll(text, "$", "$$") }

// checkUnicode refuses paths that pods are to open, but that a manifest or a question to a pod would change.
func checkUnicode(paths ...string) error {
	for _, path := range paths {
		if !utf8.ValidString(path) {
			return fmt.Errorf("the path %s is not UTF-8, so Kubernetes cannot pass it to a pod; rename it, or give a symbolic link to it", usertext.Line(path))
		}
	}
	return nil
}

// checkPaths applies checkUnicode to the command line's paths on volumes. Local paths are not checked, since their copies get other names.
func (s *Submission) checkPaths() error {
	var paths []string
	for _, v := range s.Volumes {
		paths = append(paths, v.Path)
	}
	for _, path := range append(s.Order.inputs(), s.Order.Out) {
		if s.Mounted(path) {
			paths = append(paths, path)
		}
	}
	return checkUnicode(paths...)
}
