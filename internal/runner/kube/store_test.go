package kube

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// scripted puts a kubectl on the path that is a shell script, whose arguments begin behind the namespace.
func scripted(t *testing.T, script string) {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "kubectl"), []byte("#!/bin/sh\nshift 2\n"+script), 0o755))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

const (
	storeSecret = `{"metadata": {"name": "s3"}, "data": {"AWS_ACCESS_KEY_ID": "aWQ=", "AWS_SECRET_ACCESS_KEY": "b2xk"}}`
	newerKey    = `{"metadata": {"name": "storage"}, "data": {"AWS_SECRET_ACCESS_KEY": "bmV3"}}`
	otherStore  = `{"metadata": {"name": "storage"}, "data": {"AWS_ENDPOINT_URL": "aHR0cDovL21pbmlv"}}`
)

func TestTheSmallStoreIsForwarded(t *testing.T) {
	with := func(secrets, forward string) {
		scripted(t, `[ $1 = config ] && exit; [ $1 = get ] && exec echo '{"items": [`+secrets+`]}'`+"\n"+forward)
	}
	with(storeSecret+","+newerKey, "echo 'Forwarding from 127.0.0.1:40000 -> 7070'; exec sleep 1000")
	variables, stop, err := ForwardStore(t.Context(), "team")
	require.NoError(t, err)
	stop()
	require.Subset(t, variables, map[string]string{"AWS_ENDPOINT_URL": "http://127.0.0.1:40000", "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "new"})

	with(storeSecret, "echo 'pod is not running' >&2; exit 1")
	_, _, err = ForwardStore(t.Context(), "team")
	require.ErrorContains(t, err, "pod is not running")
	for _, secrets := range []string{"", newerKey, storeSecret + "," + otherStore} {
		with(secrets, "exit 1")
		_, _, err = ForwardStore(t.Context(), "team")
		require.ErrorIs(t, err, ErrNoStore)
	}
}

func FuzzStoreKeys(f *testing.F) {
	f.Add(`{"items": [` + storeSecret + "," + newerKey + `]}`)
	f.Add(`{"items": [{"metadata": {"name": "s3"}}]}`)
	f.Fuzz(func(t *testing.T, list string) {
		require.NotContains(t, storeKeys(list), "AWS_ENDPOINT_URL", "only the forwarded port is one")
	})
}

func TestOnlyARejectedPatchMeansOtherSettings(t *testing.T) {
	const refusedApply = `echo 'The Job "a" is invalid: spec.template: Invalid value: {}: field is immutable' >&2; exit 1`
	for said, want := range map[string]string{
		"The request is invalid: the server rejected our request due to an error in our request": "a Job with other settings",
		"Error from server (Forbidden): cannot patch resource":                                   "could not be set: Error from server (Forbidden)",
		"Unable to connect to the server: EOF":                                                   "could not be set: Unable to connect",
	} {
		scripted(t, `if [ "$1" = patch ]; then echo '`+said+"' >&2; exit 1; fi\n"+refusedApply)
		f := Follower{Namespace: "team", Out: new(strings.Builder)}
		require.ErrorContains(t, f.apply(t.Context(), "", []*Job{{Pods: &Pods{}, Name: "a"}}), want)
	}
}

// kubectl quotes every Job that it cannot change. Those that only Kueue has changed get their number of workers.
func TestJobsThatCannotBeChanged(t *testing.T) {
	var said string
	for _, name := range []string{"a", "b", "queued"} {
		said += "Error from server (Invalid): error when applying patch:\n{" + strings.Repeat("x", 9000) + "}\nto:\n" +
			`for: "STDIN": error when patching "STDIN": Job.batch "` + name + `" is invalid: spec.template: Invalid value: {}: field is immutable` + "\n"
	}
	jobs := []*Job{{Pods: &Pods{}, Name: "a"}, {Pods: &Pods{}, Name: "b"}, {Pods: &Pods{}, Name: "queued"}}
	var out strings.Builder
	f := Follower{Namespace: "team", Out: &out}
	scripted(t, `[ "$1 $3" = "patch queued" ] && exec echo patched`+"\necho '"+said+"' >&2; exit 1")
	require.ErrorContains(t, f.apply(t.Context(), "", jobs), "'kubectl -n team delete job a b'")
	require.Equal(t, "patched\n", out.String())

	scripted(t, "echo '"+said+"Error from server (Forbidden): quota' >&2; exit 1")
	err := f.apply(t.Context(), "", jobs)
	require.ErrorContains(t, err, "quota")
	require.Less(t, len(err.Error()), 2000)
}
