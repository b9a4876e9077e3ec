"""HTML escaping: contexts x values, and markup whose context is ambiguous or malformed. `@` marks the action."""

import itertools

from . import DURATION, START, action, for_each, html, strings

PUNCTUATION = " !\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~"
CONTROLS = "\x00\x01\t\n\x0b\x0c\r\x7f\u0085\u00a0é\u2028\u2029\ufdd0\ufffe🔥"
CHARACTERS = strings("", "db1", PUNCTUATION, CONTROLS, "<a <g &lt;")
# Tells all contexts apart with little output.
PROBE = strings("x:<a b='/'>&")

CONTEXTS = [
    "<td>@</td>", "<title>@</title>", "<textarea>@</textarea>", "<!-- @ -->", '<td title="@">', "<td title='@'>", "<td title=@>",
    '<a href="@">', '<a href="/d/@">', '<a href="/d?host=@">', "<a href='#@'>", "<a href=/d/@>", "<a href=?q=@>", '<img srcset="@">',
    '<td style="color:@">', "<td style=\"font-family:'@'\">", "<td style='background:url(/i/@)'>", '<style>td{content:"@"}</style>',
    '<style>td{background:url("/i?@")}</style>', "<style>/* @ */</style>", "<script>show(@)</script>", '<script>show("@")</script>',
    "<script>show(`@`)</script>", "<script>find(/@/)</script>", "<script>/* @ */</script>", '<td onclick="show(@)">',
    "<td onclick=\"show('@')\">", "<td onclick='show(`@`)'>", "<td onclick='find(/@/)'>", "<td onclick=show(@)>",
    '<meta content="5; url=@">', '<meta content="@">',
]

URLS = strings("https://g.example/d?a=1&b=%2F#p", "HTTP://g", "MailTo:a@b", "slack://open", "javascript:page()", " javascript:x", "java\nscript:x",
               "data:text/html,x", "db1:9100", "//g/a:b", "a/b:c", "?a:b", ":", "95%", "%4g%41%4", "http\u017f://g")
SRCSETS = strings("/a.png", "/a.png 2x, /b.png 640w", " /a.png  1.5x ", "tel:1 1x,/b 2x", "/a(1).png 1x", "/a 1x <", ",", "/a\t2x")
STYLES = strings("#e53", "1.5em", "-2px", "50%", "Fira Sans, serif", "red !important", "rgb(1,2,3)", "red;top:0", "a:b", "--brand", "a-b", "Expression",
                 "ex pres-sion", "-moz-binding", "\\72 ed", "\\3c", "\\110000", "\\", "\\g", "\\65xpression", "é", "a/b", "a*b", "@x", "[a]")
NAMES = strings(*"title Class data-id href onclick style srcset value type rel checked colspan h1 srclang mysrc é a=b".split(), "")
MARKUP = strings("<b>down</b> &amp; out", "1 < 2 > 0 & 'q'", '<a title="x>y">link</a>', "a<!-- c -->b", "a<script>1<2</script>b", "a<style>p{}</style>b",
                 "<title>t</title><textarea><b></textarea>", "cut <a href='x", "a<br/>b", "<a b=c>d", "")
BY_VALUES = [
    (URLS, ['<a href="@">', '<a href=" @">', '<a href="@@">', "<td style='background:url(@)'>", "<style>a{src:'@'}</style>",
            '<meta http-equiv="refresh" content="0;URL=@">']),
    (SRCSETS, ['<img srcset="@">', "<img srcset=@>", '<img srcset="/z.png 1x, @">']),
    (STYLES, ['<td style="color:@">', "<style>@{top:0}</style>"]),
    (NAMES, ['<td @="1">', "<td a@>", "<@>", "<h@>"]),
]

TYPED = ["7", "-2.5", "true", "(dict).absent", '(list 1 "<" nil)', '(dict "</script>" "\\u2028")', ".GroupLabels", ".CommonLabels.Names", START, DURATION,
         START + ".Month", '(safeHtml "<b>a&amp;b</b>")', '(safeUrl "tel:1 2,%41&")']

ATTRIBUTES = """action archive background cite classid codebase data formaction href icon longdesc manifest poster profile src usemap xmlns ping srcdoc srcset
imagesrcset srclang style STYLE onload on once open value content type alt data-href data-style data-onx data-url data-id data-data-src xlink:href xml:style
xmlns:v v:onclick hrefx imgsrc curl security dynsrc my-uri""".split()
SCRIPT_TYPES = ["", "module", "importmap", "text/javascript", "TEXT/JavaScript; charset=utf-8", " application/json ", "application/ld+json", "text/ecmascript",
                "application/x-javascript", "text/javascript1.5", "text/javascript1.6", "text/jscript", "text/livescript", "text/html", "text/plain"]
