package kube

import (
	"bytes"
	"context"
	"errors"
	"os/exec"
	"strings"

	"github.com/metrixml/metrix/internal/cli"
)

// longestError bounds what is passed on of kubectl's, which quotes whole objects.
const longestError = 1500

// kubectl runs it in a namespace. What it printed is returned also with an error.
func kubectl(ctx context.Context, namespace, in string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "kubectl", append([]string{"--namespace", namespace}, args...)...)
	cmd.Stdin = strings.NewReader(in)
	var said bytes.Buffer
	cmd.Stderr = &said
	out, err := cmd.Output()
	switch text := strings.TrimSpace(said.String()); {
	case errors.Is(err, exec.ErrNotFound):
		return "", cli.Usage(errors.New("--wait needs kubectl; install it, or leave out --wait and take what is printed to where it is"))
	case err != nil && text != "":
		return string(out), refusal(text)
	}
	return string(out), err
}

// refusal is all that kubectl has said.
type refusal string

func (r refusal) Error() string {
	if len(r) <= longestError {
		return string(r)
	}
	return strings.ToValidUTF8(string(r[:longestError/3]+" ... "+r[len(r)-2*longestError/3:]), "")
}
