// Package access decides whom an HTTP server answers: its own user and root, or whoever has its token.
//
// All users of a machine reach its loopback. Linux tells which user holds the other end of such a connection, so a server needs no
// secret to keep the others out. Where the system does not tell, the server generates a token and prints it as part of its address.
package access

import (
	"crypto/subtle"
	"errors"
	"net"
	"net/http"
	"strings"
	"unicode"
)

// CleanToken returns the value of --token as requests carry it, or refuses it.
func CleanToken(given string) (string, error) {
	token := strings.TrimSpace(given) // A file ends in a newline, which no header can carry.
	if token == "" && given != "" || strings.ContainsFunc(token, unicode.IsControl) {
		return "", errors.New("--token is blank or has a control character, so no client could send it; give one line of text")
	}
	return token, nil
}

// HasToken reports whether a request carries the token, as a bearer token or as the password of basic authentication. The empty token
// matches no request.
func HasToken(r *http.Request, token string) bool {
	scheme, given, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		given = ""
	}
	if _, password, ok := r.BasicAuth(); ok {
		given = password
	}
	return isToken(strings.TrimSpace(given), token)
}

func isToken(given, token string) bool {
	return token != "" && subtle.ConstantTimeCompare([]byte(given), []byte(token)) == 1
}

// AskForToken makes a browser show its dialog for a response with the status 401, and returns what that response should say.
func AskForToken(w http.ResponseWriter) error {
	w.Header().Set("WWW-Authenticate", `Basic realm="metrix: the password is the token"`)
	return errors.New("the token is missing or wrong; send it as 'Authorization: Bearer TOKEN'")
}

// TokenInPath passes a request for /TOKEN/REST on as one for /REST with the token as a bearer, so that an address can carry a
// generated token. A cookie would not do, since browsers send it to all ports of a host.
func TokenInPath(token string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		first, rest, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
		if isToken(first, token) {
			r = r.Clone(r.Context())
			r.URL.Path = "/" + rest
			r.URL.RawPath = ""
			r.Header.Set("Authorization", "Bearer "+token)
		}
		next.ServeHTTP(w, r)
	})
}

// HostName is the name or the address in a Host header.
func HostName(header string) string {
	host, _, err := net.SplitHostPort(header)
	if err != nil {
		host = header
	}
	return strings.ToLower(strings.TrimSuffix(strings.Trim(host, "[]"), "."))
}

// HasFixedHost reports whether a request names the server as localhost or by an address. Another site could point any other name at
// this machine, and read the responses through the user's browser.
func HasFixedHost(r *http.Request) bool {
	host := HostName(r.Host)
	return host == "localhost" || net.ParseIP(host) != nil
}
