//! Generates odd but plausible API v2 requests. JSON is built as text, so that fields can repeat.

use fastrand::Rng;

/// Stands for the ID of an existing silence, which differs between servers.
pub(super) const SILENCE_ID: &str = "SILENCE-ID";
/// Stands for a UTF-8 sequence that is cut off.
const BROKEN: char = '\u{1}';

const NAMES: &[&str] = &["job", "env", "Job", "instance", "a.b", "é", "with space", "__x__"];
const VALUES: &[&str] = &[
    "",
    "db",
    "DB",
    "web-1.example.org",
    "é",
    r"\u00e9",
    r"\ud83d\ude42",
    r"\ud83d",
    r"\udc00x",
    r"a\nb",
    r"\u0000",
    r#"\"<&>\""#,
    r"a\/b",
    " ",
    "\u{1}x",
    "\u{2028}",
    "10",
];
const REGEX_PARTS: &[&str] = &[
    "db",
    "web-1",
    ".",
    ".*",
    ".+",
    "|",
    "(?i)",
    "(?s)",
    "(d|e)",
    "[a-z]",
    "[^d]",
    r"\\d",
    r"\\w+",
    r"\\.",
    r"\\pL",
    r"\\p{greek}",
    r"\\b",
    "?",
    "*",
    "{1,2}",
    "{",
    "^",
    "$",
    "é",
    r"\\Qa.\\E",
    "[[:alpha:]]",
    r"\\x{e9}",
    "(?P<n>b)",
];
const HOSTS: &[&str] = &[
    "prometheus",
    "483920175566",
    "",
    "prom.eu.1",
    "0x1g",
    "1.2.3.4.5",
    "300.1.1.1",
    "[::1]",
    "[fe80::1%25eth0]",
    "a_b",
    "é",
    "xn--",
    "a%c3%a9",
    "a<b>",
    "a:1",
    "u:p@h",
    "@",
    "a b",
    "h.",
];
const UNKNOWN: &[&str] = &[
    r#""status":{"state":"active"}"#,
    r#""updatedAt":"x""#,
    r#""ends_at":1"#,
    r#""":null"#,
    r#""x":[1e999,-0,{"labels":1}]"#,
    r#""fingerprint":"\ud800""#,
];

pub(super) struct Generator(Rng);

/// A field's name, and what generates its value.
type Field<'a> = (&'a str, &'a dyn Fn(&mut Generator) -> String);

impl Generator {
    pub(super) fn new(seed: u64) -> Self {
        Self(Rng::with_seed(seed))
    }

    fn one_in(&mut self, count: u8) -> bool {
        self.0.u8(..count) == 0
    }

