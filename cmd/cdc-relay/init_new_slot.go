package main

import (
	"github.com/cdc-relay/cdc-relay/internal/app/doctor"
	"github.com/cdc-relay/cdc-relay/internal/app/install"
)

// replaceSlots shows what new slots could lose, and creates them if the user agrees. shards is empty for all slots.
func (c *call) replaceSlots(shards []int, yes bool) error {
	if !yes || !c.json { // JSON output is one document: the preview or the steps.
		risks, err := doctor.BeforeNewSlot(c.Context(), c.cfg, shards)
		if err := show(c, risks, err, each(printCheck)); err != nil {
			return err
		}
	}
	switch {
	case yes:
	case !c.canAsk():
		return usagef("no slot was replaced: pass --yes to confirm")
	case c.ask("Replace the slot? Type yes:") != "yes":
		c.note("No slot was replaced.")
		return nil
	}
	defer c.explainWaits()()
	steps, err := install.ReplaceSlots(c.Context(), c.cfg, shards)
	return show(c, steps, err, each(printStep))
}
