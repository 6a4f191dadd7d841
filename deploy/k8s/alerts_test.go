package k8s

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/metrixml/metrix/internal/testenv"
)

// series has the samples of each time series, one a minute, in promtool's notation: "0+5x9" is ten samples that rise by 5, "_x9" is
// nine minutes without a sample, and "stale" ends a series. checkMonitoring compares them with the series that the programs export.
type series map[string]string

// with returns a copy in which further series are added, or replace those of their names.
func (s series) with(others ...series) series {
	all := maps.Clone(s)
	for _, other := range others {
		maps.Copy(all, other)
	}
	return all
}

// ofCoordinator and ofWorker name a series with the labels that the PodMonitor gives it, and further ones.
func ofCoordinator(number int, name string, labels ...string) string {
	return ofPod(name, "coordinator", fmt.Sprint("coordinator-", number), labels)
}

func ofWorker(pod, name string, labels ...string) string {
	run, _, _ := strings.Cut(pod, "-")
	return ofPod(name, "worker", pod, append(labels, `run="`+run+`"`))
}

// ofRun is the number of members of a run on each coordinator.
func ofRun(run, members string) series {
	all := series{}
	for i := range 3 {
		all[ofCoordinator(i, "metrix_coordinator_members", `run="`+run+`"`)] = members
	}
	return all
}

func ofPod(name, container, pod string, labels []string) string {
	own := fmt.Sprintf(`job="team/metrix", namespace="team", container=%q, pod=%q`, container, pod)
	return name + "{" + strings.Join(append([]string{own}, labels...), ", ") + "}"
}

// Every situation lasts four hours. Whatever happens in it, happens after the first.
const (
	minutes = 240
	zero    = "0x240"
	one     = "1x240"
	rises   = "0+5x240"
	stops   = "0+5x60 300x179"
	ends    = "0+5x60 stale"
)

// controlPlane returns the series of three healthy coordinators.
func controlPlane() series {
	all := series{
		ofCoordinator(0, "metrix_coordinator_unreachable"):       zero,
		ofCoordinator(0, "metrix_coordinator_failure_tolerance"): one,
	}
	for i, leads := range []string{one, zero, zero} {
		all[ofCoordinator(i, "up")] = one
		all[ofCoordinator(i, "metrix_coordinator_leads")] = leads
		all[ofCoordinator(i, "metrix_coordinator_expiries_total")] = zero
		all[ofCoordinator(i, "metrix_certificate_expiring")] = zero
	}
	return all
}

// working is a worker with these counts.
func working(pod, progress, steps string) series {
	return series{ofWorker(pod, "up"): one, ofWorker(pod, "metrix_progress_total"): progress, ofWorker(pod, "metrix_steps_total"): steps}
}

// preparing is a pod with its own coordinator that has no worker yet.
func preparing(pod, progress string) series {
	return series{ofWorker(pod, "up"): one, ofWorker(pod, "metrix_progress_total"): progress, activeJob: one}
}

// situation has the alerts that fire at some time, as "NAME" or "NAME RUN", and says whether they still do at its end.
type situation struct {
	series series
	alerts []string
	lasts  bool
}

func healthy(all series) situation { return situation{series: all} }

func lasting(all series, alerts ...string) situation { return situation{all, alerts, true} }

func passing(all series, alerts ...string) situation { return situation{all, alerts, false} }

// The recorded series of other programs than workers and coordinators.
const (
	activeJob  = `kube_job_status_active{namespace="team", job_name="a"}`
	staleModel = `metrix_serve_stale{namespace="team"}`
)

