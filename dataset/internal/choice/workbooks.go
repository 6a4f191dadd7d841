package choice

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/storage/disk"
)

// isWorkbook reports whether a file has the extension of a spreadsheet. Most spreadsheets are zip archives, but unpacking does not help.
func isWorkbook(name string) bool {
	return slices.Contains([]string{".xlsx", ".xlsm", ".xlsb", ".xls", ".ods"}, strings.ToLower(filepath.Ext(name)))
}

// CheckPlain is disk.CheckPlain that also refuses the file of a spreadsheet, even if that was renamed.
func CheckPlain(path string) error {
	head := disk.Head(path)
	has := func(member string) bool { return bytes.Contains(head, []byte(member)) }
	renamed := disk.Archive(head) != "" && slices.ContainsFunc([]string{"[Content_Types].xml", "_rels/", "docProps/", "xl/workbook", "opendocument.spreadsheet"}, has)
	if renamed || isWorkbook(path) {
		return fmt.Errorf(`%s is a spreadsheet's workbook; save the table as .csv in UTF-8 (Excel calls it "CSV UTF-8")`, path)
	}
	return disk.CheckPlain(path)
}
