// Command coordinator: see 'coordinator --help'.
package main

import (
	"os"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/command/coordinatorcmd"
)

func main() { os.Exit(cli.Main(coordinatorcmd.New())) }
