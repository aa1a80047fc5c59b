package faults

import "testing"

// The program looks at the backend of a silent connection from a second one. No recording has that statement, because
// it only follows a fault.
const lookAtBackend = `WITH own AS \(SELECT pid`

func TestFaultAtTheLookAtSilentBackend(t *testing.T) {
	t.Parallel()
	for _, k := range []kind{closeBefore, dropReply, killAfter, silentBefore, silentAfter} {
		t.Run("cutover-"+k.name, func(t *testing.T) {
			t.Parallel()
			playAimed(t, reshard, at(silentAfter, byCommand, lockOutbox), at(k, byCommand, lookAtBackend))
		})
		t.Run("copy-"+k.name, func(t *testing.T) {
			t.Parallel()
			playAimed(t, parking, at(silentInCopy, byRelay, copyDeadLetter), at(k, byRelay, lookAtBackend))
		})
	}
}
