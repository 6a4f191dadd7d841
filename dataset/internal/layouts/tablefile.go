package layouts

// Table returns the file that lists the rows, if there is a single one.
func (d *Survey) Table() string {
	if d.OneTable {
		return d.partSources[""]
	}
	return ""
}
