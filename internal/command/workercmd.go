package command

import (
	"errors"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/credentials"
	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/cluster/workerprocess"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// NewWorker returns the command that trains as one worker of a run.
func NewWorker() *cobra.Command {
	var p workerprocess.Process
	cmd := &cobra.Command{
		Use:   "worker",
		Short: "Train as one worker of a run",
		Long: `worker joins a run and trains the shards that the coordinator assigns to it, until the run has finished.

With --recipe it creates the run if it does not exist yet; the run has the name of the recipe, or that of --run.
With --run alone it gets the recipe from the coordinator. Workers with --recipe also train the refit, if the run has one. On SIGTERM it leaves the run at once; the worker that
writes the output folder, or the last one, writes a checkpoint first. SIGUSR1 to rank 0 writes one at any time. Every flag can also be set by an environment variable:
--min-workers is METRIX_MIN_WORKERS.

Exit codes: 0 if the run has finished and its result is in --out, also if it had finished before this worker started; 64 for
wrong usage, recipe or data, or an output folder of another run (do not retry); 75 if this machine's CPU or GPU differs from that
of the workers who train the run; 130 if stopped by a signal; 1 for any other error.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cli.OutliveReader(cmd)
			if err := cli.FromEnvironment(cmd); err != nil {
				return err
			}
			if err := cli.LocalPath("--scratch", p.Scratch); err != nil {
				return err
			}
			switch {
			case p.File != "":
				p.Fetching = fetching()
			case p.Run == "":
				return cli.Usage(errors.New("give --recipe FILE to create a run or --run NAME to join one"))
			case len(p.Set) > 0:
				return cli.Usage(errors.New("--set overrides keys of --recipe FILE; a run that is only joined has its recipe already"))
			}
			return p.Work(cmd.Context())
		},
	}
	f := cmd.Flags()
	f.StringVar(&p.NATS, "nats", nats.DefaultURL, "URL of the NATS server")
	f.StringVar(&p.TLS, "tls", "", credentials.Usage)
	f.BoolVar(&p.Insecure, "insecure", false, cli.InsecureUsage)
	f.Var(&p.Transport, "transport", cli.TransportUsage)
	f.StringVar(&p.Address, "address", "", "network interface, IP address or host name at which other workers reach this one (default: that of the route to the NATS server)")
	f.StringVar(&p.Group, "group", cli.DefaultGroup, "name of the group of coordinators")
	f.StringVar(&p.File, "recipe", "", "recipe file; creates the run if needed")
	f.Func("set", "override a key of the recipe, `key=value`; may be repeated", cli.Setting(&p.Set))
	f.StringVar(&p.Run, "run", "", "name of the run (default: the recipe's name)")
	f.BoolVar(&p.Rename, "rename", false, "if a run with another --out has the name, add a hash of --out to it instead of joining that run")
	f.StringVar(&p.Data, "data", "", "folder of the dataset, or of a pack in an object store, s3://BUCKET/FOLDER (default: the recipe's data.path)")
	f.StringVar(&p.Out, "out", "", "folder of checkpoints and logs, shared by all workers, or one in an object store (default runs/NAME)")
	f.StringVar(&p.Scratch, "scratch", "", "folder on a local disk for temporary files of large batches (default: --out)")
	f.Int64Var(&p.Cache, "cache", bucket.CacheBytes>>30, "`GiB` of the local disk for images that are read from an object store")
	f.IntVar(&p.MinWorkers, "min-workers", 0, "number of workers that must have joined before training starts (default: the recipe's workers)")
	f.Func("threads", "`number` of cores to use, at most 1024 (default: the recipe's engine.threads, or all)", cli.Threads(&p.Threads, 0))
	f.StringVar(&p.Engine, "engine", "", devices.Usage+" (default: the recipe's engine.name)")
	f.IntVar(&p.Device, "device", devices.RankDevice, devices.DeviceUsage)
	f.Func("devices", devices.DevicesUsage, p.Devices.Parse)
	f.StringVar(&p.Name, "name", "", "unique name of this worker process (default: host, process id and time)")
	f.StringVar(&p.Host, "host", "", "name of the machine; workers with the same one get adjacent ranks (default: its host name)")
	f.Float64Var(&p.Weight, "weight", 1, "speed relative to the other workers; a faster worker gets more shards")
	f.StringVar(&p.HTTP, "http", "", "address for /healthz, /readyz and /metrics, such as :9090 (default: none)")
	f.DurationVar(&p.WaitForGroup, "wait-for-coordinator", 2*time.Minute, "how long to wait for the NATS server, and then for a coordinator, at the start")
	clockFlags(f, &p.Timeout, &p.CheckpointEvery)
	groupFlags(cmd)
	return cmd
}

// clockFlags adds --timeout and --checkpoint-every to a command that trains.
func clockFlags(f *pflag.FlagSet, timeout, checkpointEvery *time.Duration) {
	f.DurationVar(timeout, "timeout", launch.Timeout, "how long to wait for missing or hung workers, a lost coordinator or the output folder before ending with an error; 0 is no limit")
	f.DurationVar(checkpointEvery, "checkpoint-every", launch.CheckpointEvery, "maximum time between two checkpoints; 0 leaves them to the recipe")
}
