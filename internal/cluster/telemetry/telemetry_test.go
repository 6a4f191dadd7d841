package telemetry

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel"

	"github.com/metrixml/metrix/internal/testenv/proxytest"
)

func get(t *testing.T, url string) (int, string) {
	t.Helper()
	resp, err := http.Get(url)
	require.NoError(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp.StatusCode, string(body)
}

func TestMetricsAndProbesAreServed(t *testing.T) {
	tel := Install(t.Context(), "test", "one", func(text string) { t.Error(text) })
	defer tel.Shutdown()
	counter, err := otel.Meter("m").Int64Counter("metrix.steps")
	require.NoError(t, err)
	counter.Add(context.Background(), 3)

	var ready error = errors.New("waiting for the coordinator")
	s, err := tel.Serve("127.0.0.1:0", func() error { return ready }, http.RedirectHandler("/metrics", http.StatusFound))
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()

	code, body := get(t, "http://"+s.Addr+"/metrics")
	require.Equal(t, 200, code)
	require.Regexp(t, `metrix_steps_total\{.*\} 3`, body)
	require.Contains(t, body, `service_name="metrix-test"`)

	_, body = get(t, "http://"+s.Addr)
	require.Contains(t, body, "metrix_steps_total", "the page leads there")

	code, body = get(t, "http://"+s.Addr+"/readyz")
	require.Equal(t, 503, code)
	require.Contains(t, body, "waiting for the coordinator")
	ready = nil
	for _, path := range []string{"/readyz", "/healthz"} {
		code, _ = get(t, "http://"+s.Addr+path)
		require.Equal(t, 200, code)
	}
}

func TestAddressInUseIsASentence(t *testing.T) {
	tel := &Telemetry{metricsHandler: http.NotFoundHandler()}
	s, err := tel.Serve("127.0.0.1:0", nil, nil)
	require.NoError(t, err)
	defer s.Close()
	_, err = tel.Serve(s.Addr, nil, nil)
	require.ErrorContains(t, err, "cannot listen on "+s.Addr)
	require.ErrorContains(t, err, "--http")
}

// Traces go by the protocol that the standard variables name, under the name that they give the service.
func TestTracesFollowTheVariables(t *testing.T) {
	for protocol, kind := range map[string]string{"": "application/x-protobuf", "grpc": "application/grpc"} {
		t.Run(protocol, func(t *testing.T) {
			got := make(chan string, 10)
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				body, err := io.ReadAll(r.Body)
				if err == nil && bytes.Contains(body, []byte("my-training")) {
					got <- r.Header.Get("Content-Type")
				}
				w.Header().Set("Content-Type", kind)
				w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
				if protocol == "grpc" {
					_, _ = w.Write(make([]byte, 5)) // an empty message
				}
			}))
			server.Config.Protocols = new(http.Protocols)
			server.Config.Protocols.SetHTTP1(true)
			server.Config.Protocols.SetUnencryptedHTTP2(true)
			server.Start()
			defer server.Close()
			t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", server.URL)
			t.Setenv("OTEL_EXPORTER_OTLP_PROTOCOL", protocol)
			t.Setenv("OTEL_EXPORTER_OTLP_COMPRESSION", "none")
			t.Setenv("OTEL_SERVICE_NAME", "my-training")
			t.Setenv("OTEL_TRACES_SAMPLER", "always_on")
			require.Empty(t, traceStep(t))
			require.Equal(t, kind, <-got)
		})
	}
}

func TestTracesCanBeTurnedOff(t *testing.T) {
	for variable, value := range map[string]string{"OTEL_SDK_DISABLED": "TRUE", "OTEL_TRACES_EXPORTER": "none"} {
		t.Run(variable, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a trace was sent") }))
			defer server.Close()
			t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", server.URL)
			t.Setenv("OTEL_TRACES_SAMPLER", "always_on")
			t.Setenv(variable, value)
			require.Empty(t, traceStep(t))
		})
	}
}

// traceStep records one span between Install and Shutdown, and returns the warnings.
func traceStep(t *testing.T) (warnings []string) {
	tel := Install(t.Context(), "test", "one", func(text string) { warnings = append(warnings, text) })
	_, span := otel.Tracer("m").Start(t.Context(), "step")
	span.End()
	tel.Shutdown()
	return warnings
}

func TestACollectorThatIsDownGivesOneWarning(t *testing.T) {
	address := proxytest.Reserve(t).String()
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "http://user:secret@"+address)
	t.Setenv("OTEL_TRACES_SAMPLER", "always_on")
	for _, protocol := range []string{"grpc", "http/protobuf"} {
		t.Setenv("OTEL_EXPORTER_OTLP_PROTOCOL", protocol)
		warnings := traceStep(t)
		require.Len(t, warnings, 1, protocol)
		require.Contains(t, warnings[0], address+" (OTEL_EXPORTER_OTLP_ENDPOINT)")
		require.NotContains(t, warnings[0], "secret")
	}
}

func TestAMalformedVariableGivesAWarningThatNamesIt(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	for variable, value := range map[string]string{
		"OTEL_RESOURCE_ATTRIBUTES":           "team=vision,",
		"OTEL_EXPORTER_OTLP_ENDPOINT":        "localhost:4318",
		"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": "http://[",
		"OTEL_EXPORTER_OTLP_TRACES_PROTOCOL": "carrier-pigeon",
		"OTEL_EXPORTER_OTLP_CERTIFICATE":     os.DevNull,
		"OTEL_EXPORTER_OTLP_HEADERS":         "Bearer secret",
		"OTEL_EXPORTER_OTLP_TIMEOUT":         "10s",
		"OTEL_TRACES_SAMPLER":                "sometimes",
		"OTEL_TRACES_SAMPLER_ARG":            "5%",
		"OTEL_BSP_MAX_QUEUE_SIZE":            "-1",
		"OTEL_SPAN_EVENT_COUNT_LIMIT":        "many",
		"OTEL_TRACES_EXPORTER":               "off",
		"OTEL_SDK_DISABLED":                  "1",
	} {
		t.Run(variable, func(t *testing.T) {
			t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", server.URL)
			t.Setenv(variable, value)
			warnings := traceStep(t)
			require.Len(t, warnings, 1)
			require.Contains(t, warnings[0], variable+" ")
			require.NotContains(t, warnings[0], "secret")
		})
	}
}

func TestNoSpanIsSentInTheClearAgainstTheSwitch(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("spans have arrived unencrypted") }))
	defer server.Close()
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", server.URL)
	t.Setenv("OTEL_TRACES_SAMPLER", "always_on")
	for _, value := range []string{"false", "no"} {
		t.Setenv("OTEL_EXPORTER_OTLP_INSECURE", value)
		warnings := traceStep(t)
		require.Len(t, warnings, 1)
		require.Contains(t, warnings[0], "tracing is off, because OTEL_EXPORTER_OTLP_INSECURE is not true")
	}
}

func FuzzResourceAttributes(f *testing.F) {
	f.Add(",a=%z,=b")
	f.Fuzz(func(t *testing.T, before string) {
		if strings.Contains(before, "\x00") { // no variable has it
			return
		}
		t.Setenv("OTEL_RESOURCE_ATTRIBUTES", before+",team=vision,")
		dropMalformedPairs("OTEL_RESOURCE_ATTRIBUTES", func(string) {})
		team, _ := resourceOf(t.Context(), "test", "one").Set().Value("team")
		require.Equal(t, "vision", team.AsString())
	})
}
