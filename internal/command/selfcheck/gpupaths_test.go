package selfcheck

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// A script in the place of metrix has the hash of what it was asked for, and logs what the variable SAY has.
func TestTheChecksOfCopiesAndRecomputingReadTheLog(t *testing.T) {
	c := &checker{dir: t.TempDir(), hashes: map[int64]string{}}
	c.Program, c.Engine.Name = filepath.Join(c.dir, "metrix"), "xla"
	t.Setenv("METRIX_XLA_PLUGIN", c.dir)
	require.NoError(t, os.WriteFile(c.Program, fmt.Appendf(nil, `#!/bin/sh
[ "$1" = train ] || exit 0
mkdir -p "$6/%[1]s" && cd "$6"
echo "$SAY" >%[1]s/worker-0.log
case "$METRIX_XLA_RECOMPUTE $*" in $DIFFERS) hash=other ;; *) hash=usual ;; esac
echo "{\"parameter_hash\": \"$hash\"}" >%[2]s
`, rundir.Logs("."), rundir.ResultFile(".")), 0o700))
	requireErrors := func(say, differs, ofCopies, ofRecompute string) {
		t.Setenv("SAY", say)
		t.Setenv("DIFFERS", differs)
		_, err := c.copies(t.Context())
		require.Regexp(t, ofCopies, fmt.Sprint(err))
		_, err = c.recompute(t.Context())
		require.Regexp(t, ofRecompute, fmt.Sprint(err))
	}
	requireErrors("", "", "<nil>", "<nil>")
	requireErrors("", "*level=input*--devices=2", "other instead of usual", "<nil>")
	requireErrors("", "1*gradient_cache=on", "<nil>", "other instead of usual")
	requireErrors(`2027/01/04 19:11:56 WARN it has arrived wrong event=wrong_peer_copy`, "", "^it has arrived wrong$", "<nil>")
	requireErrors(event.Event{Code: event.KeepsActivations, Text: "all fits"}.Tagged(), "", "<nil>", "has not recomputed")
}
