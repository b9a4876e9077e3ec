//! Contextual escaping for HTML templates.
//!
//! When the config is loaded, `analysis` runs a tokenizer over the literal text of a template to
//! learn the `context` of each action: element content, an attribute, a URL, CSS or JavaScript.
//! The action gets the [`Escaper`] for that context, which encodes its value when it is rendered.

mod analysis;
mod attribute;
mod context;
mod css;
mod encode;
mod escaper;
mod js;
mod tokenizer;
mod url;

pub(super) use analysis::add_escapers;
pub(super) use escaper::Escaper;
