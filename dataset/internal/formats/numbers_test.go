package formats

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset/internal/earlier"
)

func TestNumbersOfJSONHaveTheTextOfThoseInParquet(t *testing.T) {
	const object = `{"small": 1e-05, "list": [1.0, 2.5E3], "id": 9007199254740993, "flag": true, "code": "1e5"}`
	o, err := parseObject([]byte(object), earlier.Rules{})
	require.NoError(t, err)
	require.Equal(t, map[string]string{"small": "0.00001", "list": "[1, 2500]", "id": "9007199254740993", "flag": "true", "code": "1e5"}, o.cells)

	o, err = parseObject([]byte(object), earlier.Of(7, false))
	require.NoError(t, err)
	require.Equal(t, "1e-05", o.cells["small"])
}
