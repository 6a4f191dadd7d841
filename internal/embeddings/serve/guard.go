package serve

import (
	"crypto/subtle"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
)

// guard lets only requests through that have the token, as a bearer or as the password of a browser's dialog.
// Without a token, it refuses names that another site may have pointed at this machine; if the server has a certificate,
// browsers do so.
func (s *Server) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		scheme, given, _ := strings.Cut(r.Header.Get("Authorization"), " ")
		if !strings.EqualFold(scheme, "Bearer") {
			given = ""
		}
		if _, password, ok := r.BasicAuth(); ok {
			given = password
		}
		host, _, err := net.SplitHostPort(r.Host)
		if err != nil {
			host = r.Host
		}
		switch {
		case s.token != "" && subtle.ConstantTimeCompare([]byte(given), []byte(s.token)) != 1:
			w.Header().Set("WWW-Authenticate", `Basic realm="metrix: the password is the token"`)
			refuse(w, http.StatusUnauthorized, errors.New("the token is missing or wrong; send it as 'Authorization: Bearer TOKEN'"))
		case s.token == "" && r.TLS == nil && host != "localhost" && net.ParseIP(strings.Trim(host, "[]")) == nil:
			refuse(w, http.StatusForbidden, fmt.Errorf("without a token, this server answers only to localhost and addresses, not to %q", host))
		default:
			next.ServeHTTP(w, r)
		}
	})
}
