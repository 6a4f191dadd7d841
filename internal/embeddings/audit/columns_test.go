package audit

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCleanTableKeepsTheRowsAndColumnsOfTheDataset(t *testing.T) {
	const audited = `path,label,split,was,looks_like,score
/a.jpg,' =a,train,,,
/b.jpg,,train,b,c,0.5
`
	const dataset = `path,label,split,camera,score
/b.jpg,b,train,left,41
/b.jpg,b,train,left,42
/unlabelled.jpg,,test,right,
/corrupt.jpg,b,train,left,1
/a.jpg,' =a,train,right,' =1
`
	table, err := WithColumns([]byte(audited), []byte(dataset))
	require.NoError(t, err)
	require.Equal(t, `path,label,split,was,looks_like,score,camera,score_1
/b.jpg,,train,b,c,0.5,left,41
/b.jpg,,train,b,c,0.5,left,42
/unlabelled.jpg,,test,,,,right,
/a.jpg,' =a,train,,,,right,' =1
`, string(table))
}
