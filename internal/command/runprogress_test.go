package command

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
)

func TestALogHasProgressOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		view := printerTo(&log)
		run, packing := view.progress(), &counter{view: view, what: "images packed"}
		for second := range 600 {
			run.Update(&api.RunStatus{Members: []api.MemberStatus{{Progress: api.Progress{Doing: fmt.Sprint(second, " of 600 images embedded")}}}}, 20)
			packing.Count(second, 600)
			time.Sleep(time.Second)
		}
		require.Equal(t, 10, strings.Count(log.String(), "embedded"))
		require.Equal(t, 10, strings.Count(log.String(), "packed"))
	})
}
