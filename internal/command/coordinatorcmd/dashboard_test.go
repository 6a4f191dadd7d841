package coordinatorcmd

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/machine/access"
)

func emptyPage(http.ResponseWriter, *http.Request) {}

// No socket has the addresses of these requests, so the system identifies none of their callers.
func TestStrangersNeedTheTokenForTheDashboard(t *testing.T) {
	const remote, loopback = "192.0.2.1:1", "127.0.0.1:1"
	for _, c := range []struct {
		dashboard
		from, url, password string
		want                int
	}{
		{dashboard{}, remote, "http://localhost/", "", http.StatusForbidden},
		{dashboard{}, loopback, "http://localhost/", "", http.StatusForbidden},
		{dashboard{inPod: true}, remote, "http://localhost/", "", http.StatusForbidden},
		{dashboard{inPod: true}, loopback, "http://localhost/", "", http.StatusOK},
		{dashboard{inPod: true, token: "T"}, loopback, "http://localhost/", "", http.StatusOK},
		{dashboard{inPod: true}, loopback, "http://rebound.example/", "", http.StatusForbidden},
		{dashboard{token: "T"}, remote, "http://c0.example/", "wrong", http.StatusUnauthorized},
		{dashboard{token: "T"}, remote, "http://c0.example/", "T", http.StatusOK},
		{dashboard{token: "T", generated: true}, loopback, dashboard{token: "T"}.url("[::]:9090"), "", http.StatusOK},
	} {
		ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 2})
		r := httptest.NewRequestWithContext(ctx, "GET", c.url, nil)
		r.RemoteAddr = c.from
		r.SetBasicAuth("", c.password)
		w := httptest.NewRecorder()
		c.guard(http.HandlerFunc(emptyPage)).ServeHTTP(w, r)
		require.Equal(t, c.want, w.Code, "%+v", c)
	}
}

func TestTheUserOpensTheDashboard(t *testing.T) {
	d, err := newDashboard("127.0.0.1:0", "")
	require.NoError(t, err)
	require.Equal(t, !access.IdentifiesCallers(), d.generated)
	web := httptest.NewServer(d.guard(http.HandlerFunc(emptyPage)))
	defer web.Close()
	response, err := web.Client().Get(web.URL + "/" + d.token)
	require.NoError(t, err)
	require.NoError(t, response.Body.Close())
	require.Equal(t, http.StatusOK, response.StatusCode)
}
