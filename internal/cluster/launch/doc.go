// Package launch begins runs and goes on with them: it agrees with the coordinators on the recipe, and trains a run on this
// machine, with a server, a coordinator and worker processes that are replaced when they die.
package launch
