package api

import "github.com/metrixml/metrix/run"

// The subjects of a group. Every node answers on its own, so a message reaches the node it is for:
//
//	metrix.<group>.coordinator.find            who leads? every node answers with a Hello
//	metrix.<group>.coordinator.<node>.command  Command -> Reply
//	metrix.<group>.coordinator.<node>.query    Query -> Reply
//	metrix.<group>.coordinator.<node>.beat     Beat -> Reply
//	metrix.<group>.coordinator.<node>.echo     a node hears itself, or is cut off
//	metrix.<group>.coordinator.<node>.admit    Admission -> Reply; only coordinators and operators may ask
//	metrix.<group>.run.<run>.plan              the leader publishes every new Plan
//	metrix.<group>.run.<run>.course            rank 0 publishes how the run goes, for those who watch
//	metrix.<group>.run.<run>.neighbours        and sample neighbours after an evaluation

// ValidToken reports whether s can name a group or a node: the rule of run.ValidID.
func ValidToken(s string) bool { return run.ValidID(run.ID(s)) }

// SubjectFind is where a client asks who leads.
func SubjectFind(group string) string { return "metrix." + group + ".coordinator.find" }

// Subject is where a node takes messages of a kind: "command", "query", "beat", "echo" or "admit".
func Subject(group, node, kind string) string {
	return "metrix." + group + ".coordinator." + node + "." + kind
}

// These are the kinds of news that rank 0 publishes: the run's progress, and sample neighbours after an evaluation.
const (
	NewsCourse     = "course"
	NewsNeighbours = "neighbours"
)

// NewsPlan is the news with a Plan, which the leader publishes.
const NewsPlan = "plan"

// SubjectNews is where news of a run is published; "*" stands for any run or news.
func SubjectNews(group string, id run.ID, news string) string {
	return "metrix." + group + ".run." + string(id) + "." + news
}

// SubjectPlan is where the plans of a run are published.
func SubjectPlan(group string, id run.ID) string {
	return SubjectNews(group, id, NewsPlan)
}
