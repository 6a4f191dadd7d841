package kube

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// bookmark records the cluster and the namespace in which a command has made objects, so that the repeated command finds them again.
// It is a file in the user's cache, such as
//
//	{"Context":"lab","Namespace":"default","Objects":["job/cars","pvc/cars"]}
//
// Context is the name of a context of kubectl, which stands for a cluster. A context.Context carries such a name too: Pin stores
// it there, pinned reads it, and every call of kubectl uses it. With the context.Context of offline, kubectl counts as having no cluster.
// Configured reports whether there is a kubectl that knows a cluster. A claim is a PersistentVolumeClaim, and s.claim is the command's own.
type bookmark struct {
	Context, Namespace string
	Objects            []string
}

// parseBookmark decodes and checks a bookmark. Its objects become arguments of kubectl, so each must be KIND/NAME, and no flag.
func parseBookmark(text []byte) (b bookmark, err error) {
	if err := json.Unmarshal(text, &b); err != nil {
		return b, err
	}
	invalid := func(object string) bool { return !strings.Contains(object, "/") || strings.HasPrefix(object, "-") }
	if b.Context == "" || b.Namespace == "" || len(b.Objects) == 0 || slices.ContainsFunc(b.Objects, invalid) {
		return b, errors.New("the file is damaged")
	}
	return b, nil
}

// bookmarkFile returns the path of the command's bookmark, in the local cache folder. It needs s.Caller, which Begin sets.
func (s *Submission) bookmarkFile() string {
	return filepath.Join(bucket.Cache(), "job-"+s.Caller+".json")
}

// Begin identifies the command, and returns the context for the other methods. The context is pinned to kubectl's current cluster,
// unless the same command has left objects in another cluster or namespace. With --control-plane=yes or no, and without --wait, no
// cluster is asked, so that the printed manifests are the same on every machine.
func (s *Submission) Begin(ctx context.Context) (context.Context, error) {
	order := &s.Order
	// The order is what the user has asked for. As a sweep's grid, it is refused here if it has too many runs.
	if err := order.grid(job.Request{Data: order.Data}).CheckSize(order.Paths); err != nil {
		return ctx, cli.Usage(err)
	}
	s.userNamespace = s.Namespace != "" // The user has chosen the namespace.
	// Identify sets Caller, a hash that the repeated command computes again. It names the bookmark. s.More is the name suffix of
	// additional Jobs, whose workers join existing runs.
	s.Identify(order.Paths, order.Set, order.Grid, order.Seeds, order.Data, order.From, order.Out, s.More, s.Namespace)
	// Only a command with --wait can use files of this machine, so a dry run with such files plans that command.
	if s.DryRun && (s.isLocal(order.Out) || s.namesLocalInput()) {
		s.Wait = true
	}
	userChosePlane := s.ControlPlane != ""
	if userChosePlane && !s.Wait {
		ctx = offline(ctx)
	} else {
		ctx = Pin(ctx)
	}
	if !s.userNamespace {
		s.Namespace = FindNamespace(ctx) // metrix's default namespace, or else that of kubectl's context
	}
	// A dry run goes on without a cluster that does not answer. The query for the control plane serves as the test: its result is
	// unknown if kubectl fails.
	if s.DryRun && Configured(ctx) && controlPlane(ctx, s.Namespace) == unknown {
		s.Events.Noticef("kubectl cannot look at the namespace %s, so this plan is made without the cluster.", s.Namespace)
		return offline(ctx), nil
	}
	// Only a command with --wait makes objects, and so has a bookmark.
	if !s.Wait {
		return ctx, nil
	}
	// A dry run needs no cluster, and cannot follow a bookmark without one.
	if s.DryRun && !Configured(ctx) {
		return ctx, nil
	}
	atBookmark, err := s.followBookmark(ctx)
	if err != nil {
		return ctx, fmt.Errorf("the cluster in which this command began cannot be asked (%w); repeat the command when it can, or delete %s to begin anew in the current one", err, s.bookmarkFile())
	}
	s.sayCluster(atBookmark) // tells the user the name of kubectl's context
	return atBookmark, nil
}

// followBookmark moves the command to the cluster and the namespace of its bookmark, if any of the objects are still there. It
// then sets s.Namespace, and returns a context that is pinned to that cluster. Without such objects, or without a bookmark, it returns ctx.
func (s *Submission) followBookmark(ctx context.Context) (context.Context, error) {
	text, err := os.ReadFile(s.bookmarkFile())
	if errors.Is(err, fs.ErrNotExist) {
		return ctx, nil
	}
	if err != nil {
		return nil, err
	}
	b, err := parseBookmark(text)
	if err != nil {
		return ctx, err
	}
	isThereAlready := b.Context == pinned(ctx) && b.Namespace == s.Namespace
	if isThereAlready {
		return ctx, nil
	}
	atBookmark := context.WithValue(ctx, contextKey{}, b.Context) // This pins the bookmark's cluster, as Pin does the current one.
	// query runs kubectl, which prints the names of those objects that still exist.
	found, err := query(atBookmark, b.Namespace, slices.Concat([]string{"get"}, b.Objects, []string{"--ignore-not-found", "-o", "name"})...)
	if err != nil {
		return nil, fmt.Errorf("context %s: %w", b.Context, err)
	}
	if strings.TrimSpace(found) == "" {
		return ctx, nil
	}
	s.Namespace = b.Namespace
	// deletion is the kubectl command line that deletes the objects.
	s.Events.Noticef("this command continues where it began, not in kubectl's current context. To begin anew there instead, first run: %s", deletion(atBookmark, b.Namespace, b.Objects))
	return atBookmark, nil
}

// saveBookmark records the objects that the command has made or is about to make.
func (s *Submission) saveBookmark(ctx context.Context) {
	b := bookmark{Context: pinned(ctx), Namespace: s.Namespace, Objects: s.objects(madeOrPlanned)}
	if b.Context == "" || len(b.Objects) == 0 {
		return
	}
	text, _ := json.Marshal(b) // strings always marshal
	if err := disk.WriteFile(s.bookmarkFile(), text); err != nil {
		s.Events.Warnf("a repeated command will use kubectl's current context, since this one cannot be recorded: %v", err)
	}
}

// dropBookmark deletes the command's bookmark. If its claim is gone, it also deletes the bookmarks of other commands with that claim.
// A bookmark that cannot be deleted does no harm.
func (s *Submission) dropBookmark(ctx context.Context) {
	_ = os.Remove(s.bookmarkFile())
	claimIsGone := s.claim != "" && !s.claimExists
	if !claimIsGone {
		return
	}
	names, _ := fs.Glob(os.DirFS(bucket.Cache()), "job-*.json") // the pattern is valid
	for _, name := range names {
		file := filepath.Join(bucket.Cache(), name)
		text, _ := os.ReadFile(file) // an unreadable file fails to parse
		b, err := parseBookmark(text)
		if err == nil && b.Context == pinned(ctx) && b.Namespace == s.Namespace && slices.Contains(b.Objects, "pvc/"+s.claim) {
			_ = os.Remove(file)
		}
	}
}
