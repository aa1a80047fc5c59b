package flow

// A request that hangs is set aside, so that the limit lets others start. But it keeps its place below the ceiling, and
// a tenant with 200 such events would take every place. So all failing classes together get half of the ceiling, also
// while no other event waits: a hanging request can't give its place back.
//
// For example, the exports of two tenants hang. Once 32 of 64 places have such requests, the next export waits until
// one of them ends. Payments use the other 32.

// slowClasses has the classes whose last request that was set aside has succeeded. They are slow, and not failing.
type slowClasses map[Class]bool

func (s *slowClasses) add(c Class) {
	if *s == nil || len(*s) >= maxClasses {
		*s = make(slowClasses)
	}
	(*s)[c], (*s)[c.withoutTenant()] = true, true
}

func (s slowClasses) remove(c Class) {
	delete(s, c)
	delete(s, c.withoutTenant())
}

// wastesPlaces reports whether the requests of a class keep their places for long, and don't succeed.
func (b *blame) wastesPlaces(c Class) bool {
	ofType := c.withoutTenant()
	switch {
	case len(b.failing) == 0:
		return false
	case c != ofType && b.failing[ofType].hangs > 0 && b.isBad(ofType) && !b.slow[ofType]:
		return true
	case b.failing[c].hangs == 0, b.slow[c]:
		return false
	}
	hangs := 0 // A tenant that is broken may have few events of each type.
	for class, failures := range b.failing {
		if class.Tenant == c.Tenant {
			hangs += failures.hangs
		}
	}
	return hangs >= minOutageEvents
}

// noteWasted counts a ticket towards the places of the failing classes.
func (c *Controller) noteWasted(t *Ticket) {
	if !t.isWasted {
		t.isWasted = true
		c.wasted += t.weight
	}
}

func (c *Controller) maxWasted() int { return max(1, c.settings.Ceiling/2) }

// HasPlaceFor reports whether a delivery of a class may be passed to Admit. If not, it waits for the end of a round.
func (c *Controller) HasPlaceFor(class Class) bool {
	return c.wasted < c.maxWasted() || c.paused || c.circuit.open || !c.blame.wastesPlaces(class)
}
