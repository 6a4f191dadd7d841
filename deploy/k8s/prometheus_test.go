package k8s

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cluster/credentials"
	"github.com/metrixml/metrix/internal/testenv/proxytest"
)

// hangs is the time after which a wait of the live test counts as a hang.
const hangs = 3 * time.Minute

// monitored is a Prometheus that scrapes programs as if they were pods.
type monitored struct {
	t           *testing.T
	bin, dir    string
	nats, certs string
	address     string            // address of Prometheus
	pods        map[string]string // the address of each
}

// newMonitored starts Prometheus. Its alerts fire at once, and look back seconds for progress, so a test can wait for them.
func newMonitored(t *testing.T, bin string, pods ...string) *monitored {
	program := lookUp(t, "prometheus")
	m := &monitored{t: t, bin: bin, dir: t.TempDir(), address: proxytest.Reserve(t).String(), pods: map[string]string{}}
	config := "global: {scrape_interval: 1s, evaluation_interval: 1s}\nrule_files: [rules.yaml]\nscrape_configs:\n- job_name: team/metrix\n  static_configs:\n"
	for _, pod := range pods {
		m.pods[pod] = proxytest.Reserve(t).String()
		run, _, _ := strings.Cut(pod, "-")
		labels := "container: worker, run: " + run
		if run == "coordinator" {
			labels = "container: coordinator"
		}
		config += fmt.Sprintf("  - {targets: [%q], labels: {namespace: team, pod: %s, %s}}\n", m.pods[pod], pod, labels)
	}
	rules := regexp.MustCompile(`for: \w+`).ReplaceAllString(shippedRules(t), "for: 0s")
	m.write("rules.yaml", strings.NewReplacer("[10m]", "[4s]", "[5m]", "[2s]").Replace(rules))
	m.write("prometheus.yaml", config)
	m.nats, m.certs = serveNATS(t, "overlays/small") // which changes the working directory
	m.start("prometheus", nil, program, "--config.file=prometheus.yaml", "--storage.tsdb.path=series", "--web.listen-address="+m.address)
	return m
}

func (m *monitored) write(name, text string) {
	require.NoError(m.t, os.WriteFile(filepath.Join(m.dir, name), []byte(text), 0o600))
}

// start runs a program until the test ends, or until it is killed with its children. A test that fails shows the end of its output.
func (m *monitored) start(name string, env []string, program string, args ...string) *exec.Cmd {
	log, err := os.Create(filepath.Join(m.dir, name+".log"))
	require.NoError(m.t, err)
	defer log.Close()
	cmd := exec.CommandContext(m.t.Context(), program, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = m.dir, log, log
	cmd.Env = slices.Concat(os.Environ(), []string{"HOME=" + m.dir, "XDG_CACHE_HOME="}, env)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	require.NoError(m.t, cmd.Start())
	m.t.Cleanup(func() {
		_ = cmd.Wait() // it was killed
		if text, err := os.ReadFile(log.Name()); err == nil && m.t.Failed() {
			m.t.Logf("%s:\n%s", name, text[max(0, len(text)-1500):])
		}
	})
	return cmd
}

// pod starts the program of a role.
func (m *monitored) pod(name string, role credentials.Role, args ...string) *exec.Cmd {
	args = append(args, "--nats", m.nats, "--tls", filepath.Join(m.certs, string(role)), "--http", m.pods[name])
	return m.start(name, nil, filepath.Join(m.bin, string(role)), args...)
}

// selfContained starts the program of a Job that brings its own coordinator.
func (m *monitored) selfContained(name string, args ...string) *exec.Cmd {
	train := []string{"train", "--in-pod", "--out=" + name, "--address=127.0.0.1"}
	return m.start(name, []string{"METRIX_HTTP=" + m.pods[name]}, filepath.Join(m.bin, "metrix"), append(train, args...)...)
}

// query returns the labels of each series in the result.
func (m *monitored) query(query string) ([]map[string]string, error) {
	ctx, cancel := context.WithTimeout(m.t.Context(), hangs)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, "GET", "http://"+m.address+"/api/v1/query?query="+url.QueryEscape(query), nil)
	require.NoError(m.t, err)
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	var answer struct {
		Error string
		Data  struct {
			Result []struct{ Metric map[string]string }
		}
	}
	if err := json.NewDecoder(response.Body).Decode(&answer); err != nil {
		return nil, err
	}
	require.Empty(m.t, answer.Error, query)
	var all []map[string]string
	for _, r := range answer.Data.Result {
		all = append(all, r.Metric)
	}
	return all, nil
}

// await waits until each query in turn has a result, and returns the last.
func (m *monitored) await(queries ...string) (found []map[string]string) {
	m.t.Helper()
	looks := time.Tick(200 * time.Millisecond)
	for _, query := range queries {
		for began := time.Now(); ; <-looks {
			var err error
			found, err = m.query(query)
			if len(found) > 0 {
				break
			}
			require.Less(m.t, time.Since(began), hangs, "no result for %s (%v)", query, err)
		}
	}
	return found
}

const tinyRecipe = `name: a
data: {size: 16, resize: 16, synth: {classes: 64, test_classes: 8, images: 8, side: 16}}
model: {arch: conv4, width: 8, dim: 16, norm: group}
batch: {classes: 4, images: 2, shards: 2}
train: {steps: 1000000, eval_every_epochs: 1}
`

