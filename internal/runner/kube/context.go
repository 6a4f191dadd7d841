package kube

import (
	"context"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/message/usertext"
)

// kubectl reads its current context anew in every call, and the user may change that in another terminal. A command therefore reads it
// once, and passes it on in its context.Context.

type contextKey struct{}

// Pin returns a context in which kubectl stays with the cluster that is current now. In a pod, kubectl has no contexts, and needs no pin.
func Pin(ctx context.Context) context.Context {
	name, err := query(ctx, "", "config", "current-context")
	if err != nil {
		return ctx
	}
	return context.WithValue(ctx, contextKey{}, strings.TrimSpace(name))
}

type offlineKey struct{}

// offline returns a context in which kubectl counts as having no cluster.
func offline(ctx context.Context) context.Context { return context.WithValue(ctx, offlineKey{}, true) }

// pinned is the name of kubectl's context, or empty if none is pinned.
func pinned(ctx context.Context) string {
	name, _ := ctx.Value(contextKey{}).(string)
	return name
}

// sayCluster names the pinned context.
func (p *Pods) sayCluster(ctx context.Context) {
	if name := pinned(ctx); name != "" {
		p.Events.Fieldf("cluster", "%s", name)
	}
}

// kubectlHint returns a kubectl command line for the user to paste. It names the pinned context, so it works whichever context is current.
func kubectlHint(ctx context.Context, namespace string, args ...string) string {
	words := []string{"kubectl"}
	if name := pinned(ctx); name != "" {
		words = append(words, "--context", usertext.Quote(name))
	}
	return strings.Join(slices.Concat(words, []string{"-n", usertext.Quote(namespace)}, args), " ")
}
