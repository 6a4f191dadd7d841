package coordinatorcmd

import (
	"crypto/rand"
	"net"
	"net/http"
	"os"

	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/machine/access"
)

// dashboard says where the page of --http is, and who may see it. Access is limited because the page shows sample images,
// paths and labels.
type dashboard struct {
	address   string // empty if no page is served
	token     string // lets anybody who sends it see the page; may be empty
	generated bool   // the token was generated, and is part of the page's address
	inPod     bool
}

// newDashboard returns the dashboard's settings. It generates a token if the user could not open the page without one.
func newDashboard(address, token string) (d dashboard, err error) {
	d = dashboard{address: address, inPod: rendezvous.InKubernetes(os.Getenv)}
	d.token, err = access.CleanToken(token)
	if address != "" && d.token == "" && !d.inPod && !access.IdentifiesCallers() {
		d.token = rand.Text()
		d.generated = true
	}
	return d, err
}

// url is the address of the page with its token, for a server that listens on host:port.
func (d dashboard) url(listening string) string {
	host, port, _ := net.SplitHostPort(listening) // A listener's address is always valid.
	if net.ParseIP(host).IsUnspecified() {
		host = "localhost"
	}
	return "http://" + net.JoinHostPort(host, port) + "/" + d.token + "/"
}

// guard lets only those requests reach the page that may see it.
func (d dashboard) guard(page http.Handler) http.Handler {
	guarded := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case access.HasToken(r, d.token) || d.isOwner(r):
			page.ServeHTTP(w, r)
		case d.token != "":
			http.Error(w, access.AskForToken(w).Error(), http.StatusUnauthorized)
		default:
			http.Error(w, "The dashboard answers only the coordinator's user, at localhost. For others, start the coordinator with --token.", http.StatusForbidden)
		}
	})
	if d.generated {
		return access.TokenInPath(d.token, guarded)
	}
	return guarded
}

// isOwner reports whether a request needs no token. kubectl port-forward arrives on a pod's own loopback from the node's root user.
// A sandbox or a user namespace cannot identify that user, so an unidentified caller counts as the owner in a pod.
func (d dashboard) isOwner(r *http.Request) bool {
	caller := access.CallerOf(r)
	return access.HasFixedHost(r) && (caller == access.Owner || caller == access.Unidentified && d.inPod)
}
