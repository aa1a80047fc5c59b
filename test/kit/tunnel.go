package kit

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
)

// TunnelTo returns a proxy that answers each CONNECT with a tunnel to one server.
func TunnelTo(server *httptest.Server) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		target, err := net.Dial("tcp", server.Listener.Addr().String())
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		defer target.Close()
		client, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer client.Close()
		fmt.Fprint(client, "HTTP/1.1 200 OK\r\n\r\n")
		go io.Copy(client, target)
		_, _ = io.Copy(target, client)
	}
}
