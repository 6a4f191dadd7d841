package kube

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"time"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usertext"
)

// jobManifest is the template of a Job's manifest.
//
//go:embed job.yaml.tmpl
var jobManifest string

// MaxJobName is the longest name of a Job that leaves room for the suffix -INDEX in its pods' host names.
const MaxJobName = 57

// quantity matches a Kubernetes resource quantity, such as 500m or 8Gi.
var quantity = regexp.MustCompile(`^([0-9]+(?:\.[0-9]+)?)(m|k|M|G|T|Ki|Mi|Gi|Ti)?$`)

// Pods says where and with what the workers of Jobs run. Most fields come from the flags of metrix job, and all its Jobs share them.
type Pods struct {
	Namespace          string // empty in a manifest that leaves it to kubectl
	CPU, Memory, Image string // a pod's requests, as Kubernetes quantities or empty for the default, and its container image
	Disk               int    // GiB of ephemeral storage; 0 for the default
	GPUs               int    // GPUs of each worker
	Transport          cli.Transport
	Volumes            []Volume
	Patch              Patch             // the user's changes to the manifest
	Pool               map[string]string // labels that the nodes must have
	Queue              string            // the Kueue queue that admits the Jobs; empty for none
	More               string            // name suffix of additional Jobs, whose workers join existing runs
	Place              string            // spread or pack; pack prefers to put the workers on one node
	AnyUser            bool              // the cluster assigns the user ID, as OpenShift requires
	SelfContained      bool              // the pods run metrix train, and need no control plane
	Timeout            time.Duration     // how long a command waits while no pod runs; 0 for no limit
	Owner              *User             // the user that pods run as, if the default user cannot write to the output volume
	AllowsFSGroup      bool              // the output volume has no files of other users, so Kubernetes may give it to the pods' group
	Caller             string            // identifies the command: equal for a repeated command, and different for any other; see Identify

	Events event.Sink `json:"-"` // takes notes for people

	testInterval time.Duration // replaces pollInterval in tests
}

// pollInterval is the time between two polls of a PersistentVolumeClaim, and before the first retry of an exchange with a Temporary pod.
func (p *Pods) pollInterval() time.Duration { return cmp.Or(p.testInterval, time.Second) }

// Validate refuses bad values and names their flag, which the API server's own refusal would not do.
func (p *Pods) Validate() error {
	if p.Place != "spread" && p.Place != "pack" {
		return fmt.Errorf("--place is %q; it must be spread or pack", p.Place)
	}
	for flag, text := range map[string]string{"cpu": p.CPU, "memory": p.Memory} {
		if text != "" && parseQuantity(text) == 0 { // amount is also 0 for a text that is no quantity.
			return fmt.Errorf("--%s is %q, which Kubernetes does not understand as a positive amount; write it like 4, 500m or 8Gi", flag, text)
		}
	}
	return nil
}

// transport is how the workers exchange gradients, or empty for the default. A patch that sets the workers' variable
// METRIX_TRANSPORT overrides the flag, as it overrides the whole manifest. That gets a warning.
func (p *Pods) transport() string {
	flag, patched := string(p.Transport), p.Patch.variable("METRIX_TRANSPORT")
	if flag != "" && patched != "" && patched != flag {
		p.Events.Warnf("the patch sets METRIX_TRANSPORT to %s, which overrides --transport %s.", patched, flag)
	}
	return cmp.Or(patched, flag)
}

// Job has the values that fill the manifest of one run. The template job.yaml.tmpl reads its fields and calls its exported methods.
type Job struct {
	*Pods                    // the settings from the command
	Planned                  // the run: its ID, Recipe, Data, Pretrained, Out and Workers
	Name              string // name of the Job in Kubernetes
	Run               string // name of the run, which may have several Jobs
	Output            string // identifies the run: a URL, a claim with a path on it, or a folder of the user's machine
	CPULimit          string // a Kubernetes quantity; Pods.CPU is the request
	MemoryLimit       string // empty unless the limit is above the request
	DiskGiB, CacheGiB int    // CacheGiB is the part of DiskGiB that caches images
	Small             bool   // the Job needs the object store of deploy/k8s/s3
	SmallKey          bool   // the pods get that store's access key, in place of what the user's Secret named storage holds
	Idle              bool   // the pod is placed like a worker, but takes no GPU
	Kept              bool   // the Job stays after its end until its run has been fetched, however long the user's machine is away
}

// Devices is the number of GPUs that a pod requests.
func (j *Job) Devices() int {
	if j.Idle {
		return 0
	}
	return j.GPUs
}

// SharedMemory reports whether the template mounts a /dev/shm. It does for a pod with GPUs, unless the patch mounts one.
func (j *Job) SharedMemory() bool {
	// fmt prints the patch's nested maps as key:value, so this finds a mount at any depth.
	return j.Devices() > 0 && !strings.Contains(fmt.Sprint(j.Patch.Spec), "mountPath:/dev/shm")
}

// ServesMetrics reports whether the template gives the workers the port for metrics. A Job on the control plane always gets it, since its
// probes need it. A self-contained Job leaves the port to a patch that claims it.
func (j *Job) ServesMetrics() bool {
	return !j.SelfContained || !j.Patch.claimsMetricsPort()
}

