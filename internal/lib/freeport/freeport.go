// Package freeport reserves loopback ports for temporary servers that start later, or start again.
//
// A port that the system has chosen is not safe for that. While no server listens on it, the system may give it to
// another listener or to an outgoing connection, and even connect a client that retries to itself.
package freeport

import (
	"errors"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
)

// The systems choose their ports above this range: Linux from 32768 on, and macOS from 49152 on.
const first, count = 20000, 12000

// reserved has a UDP socket with the number of each reserved port. The socket leaves the TCP port free, and shows other
// processes that the number is taken.
var reserved struct {
	sync.Mutex
	sockets []*net.UDPConn
}

// Reserve returns a free TCP port of 127.0.0.1. No other call returns the same port while this process runs.
func Reserve() (int, error) {
	loopback, offset := net.IPv4(127, 0, 0, 1), rand.IntN(count)
	for i := range count {
		port := first + (offset+i)%count
		socket, err := net.ListenUDP("udp", &net.UDPAddr{IP: loopback, Port: port})
		if err != nil {
			continue
		}
		// A test by listening would be unsafe: a child process that is just starting inherits the socket for a moment.
		conn, err := net.DialTCP("tcp", nil, &net.TCPAddr{IP: loopback, Port: port})
		if err == nil {
			conn.Close()
			socket.Close()
			continue
		}
		reserved.Lock()
		reserved.sockets = append(reserved.sockets, socket)
		reserved.Unlock()
		return port, nil
	}
	return 0, errors.New("reserve a port: none of 127.0.0.1 is free")
}

// Address is Reserve for callers that need host and port.
func Address() (string, error) {
	port, err := Reserve()
	return "127.0.0.1:" + strconv.Itoa(port), err
}
