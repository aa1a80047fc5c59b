package freeport

import (
	"net"
	"testing"
)

// Without reservations, 500 random ports of 12,000 would almost certainly have a duplicate.
func TestReservedPortsDifferAndCanBeListenedOn(t *testing.T) {
	seen := make(map[string]bool)
	for range 500 {
		address, err := Address()
		if err != nil || seen[address] {
			t.Fatalf("got %s, which was reserved before: %t; error: %v", address, seen[address], err)
		}
		seen[address] = true
		listener, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		listener.Close()
	}
}
