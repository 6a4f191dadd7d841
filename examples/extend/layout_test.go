package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAnUnknownSplitIsReportedWithItsLine(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, index), []byte("train,vase,1.jpg\n\ntset,vase,2.jpg\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := openTable(dir)
	if err == nil || !strings.Contains(err.Error(), index+":3:") {
		t.Fatalf("the error is %v; want one about line 3", err)
	}
}
