package main

import (
	_ "embed"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"
)

// versionFile is the only source of the version. The packages, the image and the chart take it from the same file.
//
//go:embed VERSION
var versionFile string

func programVersion() string { return strings.TrimSpace(versionFile) }

// builtFrom returns the commit that the program was built from, or "" if the build didn't record it.
func builtFrom() string {
	info, _ := debug.ReadBuildInfo()
	if info == nil {
		return ""
	}
	commit, changed := "", ""
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			commit = s.Value
		case s.Key == "vcs.modified" && s.Value == "true":
			changed = " with changes"
		}
	}
	return commit + changed
}

func newVersionCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		RunE: withCall(func(c *call) error {
			type build struct {
				Version string `json:"version"`
				Commit  string `json:"commit,omitempty"`
			}
			return c.showLine(build{programVersion(), builtFrom()}, nil, "cdc-relay "+programVersion())
		}),
	}
}
