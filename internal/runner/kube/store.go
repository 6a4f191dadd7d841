package kube

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/metrixml/metrix/internal/storage/bucket"
)

// SmallStore begins the URLs in the bucket of deploy/k8s/s3.
const SmallStore = "s3://" + bucket.ClusterBucket + "/"

// InSmallStore reports whether a URL is in the bucket of deploy/k8s/s3, the small object store of a cluster.
func InSmallStore(url string) bool { return strings.HasPrefix(url+"/", SmallStore) }

// usesSmallStore reports whether a run has its data, its initial model or its output in the small store.
func (r Planned) usesSmallStore() bool {
	return slices.ContainsFunc([]string{r.Data, r.Pretrained, r.Out}, InSmallStore)
}

// useSmallStore gives the pods the small store, if they need it, and decides whether they also get its key (SmallKey).
//
// The user keeps the pods' settings for object stores in the Secret named storage. These are usually for another store, so the small store's
// key replaces them. They stay if the Secret or this machine names an endpoint. They also stay if the Secret has an access key, since
// the small store then starts with that key.
func (j *Job) useSmallStore(ctx context.Context, needed bool) {
	j.Small = needed
	j.SmallKey = needed && !bucket.HasEndpoint(ctx)
	if j.SmallKey && Configured(ctx) { // kubectl knows a cluster
		usersSettings, _ := query(ctx, j.Namespace, "get", "secret", "storage", "-o", "jsonpath={.data.AWS_ENDPOINT_URL}{.data.AWS_ACCESS_KEY_ID}") // the Secret may not exist
		j.SmallKey = usersSettings == ""
	}
}

// checkOneStore refuses a Job that needs both the small store and another, since a pod has one endpoint. It allows this if the user
// or the Secret storage names an endpoint, since that one store may have a bucket metrix among others.
func (j *Job) checkOneStore(ctx context.Context) error {
	for _, url := range []string{j.Data, j.Pretrained, j.Out} {
		needsSecondStore := j.Small && strings.HasPrefix(url, "s3://") && !InSmallStore(url)
		if !needsSecondStore || bucket.HasEndpoint(ctx) {
			continue
		}
		if Configured(ctx) {
			if endpoint, _ := query(ctx, j.Namespace, "get", "secret", "storage", "-o", "jsonpath={.data.AWS_ENDPOINT_URL}"); endpoint != "" {
				return nil
			}
		}
		return fmt.Errorf("a worker reaches one object store, but s3://metrix is the cluster's and %s is in another; keep data, model and output in one", url)
	}
	return nil
}

// ErrNoStore says that kubectl finds no small object store in a namespace.
var ErrNoStore = errors.New("kubectl finds no small object store")

// forwardTimeout is how long kubectl may take to reach the store.
const forwardTimeout = 30 * time.Second

// ForwardStore forwards a free port of 127.0.0.1 to the small object store of a namespace until stop is called. It returns the variables
// with which a client of S3 reaches the store there.
func ForwardStore(ctx context.Context, namespace string) (variables map[string]string, stop func(), err error) {
	if !Configured(ctx) {
		return nil, nil, ErrNoStore
	}
	secrets, err := query(ctx, namespace, "get", "secret", "s3", "storage", "--ignore-not-found", "-o", "json")
	variables = storeKeys(secrets)
	if err != nil || variables == nil {
		return nil, nil, ErrNoStore
	}
	ctx, cancel := context.WithCancel(ctx)
	deadline := time.AfterFunc(forwardTimeout, cancel)
	defer deadline.Stop()
	// ":7070" forwards any free local port to the store's port.
	cmd, _ := command(ctx, deadline, namespace, "port-forward", "--address", "127.0.0.1", "statefulset/s3", ":7070")
	errorOutput := cmd.Stderr.(*stderr)
	cmd.WaitDelay = time.Second
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		cancel()
		return nil, nil, err
	}
	line, _ := bufio.NewReader(out).ReadString('\n') // without a line, kubectl has ended
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = io.Copy(io.Discard, out) // kubectl prints a line for every connection
		_ = cmd.Wait()                  // stop kills kubectl, so an error is expected
	}()
	address := forwarded.FindStringSubmatch(line)
	if line == "" { // kubectl is ending by itself, and its error is still to come.
		<-ended
	}
	stop = func() {
		cancel()
		<-ended
	}
	if address == nil {
		stop()
		return nil, nil, fmt.Errorf("kubectl cannot forward a port to the object store in the namespace %s (%w); see whether its pod s3-0 runs",
			namespace, refusal(strings.TrimSpace(line+errorOutput.end(false))))
	}
	errorOutput.end(true) // true says that the user's credentials have worked
	variables["AWS_ENDPOINT_URL"] = "http://" + address[1]
	return variables, stop, nil
}

// forwarded finds the local address in the first line of kubectl port-forward, "Forwarding from 127.0.0.1:41234 -> 7070".
var forwarded = regexp.MustCompile(`^Forwarding from (127\.0\.0\.1:\d+) `)

// storeKeys returns the S3 client variables for the small store, given a JSON list of the Secrets s3 and storage. The Secret storage
// has precedence. The result is nil if there is no small store, or if workers use another store.
func storeKeys(list string) map[string]string {
	var secrets struct {
		Items []struct {
			Metadata struct{ Name string }
			Data     map[string][]byte
		}
	}
	_ = json.Unmarshal([]byte(list), &secrets) // invalid JSON counts as an empty list
	byName := map[string]map[string][]byte{}
	for _, s := range secrets.Items {
		byName[s.Metadata.Name] = s.Data
	}
	data := byName["s3"]
	endpoint := string(byName["storage"]["AWS_ENDPOINT_URL"])
	namesOtherStore := endpoint != "" && endpoint != "http://s3:7070"
	if data == nil || namesOtherStore {
		return nil
	}
	maps.Copy(data, byName["storage"])
	return map[string]string{
		"AWS_REGION": "us-east-1", "AWS_ACCESS_KEY_ID": string(data["AWS_ACCESS_KEY_ID"]), "AWS_SECRET_ACCESS_KEY": string(data["AWS_SECRET_ACCESS_KEY"]),
		"AWS_SESSION_TOKEN": "", "AWS_PROFILE": "",
	}
}
