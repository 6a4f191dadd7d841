// Package command implements the subcommands of metrix: their flags, their calls into other packages, and their output.
package command
