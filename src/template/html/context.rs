//! Where in a document the output is. The states follow the tokenizer of the HTML standard.

use super::{attribute::Attribute, css::Css, js::Js, url::UrlPart};

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Context {
    /// Between tags.
    Data,
    Comment,
    /// Inside a tag, but not in an attribute's value.
    Tag(Element, InTag),
    Value(Element, Quote, Content),
    /// The content of a `<title>` or `<textarea>`.
    Rcdata(Element),
    Script(Js),
    Style(Css),
}

/// The elements that change how their attributes or content are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Element {
    Script,
    Style,
    Textarea,
    Title,
    Meta,
    Other,
}

impl Element {
    pub(super) fn named(name: &str) -> Self {
        let special = [Self::Script, Self::Style, Self::Textarea, Self::Title, Self::Meta];
        let found = special.into_iter().find(|element| element.name().eq_ignore_ascii_case(name));
        found.unwrap_or(Self::Other)
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Script => "script",
            Self::Style => "style",
            Self::Textarea => "textarea",
            Self::Title => "title",
            Self::Meta => "meta",
            Self::Other => "",
        }
    }

    /// The context after the element's start tag.
    pub(super) fn content(self) -> Context {
        match self {
            Self::Script => Context::Script(Js::default()),
            Self::Style => Context::Style(Css::default()),
            Self::Textarea | Self::Title => Context::Rcdata(self),
            Self::Meta | Self::Other => Context::Data,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum InTag {
    BeforeName,
    Name(Attribute),
    AfterName(Attribute),
    BeforeValue(Attribute),
}

/// The quote around an attribute's value, if any.
pub(super) type Quote = Option<char>;

/// The language of an attribute's value, and the position in it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Content {
    Plain,
    ScriptType,
    Url(UrlPart),
    Srcset,
    Css(Css),
    Js(Js),
    Meta { in_url: bool },
}

impl From<Attribute> for Content {
    fn from(attribute: Attribute) -> Self {
        match attribute {
            Attribute::Plain => Self::Plain,
            Attribute::ScriptType => Self::ScriptType,
            Attribute::Url => Self::Url(UrlPart::Start),
            Attribute::Srcset => Self::Srcset,
            Attribute::Style => Self::Css(Css::default()),
            Attribute::EventHandler => Self::Js(Js::default()),
            Attribute::MetaContent => Self::Meta { in_url: false },
        }
    }
}

impl Context {
    /// The context in which a value would be written. Within a tag, it starts a name or a value.
    pub(super) fn entered(&self) -> Self {
        match *self {
            Self::Tag(element, InTag::BeforeName | InTag::AfterName(_)) => {
                Self::Tag(element, InTag::Name(Attribute::Plain))
            }
            Self::Tag(element, InTag::BeforeValue(attribute)) => {
                Self::Value(element, None, attribute.into())
            }
            _ => self.clone(),
        }
    }

    /// A context that is safe to continue in after either of the two, if there is one.
    pub(super) fn merge(&self, other: &Self) -> Option<Self> {
        if self == other {
            return Some(self.clone());
        }
        match (self.entered(), other.entered()) {
            (Self::Script(a), Self::Script(b)) => a.merge(&b).map(Self::Script),
            (Self::Style(a), Self::Style(b)) => a.merge(b).map(Self::Style),
            (Self::Value(element, quote, a), Self::Value(other_element, other_quote, b))
                if (element, quote) == (other_element, other_quote) =>
            {
                let content = match (a, b) {
                    (Content::Url(a), Content::Url(b)) => Content::Url(a.merge(b)),
                    (Content::Css(a), Content::Css(b)) => Content::Css(a.merge(b)?),
                    (Content::Js(a), Content::Js(b)) => Content::Js(a.merge(&b)?),
                    (a, b) => (a == b).then_some(a)?,
                };
                Some(Self::Value(element, quote, content))
            }
            (a, b) => (a == b).then_some(a),
        }
    }

    /// Describes the context for an error, as in "ends inside a tag".
    pub(super) fn describe(&self) -> String {
        let place = match self {
            Self::Data => "between tags",
            Self::Comment => "inside a comment",
            Self::Tag(_, InTag::BeforeName) => "inside a tag",
            Self::Tag(_, InTag::BeforeValue(_)) => "before an attribute value",
            Self::Tag(..) => "after an attribute name",
            Self::Value(_, None, _) => "inside an unquoted attribute value",
            Self::Value(..) => "inside a quoted attribute value",
            Self::Rcdata(element) => return format!("inside <{}>", element.name()),
            Self::Script(_) => "inside <script>",
            Self::Style(_) => "inside <style>",
        };
        place.to_owned()
    }
}
