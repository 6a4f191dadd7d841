package serve

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/machine/access"
)

// This file decides which requests the server answers. Three settings of the Config matter:
//
//   - Token and Public say who may call. With neither, only the server's own user and root may.
//   - Hosts (--allow-host) lists the names by which the server may be addressed, besides localhost and IP addresses.
//   - Origins (--allow-origin) lists the other sites whose pages may call the server from a browser.

// normalize converts the user's token, prefix, hosts and origins to the form in which requests have them, or refuses them.
func (c *Config) normalize() (err error) {
	c.Token, err = access.CleanToken(c.Token)
	if err != nil {
		return err
	}
	if c.Public && c.Token != "" {
		return errors.New("--public answers everybody, and --token only those who send it; leave out one of them")
	}
	// The prefix gets a slash at its start and none at its end, so "search/" becomes "/search", and "/" becomes "".
	prefix := strings.TrimSuffix("/"+strings.Trim(c.PathPrefix, "/"), "/")
	isClean := prefix == "" || path.Clean(prefix) == prefix
	if !isClean || strings.ContainsAny(prefix, "?#%") {
		return fmt.Errorf("--path-prefix %q must be a plain path, such as /search", c.PathPrefix)
	}
	c.PathPrefix = prefix
	c.Hosts, c.Origins = slices.Clone(c.Hosts), slices.Clone(c.Origins) // The caller's slices must not change.
	for i, host := range c.Hosts {
		c.Hosts[i] = access.HostName(strings.TrimSpace(host)) // in lower case, and without a port, brackets or a final dot
		if c.Hosts[i] == "" || strings.ContainsAny(host, "/*") {
			return fmt.Errorf("--allow-host %q must be the name of one host, such as search.example.com", host)
		}
	}
	for i := 0; i < len(c.Origins) && err == nil; i++ {
		c.Origins[i], err = parseOrigin(strings.TrimSpace(c.Origins[i]))
	}
	return err
}

// parseOrigin returns an origin as browsers write it: "HTTPS://Shop.example.com:443/" becomes "https://shop.example.com".
func parseOrigin(text string) (string, error) {
	if text == "*" {
		return text, nil
	}
	u, err := url.Parse(strings.ToLower(strings.TrimSuffix(text, "/")))
	// The last condition refuses all that a URL may have besides its scheme and host, such as a path, a query or a user.
	if err != nil || u.Host == "" || strings.Contains(u.Host, "*") || u.String() != u.Scheme+"://"+u.Host {
		return "", fmt.Errorf("--allow-origin %q must be a scheme and a host, such as https://shop.example.com, or * for all", text)
	}
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	return strings.TrimSuffix(u.String(), defaultPort), nil
}

// guard answers probes and preflights, which carry no token, and lets other requests through if they may be answered. A probe is a
// health check, such as GET /healthz. A preflight is the request with which a browser asks whether a page may call this server (CORS).
func (s *Server) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// The order matters. Probes pass whatever their Host is. The Host is checked before anything else is answered. A preflight
		// comes before the token, which browsers do not send with it. Without a token, only a public server answers other users.
		switch {
		case isProbe(r):
			s.probe(w, r) // answers the health check
		case !s.answersTo(r):
			refuse(w, http.StatusForbidden, fmt.Errorf("this server does not answer to the host %.100q; start it with --allow-host", access.HostName(r.Host)))
		case r.Method == http.MethodOptions && r.Header.Get("Access-Control-Request-Method") != "":
			s.preflight(w, r)
		case s.config.Token != "" && !access.HasToken(r, s.config.Token):
			// AskForToken sets the header that makes a browser ask for the token, and returns the error to send.
			refuse(w, http.StatusUnauthorized, access.AskForToken(w))
		// CallerOf finds who holds the other end of the connection. Owner is this process's user, or root.
		case s.config.Token == "" && !s.config.Public && access.CallerOf(r) != access.Owner:
			refuse(w, http.StatusForbidden, errors.New("this server answers only the user who has started it; for other users and their proxies, start it with --token"))
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// answersTo reports whether the request's Host is accepted. It refuses names that another site may have pointed at this machine
// (DNS rebinding). A token or a TLS certificate stops such a site too, and a public server has nothing to hide from it. In these
// cases all names are accepted, unless the user has listed some.
func (s *Server) answersTo(r *http.Request) bool {
	// A fixed host is localhost or an IP address, which no other site can point elsewhere.
	if access.HasFixedHost(r) || slices.Contains(s.config.Hosts, access.HostName(r.Host)) {
		return true
	}
	return len(s.config.Hosts) == 0 && (s.config.Token != "" || s.config.Public || r.TLS != nil)
}

// allowsOrigin reports whether pages of an origin may call the server. origin is the header Origin, which is empty if a request lacks it.
func (s *Server) allowsOrigin(origin string) bool {
	return origin != "" && (slices.Contains(s.config.Origins, origin) || slices.Contains(s.config.Origins, "*"))
}

// shareWithOrigins lets the pages of the allowed origins read responses (CORS), including refusals. Browsers hide the responses
// from all other pages. The handler must lie outside guard, so that guard's refusals and preflights get the header too.
func (s *Server) shareWithOrigins(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if len(s.config.Origins) > 0 {
			w.Header().Add("Vary", "Origin") // A cache must not give one origin's response to another.
		}
		if origin := r.Header.Get("Origin"); s.allowsOrigin(origin) {
			w.Header().Set("Access-Control-Allow-Origin", origin)
		}
		next.ServeHTTP(w, r)
	})
}

// preflight allows the calls of a page from an allowed origin, with whatever headers it asks for, and refuses other origins.
func (s *Server) preflight(w http.ResponseWriter, r *http.Request) {
	origin := r.Header.Get("Origin")
	if !s.allowsOrigin(origin) {
		refuse(w, http.StatusForbidden, fmt.Errorf("pages of the origin %.100q may not call this server; start it with --allow-origin", origin))
		return
	}
	w.Header().Set("Access-Control-Allow-Methods", "GET, POST")
	w.Header().Set("Access-Control-Allow-Headers", r.Header.Get("Access-Control-Request-Headers"))
	w.Header().Set("Access-Control-Max-Age", "600") // The browser may keep this answer for 600 seconds.
	w.WriteHeader(http.StatusNoContent)
}
