package browsertest

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestClippingIsFoundInABrowser(t *testing.T) {
	site := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `<!doctype html><p>whole</p><p style="width:600px">too wide for a phone</p>
			<details><p style="width:20px;overflow:auto">scrolling</p></details>
			<p style="width:20px">overflowing</p><p style="height:5px;overflow:hidden">cut</p>`)
	})
	views := Find(t).Inspect(t, site, "missing()", "/")
	require.Len(t, views[0].Clipped, 3)
	require.Len(t, views[1].Clipped, 4)
	require.Len(t, views[0].Errors, 1)
}
