package telemetry

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// emitter exports one series: a counter if the name ends with _total, otherwise a gauge.
type emitter func(name, help string, value float64, labels ...label)

type label struct{ name, value string }

// collector exports values that are read at each scrape, so that series come and go with their subjects.
type collector struct {
	example func(emitter) // emits each metric at least once
	current func(emitter)
}

// Describe implements prometheus.Collector.
func (c collector) Describe(descs chan<- *prometheus.Desc) {
	seen := make(map[string]bool)
	c.example(func(name, help string, value float64, labels ...label) {
		if !seen[name] {
			seen[name] = true
			descs <- series(name, help, value, labels).Desc()
		}
	})
}

// Collect implements prometheus.Collector.
func (c collector) Collect(metrics chan<- prometheus.Metric) {
	c.current(func(name, help string, value float64, labels ...label) { metrics <- series(name, help, value, labels) })
}

func series(name, help string, value float64, labels []label) prometheus.Metric {
	var names, values []string
	for _, l := range labels {
		names, values = append(names, l.name), append(values, l.value)
	}
	kind := prometheus.GaugeValue
	if strings.HasSuffix(name, "_total") {
		kind = prometheus.CounterValue
	}
	return prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, names, nil), kind, value, values...)
}
