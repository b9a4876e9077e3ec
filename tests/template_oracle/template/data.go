// Package template adapts the template library of Alertmanager 0.33, the newest that Debian packages, to what templates
// see in 0.35. The package has the library's name because `%T` and error messages print it.
package template

import (
	"encoding/base64"
	"maps"
	"slices"
	"strings"
	"time"

	library "github.com/prometheus/alertmanager/template"
)

// 0.35 adds Strings and RouteLabels, so every type that leads to them is declared here.
type (
	Strings []string
	Pairs   library.Pairs
	KV      library.KV
	Alerts  []Alert
)

type Alert struct {
	Status       string    `json:"status"`
	Labels       KV        `json:"labels"`
	Annotations  KV        `json:"annotations"`
	StartsAt     time.Time `json:"startsAt"`
	EndsAt       time.Time `json:"endsAt"`
	GeneratorURL string    `json:"generatorURL"`
	Fingerprint  string    `json:"fingerprint"`
}

type Data struct {
	Receiver           string `json:"receiver"`
	Status             string `json:"status"`
	Alerts             Alerts `json:"alerts"`
	NotificationReason string `json:"notification_reason"`
	GroupLabels        KV     `json:"groupLabels"`
	CommonLabels       KV     `json:"commonLabels"`
	CommonAnnotations  KV     `json:"commonAnnotations"`
	RouteLabels        KV     `json:"routeLabels"`
	ExternalURL        string `json:"externalURL"`

	routeLabelsRendered bool
}

// MarkRendered says that the route labels are text, as they are when a notification is sent.
func (d *Data) MarkRendered() { d.routeLabelsRendered = true }

func (s Strings) Join(separator string) string { return strings.Join(s, separator) }

func (pairs Pairs) Names() Strings  { return library.Pairs(pairs).Names() }
func (pairs Pairs) Values() Strings { return library.Pairs(pairs).Values() }
func (pairs Pairs) String() string  { return library.Pairs(pairs).String() }

func (kv KV) SortedPairs() Pairs       { return Pairs(library.KV(kv).SortedPairs()) }
func (kv KV) Remove(names []string) KV { return KV(library.KV(kv).Remove(names)) }
func (kv KV) Names() Strings           { return library.KV(kv).Names() }
func (kv KV) Values() Strings          { return library.KV(kv).Values() }
func (kv KV) String() string           { return library.KV(kv).String() }

func (alerts Alerts) withStatus(status string) []Alert {
	found := []Alert{}
	for _, alert := range alerts {
		if alert.Status == status {
			found = append(found, alert)
		}
	}
	return slices.Clip(found)
}

func (alerts Alerts) Firing() []Alert   { return alerts.withStatus("firing") }
func (alerts Alerts) Resolved() []Alert { return alerts.withStatus("resolved") }

// Now is the instant at which every case is rendered.
var Now = time.Date(2026, time.November, 21, 10, 20, 30, 123456789, time.UTC)

// Functions returns the library's functions with a fixed clock, and the five that 0.35 adds.
func Functions(data *Data) map[string]any {
	functions := maps.Clone(library.DefaultFuncs)
	functions["now"] = Now.Local
	functions["since"] = Now.Sub

	functions["routeLabels"] = func(name string) string { return data.RouteLabels[name] }
	functions["mustToDate"] = parseUTC
	functions["toDate"] = zeroOnError(parseUTC)
	functions["base64encode"] = func(s string) string { return base64.URLEncoding.EncodeToString([]byte(s)) }
	functions["base64decode"] = func(s string) (string, error) {
		text, err := base64.URLEncoding.DecodeString(s)
		return string(text), err
	}
	return functions
}

func parseUTC(layout, value string) (time.Time, error) {
	return time.ParseInLocation(layout, value, time.UTC)
}

func zeroOnError(parse func(string, string) (time.Time, error)) func(string, string) time.Time {
	return func(layout, value string) time.Time {
		if parsed, err := parse(layout, value); err == nil {
			return parsed
		}
		return time.Time{}
	}
}
