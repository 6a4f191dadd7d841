package command

import (
	"bufio"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/testenv"
)

// What the clouds do differently, as emptyNamespace imitates it.
func TestAJobOnACloud(t *testing.T) {
	testenv.Long(t)
	job, _ := localJob(t)

	t.Run("a class that ignores fsGroup is named, and another can be given", func(t *testing.T) {
		_, _, code, err := execute(NewMetrix(), append(job, "--storage-class=lustre")...)
		require.ErrorContains(t, err, "permission denied), because the storage class lustre does not give its volumes to their fsGroup")
		require.Equal(t, cli.ExitUsage, code)
		require.NoFileExists(t, "claim")
	})

	t.Run("the prompt to sign in is shown while it is valid, and the bound size is said", func(t *testing.T) {
		require.NoError(t, syscall.Mkfifo("expired", 0o600))
		cmd := program(t, "metrix", append(job, "--storage-class=filestore")...)
		stderr, err := cmd.StderrPipe()
		require.NoError(t, err)
		require.NoError(t, cmd.Start())
		var lines []string
		for scanner := bufio.NewScanner(stderr); scanner.Scan(); {
			lines = append(lines, scanner.Text())
			if scanner.Text() == "To sign in, enter the code C0DE." {
				require.NoError(t, os.WriteFile("expired", []byte("C0DE\n"), 0o600))
			}
		}
		require.NoError(t, cmd.Wait(), lines)
		require.Equal(t, "To sign in, enter the code C0DE.", lines[0])
		require.Regexp(t, `volume +1Ti, bound to the claim metrix-tiny-`, lines)
		requireSameParameters(t, "here", "runs/tiny")
		require.NoError(t, os.RemoveAll("runs"))
	})

	t.Run("Autopilot admits the pod that copies for a Job with GPUs", func(t *testing.T) {
		job := append(job, "--gpu", "--set=engine.name=auto")
		_, _, _, err := execute(NewMetrix(), job...)
		require.ErrorContains(t, err, "name the GPU, as in --node-selector")

		t.Setenv("NO_NODES", "yes")
		_, _, _, err = execute(NewMetrix(), append(job, "--node-selector=cloud.google.com/gke-accelerator=nvidia-l4")...)
		require.ErrorContains(t, err, "the Job tiny is complete, but", "it was admitted, and the pod that fetches too")
		copies, err := filepath.Glob("volume/inputs/data-*")
		require.NoError(t, err)
		require.Len(t, copies, 1)
	})
}
