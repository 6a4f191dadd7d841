package report

import (
	"bytes"
	"fmt"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/metrixml/metrix/internal/message/usertext"
)

// latexMark is the first line of table.tex.
const latexMark = "% metrix writes this file again with every update of the table, so edit a copy.\n"

// latexOpening begins the float, and needs only booktabs. Its definitions are local to the float, and do not override the
// document's own.
const latexOpening = `% It needs \usepackage{booktabs}. With \usepackage{graphicx}, a wide table shrinks to the width of the text.
\begin{table}
\centering
\small
\providecommand{\resizebox}[3]{#3}
`

// latexOtherScripts precedes a table that uses \metrixtext{character}{code point}, which latexText writes for a character of another
// script. It prints the code point, unless the document has its own definition.
const latexOtherScripts = `% pdfLaTeX lacks some characters of the names. If your font has them, define \newcommand{\metrixtext}[2]{#1} in the preamble.
\providecommand{\metrixtext}[2]{#2}
`

// latex writes the table as a float for \input. The notes and the verdict follow it as comments.
func (t *Table) latex() []byte {
	columns := t.columns(inLaTeX)
	var alignment string
	var titles []string
	for _, c := range columns {
		titles = append(titles, latexText(c.title))
		if c.isText {
			alignment += "l"
		} else {
			alignment += "r"
		}
	}
	var b bytes.Buffer
	fmt.Fprintf(&b, "\\caption{%s}\n", latexText(t.latexCaption()))
	// The box shrinks the table to the width of the line if it is wider. Without graphicx, latexOpening makes it do nothing.
	b.WriteString("\\smallskip\n\\resizebox{\\ifdim\\width>\\linewidth\\linewidth\\else\\width\\fi}{!}{%\n")
	fmt.Fprintf(&b, "\\begin{tabular}{%s}\n\\toprule\n%s \\\\\n\\midrule\n", alignment, strings.Join(titles, " & "))
	for i := range t.Rows {
		var cells []string
		for _, c := range columns {
			cells = append(cells, t.latexCell(c, &t.Rows[i]))
		}
		b.WriteString(strings.Join(cells, " & ") + " \\\\\n")
	}
	b.WriteString("\\bottomrule\n\\end{tabular}}\n\\end{table}\n")
	for _, note := range append(t.Notes(), t.Result) { // t.Result is the verdict in words.
		b.WriteString("% " + latexText(note) + "\n")
	}
	opening := latexMark + latexOpening
	if bytes.Contains(b.Bytes(), []byte(`\metrixtext`)) {
		opening += latexOtherScripts
	}
	return append([]byte(opening), b.Bytes()...)
}

// latexCaption returns the caption, not yet escaped. It explains the columns and the bold row, and names any rows whose checkpoints the
// test images have selected. t.BestBy names the images whose Recall@1 has ranked the rows, such as validation, or is empty.
func (t *Table) latexCaption() string {
	sentences := t.captionSentences(inLaTeX)
	if t.BestBy != "" {
		sentences = append(sentences, fmt.Sprintf("The row with the best %s R@1 is bold.", t.BestBy))
	}
	return strings.TrimSpace(strings.Join(append(sentences, t.selectionCaveat()), " "))
}

// latexCell writes one cell of a row. In the best row, the text cells and the score that has chosen the row are bold.
func (t *Table) latexCell(c column, r *tableRow) string {
	cell := c.cellOfRow(r) // Its value and its deviation over the seeds are already formatted.
	text := cell.value
	switch {
	case text == "":
		return "--"
	case c.isText:
		text = latexText(text)
	case text[0] == '-' || text[0] == '+': // In math mode, a minus is a minus sign and no hyphen.
		text = "$" + text + "$"
	}
	// A column of Recall@1 names the images that it was measured on, so it can be compared with t.BestBy.
	if r.Best && (c.isText || c.rankingImages == t.BestBy) {
		text = `\textbf{` + text + "}"
	}
	if cell.deviation != "" {
		text += ` $\pm$ ` + cell.deviation
	}
	return text
}

// latexSymbols has the characters that need a command, in LaTeX's default font encoding too. A bracket or a star at the beginning of a
// row would be an argument of the line break before it.
var latexSymbols = map[rune]string{
	'\\': `\textbackslash{}`, '{': `\{`, '}': `\}`, '$': `\$`, '&': `\&`, '#': `\#`, '%': `\%`, '_': `\_`,
	'^': `\textasciicircum{}`, '~': `\textasciitilde{}`, '<': `\textless{}`, '>': `\textgreater{}`, '|': `\textbar{}`,
	'"': `\texttt{\char34}`, '`': `\textasciigrave{}`, '[': "{[}", ']': "{]}", '*': "{*}",
	'ß': `\ss{}`, 'æ': `\ae{}`, 'Æ': `\AE{}`, 'œ': `\oe{}`, 'Œ': `\OE{}`, 'ø': `\o{}`, 'Ø': `\O{}`, 'ł': `\l{}`, 'Ł': `\L{}`, 'ı': `\i{}`,
	'–': `\textendash{}`, '—': `\textemdash{}`, '±': `$\pm$`, '×': `$\times$`, '−': "$-$", 'µ': `$\mu$`, 'Δ': `$\Delta$`,
	'α': `$\alpha$`, 'β': `$\beta$`, 'γ': `$\gamma$`, 'δ': `$\delta$`, 'ε': `$\varepsilon$`, 'η': `$\eta$`, 'θ': `$\theta$`,
	'λ': `$\lambda$`, 'μ': `$\mu$`, 'σ': `$\sigma$`, 'τ': `$\tau$`,
}

// latexAccents has the command of each combining accent.
var latexAccents = map[rune]string{
	0x300: "`", 0x301: "'", 0x302: "^", 0x303: "~", 0x304: "=", 0x306: "u", 0x307: ".", 0x308: `"`, 0x30a: "r", 0x30b: "H", 0x30c: "v", 0x327: "c",
}

// latexText escapes a text and puts it on one line, so that every TeX engine prints it and executes none of it. A character of
// another script would stop pdfLaTeX, so its code point is printed instead.
func latexText(text string) string {
	var b strings.Builder
	var previous rune
	// NFC joins each letter with its accents. NFD splits one such character again, into a letter and its combining accents.
	for _, r := range norm.NFC.String(usertext.Line(text)) {
		decomposed := []rune(norm.NFD.String(string(r)))
		switch {
		case latexSymbols[r] != "":
			b.WriteString(latexSymbols[r])
		case r == previous && strings.ContainsRune("-',", r): // Two of these would form a ligature.
			b.WriteString("{}" + string(r))
		case r <= unicode.MaxASCII:
			b.WriteRune(r)
		case len(decomposed) == 2 && decomposed[0] <= unicode.MaxASCII && latexAccents[decomposed[1]] != "":
			fmt.Fprintf(&b, `\%s{%c}`, latexAccents[decomposed[1]], decomposed[0])
		default:
			fmt.Fprintf(&b, `\metrixtext{%c}{[%U]}`, r, r)
		}
		previous = r
	}
	return b.String()
}
