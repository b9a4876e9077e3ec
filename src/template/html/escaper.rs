//! Encodes the value of an action for its context: first for the language that it is written in,
//! such as a URL, and then for the HTML around that.

use std::borrow::Cow;

use super::{
    attribute,
    context::{Content, Context},
    css::{self, Css},
    encode::{self, REJECTED},
    js::{self, Js, Mode},
    tokenizer::strip_tags,
    url::{self, REJECTED_URL, UrlPart},
};
use crate::model::query_escape;
use crate::template::{
    escape::escape_html,
    format, json,
    machine::Machine,
    value::{StrType, Value},
    view::View,
};

#[derive(Debug, Clone, Copy)]
pub(in crate::template) struct Escaper {
    language: Language,
    embedding: Embedding,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Language {
    Plain,
    /// A value in a comment is dropped.
    Comment,
    AttributeName,
    Url {
        checks_scheme: bool,
        encoding: UrlEncoding,
    },
    Srcset,
    CssValue,
    JsValue,
    JsLiteral(Mode),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum UrlEncoding {
    None,
    Normalize,
    Component,
    CssString,
    /// The template's own `urlquery`.
    UrlQuery,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Embedding {
    /// The browser decodes no character references here.
    Raw,
    Data,
    Rcdata,
    Quoted,
    Unquoted,
    /// The template's own `html`.
    Html,
}

impl Escaper {
    /// `None` if the context is in a URL, but it is ambiguous in which part.
    pub(super) fn for_context(context: &Context) -> Option<Self> {
        let (language, embedding) = match context {
            Context::Data => (Language::Plain, Embedding::Data),
            Context::Rcdata(_) => (Language::Plain, Embedding::Rcdata),
            Context::Comment => (Language::Comment, Embedding::Raw),
            Context::Tag(..) => (Language::AttributeName, Embedding::Raw),
            Context::Script(js) => (Language::of_js(js), Embedding::Raw),
            Context::Style(css) => (Language::of_css(*css)?, Embedding::Raw),
            Context::Value(_, Some(_), content) => (Language::of(content)?, Embedding::Quoted),
            Context::Value(_, None, content) => (Language::of(content)?, Embedding::Unquoted),
        };
        Some(Self { language, embedding })
    }

    pub(super) fn is_unquoted_text(self) -> bool {
        self.language == Language::Plain && self.embedding == Embedding::Unquoted
    }

    /// Uses the `html` or `urlquery` that ends a pipeline in place of the equivalent step, so that
    /// the value is not escaped twice. Returns false if there is no such step.
    pub(super) fn absorb(&mut self, function: &str) -> bool {
        match (function, &mut self.language, self.embedding) {
            ("html", _, Embedding::Data | Embedding::Rcdata | Embedding::Quoted) => {
                self.embedding = Embedding::Html;
            }
            (
                "urlquery",
                Language::Url {
                    encoding: encoding @ (UrlEncoding::Normalize | UrlEncoding::Component),
                    ..
                },
                _,
            ) => *encoding = UrlEncoding::UrlQuery,
            _ => return false,
        }
        true
    }

    /// Appends the encoded value.
    #[inline]
    pub(in crate::template) fn write(
        self,
        machine: &mut Machine<'_>,
        value: View<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        match (value, self.language, self.embedding) {
            (View::Text(text), Language::Plain, Embedding::Data | Embedding::Quoted) => {
                encode::push_text(text, false, out);
                Ok(())
            }
            _ => self.write_any(machine, value, out),
        }
    }

    fn write_any(
        self,
        machine: &mut Machine<'_>,
        value: View<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        let limit = machine.environment.limits.output;
        let (text, trust) = match value {
            _ if self.language == Language::JsValue => {
                (js_value(&value.to_value(), limit)?.into(), StrType::String)
            }
            View::Text(text) => (Cow::Borrowed(&**text), StrType::String),
            View::Value(Value::Str(trust, text)) => (Cow::Borrowed(&**text), *trust),
            _ => {
                let (value, mut text) = (value.to_value(), Vec::new());
                if !value.is_nil() || self.starts_with_own_function() {
                    format::write_action(&value, &mut text, limit);
                }
                (text.into(), StrType::String)
            }
        };

        // A filter can discard what it reads, so the output alone does not account for the work.
        machine.check_size(text.len())?;
        machine.spend(text.len() / 8)?;

        let is_html = trust == StrType::Html && self.language == Language::Plain;
        self.embedding.write(&self.language.encode(&text, trust == StrType::Url), is_html, out);
        Ok(())
    }

    /// Whether `html` or `urlquery` gets the value first. They show a missing one as `<no value>`.
    fn starts_with_own_function(self) -> bool {
        match self.language {
            Language::Plain => self.embedding == Embedding::Html,
            Language::Url { checks_scheme: false, encoding } => encoding == UrlEncoding::UrlQuery,
            _ => false,
        }
    }
}

impl Language {
    fn of(content: &Content) -> Option<Self> {
        match content {
            Content::Plain | Content::ScriptType | Content::Meta { in_url: false } => {
                Some(Self::Plain)
            }
            Content::Meta { in_url: true } => Self::url(UrlPart::Start, UrlEncoding::None),
            Content::Url(part) => Self::url(*part, UrlEncoding::Normalize),
            Content::Srcset => Some(Self::Srcset),
            Content::Css(css) => Self::of_css(*css),
            Content::Js(js) => Some(Self::of_js(js)),
        }
    }

    fn url(part: UrlPart, before_query: UrlEncoding) -> Option<Self> {
        let encoding = match part {
            UrlPart::Start | UrlPart::Path => before_query,
            UrlPart::Query => UrlEncoding::Component,
            UrlPart::Ambiguous => return None,
        };
        Some(Self::Url { checks_scheme: part == UrlPart::Start, encoding })
    }

    fn of_css(css: Css) -> Option<Self> {
        match css.mode {
            css::Mode::Code => Some(Self::CssValue),
            css::Mode::String(_) => Self::url(css.part, UrlEncoding::CssString),
            css::Mode::Url(_) => Self::url(css.part, UrlEncoding::Normalize),
            css::Mode::BlockComment | css::Mode::LineComment => Some(Self::Comment),
        }
    }

    fn of_js(js: &Js) -> Self {
        match js.mode {
            Mode::Code => Self::JsValue,
            Mode::BlockComment | Mode::LineComment => Self::Comment,
            literal => Self::JsLiteral(literal),
        }
    }

    fn encode(self, text: &[u8], is_trusted_url: bool) -> Cow<'_, [u8]> {
        let or_rejected = |text: Option<Vec<u8>>| text.map_or(Cow::Borrowed(REJECTED), Cow::Owned);
        match self {
            Self::Plain | Self::JsValue => text.into(),
            Self::Comment => Cow::Borrowed(b""),
            Self::AttributeName => or_rejected(attribute::filter_name(text)),
            Self::CssValue => or_rejected(css::filter_value(text)),
            Self::JsLiteral(mode) => js::encode_literal(text, mode).into(),
            Self::Srcset if is_trusted_url => url::encode_srcset_url(text).into(),
            Self::Srcset => url::filter_srcset(text).into(),
            Self::Url { checks_scheme, encoding } => {
                let is_rejected = checks_scheme && !is_trusted_url && !url::has_safe_scheme(text);
                let text = if is_rejected { REJECTED_URL } else { text };
                match encoding {
                    UrlEncoding::None => text.into(),
                    UrlEncoding::Component if !is_trusted_url => url::encode_component(text),
                    UrlEncoding::Component | UrlEncoding::Normalize => url::normalize(text),
                    UrlEncoding::CssString => css::encode_string(text).into(),
                    UrlEncoding::UrlQuery => query_escape(text).into_bytes().into(),
                }
            }
        }
    }
}

impl Embedding {
    /// `is_html` marks the result of `safeHtml`.
    fn write(self, text: &[u8], is_html: bool, out: &mut Vec<u8>) {
        let without_tags = || match is_html {
            true => Cow::Owned(strip_tags(&String::from_utf8_lossy(text)).into_bytes()),
            false => Cow::Borrowed(text),
        };
        match self {
            Self::Raw => out.extend_from_slice(text),
            Self::Data if is_html => out.extend_from_slice(text),
            Self::Data | Self::Rcdata => encode::push_text(text, is_html, out),
            Self::Quoted => encode::push_text(&without_tags(), is_html, out),
            // An empty value would make the next attribute this one's value.
            Self::Unquoted => match without_tags() {
                text if text.is_empty() => out.extend_from_slice(REJECTED),
                text => encode::push_unquoted(&text, is_html, out),
            },
            Self::Html => out.extend(escape_html(text)),
        }
    }
}

/// The value as a JavaScript expression.
fn js_value(value: &Value, limit: usize) -> Result<Vec<u8>, String> {
    let string = match value {
        Value::Time(_) | Value::Location(_) => None,
        _ => format::string_of(value).map(Value::string),
    };
    let json = json::encode(string.as_ref().unwrap_or(value), limit)?;
    // Spaces keep a number or keyword apart from the code around it.
    let is_word = json.last().is_some_and(u8::is_ascii_alphanumeric);
    Ok(if is_word { [b" ", json.as_slice(), b" "].concat() } else { json })
}
