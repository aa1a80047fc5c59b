// Package chart serves the script and the styles that draw a statistics.Series, for the admin page and the portal.
//
// A page loads chart.js and chart.css, and has an element with the series as JSON:
//
//	<relay-chart data-kind="attempts" data-series="{…}"></relay-chart>
//
// The kinds are attempts and times, and latency and lag for the admin page's series of the stream. The element draws
// itself when it enters the document or data-series changes. It needs no inline script or style, and follows
// the page's color-scheme.
//
// With the attribute data-selectable, dragging over the chart dispatches the event period, with since and until.
//
// The directory uplot has unchanged files of the npm package uplot 1.6.32.
package chart

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"fmt"
	"net/http"
	"path"
	"slices"
	"time"
)

//go:embed chart.js chart.css uplot
var files embed.FS

// Handler serves chart.js and chart.css below any path. Each has the library with its licence, and then our part.
func Handler() http.Handler {
	bundles := map[string]http.HandlerFunc{
		"chart.js":  bundle("uplot/uPlot.iife.min.js", "chart.js"),
		"chart.css": bundle("uplot/uPlot.min.css", "chart.css"),
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		serve, found := bundles[path.Base(r.URL.Path)]
		if !found {
			serve = http.NotFound
		}
		serve(w, r)
	})
}

func bundle(library, name string) http.HandlerFunc {
	read := func(name string) []byte {
		content, _ := files.ReadFile(name) // Reading embedded files can't fail.
		return content
	}
	content := slices.Concat([]byte("/*! uPlot\n"), read("uplot/LICENSE"), []byte("*/\n"), read(library), []byte("\n"),
		read(name))
	tag := fmt.Sprintf(`"%.8x"`, sha256.Sum256(content))
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-cache")
		w.Header().Set("ETag", tag)
		http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
	}
}