func situationsOfRuns() map[string]situation {
	const stall = "MetrixRunStandsStill a"
	const refit = "a-refit-0123abcd"
	plane, gone := controlPlane(), working("a-0", ends, ends)
	training := plane.with(ofRun("a", one), working("a-0", rises, rises), series{activeJob: one})
	fault := func(values string) series {
		return training.with(series{ofWorker("a-0", "metrix_output_fault"): values})
	}
	return map[string]situation{
		"training":                      healthy(fault(zero)),
		"feature extraction":            healthy(training.with(working("a-0", rises, zero))),
		"a refit":                       healthy(training.with(ofRun("a", "1x60 stale"), ofRun(refit, "_x61 1x179"))),
		"a spare":                       healthy(training.with(working("a-1", zero, zero))),
		"a pause of twenty minutes":     healthy(training.with(working("a-0", "0+5x60 300x19 305+5x159", zero))),
		"a finished run":                healthy(plane.with(gone, ofRun("a", "1x60 stale"), series{activeJob: "1x60 0x179"})),
		"a run that was given up":       healthy(plane.with(ofRun("a", zero))),
		"a new worker reads its data":   healthy(plane.with(gone, ofRun(refit, "1x60 0x179"), working("a-1", "_x65 0+5x175", "_x65 0x175"))),
		"a hang in training":            lasting(training.with(working("a-0", stops, stops), ofRun("a", "1x65 0x174")), stall),
		"a hang in feature extraction":  lasting(training.with(working("a-0", stops, zero)), stall),
		"a hang before the first join":  lasting(plane.with(working("a-0", zero, zero)), stall),
		"one of two runs hangs":         lasting(training.with(working("a-0", stops, stops), working("b-0", rises, rises)), stall),
		"a pending replacement":         lasting(plane.with(gone, ofRun("a", "1x60 0x179"), series{activeJob: one}), stall),
		"a deleted Job":                 passing(plane.with(gone, ofRun("a", "1x60 0x179"), series{activeJob: "1x60 stale"}), stall),
		"a refit without workers":       passing(plane.with(gone, ofRun(refit, "1x60 0x179")), stall),
		"a run and its refit without":   passing(plane.with(gone, ofRun("a", "1x60 0x179"), ofRun(refit, "1x60 0x179")), stall),
		"own coordinator":               healthy(working("a-0", rises, rises).with(series{activeJob: one})),
		"own coordinator, reading data": healthy(preparing("a-0", rises)),
		"own coordinator, data hangs":   lasting(preparing("a-0", stops), stall),
		"own coordinator, a new pod":    healthy(gone.with(preparing("a-1", "_x65 0+5x175"))),
		"own coordinator, finished":     healthy(gone.with(series{activeJob: "1x60 0x179"})),
		"own coordinator, deleted":      healthy(gone.with(series{activeJob: "1x60 stale"})),
		"own coordinator, a hang":       lasting(working("a-0", stops, stops), stall),
		"own coordinator, no pod":       lasting(gone.with(series{activeJob: one}), stall),
		"one failed write":              healthy(fault("0x60 1 0x178")),
		"a full disk":                   lasting(fault("0x60 1x179"), "MetrixOutputNotWritten a"),
	}
}

func situationsOfServices() map[string]situation {
	plane := controlPlane()
	leads := func(values string) series { return series{ofCoordinator(0, "metrix_coordinator_leads"): values} }
	down := func(values string) series { return series{ofCoordinator(2, "up"): values} }
	unreachable := func(count, tolerance string) series {
		return series{ofCoordinator(0, "metrix_coordinator_unreachable"): count, ofCoordinator(0, "metrix_coordinator_failure_tolerance"): tolerance}
	}
	expiries := func(values string) series {
		return series{ofCoordinator(0, "metrix_coordinator_expiries_total"): values}
	}
	deleted := series{}
	for name, values := range plane {
		deleted[name] = values[:1] + "x60 stale"
	}
	return map[string]situation{
		"an election":              healthy(plane.with(leads("1x60 0 1x178"))),
		"no majority":              lasting(plane.with(leads("1x60 0x179")), "MetrixWithoutLeader"),
		"no coordinator has a pod": lasting(deleted, "MetrixWithoutLeader"),
		"a coordinator restarts":   healthy(plane.with(down("1x60 0x2 1x176"), unreachable("0x60 1x2 0x176", "1x60 0x2 1x176"))),
		"a coordinator is lost":    lasting(plane.with(down("1x60 0x179"), unreachable("0x60 1x179", "1x60 0x179")), "MetrixCoordinatorUnreachable"),
		"a certificate expires":    lasting(plane.with(series{ofWorker("a-0", "metrix_certificate_expiring"): "0x60 1x179"}), "MetrixCertificateExpires"),
		"three workers are lost":   healthy(plane.with(expiries("0x60 3x179"))),
		"twelve workers are lost":  passing(plane.with(expiries("0x60 12x179")), "MetrixLosesWorkers"),
		"a server loads its model": healthy(series{staleModel: "0x60 1x5 0x173"}),
		"a server keeps its model": lasting(series{staleModel: "0x60 1x179"}, "MetrixServesStaleModel"),
	}
}

