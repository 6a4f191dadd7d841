package selfcheck

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/train/fabric"
)

func FuzzLogged(f *testing.F) {
	f.Add("NCCL's bus bandwidth is 3 GB/s")
	f.Add("a \"quoted\" event=bandwidth\nline")
	f.Add(fabric.ErrBroken.Error())
	f.Fuzz(func(t *testing.T, message string) {
		loggedMessage([]byte(message), event.Bandwidth)
		if !strings.Contains(message, " ") { // slog quotes sentences
			return
		}
		var text bytes.Buffer
		log := slog.New(slog.NewTextHandler(&text, nil))
		log.Info("another line", event.Network.Attr(""))
		log.Info(message, event.Bandwidth.Attr(""))
		require.Equal(t, message, loggedMessage(text.Bytes(), event.Bandwidth))
		require.NoError(t, repeatedStep(text.Bytes()))
		log.Info("a peer has left", event.AbortedSums.Attr(""))
		require.EqualError(t, repeatedStep(text.Bytes()), "a step was repeated, because a peer has left")
		log.Info(message, event.BrokenSums.Attr(""))
		require.EqualError(t, repeatedStep(text.Bytes()), "a step was repeated, because "+message)
	})
}
