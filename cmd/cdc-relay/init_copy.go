package main

import "github.com/cdc-relay/cdc-relay/internal/app/install"

// adoptCopy adopts a copy of a database. Without yes, it only shows what that would change.
func (c *call) adoptCopy(yes bool) error {
	if yes {
		defer c.explainWaits()()
		steps, err := install.AdoptCopy(c.Context(), c.cfg, actor())
		return show(c, steps, err, each(printStep))
	}
	steps, err := install.PreviewCopy(c.Context(), c.cfg)
	if err := show(c, steps, err, each(printStep)); err != nil {
		return err
	}
	return usagef("nothing was changed: pass --yes to confirm that this database is a copy")
}
