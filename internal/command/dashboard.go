package command

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/cluster/telemetry"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/watch"
	"github.com/metrixml/metrix/internal/storage/scratch"
)

// pageAddress is the address of the dashboard of the first metrix train on a machine. Further processes take a free port.
const pageAddress = "127.0.0.1:8484"

// openPage serves the dashboard for all runs of this process until the returned function is called, and prints its address.
// If the dashboard cannot start, the runs go on without it.
func openPage(board *watch.Board, view *printer) (close func()) {
	// The dashboard is told that its runs end with this process, and which command continues them if the process is killed.
	board.ContinueWith(repeatCommand())
	// The page is served only below a secret path, which keeps out the machine's other users.
	page, path := board.Private()
	server, err := telemetry.Listen(pageAddress, page)
	if err != nil {
		server, err = telemetry.Listen("127.0.0.1:0", page)
	}
	if err != nil {
		view.Send(event.About("dashboard", fmt.Sprint("The dashboard cannot start: ", err)))
		return func() {}
	}
	address := fmt.Sprint("http://", server.Addr)
	text := address + path
	forget := func() {}
	if view.intoLaunchersLog() {
		text, forget = withoutSecret(address, path)
	}
	view.Send(event.Event{Topic: "dashboard", Prefix: "live page   ", Text: text})
	return func() {
		board.End()
		_ = server.Close() // The server ends with the process anyway.
		forget()
	}
}

// intoLaunchersLog reports whether the printer's lines go to the log of a launcher or a pod, which others can often read.
func (p *printer) intoLaunchersLog() bool {
	inPod := rendezvous.InKubernetes(os.Getenv)
	if p.console != nil {
		return inPod && onContainersTerminal()
	}
	// The lines count as a launcher's log if they are tagged for metrix job, in any pod, under a launcher, and in a job that may be
	// requeued. So do they if a launcher's variables are invalid, or those of MPI are set for a single task.
	tasks, err := rendezvous.Detect(os.Getenv, 0)
	oneMPITask := os.Getenv("OMPI_COMM_WORLD_SIZE") != "" || os.Getenv("PMI_SIZE") != ""
	return p.tagged || inPod || err != nil || tasks.Launcher != "" || tasks.Requeues || oneMPITask
}

// onContainersTerminal reports whether this process writes to the same terminal as the first process of its container. With tty: true,
// that terminal is the pod's log. kubectl exec opens another terminal.
func onContainersTerminal() bool {
	log, err := os.Stat("/proc/1/fd/1")
	return err == nil && slices.ContainsFunc([]*os.File{os.Stdout, os.Stderr}, func(f *os.File) bool {
		own, err := f.Stat()
		return err == nil && os.SameFile(own, log)
	})
}

// withoutSecret keeps the dashboard's secret path out of a log. It stores the full URL in a private file until forget is called.
// text has only the server's address and the file's name.
func withoutSecret(address, path string) (text string, forget func()) {
	failed := func(err error) string {
		return fmt.Sprintf("%s cannot be opened, since there is no private place for its secret: %v", address, err)
	}
	folder, err := scratch.NewFolder("")
	if err != nil {
		return failed(err), func() {}
	}
	forget = func() { _ = folder.Remove() } // the secret is of no use any more
	file := filepath.Join(folder.Path, "dashboard.url")
	if err := os.WriteFile(file, []byte(address+path+"\n"), 0o600); err != nil {
		return failed(err), forget
	}
	host, _ := os.Hostname() // The launcher knows the host too, so an error is ignored.
	return fmt.Sprintf("%s on %s; the URL with its secret is in %s", address, host, file), forget
}
