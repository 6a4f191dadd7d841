// Command metrix trains, evaluates and uses image embedding models. See 'metrix --help'.
package main

import (
	"os"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/command"
)

func main() { os.Exit(cli.Main(command.NewMetrix())) }
