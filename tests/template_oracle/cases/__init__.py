"""Test cases by subject. Each module has a `cases()` generator; record.py adds the expected results."""

import json

# The notifications that cases render, written to samples.json. A case refers to one by its index.
SAMPLES = []


def literal(text):
    """Returns `text` as a string constant of the template language."""
    return json.dumps(text, ensure_ascii=False)


def sample(**fields):
    """Registers a notification and returns its index."""
    empty = {"receiver": "db/oncall", "status": "firing", "alerts": [], "groupLabels": {}, "commonLabels": {},
             "commonAnnotations": {}, "routeLabels": {}, "externalURL": "https://alerts.example.org"}
    SAMPLES.append(empty | fields)
    return len(SAMPLES) - 1


def strings(*values):
    """Registers a notification whose common annotations are `values`, for `for_each`."""
    return sample(commonAnnotations={f"{index:02}": value for index, value in enumerate(values)})


def text(source, data=0):
    return {"text": source} | ({"data": data} if data else {})


def html(source, data=0):
    return {"html": True} | text(source, data)


def action(pipeline):
    return "{{" + pipeline + "}}"


def for_each(body):
    """Repeats `body` for every value of `strings`, one line each, with the value as dot."""
    return "{{range .CommonAnnotations}}" + body + "\n{{end}}"


def _alert(instance, severity, starts_at, ends_at=None):
    return {
        "status": "resolved" if ends_at else "firing",
        "labels": {"alertname": "DiskFull", "instance": instance, "severity": severity},
        "annotations": {"summary": f"/var on {instance} is > 95% full", "runbook": "https://wiki.example.org/disk?a=1&b=2"},
        "startsAt": starts_at,
        "endsAt": ends_at or "0001-01-01T00:00:00Z",
        "generatorURL": "http://prom:9090/graph?g0.expr=disk+%3E+0.95",
        "fingerprint": instance.encode().hex().ljust(16, "0"),
    }


# Sample 0, the default.
sample(
    alerts=[
        _alert("db1:9100", "page", "2026-03-07T04:05:06.789Z"),
        _alert("db2:9100", "ticket", "2026-03-06T22:00:00Z", "2026-03-07T01:30:15.5Z"),
        _alert("db3:9100", "page", "2026-03-07T09:41:00+05:30"),
    ],
    groupLabels={"alertname": "DiskFull"},
    commonLabels={"alertname": "DiskFull", "Zone": "eu<1>", "job": "node"},
    commonAnnotations={"hint": "Don't \"rm\" & run"},
    routeLabels={"team": "storage"},
)

FIRST = "(index .Alerts 0)"
START = FIRST + ".StartsAt"
DURATION = f"({START}.Sub (index .Alerts 1).EndsAt)"

# One operand of every type that a template can obtain from sample 0.
OPERANDS = [
    "nil", "true", "7", "2.5", '"up"', '(safeHtml "<i>")', '(index "A" 0)', START, DURATION, START + ".Month",
    ".GroupLabels", ".GroupLabels.Names", ".GroupLabels.SortedPairs", "(index .GroupLabels.SortedPairs 0)",
    '(list 1 "b")', '(dict "k" 1)', "(dict).absent",
]
