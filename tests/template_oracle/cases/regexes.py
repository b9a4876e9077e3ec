"""Regular expression syntax, error texts and replacement strings, through `match` and `reReplaceAll`."""

import itertools
import string

from . import action, literal, strings, text

SUBJECT = strings("db-01.EU_west:9100 ß٣\u212a\t[a]{2}\\&~^\n\x07up$")

PATTERNS = r"""
^ $ (?m)^ (?m)$ (?s).$ .$ x* \d+? \d*?1 (?U)\d+ (?U)\d+? 0{2} 0{1,} 0{0} 0{1,2}? 0{,2} {2} a]{2 \{2} 0{02} 0{2,1} 0{1000} 0{1001} 0{99999999999}
(0{40}){25} (0{40}){26} (0{2,}){501} ((0{40}){0}){40} 0+* 0?? 0??? 0{2}{2} 0*{2} ^* \b+ (|d)+ (?:) () | d| (* (?i)* d(?i)+ (d b) (?
(?i)eu (?i:e)u (?i)e(?-i)U (?i)k (?i)[j-l] (?i)[^a-z] (?i)\W (?i)ẞ (?i)\p{Lu} (?i)[[:upper:]] (?is-m:.) (?-) (?i-) (?--i) (?ii)e (?) (?x) (?#c) (?!d) (?<=d) (?<!d) (?>d)
(?P<n>d) (?<n>d) (?P<1>d) (?P<>d) (?P<é>d) (?P<n>d)(?P<n>b) (?P<n (?P=n) (?P (?< (d)\1
[] []] [^]] [^] [a [a- [-d] [d-] [a-c-e] [9-0] [\d-z] [a-\d] [\b] [\]] [[] [a&&d] [a~~d] [+--] [\n-\r] [^\D] [^\s\S] [\Qa\E] [\pN_] [^\PL] [\x{d7ff}-\x{e000}]
[[:^alpha:]] [[:alpha] [[:nope:]] [:alpha:] [[:alpha:][:digit:]] [[.a.]]
\pL \PL \p{Nd} \p{^Nd} \P{^Nd} \p{Arabic} \p{Latin} \p{latin} \p{Letter} \p{Any} \p{ASCII} \p{LC} \p{Nope} \p{} \p{L \p \pX \p{sc=Latin}
\x64 \x6 \x{64} \x{} \x{0000064} \x{10ffff} \x{110000} \x{6g} \xg0 \144 \07 \7 \18 \0 \400 \Q[a]\E \Q.EU \Q\E* \Qb-\E+ \é \_ \- \< \
""".split()
CLASSES = "alnum alpha ascii blank cntrl digit graph lower print punct space upper word xdigit".split()
REPLACEMENTS = ["$1", "$2$1", "${1}0", "$10", "$1_", "$01", "$host:$port", "${host}s", "$hosts", "$3", "$$1", "$$$1", "$", "${", "${1", "${}", "$ ", "${a-b}",
                "$é", "\\1", "$999999999999"]


def cases():
    escapes = ["\\" + letter for letter in string.ascii_letters]
    for pattern in itertools.chain(PATTERNS, escapes, (f"[[:{name}:]]+" for name in CLASSES)):
        yield text(action(f'reReplaceAll `{pattern}` "·" (index .CommonAnnotations "00")'), SUBJECT)
    for replacement in REPLACEMENTS:
        yield text(action(f'reReplaceAll `(?P<host>\\w+):(?P<port>\\d+)(/)?` {literal(replacement)} "<db1:9100>"'))
    yield text('{{match "(" "a"}}')
