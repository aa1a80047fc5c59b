package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/lib/export"
	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
)

// exportFlags are the flags of a command that exports rows.
type exportFlags struct{ format, file string }

func (f *exportFlags) register(command *cobra.Command) {
	command.Flags().StringVar(&f.format, "format", "", "csv or jsonl; by default the extension of --file, or else csv")
	command.Flags().StringVar(&f.file, "file", "", "write to this new file, which appears only when it is complete")
}

// chooseFormat returns the format that the flags name.
func (f exportFlags) chooseFormat(c *call) (export.Format, error) {
	var ofFlag, ofFile export.Format
	if f.format != "" {
		if err := ofFlag.Set(f.format); err != nil {
			return "", usagef("--format: %w", err)
		}
	}
	_ = ofFile.Set(strings.TrimPrefix(filepath.Ext(f.file), ".")) // Another extension names no format.
	switch {
	case ofFlag != "" && ofFile != "" && ofFlag != ofFile:
		return "", usagef("--format is %s, but --file ends with .%s; leave out --format", ofFlag, ofFile)
	case ofFlag == "" && ofFile == "" && f.file != "":
		return "", usagef("--file ends with neither .csv nor .jsonl; choose one with --format")
	case c.json && f.file == "":
		return "", usagef("--output json prints the result of an export to a file; pass --file, or only --format jsonl")
	}
	return cmp.Or(ofFlag, ofFile, export.CSV), nil
}

// runExport writes rows to the file of the flags, or else to standard output. noun names one row.
func runExport[T any](c *call, f exportFlags, noun string, columns []export.Column[T], rows iter.Seq2[T, error]) error {
	format, err := f.chooseFormat(c)
	if err != nil {
		return err
	}
	var n int
	write := func(out io.Writer) (err error) {
		if terminal.Is(out) {
			out = terminal.Writer{Out: out}
		} else {
			rows = withProgress(c, rows)
		}
		n, err = export.Write(out, format, columns, rows)
		if err != nil && n > 0 {
			return fmt.Errorf("the export broke off after %s, and is incomplete: %w", human.Counted(n, noun), err)
		}
		return err
	}
	if f.file == "" {
		if err := write(c.OutOrStdout()); err != nil {
			return err
		}
		c.note("Exported " + human.Counted(n, noun) + ".")
		return nil
	}
	err = writeNewFile(f.file, write)
	return c.finishCount("exported", n, err, result{sentence: "Exported " + human.Counted(n, noun) + " to " + f.file})
}

// withProgress shows on a terminal how many rows have passed. Their total is unknown, since a count would take as long.
func withProgress[T any](c *call, rows iter.Seq2[T, error]) iter.Seq2[T, error] {
	if !c.errs.IsTerminal() {
		return rows
	}
	return func(yield func(T, error) bool) {
		bar, n := progress{call: c}, 0
		defer bar.finish()
		for row, err := range rows {
			if !yield(row, err) {
				return
			}
			n++
			if n%100 == 0 {
				bar.set(n, -1)
			}
		}
	}
}

// writeNewFile gives a file its name only when it is complete. Only its owner can read it, since it may have payloads.
func writeNewFile(path string, write func(io.Writer) error) error {
	if _, err := os.Lstat(path); err == nil {
		return usagef("--file %s exists; choose another name, or delete it first", path)
	}
	file, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".incomplete-*")
	if pathError, ok := errors.AsType[*os.PathError](err); ok {
		return usagef("--file %s can't be created: %w", path, pathError.Err)
	}
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	defer file.Close()
	if err := write(file); err != nil {
		return err
	}
	if err := file.Sync(); err != nil {
		return err
	}
	return os.Rename(file.Name(), path)
}
