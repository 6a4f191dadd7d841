package command

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/runner/kube"
)

// answerInPod runs in a temporary pod, and does the part of metrix job that needs the volumes. It reads questions from standard
// input, and writes the answers to standard output.
func answerInPod(cmd *cobra.Command) error {
	return kube.Serve(cmd.InOrStdin(), usertext.Raw(cmd.OutOrStdout()), func(q kube.Question) (kube.Answer, error) {
		return planOrSummary(cmd.Context(), q)
	})
}

// planOrSummary answers the questions about recipes and results.
func planOrSummary(ctx context.Context, q kube.Question) (a kube.Answer, err error) {
	var text strings.Builder
	view := logPrinter(&text)
	unpacked := filepath.Join(os.TempDir(), "recipes")
	switch {
	case q.Ended != nil:
		err = view.results(ctx, q.Order.Out, q.Ended)
	case q.Begun != nil:
		a.Begun = q.Order.FindRecipes(ctx, q.Begun)
	case q.Names:
		err = q.Order.Unpack(unpacked)
		a.Folders = q.Order.Folders(ctx)
	default:
		err = q.Order.Unpack(unpacked)
		if err == nil {
			a.Runs, err = q.Order.Plan(ctx, job.Request{Events: view.events().Once()})
		}
	}
	a.Text = text.String()
	for _, r := range a.Runs {
		// The workers could not read the dataset either, unless their run has begun and has its own way of reading it.
		if q.Order.Begun[r.Folder] == "" {
			a.Error = cmp.Or(a.Error, r.Unreadable)
		}
	}
	return a, err
}
