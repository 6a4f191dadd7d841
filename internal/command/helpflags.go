package command

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
)

// flagGroups returns the groups of flags in the help of each command that has many. The key is the command's path without "metrix".
func flagGroups() map[string][]cli.FlagGroup {
	group := func(title, flags string) cli.FlagGroup { return cli.FlagGroup{Title: title, Flags: flags} }
	usual := func(flags string) cli.FlagGroup { return group("Common flags", flags) }
	labels := group("Labels", "layout label pattern")
	split := group("Labels and split", "layout label pattern protocol")
	hardware := group("Hardware", "devices threads engine precision")
	return map[string][]cli.FlagGroup{
		"train": {
			usual("data out model epochs set from resume dry-run explain"), split,
			group("Workers and machines", "workers devices tasks address transport nats insecure"),
			group("Fault tolerance", "checkpoint-every max-restarts timeout"),
		},
		"sweep": {
			usual("data out grid seeds model epochs set dry-run"), split,
			group("Workers", "parallel workers nats insecure"),
			group("Fault tolerance", "checkpoint-every max-restarts timeout"),
		},
		"job": {
			usual("wait dry-run image data out model epochs set from"),
			group("Resources", "workers gpu devices cpu memory disk transport"),
			group("Storage", "storage-class volume"),
			group("Sweeps", "grid seeds"), split,
			group("Scheduling", "namespace control-plane node-selector place queue more patch any-user timeout"),
		},
		"worker": {
			usual("recipe run data out set min-workers"),
			group("Cluster", "nats group tls insecure transport address name host rename http"),
			group("Hardware", "device devices threads engine weight cache scratch"),
			group("Fault tolerance", "checkpoint-every timeout wait-for-coordinator"),
		},
		"eval": {
			usual("split recall index calibrate threshold predictions"),
			group("More metrics", "map far rerank nmi geometry"),
			group("Input", "checkpoint data embeddings gallery fit"), labels, hardware,
		},
		"embed":  {usual("out update force skip-broken fit"), labels, hardware},
		"audit":  {usual("out relabel worst checkpoint fit"), labels, hardware},
		"search": {usual("index top threshold page"), group("Filters", "class filter group-by"), hardware},
		"serve": {
			usual("index listen threshold"),
			group("Remote access", "token public cert key allow-host allow-origin path-prefix"), hardware,
		},
		"export":      {usual("out format force")},
		"doctor":      {usual("train engine precision device")},
		"status":      {usual("verbose json"), group("Cluster", "nats group tls")},
		"data pack":   {labels, group("Raw packs", "side decoder exif-rotation")},
		"data synth":  {usual("classes test-classes images side")},
		"data table":  {usual("out"), labels},
		"data verify": {usual("out as"), labels},
	}
}

// groupFlags applies flagGroups to a command and its subcommands.
func groupFlags(cmd *cobra.Command) {
	groups, found := flagGroups()[strings.TrimPrefix(cmd.CommandPath(), "metrix ")]
	if found {
		cli.GroupFlags(cmd, groups...)
	}
	for _, below := range cmd.Commands() {
		groupFlags(below)
	}
}
