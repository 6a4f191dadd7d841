package kube

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/metrixml/metrix/internal/cli"
)

// longestError limits the bytes that are shown of an error from kubectl, which quotes whole objects.
const longestError = 1500

// kubectl runs kubectl in a namespace, with in as its standard input. It returns the standard output even if there is an error.
func kubectl(ctx context.Context, namespace, in string, args ...string) (string, error) {
	return call(ctx, nil, namespace, in, args...)
}

// call does the work of kubectl and query. limit is nil, or the timer that ends ctx; see command.
func call(ctx context.Context, limit *time.Timer, namespace, in string, args ...string) (string, error) {
	var out strings.Builder
	cmd, explain := command(ctx, limit, namespace, args...)
	cmd.Stdin, cmd.Stdout = strings.NewReader(in), &out
	err := explain(cmd.Run())
	return out.String(), err
}

// queryTimeout limits a question to the API server. kubectl's own --request-timeout makes it forget the credentials of a pod.
const queryTimeout = 30 * time.Second

var errNoAnswer = errors.New("the cluster has not answered in time")

// query is kubectl for a command that should answer at once.
func query(ctx context.Context, namespace string, args ...string) (string, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := time.AfterFunc(queryTimeout, func() { cancel(errNoAnswer) })
	defer limit.Stop()
	return call(ctx, limit, namespace, "", args...)
}

// command prepares kubectl for a namespace of the cluster that ctx is pinned to (see Pin). The caller passes the result
// of running cmd to explain, which turns an error into one for people. limit, if not nil, is the timer that ends ctx. It is
// extended while the user signs in.
func command(ctx context.Context, limit *time.Timer, namespace string, args ...string) (cmd *exec.Cmd, explain func(error) error) {
	place := []string{"--namespace", namespace}
	if name := pinned(ctx); name != "" {
		place = append(place, "--context="+name)
	}
	errorOutput := newStderr(ctx, limit)
	cmd = exec.CommandContext(ctx, "kubectl", append(place, args...)...)
	cmd.Stderr = errorOutput
	cmd.WaitDelay = 5 * time.Second
	return cmd, func(err error) error {
		signedIn := err == nil && args[0] != "config" // kubectl config needs no credentials
		text := errorOutput.end(signedIn)
		// The timeout also ends ctx, so it is tested before any other end of ctx.
		switch {
		case err == nil:
			return nil
		case errors.Is(err, exec.ErrNotFound):
			return cli.Usage(errors.New("--wait needs kubectl; install it, or leave out --wait and take what is printed to where it is"))
		case errors.Is(context.Cause(ctx), errNoAnswer):
			return errors.New(strings.TrimSuffix(fmt.Sprintf("kubectl %s: %v: %v", args[0], errNoAnswer, refusal(text)), ": "))
		case ctx.Err() != nil:
			return fmt.Errorf("kubectl %s: %w", args[0], ctx.Err())
		case text != "":
			return refusal(text)
		}
		return err
	}
}

// Configured reports whether there is a kubectl that knows a cluster.
func Configured(ctx context.Context) bool {
	// An offline context stands for a command that must not ask the cluster.
	if ctx.Value(offlineKey{}) != nil {
		return false
	}
	if pinned(ctx) != "" {
		return true
	}
	_, err := kubectl(ctx, "", "", "config", "current-context")
	// In a pod, kubectl has no context, and uses the pod's own credentials.
	return err == nil || errors.As(err, new(refusal)) && os.Getenv("KUBERNETES_SERVICE_HOST") != ""
}

// FindImage sets the pods' container image, unless the user has given one. It takes the image that the Helm chart has recorded in
// a ConfigMap, or else the one that was built with this program.
func (p *Pods) FindImage(ctx context.Context) {
	key, name := "image", "metrix-worker"
	if p.GPUs > 0 {
		key, name = "gpuImage", "metrix-worker-gpu"
	}
	if p.Image == "" && Configured(ctx) {
		p.Image, _ = query(ctx, p.Namespace, "get", "configmap", "metrix-workers", "-o", "jsonpath={.data."+key+"}")
	}
	p.Image = cmp.Or(p.Image, cli.Image(name))
	if p.Image == "" {
		p.Image = name + ":dev"
		p.Events.Noticef("no image for workers is known, so they get %s, which nodes cannot pull; --image names another", p.Image)
	}
}

// refusal is the error of a failed kubectl call. It holds the call's whole standard error.
type refusal string

// Error returns the text. Of a text that is too long, it keeps the beginning and, at twice that length, the end.
func (r refusal) Error() string {
	if len(r) <= longestError {
		return string(r)
	}
	return strings.ToValidUTF8(string(r[:longestError/3]+" ... "+r[len(r)-2*longestError/3:]), "")
}
