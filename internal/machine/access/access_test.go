package access

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnAddressCanCarryTheToken(t *testing.T) {
	for path, want := range map[string]string{
		"/SECRET": "/", "/SECRET/": "/", "/SECRET/v1/search?top=5": "/v1/search?top=5",
		"/": "", "//": "", "/SECRETS/": "", "/SECRE/": "", "/images/SECRET": "",
	} {
		admitted := ""
		TokenInPath("SECRET", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if HasToken(r, "SECRET") {
				admitted = r.URL.RequestURI()
			}
		})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "http://localhost"+path, nil))
		require.Equal(t, want, admitted, path)
	}
	require.False(t, HasToken(httptest.NewRequest("GET", "/", nil), ""))
}
