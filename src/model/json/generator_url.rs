//! Validates generator URLs.

use url::Url;

/// Validates the URLs of one request. Parsing each in full would be a tenth of the cost of a new
/// alert, but only the scheme and the authority can be invalid, and a rule engine has just one.
#[derive(Default)]
pub(super) struct UrlValidator {
    /// The last valid URL up to the start of its path, such as `http://prometheus:9090/`.
    base: Option<Box<str>>,
}

impl UrlValidator {
    /// Returns true if `text` is empty, an absolute path or an absolute URL.
    pub(super) fn is_valid(&mut self, text: &str) -> bool {
        let has_known_base = self.base.as_deref().is_some_and(|base| text.starts_with(base));
        if has_known_base || text.is_empty() || text.starts_with('/') {
            return true;
        }
        self.base = base_of(text).filter(|base| Url::parse(base).is_ok()).map(Box::from);
        self.base.is_some() || Url::parse(text).is_ok()
    }
}

/// Returns `url` up to and including its third slash, if the first two follow a colon.
fn base_of(url: &str) -> Option<&str> {
    let (_scheme, rest) = url.split_once(':')?;
    let (_authority, path) = rest.strip_prefix("//")?.split_once('/')?;
    url.strip_suffix(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agrees_with_parsing_the_whole_url() {
        let schemes = ["http://", "file://", "x://", "http:", "x:/", " http://", "://", ""];
        let pieces =
            ["", "h", "/", "\\", ":", ":9", ":99999", "@", "[", "?", "#", "%", " ", "\t", "é"];
        let mut urls = schemes.map(String::from).to_vec();
        for _ in 0..3 {
            urls =
                urls.iter().flat_map(|url| pieces.map(|piece| format!("{url}{piece}"))).collect();
        }
        // One validator for all, so that each URL meets the base of a similar one.
        let mut validator = UrlValidator::default();
        for url in
            urls.iter().flat_map(|url| ["/", "/@[:x", "", ":x"].map(|end| format!("{url}{end}")))
        {
            let expected = url.is_empty() || url.starts_with('/') || Url::parse(&url).is_ok();
            assert_eq!(validator.is_valid(&url), expected, "{url:?}");
        }
    }
}
