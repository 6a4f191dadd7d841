// Package kube trains runs as Kubernetes Jobs, with kubectl, and makes the Secrets of the control plane of deploy/k8s.
//
// A Submission is the course of one metrix job. Its Jobs are of one of two kinds. Those for a control plane run workers, which find each other
// through its coordinators. Self-contained ones run metrix train, whose tasks find each other in their output folder, as under Slurm.
//
// What this machine cannot see on a volume, a Temporary pod does for it: planning, copying, and reading results. Files of this machine go
// through a claim that the command makes. That is deleted only when every run on it has been fetched.
//
// The command may die at any moment, and its connection may break. All that it makes has a name that the repeated command derives again,
// and every step either finds its work done or continues it.
package kube
