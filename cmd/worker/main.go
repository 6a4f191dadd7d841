// Command worker is one training process of a distributed run. See 'worker --help'.
package main

import (
	"os"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/command"
)

func main() { os.Exit(cli.Main(command.NewWorker())) }
