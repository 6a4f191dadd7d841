package choice

import (
	"cmp"
	"errors"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/dataset/internal/rows"
	"github.com/metrixml/metrix/internal/message/errprefix"
)

// The README of a repository on the Hugging Face Hub begins with a YAML header. Its key configs lists the configurations of the
// dataset, and the files of each of their splits:
//
//	---
//	configs:
//	- config_name: default
//	  data_files:
//	  - split: train
//	    path: data/train-*.parquet
//	  - split: test
//	    path: [data/test-*.parquet, more/**]
//	---

// HubReadme is the name of that README.
const HubReadme = "README.md"

// hubConfig is one entry of the key configs.
type hubConfig struct {
	Name    string    `yaml:"config_name"`
	Default bool      `yaml:"default"`
	Dir     string    `yaml:"data_dir"` // the folder to which the patterns are relative
	Files   hubSplits `yaml:"data_files"`
}

func (c hubConfig) isDefault() bool { return c.Default || c.Name == "default" }

// hubSplits are the splits of a configuration. If it lists only patterns, the paths of the files name the splits.
type hubSplits []hubSplit

// hubSplit is a split with the patterns of its files. Name is empty if the configuration lists only patterns.
type hubSplit struct {
	Name     string   `yaml:"split"`
	Patterns patterns `yaml:"path"`
}

// patterns is a list of glob patterns, which YAML may give as a single one.
type patterns []string

// UnmarshalYAML accepts one pattern or a list of them.
func (p *patterns) UnmarshalYAML(node *yaml.Node) error {
	if node.Kind == yaml.ScalarNode {
		*p = patterns{node.Value}
		return nil
	}
	return node.Decode((*[]string)(p))
}

// UnmarshalYAML accepts bare patterns, which become one unnamed split, or a list of splits. The conversion to a plain slice keeps
// Decode from calling this method again.
func (s *hubSplits) UnmarshalYAML(node *yaml.Node) error {
	var unnamed patterns
	if node.Decode(&unnamed) == nil {
		*s = hubSplits{{Patterns: unnamed}}
		return nil
	}
	return node.Decode((*[]hubSplit)(s))
}

var (
	// yamlHeader captures the text between the two lines of dashes. configsKey finds the key configs in it.
	yamlHeader = regexp.MustCompile(`(?s)^\x{feff}?\s*---[ \t]*[\r\n](.*?)[\r\n]---`)
	configsKey = regexp.MustCompile(`(^|[\r\n])configs:`)
)

// parseHubConfigs returns the configurations that a README declares, if any.
func parseHubConfigs(readme []byte) ([]hubConfig, error) {
	found := yamlHeader.FindSubmatch(readme)
	// A header without that key is not parsed, so its errors do not matter.
	if found == nil || !configsKey.Match(found[1]) {
		return nil, nil
	}
	var header struct{ Configs []yaml.Node }
	err := yaml.Unmarshal(found[1], &header)
	var configs []hubConfig
	for _, node := range header.Configs {
		if node.Kind == yaml.ScalarNode { // Old repositories list only the names.
			continue
		}
		var config hubConfig
		err = errors.Join(err, node.Decode(&config))
		config.Name = cmp.Or(config.Name, "default")
		configs = append(configs, config)
	}
	return configs, err
}

// listedShards returns those of the shards that the configuration lists. Each has only its Path, and the Split that the configuration
// declares, which is empty for bare patterns.
func (c hubConfig) listedShards(shards []Shard) []Shard {
	splits := c.Files
	if len(splits) == 0 {
		splits = hubSplits{{Patterns: patterns{"**"}}} // The paths name the splits then.
	}
	var chosen []Shard
	for _, s := range shards {
		matches := func(pattern string) bool { return matchGlob(path.Join(c.Dir, pattern), s.Path) }
		var names []string // the splits that list the shard
		for _, split := range splits {
			if slices.ContainsFunc(split.Patterns, matches) {
				names = append(names, split.Name)
			}
		}
		if len(names) > 0 {
			// A file can also be listed in a split named "all", which must not take it away from train or test. So the first name that
			// means a part (train, val, test, query or gallery) wins. If none does, IndexFunc gives -1, and the first name is taken.
			firstWithPart := slices.IndexFunc(names, func(name string) bool { return rows.PlainPart(name) != "" })
			chosen = append(chosen, Shard{Path: s.Path, Split: names[max(0, firstWithPart)]})
		}
	}
	return chosen
}

// matchGlob is path.Match in which ** stands for any number of folders.
func matchGlob(pattern, name string) bool {
	components := strings.Split(name, "/")
	matched := make([]bool, len(components)+1) // matched[n] says that the pattern so far matches the first n components.
	matched[0] = true
	// A negated class is [!a] in the Hub's patterns, and [^a] for path.Match.
	for element := range strings.SplitSeq(strings.ReplaceAll(pattern, "[!", "[^"), "/") {
		next := make([]bool, len(matched))
		for n := range next {
			if element == "**" {
				next[n] = matched[n] || n > 0 && next[n-1] // ** takes no component, or one more than before.
			} else if n > 0 && matched[n-1] {
				next[n], _ = path.Match(element, components[n-1]) // A malformed pattern matches nothing.
			}
		}
		matched = next
	}
	return matched[len(components)]
}

// applyHubConfigs returns the shards of one configuration of the README: the only one that was downloaded, or else the
// default. It returns all shards if no configuration lists any. The README is the one in s.Dir, the folder of the dataset, and s.Tree
// reads it. A note in s.result tells the user what is left out.
func (s *Chooser) applyHubConfigs(shards []Shard) ([]Shard, error) {
	const maxReadme = 16 << 20
	file := filepath.Join(s.Dir, HubReadme)
	if len(shards) == 0 || !s.Tree.IsFile(file) {
		return shards, nil
	}
	var configs []hubConfig
	text, err := s.Tree.ReadFile(file, maxReadme)
	if err == nil {
		configs, err = parseHubConfigs(text)
	}
	if err != nil {
		return nil, errprefix.Dataset.Errorf("the configs in %s cannot be read: %w; correct them, or give the folder of one configuration", file, err)
	}
	// A configuration that matches no shard was not downloaded.
	configs = slices.DeleteFunc(configs, func(c hubConfig) bool { return len(c.listedShards(shards)) == 0 })
	if len(configs) == 0 {
		return shards, nil
	}
	var downloadedNames []string
	for _, c := range configs {
		downloadedNames = append(downloadedNames, c.Name)
	}
	// Of several configurations, exactly one must be the default.
	if len(configs) > 1 {
		configs = slices.DeleteFunc(configs, func(c hubConfig) bool { return !c.isDefault() })
	}
	if len(configs) != 1 {
		return nil, errprefix.Dataset.Errorf("%s has several configurations (%s); give the folder of one, or mark one in %s with `default: true`",
			s.Dir, phrase.FirstOf(downloadedNames), HubReadme)
	}
	chosen := configs[0].listedShards(shards)
	unlisted := len(shards) - len(chosen)
	switch {
	case len(downloadedNames) > 1:
		s.result.Notes.Add("of the configurations in %s (%s), %s is read; for another, give its folder",
			HubReadme, phrase.FirstOf(downloadedNames), configs[0].Name)
	case unlisted > 0:
		s.result.Notes.Add("%s left out, which the configuration %s in %s does not list",
			phrase.Count(unlisted, "file is", "files are"), configs[0].Name, HubReadme)
	}
	return chosen, nil
}