// Job returns the Job of a run. It fails if pods cannot read what the run needs, or have no room for it. The receiver is a copy,
// so each Job has its own Pods, whose resources chooseResources completes.
func (p Pods) Job(ctx context.Context, planned Planned) (*Job, error) {
	j := &Job{Pods: &p, Planned: planned, Output: planned.Out}
	// name sets j.Name and j.Run, here as for a namespace without Jobs. A Submission chooses them again, given the existing Jobs.
	j.name(nil)
	j.useSmallStore(ctx, planned.usesSmallStore()) // This sets Small and SmallKey.
	// localModel and localData report files that only this machine has.
	switch {
	case j.Run == "":
		return nil, fmt.Errorf("%q has no letter or digit to name a Job by; give the recipe another name with --set name=NAME", planned.ID)
	case p.localModel(planned):
		return nil, fmt.Errorf("workers on a cluster cannot read %s; add --wait, which copies it, or copy it to object storage or a --volume and set model.pretrained to that, or to its name on huggingface.co",
			planned.Pretrained)
	case p.localData(planned):
		return nil, fmt.Errorf("workers on a cluster cannot read %s; add --wait, which copies it, or copy the dataset to object storage, as 'metrix data pack %s s3://BUCKET/NAME' does, and give its URL, "+
			"or mount it with --volume CLAIM:PATH", j.Data, usertext.Quote(j.Data))
	case planned.Unreadable != "":
		p.Events.Warnf("the recipe and the resources are not fitted to the data, so the result can differ from that of metrix train: %s",
			planned.Unreadable)
	}
	j.warnOfEngine()
	// All three run, and the first error counts. The paths must survive a manifest, and a pod can reach only one object store.
	return j, cmp.Or(checkUnicode(j.Data, j.Out, j.Pretrained), j.checkOneStore(ctx), j.chooseResources())
}

// warnOfEngine says if pods with GPUs train with xla although their recipe names another engine.
func (j *Job) warnOfEngine() {
	r, err := j.recipe()
	if err != nil || j.GPUs == 0 || devices.MayTakeXLA(r.Engine.Name) { // MayTakeXLA holds for the names xla and auto.
		return
	}
	// There is no warning if the patch can choose the engine: by its own arguments in a self-contained Job, or else by METRIX_ENGINE.
	var patchMayChoose bool
	if j.SelfContained {
		_, patchMayChoose = j.Patch.worker()["args"] // worker is the patch's part for the workers' container.
	} else {
		patchMayChoose = j.Patch.variable("METRIX_ENGINE") != ""
	}
	if patchMayChoose {
		return
	}
	j.Events.Warnf("pods with GPUs train with the engine xla, which replaces the recipe's engine %s (metrix help docs/guides/kubernetes.md).", r.Engine.Name)
}

// TmpGiB is the size limit of a pod's volume tmp. It may be above DiskGiB, which is only what the pod requests.
func (j *Job) TmpGiB() int { return max(100, j.DiskGiB) }

// Settings is a hash of the Job's manifest, without the parts that may change: the number of workers, and how long the Job stays.
func (j *Job) Settings() string {
	hashed := *j
	hashed.Workers = 0
	hashed.Kept = false
	hashed.NearDuplicates = ""   // This line of the pods' recipe only saves them some decoding, and changes no result.
	text, _ := hashed.render("") // The method manifest reports any error.
	return fmt.Sprintf("%.8x", sha256.Sum256(text))
}

// Manifests returns the manifests of all Jobs. It fails if two Jobs have the same name.
func Manifests(jobs []*Job) (string, error) {
	var all strings.Builder
	for i, job := range jobs {
		if slices.ContainsFunc(jobs[:i], func(j *Job) bool { return j.Name == job.Name }) {
			return "", fmt.Errorf("two runs would be the Job %s; give the recipes different names with --set name=NAME", job.Name)
		}
		text, err := job.manifest()
		if err != nil {
			return "", err
		}
		fmt.Fprintf(&all, "---\n%s%s", job.prerequisitesComment(), text) // needs is a YAML comment on what must be installed.
	}
	return all.String(), nil
}

// manifest returns the Job's manifest, which records the hash of its own settings.
func (j *Job) manifest() ([]byte, error) { return j.render(j.Settings()) }

// render fills the template and applies the patch. settings is the hash to record, or "" for the text that is to be hashed.
func (j *Job) render(settings string) ([]byte, error) {
	// literal keeps Kubernetes from expanding $(NAME) in a text, and line escapes control characters.
	functions := template.FuncMap{"indent": indent, "quote": strconv.Quote, "literal": literal, "line": usertext.Line}
	manifest := template.Must(template.New("job").Funcs(functions).Parse(jobManifest))
	var text bytes.Buffer
	if err := manifest.Execute(&text, templateData{j, settings}); err != nil {
		return nil, err
	}
	return j.Patch.apply(text.Bytes())
}

// templateData is the data of the manifest's template.
type templateData struct {
	*Job
	Hash string // the result of Job.Settings
}

// jobName converts a name to a valid Kubernetes name. A long name, as in a sweep of several keys, is shortened to its beginning and
// a hash.
func jobName(name string) string {
	job := strings.Trim(strings.Map(func(c rune) rune {
		if c >= 'a' && c <= 'z' || c >= '0' && c <= '9' {
			return c
		}
		return '-'
	}, strings.ToLower(name)), "-")
	if len(job) <= MaxJobName {
		return job
	}
	hash := sha256.Sum256([]byte(name))
	suffix := fmt.Sprintf("-%.5x", hash)
	return strings.TrimRight(job[:MaxJobName-len(suffix)], "-") + suffix
}

// indent puts n spaces before each line.
func indent(n int, text string) string {
	space := strings.Repeat(" ", n)
	return space + strings.ReplaceAll(strings.TrimSuffix(text, "\n"), "\n", "\n"+space)
}
