package split

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAValidationSplitMustGiveAScore(t *testing.T) {
	table := filepath.Join(t.TempDir(), "rows.csv")
	text := "path,label,split\n1,a,train\n2,a,train\n3,b,val\n4,c,val\n5,d,test\n6,d,test\n7,e,test\n"
	require.NoError(t, os.WriteFile(table, []byte(text), 0o666))
	var o Opener
	defer o.Close()
	r := asking("auto", 1)
	_, _, err := o.Open(t.Context(), Source{Data: table}, r)
	require.ErrorContains(t, err, "no image of the validation split")
}
