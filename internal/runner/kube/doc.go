// Package kube trains runs as Kubernetes Jobs, with kubectl, and makes the Secrets of the control plane of deploy/k8s.
//
// A Submission is the course of one metrix job command. Its Jobs are of one of two kinds. Jobs on the control plane (NATS and the
// coordinators) run workers, which find each other through the coordinators. Self-contained Jobs run metrix train, whose tasks find each
// other in their output folder, as under Slurm.
//
// This machine cannot see the cluster's volumes, so a Temporary pod plans, copies and reads results on them. Files of this machine go
// through a PersistentVolumeClaim that the command makes, called its own claim. It is deleted only when every run on it has been fetched.
// The small store is the object store that deploy/k8s/s3 runs inside the cluster.
//
// The command may die at any moment, and its connection may break. So every object that it makes has a name that the repeated command
// derives again, and every step either finds its work done or continues it.
package kube
