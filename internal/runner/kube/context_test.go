package kube

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/event"
)

// A repeated command returns to the cluster in which it has left something, and only then.
func TestACommandStaysWithItsCluster(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	scripted(t, `case "$*" in
"config current-context") echo "$CURRENT" ;;
"--context=my first get job/demo "*) eval "$FIRST" ;;
*) exit 1 ;;
esac`)
	var notes string
	submission := func(out string) *Submission {
		s := &Submission{Wait: true, Order: Order{Out: out}, Jobs: []*Job{{Name: "demo"}}}
		s.Namespace = "team"
		s.Events = func(e event.Event) { notes += e.Line() + "\n" }
		return s
	}
	t.Setenv("CURRENT", "my first")
	first := submission("runs")
	ctx, err := first.Begin(t.Context())
	require.NoError(t, err)
	require.Equal(t, "cluster     my first\n", notes)
	first.saveBookmark(ctx)

	t.Setenv("CURRENT", "second")
	for _, test := range []struct{ out, first, want string }{
		{"runs", "echo job.batch/demo", "my first"},
		{"runs", "true", "second"},
		{"other", "echo job.batch/demo", "second"},
	} {
		t.Setenv("FIRST", test.first)
		ctx, err := submission(test.out).Begin(t.Context())
		require.NoError(t, err)
		require.Equal(t, test.want, pinned(ctx))
	}
	require.Contains(t, notes, "kubectl --context 'my first' -n team delete job/demo --ignore-not-found\n")

	t.Setenv("FIRST", "exit 1")
	_, err = submission("runs").Begin(t.Context())
	require.ErrorContains(t, err, "or delete "+first.bookmarkFile())
	require.NoError(t, first.Release(ctx))
	left, err := os.ReadDir(filepath.Dir(first.bookmarkFile()))
	require.NoError(t, err)
	require.Empty(t, left)
}

func FuzzBookmarks(f *testing.F) {
	f.Add([]byte(`{"Context": "c", "Namespace": "n", "Objects": ["job/a"]}`))
	f.Add([]byte(`{"Context": "c", "Namespace": "n", "Objects": ["--all"]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		b, err := parseBookmark(text)
		if err == nil {
			require.NotEmpty(t, b.Objects)
			require.NotContains(t, b.Objects, "--all")
		}
	})
}
