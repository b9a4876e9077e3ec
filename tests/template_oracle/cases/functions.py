"""Functions and control structures on every type of operand, and string functions on awkward strings."""

import itertools

from . import DURATION, OPERANDS, START, action, for_each, strings, text

SHAPES = ["{{@}}", "{{if @}}y{{else}}n{{end}}", "{{range $k, $v := @}}{{$k}}={{$v}} {{end}}", "{{range @}}{{.}}{{break}}{{end}}",
          "{{len @}}", "{{index @ 0}}", '{{index @ "k"}}', "{{index .Alerts @ | len}}", "{{slice @ 1}}", "{{toUpper @}}",
          '{{(@) | join ","}}', "{{(@).Name}}", "{{eq @ @}}", "{{lt @ @}}", "{{eq @ 7}}", "{{ge 7 @}}", "{{ne @ nil}}",
          "{{humanizeDuration @}}", "{{not @}} {{and @ 1}} {{or @ 1}} {{print @ @ 1}} {{toJson @}} {{html @}} {{js @ 1}} {{urlquery @}}"]

CALLS = [
    "len", "len 1 2", "not", "and", "eq 1", "lt 1", "index", "slice", "printf", "printf 1", "print", "println", 'println 1 "a" nil', "now 1",
    "1 | and 2", "0 | or 0", "or 1 (len 1)", "and 1 (len 1)", "eq 1 2 3 1", 'eq 1 1 "a"', 'eq 1 2 "a"', "call .Status", "call nil", "1 | call",
    'index "abc" 3', 'index "abc" 4', "index .Alerts 3", "index .Alerts -1", 'index (list (dict "a" (list 5))) 0 "a" 0', "index (list nil) 0 0",
    "index .GroupLabels 1", "index .GroupLabels nil", "index 1", 'slice "abc" 3', 'slice "abc" 4', 'slice "abc" 2 1', 'slice "abc" 0 1 2',
    "slice (stringSlice `a` `b`) 0 1 2", "slice (stringSlice `a` `b`) 0 2 1", "slice .Alerts 0 0 0 0", 'slice "µs" 1 | printf "%q"',
    "eq .GroupLabels (list)", f"eq {START} {DURATION}", f"eq {START} (index .GroupLabels.SortedPairs 0)", "eq . .", "lt 1 1.5",
    'dict "a"', "dict 1 2", 'dict "a" 1 "a" 2', "append nil 1", "append .Alerts 1", "stringSlice 1", 'join "," nil', 'date "15" 1',
    ".CommonLabels.Remove", ".CommonLabels.Remove nil", ".CommonLabels.Names 1", ".CommonLabels.job 1", ".Alerts.Firing.Firing", ".status",
    ".routeLabelsRendered", "range list nil}}{{.}}{{.X}}{{end", f"{START}.wall", f"{START}.Date", f"{START}.Zone", f"{START}.In nil",
    f'{START}.Add "1h"', f"{START}.Add (len .Alerts)",
]

TEXTS = strings(
    "", "disk FULL on db-1_a/b", "it's o'clock a.b a..b a:b 5xx 2nd", "ÉCHEC straße İı ǆx ﬂow ΟΔΟΣ Σ ŉa", " \t\u00a0pad\u2003\n", "e\u0301a 障害a 🔥a",
    "".join(map(chr, range(32, 48))) + ":;<=>?@[\\]^_`{|}~", "\x00\x1f\x7f\u0085\u00ad\u2028\ufeff\ufffd\U000e0001",
)
SECONDS = strings(*"0 -0 1 1.23456 59.9996 60 61.9 3599 3600 86399 86400 1e9 -90 .5 .99996 .001 -.00025 1e-7 1e-24 1e-30 NaN +Inf -inf 0x1p4".split())
ORDERED = [["-1", "0", "65", '(index "A" 0)'], ["-0.5", "0.0", "1e9"], ['""', '"Z"', '"a"', '(safeUrl "a")', '"é"']]


def cases():
    for shape, operand in itertools.product(SHAPES, OPERANDS):
        yield text(shape.replace("@", operand))
    yield from (text(action(call)) for call in CALLS)
    for function in "toUpper toLower title trimSpace html js urlquery toJson base64encode len".split():
        yield text(for_each(action(function + " .")), TEXTS)
    yield text(for_each("{{humanizeDuration .}}"), SECONDS)
    for value in ["", "5m", " 1", "1_0", "1e999", "infinite"]:
        yield text(action(f'humanizeDuration "{value}"'))
    for value in ["a+b%2Fc", "%", "%2", "50%zz", "%c3%a9"]:
        yield text(action(f'urlUnescape "{value}"'))
    for value in ["", "dXA=", "dXA", "d", "dX\\nA=", "-_-_", "+/+/", "dXB="]:
        yield text(action(f'base64decode "{value}" | printf "%q"'))
    for group in ORDERED:
        values = "list " + " ".join(group)
        for function in "eq ne lt le gt ge".split():
            yield text("{{range $a := @}}{{range @}}{{if F $a .}}y{{else}}n{{end}}{{end}} {{end}}".replace("@", values).replace("F", function))
