"""The grammar: constants, trimming, scopes, and syntax errors with their lines."""

import itertools

from . import action, text

NUMBERS = """0 -0 +12 0644 0o17 0O17 0b110 0B1 0xfe 0XE -0x1e 0x_f 10_000 1_ 1__1 _1 0_7 09 0b2 0o8 0x 0b 0xg 95. .95 -.5 +.5 9.5e1 9E-2 1e+6 1e6
1_0.2_5 1_.5 1e_1 1e 1e+ 09.5 00 0e0 -0.0 1e20 1e21 1e-5 1e308 1e309 1e-400 0x1p3 0x.8p0 0X1P-1 0x1.8 0x1p 1p2 5m 30s 1.2.3 1-2 1+ - + --1
9223372036854775807 9223372036854775808 -9223372036854775808 -9223372036854775809 18446744073709551616 0xffffffffffffffff
'%' 'é' '🔥' '\\t' '\\'' '\\"' '"' '\\x41' '\\101' '\\u00b5' '\\xff' '\\q' '' 'up' 'e' '.'""".split()

STRINGS = ['""', "``", r'"\a\b\f\n\r\t\v\\\""', r'"\x41\101\u00b5\U0001F525"', r'"\xff"', r'"\d"', r'"\400"', r'"\ud800"',
           r'"\x4"', '"\\\'"', r"`\n`", "`a\r\nb`", '"a\nb"', '"}}"', "`{{`", '"/* x */"', '"\t"']

# Every prefix of these is a case, and so is each of them with one word removed.
WELL_FORMED = [
    '{{if eq .Status "up"}}a{{else}}b{{end}}',
    "{{range $i, $a := .Alerts}}\n{{$i}}{{end}}",
    '{{define "t"}}{{/* c */}}{{end}}',
    "{{- (len `x`) | print 'c' -}}",
]
WORDS = [
    '{{ with $job := .CommonLabels.job }} {{ $job | printf "%s" }} {{ else with 1 }} x {{ end }}',
    '{{ range $k , $v := .GroupLabels }} {{ if ( not $v ) }} {{ break }} {{ end }} {{ end }}',
    '{{ block "b" .Status }} {{ . }} {{ end }} {{ template "b" 1 }}',
]

KEYWORDS = "if else end range with define template block break continue nil true".split()
TOKENS = [".", ".Status", "$", "$v", "len", "3", '"s"', "|", "(", ")", ",", ":=", "="]

