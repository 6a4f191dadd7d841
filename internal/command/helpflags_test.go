package command

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/command/coordinatorcmd"
)

func TestHelpListsEveryFlagOnceAndLongListsInGroups(t *testing.T) {
	const longList = 8
	for _, cmd := range append(withSubcommands(NewMetrix()), NewWorker(), coordinatorcmd.New()) {
		help := helpOf(t, cmd)
		visible := 0
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				visible++
				assert.Len(t, regexp.MustCompile(`(?m)^  (-\w, |    )--`+f.Name+`( \S+)?  `).FindAllString(help, -1), 1, "%s --%s", cmd.CommandPath(), f.Name)
			}
		})
		assert.False(t, visible > longList && strings.Contains(help, "\nFlags:\n"), "%s needs an entry in flagGroups", cmd.CommandPath())
	}
	help, _, _, err := execute(NewMetrix(), "train", "--help")
	require.NoError(t, err)
	require.Contains(t, help, "\n\nCommon flags:\n      --data ")
}

// A group may be shared with a command that has more flags, but a name that none of them has is a mistake.
func TestFlagGroupsNameFlagsThatExist(t *testing.T) {
	found := map[string]bool{}
	for path, groups := range flagGroups() {
		cmd, rest, err := NewMetrix().Find(strings.Fields(path))
		require.NoError(t, err)
		require.Empty(t, rest, path)
		for _, g := range groups {
			for name := range strings.FieldsSeq(g.Flags) {
				key := name + " in " + g.Flags
				found[key] = found[key] || cmd.Flags().Lookup(name) != nil
			}
		}
	}
	for key, exists := range found {
		assert.True(t, exists, key)
	}
}