# What precedes a slash decides whether it divides or opens a regular expression.
BEFORE_SLASH = """n 5 5. n. ) ] } { ( [ , ; : = => < > + ++ +++ - -- * % & | ^ ! ~ ? "s" 's' `s` /r/ $ é n/**/ =/**/ n.in n.return #in return typeof case delete do else
in instanceof new of throw void yield await break continue try finally this returns @""".split() + ["", "return\u00a0", "n\n"]

STRUCTURES = [
    # Tags, attributes and comments.
    "a < b <= c <1 </ > <? x ?> <![CDATA[ @ ]]>", "<!doctype html>@", "<!-->@-->@", "<!-- a -- b --!>@-->@", "a<!-- b", "<", "</", "<td", "<td ", "<td a", "<td a=",
    '<td a="', "<td\na\n=\n'@'\n>", "<td a b=@ c>", '<td a="1"b="@">', "<br/>@", '<a/href="@">', "<td a=@@>", "<td a=1@>", "<td =@>", '<td "a">', "<td a<b>", "<td a=b'c>",
    "<td a=b=c>", "<td a=`>", '</td title="@">', "<o:p title='@'>", "<x-y-z>@", "<td a @>", "<td on{{`click`}}='@'>", "<td {{`title`}}='@'>",
    # Elements whose content is not markup.
    "<TITLE><b>@</Title >@", "<title></titles>@</title>", "<title><!-- @ --></title>", "<textarea><a href='@'></textarea/>", "<title>@", "<style>@", "<script>@",
    "<noscript><a href='@'></noscript>", "<iframe>@</iframe><xmp>@</xmp>", "<svg><script>@</script><style>@</style></svg>", "<script/>@</script>",
    "<script>a</SCRIPT\n>@", "<script>a</scripts>@</script>", "<style>a{b:'</style>@", "<style>/*</style>@", "<script type='@'>@</script>",
    "<script type=text/plain><b>@</b></script>", "<script src='@'></script>",
    # URLs.
    '<a href="&#35;@">', '<a href="a&#x3f;@">', '<a href="a&num;@">', '<a href="a&amp;@">', '<a href="javascript:f(@)">', '<a href="@?@#@">', '<a href="\n@">',
    '<meta content="url = @; @">', "<meta name=a content=@>", '<meta content="0;url=/a?b=@">', '<p content="url=@">',
    # CSS.
    "<style>a{b:URL( '@' )}</style>", "<style>a{b:url( @ ) @}</style>", "<style>a{b:curl(@)}</style>", "<style>a{b:url (@)}</style>", "<style>a{b:'\\'@'}</style>",
    "<style>a{b:'?@'}</style>", "<style>a{b:'\\3f @'}</style>", "<style>a{b:'x@'}</style>", "<style>a{b:'\\@'}</style>", "<style>a/* b\n */c // @\n@</style>",
    "<style>a{b:url(//h/@)}</style>", '<td style="/* @ */ a:@">', '<td style="a:&quot;@&quot;">', "<td style=a:@>", "<td style=\"a:'\">@",
    # JavaScript.
    "<script>a // @\n@</script>", "<script>a /* b\nc */ @ /* d */</script>", "<script>a // b\u2028@</script>", "<script><!-- @\n@\n--> @\n@</script>",
    "<script>#! @\n@</script>", "<script>// </script>@", "<script>'</script>'; @</script>", "<script>'<!-- <SCRIPT>'; `</script>`; /</script>/; @</script>",
    "<script>'\\'@'</script>", "<script>'\\\\'+@</script>", "<script>'\\@'</script>", "<script>'\"@'; \"//@\"</script>", "<script>/[/]@/; @</script>",
    "<script>/[@]/</script>", "<script>/\\/@/</script>", "<script>`${@}@`</script>", "<script>`${ {a: `${@}@`}.a + @ }@`; @</script>", "<script>`\\${@}`</script>",
    "<script>`$@`</script>", "<script>`${'}@'}`</script>", "<script>`${/@/}`</script>", "<script>`${@</script>", '<td onclick="f(&quot;@&quot;)">',
    '<td onclick="f(&#39;@&apos;, @)">', '<td onclick="// @\n@">', '<td onclick="/* a */@">', "<td onclick=\"'\">@",
]

