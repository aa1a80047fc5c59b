package lifecycle

// waitForAll requires that event wait succeeds only when the earlier events have arrived. It may fail or time out.
func waitForAll(e *episode) {
	var committed int
	e.writer.hold(func() { committed = e.history.count() })
	if _, err := e.tryCommand(e.state.running, nil, "event", "wait", "--timeout=3s"); err != nil {
		e.hadNoEffect = true
		return
	}
	e.history.each(func(ev *event) {
		isCovered := ev.number < committed && ev.risk == safe && !ev.isDelayed() && !ev.waived
		for d, r := range ev.deliveries {
			if isCovered && r.owed && !r.accepted && !r.discarded && d != mirror {
				e.history.violate(ruleCommands, "event wait succeeded before %s got %s", d, ev)
			}
		}
	})
}
