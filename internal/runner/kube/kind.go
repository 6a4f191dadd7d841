package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// This file chooses between the two kinds of Jobs: those whose workers use the control plane, and self-contained ones, which run
// metrix train with a coordinator of their own. s3://metrix is the small store, which the control plane's Helm chart installs.
// s.Events prints for the user, and its Fieldf prints a line with a label.

// PlaneChoice is the value of --control-plane. If it is empty, the cluster and the runs decide the kind of the Jobs.
type PlaneChoice string

// The explicit values of PlaneChoice.
const (
	WithPlane    PlaneChoice = "yes"
	WithoutPlane PlaneChoice = "no"
)

// Parse reads the flag.
func (c *PlaneChoice) Parse(text string) error {
	switch choice := PlaneChoice(text); choice {
	case WithPlane, WithoutPlane:
		*c = choice
	case "auto":
		*c = ""
	default:
		return errors.New("it must be yes, no or auto")
	}
	return nil
}

// planeGuide is the page that says how to install the control plane.
const planeGuide = "metrix help docs/guides/control-plane.md"

// chooseKind decides whether the Jobs are self-contained, or their workers use the control plane. hasLocalFiles says that files of this machine
// are involved.
//
// s.planePresence must already say whether the namespace has the control plane: installed, absent, or unknown if kubectl cannot tell.
// s.Wait says that the command applies the manifests and waits for the Jobs. Without it, the control plane may be installed later.
func (s *Submission) chooseKind(ctx context.Context, hasLocalFiles bool) error {
	obstacle := s.obstacleToSelfContained(ctx)
	wouldWaitInVain := s.Wait && s.planePresence == absent
	switch s.ControlPlane {
	case WithPlane:
		if hasLocalFiles {
			return errors.New("a Job on the control plane cannot use files of this machine; keep the dataset, the model and --out in a bucket or on a --volume, or leave out --control-plane=yes")
		}
		if wouldWaitInVain && !s.hasOwnNATS() {
			return fmt.Errorf("the namespace %s has no control plane; install it (%s), give its --namespace, or leave out --control-plane=yes", s.Namespace, planeGuide)
		}
		s.announcePlane("--control-plane=yes asks for it")
		return nil
	case WithoutPlane:
		if s.hasOwnNATS() {
			return errors.New("the patch sets METRIX_NATS, but a Job without the control plane starts its own NATS server; leave out that variable, or --control-plane=no")
		}
		if obstacle != nil {
			return obstacle
		}
		s.useOwnCoordinator()
		return nil
	}

	// Without the flag, the Jobs use the control plane if there is a reason to and no file is local.
	if !hasLocalFiles && s.reasonForPlane() != "" {
		s.announcePlane(s.reasonForPlane())
		return nil
	}
	// Otherwise they are self-contained if they can be.
	if obstacle == nil {
		s.useOwnCoordinator()
		return nil
	}
	// Only the control plane is left. It is of no use if files are local, or if it is needed now and is missing.
	if hasLocalFiles || wouldWaitInVain {
		return obstacle
	}
	// The manifests may be for a control plane that is installed later. They take its default namespace, unless the user has chosen one,
	// or has named volumes, whose claims belong to the present namespace.
	if !s.userNamespace && len(s.Volumes) == 0 {
		s.Namespace = DefaultNamespace
	}
	s.announcePlane(s.whyRunsNeedPlane())
	return nil
}

// hasOwnNATS reports whether the user's patch of the pods leads the workers to a NATS server. It merely looks for the name of that
// variable anywhere in the patch.
func (s *Submission) hasOwnNATS() bool {
	return strings.Contains(fmt.Sprint(s.Patch.Spec), "METRIX_NATS")
}

// usesSmallStore reports whether any run uses s3://metrix.
func (s *Submission) usesSmallStore() bool {
	return slices.ContainsFunc(s.Runs, Planned.usesSmallStore)
}

// severalPodsInBucket is why the pods of a run need the control plane.
const severalPodsInBucket = "several pods cannot find each other in a bucket; one pod, or an --out on a shared --volume, needs none"

// whyRunsNeedPlane returns a clause that says why the runs need the control plane. The caller has already found that they do.
func (s *Submission) whyRunsNeedPlane() string {
	if s.usesSmallStore() {
		return "s3://metrix is its object store"
	}
	return severalPodsInBucket
}

