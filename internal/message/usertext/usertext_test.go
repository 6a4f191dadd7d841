package usertext

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var names = []string{
	"photos", "Zürich", "Tom & Jerry; b", "it's", `a\n"b"`, "$(echo x)`echo y`", "~", "*", "", "=ls",
	"two\nlines", "a\tb\r", "\x1b[2J'1\\", "\u009b31m", "\u202egpj.exe", "M\xfcnchen",
}

func TestControlCharactersAreEscaped(t *testing.T) {
	require.Equal(t, `Zürich 東京 \u001b[2J\n\t\u000d\u009b\u202e\u2028\xfc`, Line("Zürich 東京 \x1b[2J\n\t\r\u009b\u202e\u2028\xfc"))
	var b bytes.Buffer
	w := NewWriter(NewWriter(&b))
	require.Same(t, &b, Raw(w))
	n, err := fmt.Fprint(w, "a\tb\x1b\n")
	require.NoError(t, err)
	require.Equal(t, 5, n)
	require.Equal(t, "a\tb\\u001b\n", b.String())

	b.Reset()
	want, got := "\x1b\x7f\u009b\u202e\n", ""
	require.NoError(t, json.NewEncoder(w).Encode(want))
	require.NoError(t, json.Unmarshal(b.Bytes(), &got))
	require.Equal(t, want, got, "JSON keeps its meaning")
}

func TestAShellReadsQuotedWordsBack(t *testing.T) {
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip("bash is not installed")
	}
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("-d", 0o755))
	command := `printf '%s\0'`
	for _, name := range append(names, "--out", "-d") {
		command += " " + Quote(name)
	}
	require.Equal(t, command, Line(command), "a terminal shows it as it is")
	out, err := exec.Command(bash, "-c", command).Output()
	require.NoError(t, err)
	require.Equal(t, append(names, "--out", "./-d", ""), strings.Split(string(out), "\x00"))
}

func TestFormulasAreMarked(t *testing.T) {
	text, err := CSV([][]string{{"=1+2", "+1", "-2+3", "@SUM(1)", "＝1", "\t=1"}, {"-1", "-0.25", "a=b", "'=1", "'s", ""}})
	require.NoError(t, err)
	require.Equal(t, "' =1+2,' +1,' -2+3,' @SUM(1),' ＝1,' \t=1\n-1,-0.25,a=b,'=1,'s,\n", string(text))
	require.Equal(t, "'=1", Cell("'=1"), "as in tables of other programs")
}

// Every label reads back, but for the blanks around it.
func FuzzCell(f *testing.F) {
	for _, label := range append(names, "=1+2", "' =1", "' ' -1", " ' =1", "' a", "-1", " @a ") {
		f.Add(label)
	}
	f.Fuzz(func(t *testing.T, label string) {
		if strings.Contains(label, "\r\n") {
			t.Skip("encoding/csv reads it as a newline")
		}
		text, err := CSV([][]string{{"a.jpg", label}})
		require.NoError(t, err)
		row, err := csv.NewReader(bytes.NewReader(text)).Read()
		require.NoError(t, err)
		require.Equal(t, strings.TrimSpace(label), Cell(row[1]))
	})
}

func TestOnlyNamesThatASpreadsheetWouldChangeAreMarked(t *testing.T) {
	for prefix, names := range map[string][]string{
		mark: {"007", "0.10", "1e-3", "1E5", "1-2", "3/4", "-0.10", "-2+3", "5%", "12:30", "3 pm", "2026-01-05T10:00", "MARCH1", "1-dec", "true", "123456789012"},
		"":   {"0", "42", "e5", "t1", "v1.2", "lr=1e-3", "may", "resnet50", "2x", "decay1", "", "商品1"},
	} {
		for _, name := range names {
			text, err := CSV([][]string{{"0.10", name}}, 1)
			require.NoError(t, err)
			require.Equal(t, "0.10,"+prefix+name+"\n", string(text))
		}
	}
}

// Gnumeric reads the first as error values, and drops the apostrophe of the last.
func TestNamesLikeErrorValuesStayText(t *testing.T) {
	for _, name := range []string{"#REF!", "#NAME?", "#DIV/0!", "#value!", "'q"} {
		text, err := CSV([][]string{{name, "#1a"}}, 0, 1)
		require.NoError(t, err)
		require.Equal(t, mark+name+",#1a\n", string(text))
	}
}
