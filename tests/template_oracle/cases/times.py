"""Time layouts x instants for formatting, and layouts x well-formed and damaged input for parsing."""

from . import action, for_each, literal, strings, text

RFC3339 = "2006-01-02T15:04:05Z07:00"
INSTANTS = strings("0001-01-01T00:00:00Z", "1969-12-31T23:59:59.999999999Z", "2024-02-29T12:00:00.05-03:30", "2026-01-05T00:07:09.00012+05:45",
                   "2026-10-25T00:30:00Z", "2026-12-31T13:00:00-00:30")
INSTANT = f'(mustToDate "{RFC3339}" .)'

LAYOUTS = [
    "2006 06 January Jan 01 1", "Monday Mon 02 _2 2 002 __2", "15 03 3 04 4 05 5 PM pm", "MST -07 -0700 -07:00 -070000 -07:00:00",
    "Z07 Z0700 Z07:00 Z070000 Z07:00:00", "05.0 05.000 05,000000 05.000000000 05.0000000000", "05.9 05,999 05.999999999 .99 x.00",
    "Janet Month Mondays JanX MonX JAN mst Pm", "20060102150405", "_2006 __2006 ___2 _1 00 007 0 6 7 8 9", "05.001 05.990 05.09 1.5", "Z -0 -070 Z07:0 -07:00:0",
    "YYYY-MM-DD %H:%M", "2006年1月2日", "",
]
ZONES = ["UTC", "Europe/Berlin", "America/St_Johns", "Asia/Kathmandu", "Africa/Monrovia", "Pacific/Kiritimati"]
METHODS = ["String", "GoString", "YearDay", "Weekday", "Unix", "AddDate 0 1 0", "AddDate -1 14 -400", "Round 3600e9", "Truncate 420e9", "Add -1"]

# Layouts with inputs, separated by |.
INPUTS = {
    RFC3339: "2026-03-07T04:05:06Z|2026-03-07T04:05:06.1234567891+01:00|2026-03-07T04:05:06,5Z|2026-03-07T4:05:06Z|2026-03-07t04:05:06z"
             "|2026-03-07T04:05:06+00:00|2026-03-07T04:05:06+24:00|2026-03-07T04:05:06+25:00|2026-03-07T04:05:06-01:61|2026-03-07T04:05:06+0100"
             "|2026-03-07T04:05:06|2026-03-07T04:05:60Z|2026-03-07T04:05:06.Z|2026-03-07T04:05:06Z x|2026-03-07T04:05:06*01:00",
    "2006-01-02": "2024-02-29|2026-02-29|2026-04-31|2026-00-01|2026-13-01|2026-01-00|2026-1-2|26-01-02|+026-01-02|0000-01-01|2026/01/02|| 2026-01-02|2026-01-é",
    "2.1.06": "7.3.68|07.03.69|32.1.00|7.3.6|7.3.2026",
    "Mon Jan _2": "Sat Mar  7|mon MAR 7|Sat   Mar 17|SatMar 7|Sam Mar 7|Sat March 7",
    "Monday, January 2": "Saturday, march 7|Sat, March 7|Saturday, Mar 7",
    "3:04PM": "12:00AM|12:00PM|0:30PM|13:00PM|1:5PM|1:05pm|1:60AM",
    "03pm": "07pm|7pm|07PM",
    "15:4:5": "23:5:9|24:0:0|7:05:09.25|7:5:61",
    "05.000": "09.120|09,120|09.12|09.1234|09|09.1x0",
    "05.999 x": "09 x|09.1 x|09.123456 x|09. x",
    "2006 002": "2024 366|2026 366|2026 000|2026 66|2024 060",
    "__2 Jan": " 32 Feb|  1 Jan|32 Jan",
    "002 2": "032 1|032 2",
    "15 MST": "|".join("04 " + zone for zone in "UTC GMT GMT+2 GMT-11 GMT+24 CET CEST AEST WITA ChST NZDST ABCD ABCDEF Z cet +03 -0330 + UTC+1".split()),
    "15 -07": "04 +05|04 -00|04 Z|04 +5",
    "15 Z0700 MST": "04 Z UTC|04 +0530 IST|04 +0000 GMT|04 +0100 UTC",
    "15 -07:00:00": "04 +01:02:03|04 -00:00:30|04 +01:02:61|04 +01:02",
    "15 Z070000": "04 -010203|04 Z",
    "at 15 ": "at 04|at 04  |on 04",
}


def cases():
    for layout in LAYOUTS:
        yield text(for_each(action(f"date {literal(layout)} {INSTANT}")), INSTANTS)
    for zone in ZONES:
        yield text(for_each(action(f'{INSTANT} | tz "{zone}" | date "Jan 2 15:04:05 MST Z07:00:00"')), INSTANTS)
    for method in METHODS:
        yield text(for_each(action(f"{INSTANT}.{method}")), INSTANTS)
    for zone in ["Mars/Base", "utc", "../UTC", ""]:
        yield text(action(f'tz "{zone}" (index .Alerts 0).StartsAt'))
    for layout, inputs in INPUTS.items():
        for value in inputs.split("|"):
            yield text(action(f"mustToDate {literal(layout)} {literal(value)}"))
