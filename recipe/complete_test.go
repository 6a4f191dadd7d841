package recipe

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func completeWith(settings ...string) Completer {
	return func(*Recipe, func(string) bool) (Completion, error) {
		return Completion{From: "config.json of a/b", Always: settings}, nil
	}
}

func TestCompletionReplacesWhatIsSet(t *testing.T) {
	r, err := ParseWith(completeWith("model.arch=vit_s14", "data.size=56"), "r.yaml", []byte("data: {size: 28}"), nil)
	require.NoError(t, err)
	assert.Equal(t, "vit_s14", r.Model.Arch)
	assert.Equal(t, 384, r.Model.Width, "what depends on it follows")
	assert.Equal(t, 56, r.Data.Size)
	assert.Equal(t, 64, r.Data.Resize)
}

func TestErrorsOfCompletionNameItsSource(t *testing.T) {
	_, err := ParseWith(completeWith("model.width=7"), "r.yaml", []byte("name: a"), nil)
	assert.ErrorContains(t, err, "config.json of a/b: model.width is 7")
}
