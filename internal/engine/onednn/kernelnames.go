package onednn

import (
	"fmt"
	"regexp"
	"strings"
)

// kernelEntry matches an entry of the table in shim/kernels.c.
var kernelEntry = regexp.MustCompile(`(?:BOTH|ANY)\((\w+)\),`)

// kernelGroups returns the names of the kernels in the shim's source. Every shim has the first group. Each of the others is compiled
// only for some instruction sets.
func kernelGroups() (groups [][]string) {
	text, _ := source.ReadFile("shim/kernels.c") // it is embedded
	_, table, _ := strings.Cut(string(text), "entry entries[] = {")
	for group := range strings.SplitSeq(table, "#ifdef") {
		var names []string
		for _, match := range kernelEntry.FindAllStringSubmatch(group, -1) {
			names = append(names, match[1])
		}
		groups = append(groups, names)
	}
	return groups
}

// checkKernels refuses the shim of an earlier release that has the same ABI, but lacks some of this program's kernels.
func (l *library) checkKernels() error {
	for i, names := range kernelGroups() {
		if i > 0 && l.find(names[0], 0) == 0 {
			continue
		}
		for _, name := range names {
			if l.find(name, 0) == 0 {
				return fmt.Errorf("onednn: %s is of an earlier release, and lacks the kernel %s: install this release", l.path, name)
			}
		}
	}
	return nil
}