SCOPES = [
    "{{$n := 1}}{{with 2}}{{$n := .}}{{$n}}{{end}}{{$n}}", "{{$n := 1}}{{with 2}}{{$n = .}}{{end}}{{$n}}",
    "{{if $n := 0}}{{else}}{{$n}}{{end}}", "{{if $n := 1}}{{end}}{{$n}}", "{{if 0}}{{$n := 1}}{{else}}{{$n}}{{end}}",
    "{{if $a := 0}}{{else if $b := 2}}{{$a}}{{$b}}{{end}}", "{{$n := $n}}", "{{$n = 1}}", "{{$n := 1}}{{$n := print $n 2}}{{$n}}",
    "{{$ := 1}}{{$}}", "{{$ = 1}}{{$}}", "{{$1 := 1}}{{$é_ := 2}}{{$1}}{{$é_}}", "{{print ($n := 4) $n}}", "{{$n:=1}}{{$n=2}}{{$n}}",
    "{{range $a := list}}{{else}}{{$a}}{{end}}", "{{$k := 0}}{{$v := 0}}{{range $k, $v = .CommonLabels}}{{end}}{{$k}} {{$v}}",
    "{{$v := 9}}{{range $v = list 1 2}}{{end}}{{$v}}", "{{range $a, $b, $c := .Alerts}}{{end}}", "{{with $a, $b := 1}}{{end}}",
    "{{range $a, .Status := .Alerts}}{{end}}", "{{range $a, $b := 2}}{{end}}", '{{$n := 1}}{{block "b" .}}{{$n}}{{end}}',
    '{{range 2}}{{block "b" .}}{{break}}{{end}}{{end}}', "{{range list}}{{else}}{{break}}{{end}}",
    "{{range 3}}{{.}}{{range list}}{{else}}{{break}}{{end}};{{end}}", "{{range 3}}{{.}}{{range list}}{{else}}{{continue}}{{end}};{{end}}",
    "{{range 2}}{{range 3}}{{with .}}{{break}}{{end}}i{{end}}o{{end}}", '{{if 1}}{{define "t"}}{{end}}{{end}}',
    '{{define "t"}}a{{end}}\n{{define "t"}}b{{end}}', '{{define "t"}}a{{end}}{{define "t"}}\n{{end}}{{template "t"}}',
    '{{define "t"}} {{end}}{{define "t"}}b{{end}}{{template "t"}}', '{{define ""}}a{{end}}', '{{define ""}}a{{end}}b',
    '{{define "t"}}a{{else}}b{{end}}', '{{template "t" $n := 1}}{{$n}}{{define "t"}}{{.}}{{end}}', '{{template "missing" .Status}}',
    "{{.Status.}}", "{{.Status .Receiver}}", '{{"s".Status}}', "{{(.).Status}}", "{{(.CommonLabels).job.x}}", "{{len.x}}", "{{.Status|len|print}}",
    "{{.Status | 1}}", "{{.Status | len | nil}}", "{{.Status | .Receiver}}", "{{.Status | (len)}}", "{{print(1)}}", '{{print"a"}}',
    '{{print 1"a long string constant"}}', "{{.CommonLabels.app-name}}", '{{.CommonLabels["job"]}}', "{{ $labels.instance }}", "{{ $value | humanize }}",
    '{{ .Status == "firing" }}', "{{ .Status | default 1 }}", "{{ “up” }}",
]

# Each is placed on the third line, after multi-byte text, to check lines and columns.
MISPLACED = ["{{.Typo}}", "{{.Alerts.Typo.X}}", "{{$.CommonLabels.job.X}}", "{{len\n  3}}", "{{print\n(len 1\n}}", '{{print\n"a\n}}', "{{print\n\n",
             "{{/* a\nb */}}{{typo}}", "{{`a\nb` | typo}}", "{{if 1}}\n{{else}}\n{{else}}\n{{end}}", "{{with 1}}\n\n", "{{1 -}}\n\n{{- typo}}",
             '{{define "t"}}\n {{index . 9}}{{end}}{{template "t" .Alerts}}', "{{print\n\x01}}", "{{range .Alerts}}{{\n.Labels.Remove 1}}{{end}}"]


def cases():
    for number in NUMBERS:
        yield text('{{printf "%T %[1]v" ' + number + "}}")
    for number in ["2", "2.0", "2.5", "2e1", "'a'", "1e19", "true"]:
        yield text(action(f"(index .Alerts 0).StartsAt.AddDate 0 0 {number}"))
    for string in STRINGS:
        yield text(action(f'printf "%q" {string}'))
    for left, right, body in itertools.product(["", " ", "- ", "-", "-\n"], ["", " -", "-", "\t -"], ["4", "/* c */"]):
        yield text("a \t\r\n{{" + left + body + right + "}}\n \u00a0b")
    for source in WELL_FORMED:
        yield from (text(source[:end]) for end in range(1, len(source) + 1))
    for source in WORDS:
        words = source.split()
        yield from (text(" ".join(words[:gap] + words[gap + 1:])) for gap in range(len(words) + 1))
    for keyword in KEYWORDS:
        for shape in ["{{@}}", "{{@ 1}}{{end}}", "{{print @}}", "{{range 1}}{{@ 1}}{{end}}", "{{if 0}}{{else @ 1}}x{{end}}"]:
            yield text(shape.replace("@", keyword))
    for pair in itertools.product(TOKENS, repeat=2):
        yield text("{{with 1}}" + action(" ".join(pair)) + "{{end}}")
    for character in "!#%&*/:;<?@[\\^{}~é€\u00a0\x7f":
        yield from (text(action(start + character)) for start in ["", ".Status"])
    yield from map(text, SCOPES)
    yield from (text("Störung\n\n→ " + source) for source in MISPLACED)