    fn pick(&mut self, choices: &[&'static str]) -> &'static str {
        choices[self.0.usize(..choices.len())]
    }

    /// Picks one choice from each list, and joins them.
    fn join(&mut self, lists: &[&[&'static str]]) -> String {
        lists.iter().map(|choices| self.pick(choices)).collect()
    }

    fn spelling(&mut self, name: &str) -> String {
        match self.0.u8(..12) {
            0 => name.to_lowercase(),
            1 => name.to_uppercase(),
            2 => name[..1].to_uppercase() + &name[1..],
            3 => name.replace('s', "ſ"),
            4 => name.replace('e', r"\u0065"),
            _ => name.to_owned(),
        }
    }

    /// An object in which each field is usually present once, but may be missing, null or repeated.
    fn object(&mut self, fields: &[Field<'_>]) -> String {
        let mut written = Vec::new();
        for (name, value) in fields {
            let count = if self.one_in(40) { 0 } else { 1 + usize::from(self.one_in(8)) };
            for _ in 0..count {
                let value = if self.one_in(40) { "null".to_owned() } else { value(self) };
                written.push(format!("\"{}\":{value}", self.spelling(name)));
            }
        }
        if self.one_in(4) {
            written.push(self.pick(UNKNOWN).to_owned());
        }
        self.0.shuffle(&mut written);
        format!("{{{}}}", written.join(self.pick(&[",", ",", " ,\r\n\t"])))
    }

    fn text(&mut self, choices: &[&'static str]) -> String {
        format!("\"{}\"", self.pick(choices))
    }

    fn pairs(&mut self, first: Option<String>) -> String {
        let more = (0..self.0.u8(..5)).map(|_| {
            let value = if self.one_in(10) { "null".to_owned() } else { self.text(VALUES) };
            format!("{}:{value}", self.text(NAMES))
        });
        format!("{{{}}}", first.into_iter().chain(more).collect::<Vec<_>>().join(","))
    }

    fn time(&mut self, dates: &[&'static str]) -> String {
        let fractions = &["", "", ".5", ".123", ",25", ".123456", ".123456789", ".1234567891234"];
        let zones = &["Z", "Z", "", "+00:00", "-07:30", "+24:00", "+01:60", "+0100"];
        let times = &["T03:04:05", "T23:59:59", "T3:04:05"];
        let time = match self.0.u8(..8) {
            0 => self.join(&[&["", "T03:04", "T3:04Z"]]),
            1 => self.join(&[&[" 03:04:05", "  3:04:05"], fractions]),
            _ => self.join(&[times, fractions, zones]),
        };
        format!("\"{}{time}\"", self.pick(dates))
    }

    fn start(&mut self) -> String {
        if self.one_in(10) {
            return self.text(&["", "0001-01-01T00:00:00Z", "0001-01-01T01:00:00+01:00"]);
        }
        self.time(&["2020-02-29", "1969-12-31", "2021-12-31", "0000-06-01", "2200-01-01"])
    }

    fn end(&mut self) -> String {
        self.time(&["2300-01-01", "2400-02-29", "9000-12-31"])
    }

    fn url(&mut self) -> String {
        if self.one_in(8) {
            return self.text(&[
                "",
                "*",
                "/graph",
                "//h",
                "mailto:a@b",
                "http:",
                "h:9090",
                "graph",
            ]);
        }
        let url = self.join(&[
            &["http://", "https://", "HTTP://", "file://", "x+y://"],
            HOSTS,
            &["", ":9090", ":", ":99999"],
            &["", "/", r"/graph?g0.expr=up\u0026x=%zz", "/a b", "?q", "/#/é", r"/\\"],
        ]);
        format!("\"{url}\"")
    }

    /// The body of a push of one alert, which has `number` in the label `n`.
    pub(super) fn push(&mut self, number: usize) -> Vec<u8> {
        let alert = self.object(&[
            ("labels", &|this| this.pairs(Some(format!(r#""n":"{number}""#)))),
            ("annotations", &|this| this.pairs(None)),
            ("startsAt", &Self::start),
            ("endsAt", &Self::end),
            ("generatorURL", &Self::url),
        ]);
        bytes(&format!("[{alert}]{}", self.pick(&["", "", "\n", "]"])))
    }

    fn matcher(&mut self) -> String {
        let value = |this: &mut Self| {
            if this.one_in(2) {
                return this.text(VALUES);
            }
            let count = this.0.usize(1..5);
            format!("\"{}\"", this.join(&vec![REGEX_PARTS; count]))
        };
        self.object(&[
            ("name", &|this| this.text(NAMES)),
            ("value", &value),
            ("isRegex", &|this| this.0.bool().to_string()),
            ("isEqual", &|this| (!this.one_in(4)).to_string()),
        ])
    }

    /// The body of a new or an updated silence.
    pub(super) fn silence(&mut self) -> Vec<u8> {
        let matchers = |this: &mut Self| {
            let matchers: Vec<String> = (0..this.0.u8(1..4)).map(|_| this.matcher()).collect();
            format!("[{}]", matchers.join(","))
        };
        bytes(&self.object(&[
            ("id", &|this| this.text(&["", "", "", SILENCE_ID])),
            ("matchers", &matchers),
            ("annotations", &|this| this.pairs(None)),
            ("startsAt", &Self::start),
            ("endsAt", &Self::end),
            ("createdBy", &|this| this.text(VALUES)),
            ("comment", &|this| this.text(VALUES)),
        ]))
    }

    /// The head of an HTTP/1.0 request that lists alerts or silences.
    pub(super) fn query(&mut self) -> String {
        let filter = self.join(&[
            &["filter=job", "filter=env", "filter=%22a.b%22", "filter=+job+", "filter=\"é\""],
            &["=", "%3D", "!=", "=~", "!~"],
            &["db", "\"db\"", "%22DB%22", "\"\"", "", "\"d.*|1.\"", "<b>", "é", "\"a\\nb\"", "a#b"],
        ]);
        let more = self.join(&[
            &["", "&silenced=false", "&silenced=NO", "&active=0&active=on", "&active=", "&x&=y"],
            &["", "&receiver=t.*", "&receiver=te", "&receiver=", "&inhibited=2"],
        ]);
        let start = self.join(&[
            &["GET", "GET", "get"],
            &[" /api/v2/"],
            &["alerts", "alerts/", "silences"],
        ]);
        let accept = self.pick(&[
            "",
            "Accept: text/html, *; q=.2, */*; q=.2\r\n",
            "Accept: application/json;q=x\r\n",
            "Accept: text/html\r\nAccept: application/*\r\n",
        ]);
        format!("{start}?{filter}{more} HTTP/1.0\r\n{accept}\r\n")
    }
}

fn bytes(json: &str) -> Vec<u8> {
    json.split(BROKEN).map(str::as_bytes).collect::<Vec<_>>().join(&b"\xf0\x9f"[..])
}
