// Package launch trains a run with a NATS server, a coordinator and worker processes that are replaced when they die: on this machine
// (Cluster, Run), or as one task of a job that spans several (Task).
package launch