// reasonForPlane says why Jobs without local files should use the control plane. If it is empty, they use it only if they cannot be
// self-contained.
func (s *Submission) reasonForPlane() string {
	// choseSeveral says that the user, and not a built-in recipe, has asked for several workers. OwnKeys lists the
	// keys that the user has set.
	choseSeveral := func(r Planned) bool { return r.Workers > 1 && slices.Contains(strings.Fields(r.OwnKeys), "workers") }
	switch {
	case s.planePresence == installed:
		return "it is installed"
	case s.hasOwnNATS():
		return "the patch sets METRIX_NATS"
	case s.planePresence == absent:
		return ""
	// From here on, it is unknown whether the control plane is installed.
	case s.usesSmallStore(), bucket.Is(s.Order.Out) && slices.ContainsFunc(s.Runs, choseSeveral):
		return s.whyRunsNeedPlane()
	case s.Wait: // A team's role may not allow kubectl to look for the control plane.
		return "kubectl cannot tell whether it is installed; --control-plane=no does without it"
	}
	return ""
}

// obstacleToSelfContained says why the Jobs cannot be self-contained, or is nil.
func (s *Submission) obstacleToSelfContained(ctx context.Context) error {
	switch {
	case s.usesSmallStore() && s.planePresence == absent && !bucket.HasEndpoint(ctx): // With an endpoint, s3://metrix is elsewhere.
		return fmt.Errorf("s3://metrix belongs to the chart, which is not installed in the namespace %s; give the chart's --namespace, or use local folders or your own bucket", s.Namespace)
	case bucket.Is(s.Order.Out) && (s.Order.Workers > 1 || s.More != ""): // --more adds pods, so there are several.
		return errors.New("without a control plane, or with files of this machine, the pods of a run find each other in their output folder, and a bucket cannot be that; " +
			"give --workers 1 (--devices gives it several GPUs), or an --out on this machine or on a --volume, or use the control plane and keep all files in the bucket")
	case s.fetches && s.More != "": // The output is fetched to this machine, and --more adds pods to runs that exist.
		return errors.New("--more does not go with an --out on this machine; repeat the command with another --workers")
	}
	return nil
}

// announcePlane tells the user that the Jobs need the control plane, and why, unless it is known to be installed. It need not set
// anything, since Jobs use the control plane unless they are made SelfContained.
func (s *Submission) announcePlane(reason string) {
	switch {
	case s.planePresence == installed:
		if s.DryRun {
			s.Events.Fieldf("namespace", "%s; the Jobs use its control plane", s.Namespace)
		}
	case s.planePresence == absent && !s.hasOwnNATS():
		s.Events.Warnf("these Jobs wait for a control plane in the namespace %s, which has none (%s). They need it, since %s.", s.Namespace, planeGuide, reason)
	default:
		s.Events.Noticef("these Jobs need the control plane in the namespace %s (%s), since %s.", s.Namespace, planeGuide, reason)
	}
}

// useOwnCoordinator makes the Jobs self-contained. Without a cluster to ask, they name only a namespace that the user or the small
// object store has chosen, since no other is known to exist.
func (s *Submission) useOwnCoordinator() {
	s.SelfContained = true
	if s.hasCluster || s.userNamespace || s.usesSmallStore() {
		s.Events.Fieldf("namespace", "%s; each Job brings its own coordinator", s.Namespace)
		return
	}
	s.Namespace = ""
	s.Events.Fieldf("namespace", "that of kubectl's context; each Job brings its own coordinator")
}

// prerequisitesComment returns the manifest's comment on what must be installed for the Job, or "".
func (j *Job) prerequisitesComment() string {
	namespace := usertext.Line(j.Namespace) // The comment must stay on one line.
	switch {
	case !j.SelfContained:
		return fmt.Sprintf("# This Job needs the control plane in the namespace %s: NATS, the coordinators and the Secret worker-tls (%s).\n", namespace, planeGuide)
	case j.SmallKey: // The Job needs the small store's key.
		return fmt.Sprintf("# This Job needs the object store of the control plane in the namespace %s (%s).\n", namespace, planeGuide)
	}
	return ""
}