FLOW = [
    "<td{{if .}} title='@'{{end}}>", "<td {{if .}}nowrap{{end}}>", "<td {{if .}}a=1{{end}}>", "<td a={{if .}}1{{else}}@{{end}}>", "<td a={{if .}}1{{end}}>",
    "<td a={{if .}}'1'{{else}}\"@\"{{end}}>", "<td {{if .}}href{{else}}title{{end}}='@'>", "{{if .}}<b>{{else}}<i>{{end}}@", "{{if .}}<td {{end}}>",
    "{{with .}}<script>{{else}}<style>{{end}}", "{{if .}}<a href='{{else}}<img src='{{end}}@'>", "<a href='{{if .}}/a{{else}}/b{{end}}@'>",
    "<a href='{{if .}}/a?{{end}}@'>", "<a href='{{if .}}/a{{end}}'>", "<a href='{{if .}}/a{{end}}?@'>", "<a href='{{if .}}/a{{end}}/@'>",
    "<script>{{if .}}a{{else}}a+{{end}}/2/</script>", "<script>{{if .}}a{{else}}a+{{end}};/@/</script>", "<script>{{if .}}'{{end}}</script>",
    "{{range 2}}<li title='{{end}}'>", "<a href='{{range 2}}/@{{end}}'>", "<a href='/{{range 2}}@?{{end}}'>", "<a href='?{{range 2}}@&{{end}}'>",
    "<script>[{{range 2}}@,{{end}}]</script>", "{{range 2}}<li {{if .}}{{break}}{{end}}>{{end}}", "{{range 2}}<li {{if .}}{{continue}}{{end}}>{{end}}",
    "{{range 2}}<li>{{if .}}{{break}}{{end}}@{{end}}", "{{range 2}}@{{continue}}<li {{end}}", "{{range 0}}{{else}}<li {{end}}", "<td title={{$v := .}}'{{$v}}'>",
    "<scr{{/* c */}}ipt>@</script>", "<!{{if .}}{{end}}-- @ -->", "<!-- {{if .}}-->{{end}}", "<td title=' {{- . -}} '>", "<!-- {{len 1}} -->",
]
DEFINITIONS = [
    ("@", "<p title='T'>T<a href='T?T' onclick='T' style='a:T'>"), ("<a href='", "T@'>T/@'>"), ("'>", "<a href='/T@"), ("<b", "T"), ("?", "<a href='/aT@'>"),
    ("{{if .}}<i>@{{template `t` ``}}</i>{{end}}", "T"), ("{{if .}}@{{template `t` ``}}{{end}}", "<script>'T'</script>"),
    ("{{if .}}{{template `t` ``}}{{end}}'", "<script>T</script>"), ("{{template `missing`}}", "T"), ("<td a=b'>", "unused"),
]
PIPELINES = [". | html", "html .", "html . 1", ". | urlquery", "urlquery . 1", ". | js", ". | html | print", ". | urlquery | html", "print (html .)", "safeHtml . | html"]


def fill(context, pipeline="."):
    return context.replace("@", action(pipeline))


def probe(body):
    return html('{{with index .CommonAnnotations "00"}}' + fill(body) + "{{end}}", PROBE)


def top_level(body):
    """Leaves the end of `body` at the end of the template, so that an open context is reported as such."""
    return html('{{$ = index .CommonAnnotations "00"}}' + fill(body, "$"), PROBE)


def cases():
    for context in CONTEXTS:
        yield html(for_each(fill(context)), CHARACTERS)
        yield html("{{range list " + " ".join(TYPED) + "}}" + fill(context) + "\n{{end}}")
    for values, contexts in BY_VALUES:
        yield from (html(for_each(fill(context)), values) for context in contexts)
    for context in ["@", "<title>@</title>", '<td title="@">', "<td title=@>"]:
        yield html(for_each(fill(context, "safeHtml .")), MARKUP)
    for context in ['<a href="@">', '<a href="?q=@">', '<img srcset="@">']:
        yield html(for_each(fill(context, "safeUrl .")), URLS)
    yield from (top_level(f'<p {name}="@">') for name in ATTRIBUTES)
    yield from (top_level(f'<script type="{kind}">@</script>') for kind in SCRIPT_TYPES)
    yield from (top_level(f"<script>{token} /@/ 1</script>") for token in BEFORE_SLASH)
    yield from map(top_level, STRUCTURES)
    yield from map(probe, FLOW)
    for definition, body in DEFINITIONS:
        case = top_level(body.replace("T", "{{template `t` $}}"))
        yield case | {"text": "{{define `t`}}" + fill(definition) + "{{end}}" + case["text"]}
    for pipeline, context in itertools.product(PIPELINES, ["@", "<p title=@>", '<a href="@">', '<a href="?@">', "<script>@</script>"]):
        yield probe(fill(context, pipeline))
