package cli

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
)

func TestSecondValueOfAnInputWinsWithAWarning(t *testing.T) {
	for args, want := range map[string]string{
		"--data b":                 "",
		"--data b --data b":        "",
		"--data b --out x --out y": "",
		"--data a --data=b":        "--data takes one value, so a is ignored and b is used. To use both, combine them: metrix data pack a b PACK",
	} {
		root, train := &cobra.Command{Use: "metrix"}, &cobra.Command{Use: "train", Run: func(*cobra.Command, []string) {}}
		data := train.Flags().String("data", "", "")
		train.Flags().String("out", "", "")
		root.AddCommand(train)
		var warnings strings.Builder
		root.SetErr(&warnings)
		root.SetArgs(strings.Fields("train " + args))
		Prepare(root)
		require.NoError(t, root.Execute())
		require.Equal(t, "b", *data)
		require.Contains(t, warnings.String(), want)
		require.Equal(t, want == "", warnings.Len() == 0, args)
	}
}
