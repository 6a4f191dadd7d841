package job

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
)

func TestOnlyANewRunIsRefusedWithoutItsImages(t *testing.T) {
	for _, lost := range []string{"train", "test"} {
		q := request(t, "data.validation=0", "batch.classes=4")
		table := "path,label,split\n"
		for i := range 80 {
			class, part := 'b'+i/8, []string{"train", "test"}[i/40]
			folder := map[bool]string{false: "photos", true: "elsewhere"}[part == lost]
			table += fmt.Sprintf("%s/%c/x%dx.jpg,%c,%s\n", folder, class, i%8, class, part)
		}
		q.Data = "t.csv"
		require.NoError(t, os.WriteFile(q.Data, []byte(table), 0o644))
		_, err := Prepare(t.Context(), q)
		require.ErrorContains(t, err, "none of 4 could be opened")
		require.Equal(t, cli.ExitUsage, cli.ExitCode(err))
		q.Purpose = DryRun
		require.Contains(t, fmt.Sprint(prepared(t, q).Needs.Advice), "none of 4 could be opened")
		q.Purpose = Work
		prepared(t, q)
	}
}