// checkMonitoring: the programs export the series on which the alerts and panels are tested, and those behave as they are written there.
func checkMonitoring(t *testing.T, bin string) {
	queries := panels(t)
	m := newMonitored(t, bin, "coordinator-0", "coordinator-1", "coordinator-2", "done-0", "a-0", "a-1", "hung-0", "own-0")
	m.write("recipe.yaml", tinyRecipe)
	coordinators := m.startCoordinators()
	m.await(`metrix_coordinator_failure_tolerance == 1`, `count(metrix_coordinator_expiries_total == 0) == 3`)
	worker := func(pod string, args ...string) *exec.Cmd {
		return m.pod(pod, credentials.Worker, append(args, "--recipe=recipe.yaml", "--threads=1")...)
	}

	t.Log("a finished run has no members any more")
	require.NoError(t, worker("done-0", "--run=done", "--min-workers=1", "--set=train.steps=2").Wait())
	m.await(`metrix_coordinator_plans_total{run="done", cause="finish"} == 1`, `absent(metrix_coordinator_members{run="done"})`)

	t.Log("the counters of a worker that waits for another are there")
	first := worker("a-0", "--min-workers=2")
	m.await(`metrix_coordinator_members{run="a"} == 1`, `metrix_coordinator_plans_total{run="a", cause="expire"} == 0`,
		`count({pod="a-0", __name__=~"metrix_(steps|images|generations|ring_sent_bytes)_total"} == 0) == 4`, `ALERTS{alertname="MetrixRunStandsStill", run="a"}`)

	t.Log("two workers train")
	second := worker("a-1", "--min-workers=2")
	m.await(`metrix_progress_total > metrix_steps_total and metrix_steps_total > 0`,
		`changes(metrix_ring_sent_bytes_total[1h]) > 1`, `absent(ALERTS)`)
	for _, query := range queries {
		m.await("(" + query + ") > 0")
	}

	t.Log("both are killed")
	require.NoError(t, first.Cancel())
	require.NoError(t, second.Cancel())
	m.await(`absent(metrix_progress_total)`, `max(metrix_coordinator_members{run="a"}) == 0`, `metrix_coordinator_expiries_total > 0`,
		`metrix_coordinator_plans_total{cause="expire"} > 0`, `ALERTS{alertname="MetrixRunStandsStill", run="a"}`)

	t.Log("a pod with its own coordinator hangs before it has a worker")
	require.NoError(t, syscall.Mkfifo(filepath.Join(m.dir, "never.yaml"), 0o600))
	hung := m.selfContained("hung-0", "never.yaml")
	m.await(`ALERTS{alertname="MetrixRunStandsStill", run="hung"}`, `absent(metrix_steps_total{run="hung"})`)
	require.NoError(t, hung.Cancel())

	t.Log("the worker of another takes over its port, and extracts features for longer than the test waits")
	own := m.selfContained("own-0", "recipe.yaml",
		"--set=model.pretrained=runs/done/best", "--set=model.features=cached", "--set=data.size=448", "--set=data.resize=448",
		"--set=data.synth.classes=1024", "--set=engine.threads=1")
	m.await(`changes(metrix_progress_total{run="own"}[1h]) > 1 and metrix_steps_total == 0`)
	m.await(`absent(last_over_time(metrix_coordinator_leads{container="worker"}[1h]))`)
	require.NoError(t, own.Cancel())

	t.Log("the coordinators are lost, one after the other")
	require.NoError(t, coordinators[2].Cancel())
	m.await(`ALERTS{alertname="MetrixCoordinatorUnreachable"}`, `metrix_coordinator_failure_tolerance == 0`)
	require.NoError(t, coordinators[1].Cancel())
	m.await(`metrix_coordinator_leads{pod="coordinator-0"} == 0`, `ALERTS{alertname="MetrixWithoutLeader"}`)

	m.checkRecordedSeries()
}

func (m *monitored) startCoordinators() (all []*exec.Cmd) {
	var addresses, peers []string
	for i := range 3 {
		addresses = append(addresses, proxytest.Reserve(m.t).String())
		peers = append(peers, fmt.Sprintf("c%d=%s", i, addresses[i]))
	}
	for i, address := range addresses {
		all = append(all, m.pod(fmt.Sprint("coordinator-", i), credentials.Coordinator,
			"--id", fmt.Sprint("c", i), "--raft-addr", address, "--peers", strings.Join(peers, ",")))
	}
	return all
}

// checkRecordedSeries: Prometheus has seen a series with the name, the container and the labels of each recorded one.
func (m *monitored) checkRecordedSeries() {
	recorded := threeRuns()
	for _, s := range situations() {
		maps.Copy(recorded, s.series)
	}
	delete(recorded, activeJob)
	delete(recorded, staleModel)
	label := regexp.MustCompile(`(\w+)="([^"]*)"`)
	for one := range recorded {
		name, _, _ := strings.Cut(one, "{")
		matchers := []string{}
		for _, match := range label.FindAllStringSubmatch(one, -1) {
			if match[1] == "pod" || match[1] == "run" {
				match[0] = match[1] + `!=""`
			}
			matchers = append(matchers, match[0])
		}
		found := m.await("last_over_time(" + name + "{" + strings.Join(matchers, ",") + "}[1h])")[0]
		maps.DeleteFunc(found, func(key, _ string) bool {
			return key == "__name__" || key == "instance" || strings.HasPrefix(key, "otel_")
		})
		require.Len(m.t, found, len(matchers), one)
	}
}
