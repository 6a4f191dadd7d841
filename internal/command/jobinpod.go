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

// planOrSummary answers the questions about recipes and results. q.Order is what the user has asked metrix job to train.
func planOrSummary(ctx context.Context, q kube.Question) (a kube.Answer, err error) {
	var text strings.Builder
	view := logPrinter(&text)
	unpacked := filepath.Join(os.TempDir(), "recipes")
	switch {
	// The question asks for the summaries or the table of these runs, whose Jobs have ended.
	case q.Ended != nil:
		err = view.results(ctx, q.Order.Out, q.Ended)
	// It asks for the stored recipes of the runs in these folders.
	case q.Begun != nil:
		a.Begun = q.Order.FindRecipes(ctx, q.Begun)
	// It asks only for the names of the runs' folders.
	case q.Names:
		err = q.Order.Unpack(unpacked)
		a.Folders = q.Order.Folders(ctx)
	// It asks for the plan: the order's runs, with their recipes completed for the data.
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
