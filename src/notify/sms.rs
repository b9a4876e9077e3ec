//! The encoding and length of an SMS.
//!
//! A long SMS travels in segments, and carriers can drop one that has many. A single character
//! outside the GSM-7 alphabet turns the whole text into UCS-2, which more than doubles them.

pub(super) const MAX_SEGMENTS: usize = 10;
/// A segment holds one more, which stays unused if the next character needs two.
const GSM_UNITS_PER_SEGMENT: usize = 152;
/// The segments would hold 660, but AWS's SMS service rejects more than this.
const MAX_UCS2_UNITS: usize = 630;

/// The characters that need two units in GSM-7.
const ESCAPED: &str = "[]{}\\^|~€";
/// The rest of GSM-7, apart from printable ASCII.
const OTHERS: &str = "\n\r¡£¤¥§¿ÄÅÆÇÉÑÖØÜßàäåæèéìñòöøùüΓΔΘΛΞΠΣΦΨΩ";
const ELLIPSIS: &str = "...";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Encoding {
    Gsm,
    Ucs2,
}

impl Encoding {
    fn of(text: &str) -> Self {
        let is_gsm = |character: char| match character {
            '`' => false,
            ' '..='~' => true,
            _ => ESCAPED.contains(character) || OTHERS.contains(character),
        };
        if text.chars().all(is_gsm) { Self::Gsm } else { Self::Ucs2 }
    }

    fn units(self, character: char) -> usize {
        match self {
            Self::Gsm if ESCAPED.contains(character) => 2,
            Self::Gsm => 1,
            Self::Ucs2 => character.len_utf16(),
        }
    }
}

/// Replaces the two characters of tocsin's own texts that GSM-7 lacks, if that avoids UCS-2.
pub(super) fn prefer_gsm(text: String) -> String {
    let replaced = text.replace('…', ELLIPSIS).replace('`', "'");
    if Encoding::of(&replaced) == Encoding::Gsm { replaced } else { text }
}

/// The length of `text` in the units of its encoding.
pub(super) fn length(text: &str) -> usize {
    let encoding = Encoding::of(text);
    text.chars().map(|character| encoding.units(character)).sum()
}

/// The length that fits into [`MAX_SEGMENTS`], in the encoding of `text`.
pub(super) fn capacity(text: &str) -> usize {
    match Encoding::of(text) {
        Encoding::Gsm => MAX_SEGMENTS * GSM_UNITS_PER_SEGMENT,
        Encoding::Ucs2 => MAX_UCS2_UNITS,
    }
}

/// Truncates to [`MAX_SEGMENTS`].
pub(super) fn truncate(text: &str) -> String {
    let (encoding, max) = (Encoding::of(text), capacity(text));
    if length(text) <= max {
        return text.to_owned();
    }

    let mut units = ELLIPSIS.len();
    let fitting = text.chars().take_while(|&character| {
        units += encoding.units(character);
        units <= max
    });
    fitting.chain(ELLIPSIS.chars()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_cut_by_its_encoding() {
        for (character, kept) in [("ü", 1517), ("{", 758), ("°", 627), ("🔥", 313)] {
            assert_eq!(truncate(&character.repeat(2000)), character.repeat(kept) + "...");
            assert_eq!(truncate(&character.repeat(kept + 1)), character.repeat(kept + 1));
        }
    }
}
