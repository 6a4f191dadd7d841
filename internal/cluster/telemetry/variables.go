package telemetry

import (
	"crypto/x509"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
)

// OpenTelemetry's SDK meets a malformed variable with an error, with a log line that does not name it, or with a panic. So the variables are
// checked before it reads them (traces.go). In their names, OTLP is the protocol by which spans go to a collector, and BSP is
// the batch span processor, which queues them.

// rule says which values some variables can have.
type rule struct {
	names       []string // the environment variables; in a collector rule, in order of precedence
	valid       func(value string) bool
	requirement string // describes the valid values, and completes "it must be"
}

// exporterVariables returns the two names of an exporter variable: first the one for traces alone, which has precedence, then name itself.
func exporterVariables(name string) []string {
	return []string{strings.Replace(name, "_OTLP_", "_OTLP_TRACES_", 1), name}
}

// endpoints returns the variables that name the collector, in order of precedence.
func endpoints() []string {
	return []string{"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "OTEL_EXPORTER_OTLP_ENDPOINT"}
}

// protocols returns the variables that name the collector's protocol, in order of precedence.
func protocols() []string {
	return []string{"OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "OTEL_EXPORTER_OTLP_PROTOCOL"}
}

// firstSet returns the name and the trimmed value of the first of some variables that is not blank, or two empty texts.
func firstSet(names []string) (name, value string) {
	for _, name := range names {
		if value := strings.TrimSpace(os.Getenv(name)); value != "" {
			return name, value
		}
	}
	return "", ""
}

// collectorRules returns the rules for variables whose wrong values could send spans to the wrong collector, or to none.
func collectorRules() []rule {
	return []rule{
		{endpoints(), isEndpoint, "a URL such as http://COLLECTOR:4318"},
		{protocols(), oneOf("grpc", "http/protobuf", "http/json"), "grpc, http/protobuf or http/json"},
		{exporterVariables("OTEL_EXPORTER_OTLP_CERTIFICATE"), hasCertificates, "the name of a PEM file with certificates"},
		{exporterVariables("OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE"), hasCertificates, "the name of a PEM file with certificates"},
		{exporterVariables("OTEL_EXPORTER_OTLP_CLIENT_KEY"), isReadable, "the name of a file that can be read"},
	}
}

// tuningRules returns the rules for variables that tracing can do without.
func tuningRules() []rule {
	samplers := []string{"always_on", "always_off", "traceidratio", "parentbased_always_on", "parentbased_always_off", "parentbased_traceidratio"}
	sizes := []string{"OTEL_BSP_SCHEDULE_DELAY", "OTEL_BSP_MAX_QUEUE_SIZE", "OTEL_BSP_MAX_EXPORT_BATCH_SIZE"}
	limits := []string{"OTEL_ATTRIBUTE_COUNT_LIMIT", "OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT", "OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT",
		"OTEL_SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT", "OTEL_SPAN_EVENT_COUNT_LIMIT", "OTEL_SPAN_LINK_COUNT_LIMIT", "OTEL_EVENT_ATTRIBUTE_COUNT_LIMIT",
		"OTEL_LINK_ATTRIBUTE_COUNT_LIMIT"}
	return []rule{
		{[]string{"OTEL_TRACES_EXPORTER"}, oneOfInAnyCase("otlp", "none"), "otlp or none"},
		{[]string{"OTEL_TRACES_SAMPLER"}, oneOfInAnyCase(samplers...), "one of " + strings.Join(samplers, ", ")},
		{[]string{"OTEL_TRACES_SAMPLER_ARG"}, isShare, "a number from 0 to 1"},
		{exporterVariables("OTEL_EXPORTER_OTLP_COMPRESSION"), oneOf("gzip", "none"), "gzip or none"},
		{append(exporterVariables("OTEL_EXPORTER_OTLP_TIMEOUT"), "OTEL_BSP_EXPORT_TIMEOUT"), isCountFrom(0), "a number of milliseconds"},
		{sizes, isCountFrom(1), fmt.Sprint("a whole number from 1 to ", largestCount)},
		{limits, isInteger, "a whole number"},
	}
}

// collectorProblem describes the first broken collector rule, or returns "" if none is broken. Of the variables of a rule, it checks
// only the one that takes effect.
func collectorProblem() string {
	for _, r := range collectorRules() {
		if name, value := firstSet(r.names); name != "" && !r.valid(value) {
			return fmt.Sprintf("%s must be %s", name, r.requirement)
		}
	}
	return encryptionProblem()
}

// encryptionProblem describes variables that disagree on encryption, or returns "". The exporter would follow the endpoint's scheme.
func encryptionProblem() string {
	endpointName, endpoint := firstSet(endpoints())
	switchName, insecure := firstSet(exporterVariables("OTEL_EXPORTER_OTLP_INSECURE"))
	asksForEncryption := switchName != "" && !strings.EqualFold(insecure, "true")
	if asksForEncryption && strings.HasPrefix(strings.ToLower(endpoint), "http://") {
		return fmt.Sprintf("%s is not true, but %s is not encrypted; begin it with https://, or unset %[1]s", switchName, endpointName)
	}
	return ""
}

// dropMalformed unsets the variables that break a tuning rule, so that their defaults hold, and warns of each.
func dropMalformed(warn func(string)) {
	for _, r := range tuningRules() {
		for _, name := range r.names {
			if _, value := firstSet([]string{name}); value != "" && !r.valid(value) {
				warn(fmt.Sprintf("%s is ignored, because it must be %s", name, r.requirement))
				_ = os.Unsetenv(name) // fails only for a malformed name
			}
		}
	}
}

// warnOfBadBooleans warns of the Boolean variables that are neither true nor false. Such a value counts as false. It stays set, since
// unsetting OTEL_EXPORTER_OTLP_INSECURE could let the exporter send without encryption.
func warnOfBadBooleans(warn func(string)) {
	isSwitch := oneOfInAnyCase("true", "false")
	for _, name := range append(exporterVariables("OTEL_EXPORTER_OTLP_INSECURE"), "OTEL_SDK_DISABLED") {
		if _, value := firstSet([]string{name}); value != "" && !isSwitch(value) {
			warn(name + " counts as false, because it must be true or false")
		}
	}
}

// dropMalformedPairs rewrites a variable that is a list, so that it has only its entries of the form key=value. The warning does not
// quote them, since they may be secret.
func dropMalformedPairs(name string, warn func(string)) {
	_, value := firstSet([]string{name})
	entries := strings.Split(value, ",")
	valid := slices.DeleteFunc(slices.Clone(entries), func(entry string) bool { return !isPair(entry) })
	if value != "" && len(valid) < len(entries) {
		warn(fmt.Sprintf("a part of %s is ignored, because each entry between its commas must be key=value, with %% written as %%25", name))
		_ = os.Setenv(name, strings.Join(valid, ",")) // fails only for a malformed name
	}
}

// isPair reports whether an entry is key=value, with a key, and with valid percent-encoding in the value.
func isPair(entry string) bool {
	key, value, found := strings.Cut(entry, "=")
	_, err := url.PathUnescape(value)
	return found && strings.TrimSpace(key) != "" && err == nil
}

// isEndpoint reports whether a value is a URL with a host, or the address of a Unix socket.
func isEndpoint(value string) bool {
	u, err := url.Parse(value)
	return err == nil && (u.Host != "" || u.Scheme == "unix")
}

func oneOf(values ...string) func(string) bool {
	return func(value string) bool { return slices.Contains(values, value) }
}

// oneOfInAnyCase is like oneOf, but ignores the case of the value. values must be in lower case.
func oneOfInAnyCase(values ...string) func(string) bool {
	return func(value string) bool { return slices.Contains(values, strings.ToLower(value)) }
}

func isInteger(value string) bool {
	_, err := strconv.Atoi(value)
	return err == nil
}

func isShare(value string) bool {
	share, err := strconv.ParseFloat(value, 64)
	return err == nil && 0 <= share && share <= 1
}

// largestCount bounds the sizes of the SDK's queues, which it allocates at once.
const largestCount = 10_000_000

// isCountFrom returns a test for a whole number from least to largestCount.
func isCountFrom(least int) func(string) bool {
	return func(value string) bool {
		n, err := strconv.Atoi(value)
		return err == nil && least <= n && n <= largestCount
	}
}

func isReadable(file string) bool {
	_, err := os.ReadFile(file)
	return err == nil
}

func hasCertificates(file string) bool {
	text, err := os.ReadFile(file)
	return err == nil && x509.NewCertPool().AppendCertsFromPEM(text)
}
