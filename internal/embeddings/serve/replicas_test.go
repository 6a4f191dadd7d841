package serve

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv/browsertest"
)

func TestReplicasWithCopiesOfAnIndexHaveOneOverview(t *testing.T) {
	s := newShop(t)
	model := s.train()
	replica := func(colours ...string) string {
		s.stock(model, "same", 30, map[string][]string{"colour": colours})
		own := *s
		own.serve(s.dir, nil)
		var o overview
		require.Equal(t, http.StatusOK, own.call("GET", "/page/overview", &o))
		return o.Version
	}
	first := replica("red", "blue")
	require.Equal(t, first, replica("red", "blue"))
	require.NotEqual(t, first, replica("blue", "red"))
}

func TestReplicasThatDifferCauseNoLoopOfSearchesInABrowser(t *testing.T) {
	browser := browsertest.Find(t)
	s := newShop(t)
	s.stock(s.train(), "a", 3, nil)
	tab := s.open(browser)
	awaitCards(tab, 3)
	asked := tab.Eval(`(async () => {
		let asked = 0;
		const original = read;
		read = async () => ({...overview, version: String(Math.min(++asked, 100))});
		const originalFetch = fetch;
		fetch = async () => null;
		render();
		await new Promise(done => setTimeout(done));
		read = original;
		fetch = originalFetch;
		return asked;
	})()`)
	require.Less(t, asked, 4.0)
}
