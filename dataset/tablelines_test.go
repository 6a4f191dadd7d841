package dataset

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestALongLineIsRefusedBeforeItIsRead(t *testing.T) {
	const head = "path,label,notes\na.jpg,a,\n"
	for name, line := range map[string]string{
		"path": strings.Repeat("x", 8<<20), "commas": strings.Repeat(",", 8<<20), "open quote": `"` + strings.Repeat("b.jpg,b,\n", 1<<20),
	} {
		text := strings.NewReader(head + line)
		_, _, err := Reading{}.parseTable(text, "t.csv", &tableNumbers{})
		require.ErrorContains(t, err, "the line after line 2 is longer than the limit of 512 KiB", name)
		require.Greater(t, text.Len(), 6<<20, name)
	}
	_, _, err := Reading{}.parseTable(strings.NewReader(head+"b.jpg,"+strings.Repeat("b", maxTableCell+1)+",\n"), "t.csv", &tableNumbers{})
	require.ErrorContains(t, err, "t.csv:3: the path has 5 bytes and the label 4097")

	longest := func(path string) string { return path + ",b," + strings.Repeat("n", maxTableLine-len(path)-4) + "\n" }
	items, _, err := Reading{}.parseTable(strings.NewReader(head+longest("b.jpg")+longest("c.jpg")+"d.jpg,d,"), "t.csv", &tableNumbers{})
	require.NoError(t, err)
	require.Len(t, items, 4)
}
