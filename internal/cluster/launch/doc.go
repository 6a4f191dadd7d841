// Package launch trains a run on this machine, with a server, a coordinator and worker processes that are replaced when they die.
package launch
