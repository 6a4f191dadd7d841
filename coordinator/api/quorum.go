package api

import (
	"fmt"
	"strings"
	"time"
)

const (
	// ElectionTimeout is the coordinators' default election timeout. It suffices for disks whose fsync takes 150 ms.
	ElectionTimeout = 2500 * time.Millisecond
	// HeartbeatsPerElection is the election timeout divided by the heartbeat timeout, which can be shorter: a heartbeat waits for no disk.
	HeartbeatsPerElection = 5
)

// UnreachableNodes returns the ids of the nodes that do not answer.
func UnreachableNodes(nodes []Node) (ids []string) {
	for _, n := range nodes {
		if n.Unreachable {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// FailureTolerance is how many more nodes may fail without the loss of the majority.
func FailureTolerance(nodes []Node) int {
	majority := len(nodes)/2 + 1
	return max(0, len(nodes)-len(UnreachableNodes(nodes))-majority)
}

// QuorumSummary says how many nodes answer, and how many more may fail.
func QuorumSummary(nodes []Node) string {
	return fmt.Sprintf("%d of %d coordinator(s) answer; %d more may fail", len(nodes)-len(UnreachableNodes(nodes)), len(nodes), FailureTolerance(nodes))
}

// unreachableWarning names the nodes that do not answer, with the remedy. It is empty if all answer, however few they are.
func unreachableWarning(nodes []Node) string {
	lost := UnreachableNodes(nodes)
	if len(lost) == 0 {
		return ""
	}
	subject, object := "coordinator "+lost[0]+" is", "it"
	if len(lost) > 1 {
		subject, object = "coordinators "+strings.Join(lost, ", ")+" are", "them"
	}
	return fmt.Sprintf("%s unreachable, so %d more may fail before the group loses its majority; restart or replace %s", subject, FailureTolerance(nodes), object)
}

// NodeWarnings returns all that an operator has to repair: nodes that do not answer, and the faults that the others report.
func NodeWarnings(nodes []Node) (all []string) {
	if text := unreachableWarning(nodes); text != "" {
		all = append(all, text)
	}
	for _, n := range nodes {
		if n.Fault != "" {
			all = append(all, "coordinator "+n.ID+" says that "+n.Fault)
		}
	}
	return all
}
