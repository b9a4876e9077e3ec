"""What receivers' templates typically do: titles, lists, links, tables and JSON payloads."""

from . import html, text

TEXT = [
    '[{{ .Status | toUpper }}{{ with .Alerts.Firing }}:{{ len . }}{{ end }}] {{ .GroupLabels.Values | join "/" }}',
    '{{ range $i, $a := .Alerts }}{{ if $i }}, {{ end }}{{ $a.Labels.instance }}{{ end }}',
    '{{ range $i, $_ := .Alerts }}{{ if ge $i 2 }}and more{{ break }}{{ end }}{{ .Annotations.summary }}\n{{ end }}',
    '{{ range .Alerts }}{{ if ne .Labels.severity "page" }}{{ continue }}{{ end }}{{ .Fingerprint }} {{ end }}',
    '{{ $pages := list }}{{ range .Alerts.Firing }}{{ $pages = append $pages .Labels.instance }}{{ end }}{{ toJson $pages }}',
    '{{ $level := "info" }}{{ range .Alerts }}{{ if eq .Labels.severity "page" "critical" }}{{ $level = "error" }}{{ end }}{{ end }}{{ $level }}',
    '{{ with .CommonAnnotations.summary }}{{ . }}{{ else with .CommonAnnotations.hint }}{{ . }}{{ else }}none{{ end }}',
    '{{ or .CommonLabels.owner .RouteLabels.team "unowned" }} {{ and .CommonLabels.job (routeLabels "team") }}',
    '{{ .ExternalURL }}/#/silences/new?filter=%7B{{ range .CommonLabels.SortedPairs -}}\n  {{ .Name }}%3D{{ printf "%q" .Value | urlquery }}%2C\n{{- end }}%7D',
    '{{ range (.CommonLabels.Remove .GroupLabels.Names).SortedPairs }}{{ printf "%-8s %s\\n" .Name .Value }}{{ end }}',
    '{{ range $name, $value := .CommonLabels }}{{ $name }}={{ $value }} {{ end }}| {{ .CommonLabels }} | {{ .CommonLabels.Names }}',
    '{{ range .Alerts.Resolved }}lasted {{ .EndsAt.Sub .StartsAt }} ({{ .EndsAt.Sub .StartsAt | humanizeDuration }}){{ end }}',
    '{{ range .Alerts }}{{ .StartsAt | tz "America/Sao_Paulo" | date "Mon 15:04 MST" }} {{ .EndsAt.IsZero }}\n{{ end }}',
    '{{ range .Alerts }}from={{ (.StartsAt.Add -900e9).UnixMilli }}&host={{ reReplaceAll `:\\d+$` "" .Labels.instance }}\n{{ end }}',
    '{{ define "row" }}{{ .n }}. {{ .alert.Status | title }}{{ end }}{{ range $n, $a := .Alerts }}{{ template "row" dict "n" $n "alert" $a }} {{ end }}',
    '{{ block "footer" .Receiver }}sent to {{ . }} ({{ $ }}){{ end }}, {{ template "footer" "ops" }}, {{ template "footer" }}',
    '{{ define "hosts" }}{{ with . }}{{ (index . 0).Labels.instance }} {{ template "hosts" slice . 1 }}{{ end }}{{ end }}{{ template "hosts" .Alerts }}',
    '{{ dict "text" .CommonAnnotations.hint "count" (len .Alerts) "labels" .CommonLabels | toJson }}',
    '{{ range slice .Alerts 1 }}{{ $.Receiver }}:{{ slice .Fingerprint 0 6 }} {{ else }}only one{{ end }}',
    "{{ range len .Alerts }}!{{ end }} {{ range $n := 2 }}{{ $n }}{{ end }} {{ range 0 }}x{{ else }}quiet{{ end }}",
    "{{ . }}", "{{ toJson . }}", '{{ printf "%+v" (index .Alerts 1) }}', '{{ printf "%#v" (index .Alerts 1) }}', "{{ .Alerts.Resolved }}",
]

HTML = [
    '<!DOCTYPE html><html><head><meta charset="utf-8"><title>{{ .CommonLabels }}</title>\n'
    "<style>/* brand */ td { padding: {{ len .Alerts }}px }</style></head><body><!-- list -->\n"
    '<table>{{ range .Alerts }}<tr class="{{ .Status }}" style="color: {{ if eq .Status "firing" }}#c00{{ else }}green{{ end }}">'
    '<td><a href="{{ .GeneratorURL }}">{{ .Annotations.summary }}</a></td></tr>{{ end }}</table></body></html>',
    '<a href="{{ .ExternalURL }}/#/alerts?receiver={{ .Receiver }}{{ range .CommonLabels.SortedPairs }}&amp;{{ .Name }}={{ .Value }}{{ end }}">open</a>',
    '{{ range .Alerts }}{{ .Annotations.summary | html | reReplaceAll " " "&nbsp;" | safeHtml }}<br>{{ end }}',
    '{{ range .Alerts }}{{ html .Annotations.summary }} <a href="{{ .Annotations.runbook }}" title={{ .Labels.instance }}>runbook</a>{{ end }}',
    '<script type="application/ld+json">{"about": {{ .CommonLabels }}, "alerts": {{ .Alerts.Resolved }}, "hint": "{{ .CommonAnnotations.hint }}"}</script>',
    '<!--[if mso]><b>{{ .Status }}</b><![endif]--><b>{{ .Status }}</b> load < 5 && errors > 0 <3',
    '{{ $link := printf "%s/x?q=%s" .ExternalURL .CommonLabels.Zone }}<a href="{{ $link }}">{{ $link }}</a>',
    "<pre>{{ . }}</pre>", "<script>render({{ . }})</script>",
]


def cases():
    yield from map(text, TEXT)
    yield from map(html, HTML)
