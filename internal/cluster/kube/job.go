// Package kube makes what a run needs on Kubernetes beside the control plane of deploy/k8s, Jobs and Secrets, and follows Jobs
// with kubectl.
package kube

import (
	"cmp"
	"crypto/sha256"
	_ "embed"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/template"

	"github.com/metrixml/metrix/internal/networks/pretrained"
	"github.com/metrixml/metrix/internal/usertext"
	"github.com/metrixml/metrix/recipe"
)

//go:embed job.yaml.tmpl
var jobManifest string

// MaxJobName is how long the name of a Job may be, so that its pods can have -INDEX behind it as host names.
const MaxJobName = 57

// DefaultNamespace is that of deploy/k8s.
const DefaultNamespace = "metrix"

// quantity is an amount as Kubernetes writes it.
var quantity = regexp.MustCompile(`^[0-9]+(\.[0-9]+)?(m|k|M|G|T|Ki|Mi|Gi|Ti)?$`)

// Pods says where and with what the workers of Jobs run.
type Pods struct {
	Namespace          string
	CPU, Memory, Image string
	Disk               int // GiB of ephemeral storage; 0 for the default
	GPU                bool
	Pool               map[string]string // labels of nodes
	Queue              string
	More               string // name of a Job with more workers for runs that there are
	Place              string // spread or pack
	AnyUser            bool
}

// Validate refuses what the API server would, without saying which flag it was.
func (p *Pods) Validate() error {
	if p.Place != "spread" && p.Place != "pack" {
		return fmt.Errorf("--place is %q; it must be spread or pack", p.Place)
	}
	for flag, amount := range map[string]string{"cpu": p.CPU, "memory": p.Memory} {
		if !quantity.MatchString(amount) {
			return fmt.Errorf("--%s is %q, which Kubernetes does not understand; write it like 4, 500m or 8Gi", flag, amount)
		}
	}
	return nil
}

// Job is what the manifest of one run is filled with.
type Job struct {
	*Pods
	Title, Name, Recipe string
	Run                 string // which may have several Jobs
	Workers, DiskGiB    int
	Data, Out           string // URLs
}

// Job returns that of a run with a name, if pods can read what it needs.
func (p *Pods) Job(name, title string, r *recipe.Recipe, data, out string) (*Job, error) {
	text := *r
	text.Workers = 1 // their number can change during training, the text in the pods cannot
	j := &Job{
		Pods: p, Title: title, Name: jobName(name), Run: jobName(name), Workers: r.Workers, Recipe: string(text.Canonical()),
		Data: cmp.Or(data, r.Data.Path), Out: out,
	}
	if j.DiskGiB = p.Disk; p.Disk == 0 {
		if j.DiskGiB = 2; j.Data != "" {
			j.DiskGiB = 10 // the most that GKE Autopilot gives an ordinary pod
		}
	}
	if p.More != "" {
		j.Name = jobName(name + "-" + p.More)
	}
	switch {
	case j.Run == "":
		return nil, fmt.Errorf("%q has no letter or digit to name a Job by; give the recipe another name with --set name=NAME", name)
	case j.Data == "" && r.Data.Synth.Classes == 0:
		return nil, fmt.Errorf("recipe %s names no dataset; give its URL with --data", r.Name)
	case !pretrained.Shared(r.Model.Pretrained):
		return nil, fmt.Errorf("workers on a cluster cannot read %s; copy it to object storage and set model.pretrained to its URL, or to its name on huggingface.co", r.Model.Pretrained)
	case j.Data != "" && !strings.Contains(j.Data, "://"):
		return nil, fmt.Errorf("workers on a cluster cannot read %s; copy the dataset to object storage, as 'metrix data pack %s s3://BUCKET/NAME' does, and give its URL",
			j.Data, usertext.Quote(j.Data))
	}
	return j, nil
}

// Small reports whether the run needs the object store of deploy/k8s/s3, whose only bucket is metrix.
func (j *Job) Small() bool { return InSmallStore(j.Data) || InSmallStore(j.Out) }

// CacheGiB is the half of a worker's disk that keeps images; the other is for weights, checkpoints and features. TmpGiB is the most
// that it may write.
func (j *Job) CacheGiB() int { return max(1, j.DiskGiB/2) }
func (j *Job) TmpGiB() int   { return max(100, j.DiskGiB) }

// Settings is a hash of all that a Job has been made with but the number of its workers.
func (j *Job) Settings() string {
	same := *j
	same.Workers = 0
	text, _ := json.Marshal(same) // of texts and numbers
	return fmt.Sprintf("%.8x", sha256.Sum256(text))
}

// Manifests returns those of all Jobs, or nothing if two have one name.
func Manifests(jobs []*Job) (string, error) {
	manifest := template.Must(template.New("job").Funcs(template.FuncMap{"indent": indent, "quote": strconv.Quote, "line": usertext.Line}).Parse(jobManifest))
	var all strings.Builder
	for i, job := range jobs {
		if slices.ContainsFunc(jobs[:i], func(j *Job) bool { return j.Name == job.Name }) {
			return "", fmt.Errorf("two runs would be the Job %s; give the recipes different names with --set name=NAME", job.Name)
		}
		all.WriteString("---\n")
		if err := manifest.Execute(&all, job); err != nil {
			return "", err
		}
	}
	return all.String(), nil
}

// jobName writes a name as Kubernetes wants it. Of a long one, such as that of a sweep of several keys, only the beginning and a
// hash are left.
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
	return fmt.Sprintf("%s-%x", strings.TrimRight(job[:MaxJobName-11], "-"), hash[:5])
}

// indent puts n spaces before each line.
func indent(n int, text string) string {
	space := strings.Repeat(" ", n)
	return space + strings.ReplaceAll(strings.TrimSuffix(text, "\n"), "\n", "\n"+space)
}
