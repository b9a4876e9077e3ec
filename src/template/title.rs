//! Title case: the first cased letter of each word is capitalized, and the others are lowercased.

use std::sync::LazyLock;

use regex::Regex;

use crate::model::unicode::is_mark;

/// The classes of Unicode's word segmentation (UAX #29) that continue a word.
static WORD_PART: LazyLock<Option<Regex>> = LazyLock::new(|| {
    let classes =
        ["ALetter", "Hebrew_Letter", "Numeric", "ExtendNumLet", "Extend", "Format", "ZWJ"];
    Regex::new(&classes.map(|class| format!(r"\p{{Word_Break={class}}}")).join("|")).ok()
});

pub(super) fn title(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let (mut has_capital, mut after_joiner) = (false, false);
    for (offset, c) in text.char_indices() {
        if !is_cased(c) {
            has_capital &= if is_joiner(c) { !after_joiner } else { is_word_part(c) };
            out.push(c);
        } else if !has_capital {
            has_capital = true;
            push_title_case(c, &mut out);
        } else if c == 'Σ' && ends_word(&text[offset + c.len_utf8()..]) {
            out.push('ς');
        } else {
            out.extend(c.to_lowercase());
        }
        after_joiner = is_joiner(c);
    }
    out
}

fn is_cased(c: char) -> bool {
    c.is_lowercase() || c.is_uppercase() || !c.to_lowercase().eq([c])
}

/// Punctuation that joins two letters, as in "o'clock": MidLetter, MidNumLet and Single_Quote.
fn is_joiner(c: char) -> bool {
    matches!(c, '\'' | '.' | ':' | '·' | '\u{387}' | '\u{55f}' | '\u{5f4}' | '‘' | '’' | '․' | '‧')
        || matches!(c, '︓' | '﹒' | '﹕' | '＇' | '．' | '：')
}

fn is_word_part(c: char) -> bool {
    if c.is_ascii() {
        return c.is_ascii_alphanumeric() || c == '_';
    }
    WORD_PART.as_ref().is_some_and(|class| class.is_match(c.encode_utf8(&mut [0; 4])))
}

/// Whether no letter follows, apart from accents and joiners.
fn ends_word(rest: &str) -> bool {
    let mut rest = rest.chars().skip_while(|c| is_joiner(*c) || is_mark(*c));
    !rest.next().is_some_and(is_cased)
}

/// The standard library has only upper case, which differs for a few letters.
fn push_title_case(c: char, out: &mut String) {
    match c {
        'Ǆ'..='ǆ' => out.push('ǅ'),
        'Ǉ'..='ǉ' => out.push('ǈ'),
        'Ǌ'..='ǌ' => out.push('ǋ'),
        'Ǳ'..='ǳ' => out.push('ǲ'),
        // Georgian has capitals, but does not start words with them.
        'ა'..='ჿ' => out.push(c),
        // Greek letters keep their iota subscript.
        'ᾀ'..='ᾯ' => out.extend(char::from_u32(u32::from(c) | 8)),
        'ᾳ' | 'ᾼ' => out.push('ᾼ'),
        'ῃ' | 'ῌ' => out.push('ῌ'),
        'ῳ' | 'ῼ' => out.push('ῼ'),
        // A ligature expands to several letters, of which only the first is a capital.
        _ => {
            let mut has_capital = false;
            for upper in c.to_uppercase() {
                match upper {
                    _ if !has_capital => out.push(upper),
                    'Ι' => out.push('\u{345}'),
                    _ => out.extend(upper.to_lowercase()),
                }
                has_capital |= upper.is_uppercase();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::title;

    #[test]
    fn capitalizes_the_same_letters_as_go() {
        for (text, expected) in [
            ("HTTP ERROR", "Http Error"),
            ("it's o'neil a.b 1.2x a_b x-y a/b ǆ ß ﬁ", "It's O'neil A.b 1.2X A_b X-Y A/B ǅ Ss Fi"),
            ("a:b a·b don’t 3rd 1,2a é́a ŉx", "A:b A·b Don’t 3Rd 1,2A É́a ʼNx"),
            ("ΌΣΟΣ ΣΑΣ ᾳa აb", "Όσος Σας ᾼa აb"),
        ] {
            assert_eq!(title(text), expected);
        }
    }
}
