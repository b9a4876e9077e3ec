"""printf: verbs x flags x operand types, and malformed formats."""

import itertools

from . import DURATION, START, action, for_each, strings, text

ALL_FLAGS = strings("", "+", "#", " ", "9", "-9", "09", "+09", "-09", "#09", "# ", ".0", ".2", "#.3", "+9.4", "09.1")
FEW_FLAGS = strings("", "+", "#", "-6.2")

# Operands, the verbs that apply to them, and the flags to try.
GROUPS = [
    (["0", "-42", "233", "128293", '(index "\\n" 0)'], "vdboOxXcqU", ALL_FLAGS),
    (["-9223372036854775808", "1114112", "55296"], "dxcqU", FEW_FLAGS),
    (["0.0", "-2.5", "99.995", "1234567.0", "0.00001234", "100.0"], "vfeEgGxb", ALL_FLAGS),
    (["1e21", "5e-324", "0.5", "1.999", "-0.0", "123456.0", "0.0001"], "vFegX", FEW_FLAGS),
    (['""', '"node"', '"µs\\t🔥"', '"a`\\"\\xff"'], "qxX", ALL_FLAGS),
    (['""', '"node"', '"µs\\t🔥"', "true", "nil"], "vsTt", ALL_FLAGS),
    ([DURATION, START + ".Weekday", START + ".Unix", '(safeUrl "a b")', ".GroupLabels", ".CommonLabels.Names", ".GroupLabels.SortedPairs",
      "(index .GroupLabels.SortedPairs 0)", '(list 1 "a" nil 2.5 (list true))', '(dict "b" 1.0 "a" nil)', f'({START}.AppendFormat nil "Jan")'],
     "vsdqxT", FEW_FLAGS),
    ([START], "vsqT", FEW_FLAGS),
]

FORMATS = ["", "%", "100%", "95% full", "%%", "%5%", "%!", "%é", "%-", "%.", "%5.", "%.d", "%d", "%d %d %d %d", "%[2]d %d", "%[3]s %[1]d", "%[0]d", "%[4]d",
           "%[]d", "%[a]d", "%[1d", "%[", "%[1]", "%[-1]d", "%[1]5d", "%[1].2d", "%5[2]d", "%.3[2]d", "%*d", "%-*d|", "%0*d", "%.*d", "%*.*s", "%[2]*[1]d|",
           "%[3]*d", "%.[3]*d", "%.[2]*d", "%[1]*.[1]*[2]d", "%d%d%*d", "%5-d", "%++d", "%ld", "%99999999999d", "%.99999999999d", "%w", "%p"]


def cases():
    for operands, verbs, flags in GROUPS:
        for operand, verb in itertools.product(operands, verbs):
            # Operands are evaluated outside the loop, where dot is the notification; sample 0 has the alerts.
            if operand[0] in "(." and ("Alerts" in operand or "Labels" in operand):
                formats = " ".join(f"%{flag}[1]{verb}" for flag in ["", "+", "#", "-6.2"])
                yield text(action(f'printf "{formats}" {operand}'))
            else:
                yield text(for_each(action(f'printf (print "%" . "{verb}") {operand}')), flags)
    for operand in ["7", "2.5", '"up"', "false", "nil"]:
        yield text(action('printf "' + " ".join(f"%[1]{verb}" for verb in "abcdefgiostuxzEOU") + f'" {operand}'))
    for form in FORMATS:
        yield text(action(f'printf "{form}" 4 -6 "up"') + "\n" + action(f'printf "{form}"'))
