package service

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestConfigFiles(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	for _, name := range []string{"b.yml", "a.yaml", "c.YAML", "notes.txt"} {
		if err := os.WriteFile(filepath.Join(folder, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	files, err := configFiles(folder)
	want := []string{filepath.Join(folder, "a.yaml"), filepath.Join(folder, "b.yml"), filepath.Join(folder, "c.YAML")}
	if err != nil || !slices.Equal(files, want) {
		t.Errorf("the files are %v, %v, want %v", files, err, want)
	}
}
