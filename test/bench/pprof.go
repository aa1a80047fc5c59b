package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"github.com/cdc-relay/cdc-relay/internal/lib/freeport"
)

// profiler saves pprof profiles of a relay. Without -profiles, it does nothing.
type profiler struct {
	config string // for the relay
	start  func()
	wait   func() error
}

// newProfiler returns a profiler whose files begin with a name. They cover one second for each 30,000 of -events.
func (b *bench) newProfiler(ctx context.Context, name string) (profiler, error) {
	var takers errgroup.Group
	if b.profiles == "" {
		return profiler{start: func() {}, wait: takers.Wait}, nil
	}
	admin, err := freeport.Address()
	start := func() {
		for _, kind := range []string{"profile", "allocs"} {
			url := fmt.Sprintf("http://%s/debug/pprof/%s?seconds=%d", admin, kind, max(1, b.events/30_000))
			takers.Go(func() error { return saveProfile(ctx, url, filepath.Join(b.profiles, name+"."+kind)) })
		}
	}
	return profiler{fmt.Sprintf("admin: { listen: %q, token: %q }\n", admin, profileToken), start, takers.Wait}, err
}

const profileToken = "of-the-bench-of-the-bench-of-the-bench"

func saveProfile(ctx context.Context, url, file string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+profileToken)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", url, response.Status)
	}
	out, err := os.Create(file)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, response.Body)
	return firstError(err, out.Close())
}
