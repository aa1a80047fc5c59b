package schedule

import (
	"cmp"
	"fmt"
	"slices"
	"unique"
)

// GroupKey names the events that take their turns together, and are paused together.
type GroupKey struct {
	PartyKey
	Tenant string
}

// PartyKey names a partner's live events, or its replays. The two take turns like different partners.
type PartyKey struct {
	Partner  string
	IsReplay bool
}

// Candidate is an event that could be claimed when it was last read. Only a claim finds out whether that still holds.
type Candidate struct {
	Seq      int64
	DueSince int64 // in Unix seconds; 0 for an event without attempts
	Type     unique.Handle[string]
}

// TypeOf returns a type as a Candidate has it. A partner chooses its types, so only their beginnings are kept.
func TypeOf(eventType string) unique.Handle[string] {
	if len(eventType) > 100 {
		eventType = fmt.Sprintf("%.100s", eventType)
	}
	return unique.Make(eventType)
}

func (c Candidate) isUntried() bool { return c.DueSince == 0 }

type group struct {
	GroupKey
	party     *party
	events    []Candidate // in the order of arrival
	fresh     []Candidate // only during replace
	running   int         // attempts in progress
	hasWorked bool        // The handler has given a verdict in the group's last attempt.
}

// find returns the index of the first event that has a seq or a higher one.
func (g *group) find(seq int64) (at int, found bool) {
	return slices.BinarySearchFunc(g.events, seq, func(c Candidate, seq int64) int { return cmp.Compare(c.Seq, seq) })
}

func (g *group) has(seq int64) bool {
	_, found := g.find(seq)
	return found
}

type party struct {
	PartyKey
	groups   []*group // The one that has waited longest for a turn is first.
	running  int
	welcomed int // The last group that welcome has moved is among so many first ones.
}

// welcome moves the last group forward, so that a quiet tenant's event doesn't wait for a turn of each tenant with a
// backlog. Newcomers get only every other place, so they can't hold up those tenants either.
func (p *party) welcome() {
	last := len(p.groups) - 1
	g, at := p.groups[last], min(last, p.welcomed+1)
	p.groups, p.welcomed = slices.Insert(p.groups[:last], at, g), at+1
}

// waiting has the candidates of each group. It is a copy of what the table says, so nothing is lost with it. The zero
// value is empty.
type waiting struct {
	parties []*party // The one that has waited longest for a turn is first.
	groups  map[GroupKey]*group
}

// These bounds keep the candidates below 30 MB. A later sweep reads the events that didn't fit.
const (
	maxCandidates    = 500_000
	maxGroupsOfParty = 20_000
)

// groupOf returns a group, which is new if the key is.
func (w *waiting) groupOf(key GroupKey) *group {
	if g := w.groups[key]; g != nil {
		return g
	}
	if w.groups == nil {
		w.groups = make(map[GroupKey]*group)
	}
	g := &group{GroupKey: key, party: w.partyOf(key.PartyKey)}
	w.groups[key], g.party.groups = g, append(g.party.groups, g)
	return g
}

func (w *waiting) partyOf(key PartyKey) *party {
	for _, p := range w.parties {
		if p.PartyKey == key {
			return p
		}
	}
	w.parties = append(w.parties, &party{PartyKey: key})
	return w.parties[len(w.parties)-1]
}

// groupWithinBound is groupOf, but returns nil if the party has too many groups.
func (w *waiting) groupWithinBound(key GroupKey, welcomes bool) *group {
	if known := w.groups[key]; known != nil || len(w.partyOf(key.PartyKey).groups) >= maxGroupsOfParty {
		return known
	}
	g := w.groupOf(key)
	if welcomes {
		g.party.welcome()
	}
	return g
}

// add adds the events that can be claimed, unless they are known.
func (w *waiting) add(events []OpenEvent) {
	for _, e := range events {
		if !e.IsClaimable || e.seemsBlocked {
			continue
		}
		if g := w.groupWithinBound(e.Group, true); g != nil {
			if at, isKnown := g.find(e.Seq); !isKnown {
				g.events = slices.Insert(g.events, at, e.Candidate)
			}
		}
	}
}

// replace replaces the candidates after one seq and up to another with the open events that the table has there.
//
// An event that seems blocked stays if it is a candidate already. Its predecessor was read earlier, and may have ended.
func (w *waiting) replace(after, upTo int64, events []OpenEvent) {
	var g *group
	welcomes := len(events) < Chunk // The groups of a full chunk are part of a backlog.
	for _, e := range events {
		if !e.IsClaimable {
			continue
		}
		if g == nil || g.GroupKey != e.Group {
			g = w.groupWithinBound(e.Group, welcomes)
		}
		if g != nil && (!e.seemsBlocked || g.has(e.Seq)) {
			g.fresh = append(g.fresh, e.Candidate)
		}
	}
	total := 0
	for _, p := range w.parties {
		for _, g := range p.groups {
			from, _ := g.find(after + 1)
			to, isLast := g.find(upTo)
			if isLast {
				to++
			}
			g.events, g.fresh = slices.Replace(g.events, from, to, g.fresh...), nil
			total += len(g.events)
		}
	}
	for total > maxCandidates {
		total -= w.shortenLongest()
	}
}

// shortenLongest drops the newest quarter of the longest group's candidates, and returns their number.
func (w *waiting) shortenLongest() int {
	var longest *group
	for _, g := range w.groups {
		if longest == nil || len(g.events) > len(longest.events) {
			longest = g
		}
	}
	dropped := (len(longest.events) + 3) / 4
	longest.events = slices.Clone(longest.events[:len(longest.events)-dropped])
	return dropped
}

// dropIdle forgets the groups that have neither candidates nor attempts.
func (w *waiting) dropIdle() {
	w.parties = slices.DeleteFunc(w.parties, func(p *party) bool {
		p.groups = slices.DeleteFunc(p.groups, func(g *group) bool {
			isIdle := len(g.events) == 0 && g.running == 0
			if isIdle {
				delete(w.groups, g.GroupKey)
			}
			return isIdle
		})
		return len(p.groups) == 0
	})
}

// endTurn puts a group and its party behind all others.
func (w *waiting) endTurn(g *group) {
	moveToEnd(w.parties, g.party)
	if from := moveToEnd(g.party.groups, g); from < g.party.welcomed {
		g.party.welcomed--
	}
}

// moveToEnd returns where the item was.
func moveToEnd[T comparable](list []T, item T) int {
	at := slices.Index(list, item)
	copy(list[at:], list[at+1:])
	list[len(list)-1] = item
	return at
}
