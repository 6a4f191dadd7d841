// Command coordinator is the service that tracks a run's workers and assigns their shards. See 'coordinator --help'.
package main

import (
	"os"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/command/coordinatorcmd"
)

func main() { os.Exit(cli.Main(coordinatorcmd.New())) }
