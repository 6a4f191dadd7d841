package gpudriver

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAUUIDThatTwoGPUsHaveIsNone(t *testing.T) {
	require.Equal(t, []GPU{{}, {UUID: "b"}, {}}, withoutRepeatedUUIDs([]GPU{{UUID: "a"}, {UUID: "b"}, {UUID: "a"}}))
}

func TestTheVersionIsFoundWithoutTheManagementLibrary(t *testing.T) {
	for text, want := range map[string]string{
		"NVRM version: NVIDIA UNIX x86_64 Kernel Module  550.54.15  Tue Mar  5 22:23:56 UTC 2024\nGCC version:  gcc version 12.2.0": "550.54.15",
		"NVRM version: NVIDIA UNIX Open Kernel Module for aarch64  580.95  Release Build":                                           "580.95",
		"7f00-7f01 r--p 0 08:01 12 /usr/lib/libcuda.so.1\n7f01-7f02 r-xp 0 08:01 13 /usr/lib/libcuda.so.535.104.05\n":               "535.104.05",
	} {
		require.Equal(t, want, versions.FindStringSubmatch(text)[1])
	}
}