func situations() map[string]situation {
	all := situationsOfRuns()
	maps.Copy(all, situationsOfServices())
	return all
}

// shippedRules returns a rule file for Prometheus with the groups of all PrometheusRules.
func shippedRules(t *testing.T) string {
	t.Helper()
	rules := "groups:\n"
	for _, path := range []string{"monitoring/alerts.yaml", "chart/templates/serve.yaml"} {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		_, groups, found := strings.Cut(string(text), "\n  groups:\n")
		require.True(t, found, path)
		groups, _, _ = strings.Cut(groups, "{{- end")
		rules += groups
	}
	return rules
}

// lookUp returns the path of a program of Prometheus, or skips the test.
func lookUp(t *testing.T, program string) string {
	t.Helper()
	path, err := exec.LookPath(program)
	if err != nil {
		t.Skipf("needs %s, which METRIX_TEST_ALL=yes make setup installs", program)
	}
	return path
}

// expectation is the value of each series of a query's result, by its labels.
type expectation struct {
	query  string
	minute int
	want   map[string]float64
}

// evaluate has promtool evaluate the rules over some series, and then the queries.
func evaluate(t *testing.T, rules string, input series, expected ...expectation) {
	t.Helper()
	type keys = map[string]any
	var inputs, queries []keys
	for name, values := range input {
		inputs = append(inputs, keys{"series": name, "values": values})
	}
	for _, e := range expected {
		var samples []keys
		for labels, value := range e.want {
			samples = append(samples, keys{"labels": labels, "value": value})
		}
		queries = append(queries, keys{"expr": e.query, "eval_time": fmt.Sprint(e.minute, "m"), "exp_samples": samples})
	}
	text, err := yaml.Marshal(keys{"rule_files": []string{"rules.yaml"}, "tests": []keys{{"interval": "1m", "input_series": inputs, "promql_expr_test": queries}}})
	require.NoError(t, err)
	cmd := exec.Command(lookUp(t, "promtool"), "test", "rules", "test.yaml")
	cmd.Dir = t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(cmd.Dir, "rules.yaml"), []byte(rules), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(cmd.Dir, "test.yaml"), text, 0o600))
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// Each alert fires in some situation, and in each situation no other does.
func TestAlerts(t *testing.T) {
	testenv.Long(t)
	lookUp(t, "promtool")
	rules := shippedRules(t)
	var tested []string
	for name, s := range situations() {
		fired := map[string]float64{}
		for _, alert := range s.alerts {
			alert, run, _ := strings.Cut(alert, " ")
			fired[strings.Replace(fmt.Sprintf("{alertname=%q, run=%q}", alert, run), `, run=""`, "", 1)] = 1
			tested = append(tested, alert)
		}
		atEnd := fired
		if !s.lasts {
			atEnd = nil
		}
		t.Run(name, func(t *testing.T) {
			evaluate(t, rules, s.series,
				expectation{`group by (alertname, run) (last_over_time(ALERTS{alertstate="firing"}[1d]))`, minutes, fired},
				expectation{`group by (alertname, run) (ALERTS{alertstate="firing"})`, minutes, atEnd})
		})
	}
	var shipped []string
	for _, match := range regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(rules, -1) {
		shipped = append(shipped, match[1])
	}
	slices.Sort(tested)
	require.ElementsMatch(t, shipped, slices.Compact(tested))
}
