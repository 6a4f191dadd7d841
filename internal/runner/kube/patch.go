package kube

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"
)

// maxFile is the largest size of a recipe file or a patch, in bytes.
const maxFile = 1 << 20

type fields = map[string]any

// Patch is a part of a pod template.
type Patch struct{ Metadata, Spec fields }

// Read reads a file of YAML or JSON.
func (p *Patch) Read(path string) error {
	const form = "a patch is a part of a pod template, such as {metadata: {labels: {team: a}}, spec: {serviceAccountName: trainer}}"
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	text, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	if len(text) > maxFile || p.Metadata != nil || p.Spec != nil {
		return errors.New("there can be one patch, of at most 1 MiB")
	}
	if err := yaml.UnmarshalStrict(text, p); err != nil {
		return fmt.Errorf("%w; %s", err, form)
	}
	if p.Spec["template"] != nil || p.Metadata["name"] != nil || p.Metadata["namespace"] != nil {
		return errors.New("it cannot have spec.template, a name or a namespace; " + form)
	}
	return nil
}

// apply patches the pod template in the manifest of a Job. The Job gets the labels and annotations too: queues read them there.
func (p Patch) apply(manifest []byte) ([]byte, error) {
	if p.Metadata == nil && p.Spec == nil {
		return manifest, nil
	}
	var job fields
	if err := yaml.Unmarshal(manifest, &job); err != nil {
		return nil, err
	}
	return yaml.Marshal(merge(job, fields{"metadata": p.Metadata, "spec": fields{"template": fields{"metadata": p.Metadata, "spec": p.Spec}}}))
}

// worker returns what the patch says of the workers' container, or nil.
func (p Patch) worker() fields { return itemNamed(p.Spec["containers"], "worker") }

// variable returns the value that the patch gives an environment variable of the workers, or is empty.
func (p Patch) variable(name string) string {
	value, _ := itemNamed(p.worker()["env"], name)["value"].(string)
	return value
}

// claimsMetricsPort reports whether the patch sets the metrics address itself, or may put the metrics port in conflict with another
// program: a further container or, on the host's network, any program of the node.
func (p Patch) claimsMetricsPort() bool {
	return itemNamed(p.worker()["env"], "METRIX_HTTP") != nil || p.Spec["hostNetwork"] == true || strings.Contains(fmt.Sprint(p.Spec), "containerPort:8080")
}

// itemNamed returns the item of a list that has a name, or nil.
func itemNamed(list any, name string) fields {
	items, _ := list.([]any)
	for _, item := range items {
		if keys, _ := item.(fields); nameOf(keys) == name {
			return keys
		}
	}
	return nil
}

// merge merges maps by key, where null deletes. An item of a list is merged into the one of its name, or else appended.
func merge(base, patch any) any {
	switch patch := patch.(type) {
	case fields:
		old, _ := base.(fields)
		merged := fields{}
		maps.Copy(merged, old)
		for key, value := range patch {
			merged[key] = merge(old[key], value)
			if value == nil {
				delete(merged, key)
			}
		}
		return merged
	case []any:
		old, _ := base.([]any)
		merged := slices.Clone(old)
		for _, item := range patch {
			if i := slices.IndexFunc(old, func(o any) bool { return nameOf(o) != "" && nameOf(o) == nameOf(item) }); i >= 0 {
				merged[i] = merge(merged[i], item)
			} else {
				merged = append(merged, item)
			}
		}
		return merged
	}
	return patch
}

func nameOf(item any) string {
	keys, _ := item.(fields)
	name, _ := keys["name"].(string)
	return name
}
