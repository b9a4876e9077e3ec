//! AUTH (RFC 4954): PLAIN, LOGIN and CRAM-MD5.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::error::SmtpError;
use super::types::Credentials;
use crate::config::Secret;

/// An authentication mechanism with its credentials.
pub(super) enum Mechanism<'a> {
    Plain { identity: &'a str, username: &'a str, password: &'a Secret },
    Login { username: &'a str, password: &'a Secret },
    CramMd5 { username: &'a str, secret: &'a Secret },
}

/// Picks the first offered mechanism that `credentials` supports. The error says why each was
/// unusable.
pub(super) fn choose<'a>(
    offered: &str,
    credentials: &'a Credentials,
) -> Result<Mechanism<'a>, String> {
    let Credentials { username, password, secret, identity } = credentials;
    let mut problems = Vec::new();
    for mechanism in offered.split_ascii_whitespace() {
        let problem = match (mechanism, password, secret) {
            ("CRAM-MD5", _, Some(secret)) => return Ok(Mechanism::CramMd5 { username, secret }),
            ("CRAM-MD5", _, None) => "missing secret for CRAM-MD5 auth mechanism".to_owned(),
            ("PLAIN", Some(password), _) => {
                return Ok(Mechanism::Plain { identity, username, password });
            }
            ("LOGIN", Some(password), _) => return Ok(Mechanism::Login { username, password }),
            ("PLAIN" | "LOGIN", None, _) => {
                format!("missing password for {mechanism} auth mechanism")
            }
            (unknown, ..) => format!("unknown auth mechanism: {unknown}"),
        };
        problems.push(problem);
    }
    Err(if problems.is_empty() { "the server offers none".to_owned() } else { problems.join("; ") })
}

impl Mechanism<'_> {
    const fn name(&self) -> &'static str {
        match self {
            Self::Plain { .. } => "PLAIN",
            Self::Login { .. } => "LOGIN",
            Self::CramMd5 { .. } => "CRAM-MD5",
        }
    }

    /// Builds the AUTH command. As in Go, PLAIN requires TLS or localhost.
    pub(super) fn start(&self, host: &str, is_tls: bool) -> Result<String, SmtpError> {
        let name = self.name();
        let Self::Plain { identity, username, password } = self else {
            return Ok(format!("AUTH {name}"));
        };
        if !is_tls && !matches!(host, "localhost" | "127.0.0.1" | "::1") {
            return Err(SmtpError::Auth { mechanism: name, problem: "unencrypted connection" });
        }
        let response = STANDARD.encode(format!("{identity}\0{username}\0{}", password.expose()));
        Ok(format!("AUTH {name} {response}"))
    }

    pub(super) fn respond(&mut self, challenge: &str) -> Result<String, SmtpError> {
        let mechanism = self.name();
        let problem = |problem| SmtpError::Auth { mechanism, problem };
        let challenge = STANDARD
            .decode(challenge.trim())
            .map_err(|_error| problem("the challenge is not base64"))?;
        let response = match self {
            Self::Plain { .. } => return Err(problem("unexpected server challenge")),
            Self::Login { username, password } => match challenge.to_ascii_lowercase() {
                // Most servers prompt with `Username:`, some with `User Name`.
                prompt if prompt.starts_with(b"user") => (*username).to_owned(),
                prompt if prompt.starts_with(b"pass") => password.expose().to_owned(),
                _ => return Err(problem("unexpected server challenge")),
            },
            Self::CramMd5 { username, secret } => {
                format!("{username} {:x}", hmac_md5(secret.expose().as_bytes(), &challenge))
            }
        };
        Ok(STANDARD.encode(response))
    }
}

/// HMAC-MD5 (RFC 2104), only for CRAM-MD5 (RFC 2195). Do not use it elsewhere.
fn hmac_md5(key: &[u8], message: &[u8]) -> md5::Digest {
    let mut block = [0_u8; 64];
    let hashed = md5::compute(key);
    let key = if key.len() > block.len() { &hashed[..] } else { key };
    for (slot, byte) in block.iter_mut().zip(key) {
        *slot = *byte;
    }
    let padded = |pad: u8| block.map(|byte| byte ^ pad);
    let mut inner = padded(0x36).to_vec();
    inner.extend_from_slice(message);
    let mut outer = padded(0x5c).to_vec();
    outer.extend_from_slice(&md5::compute(inner)[..]);
    md5::compute(outer)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn credentials(password: bool, secret: bool) -> Credentials {
        Credentials {
            username: "tim".to_owned(),
            password: password.then(|| Secret::new("hunter2")),
            secret: secret.then(|| Secret::new("shared secret")),
            identity: "id".to_owned(),
        }
    }

    #[test]
    fn the_first_usable_offered_mechanism_is_chosen() {
        let chosen = |offered: &str, password, secret| {
            choose(offered, &credentials(password, secret)).map(|mechanism| mechanism.name())
        };
        assert_eq!(chosen("LOGIN PLAIN CRAM-MD5", true, true), Ok("LOGIN"));
        assert_eq!(chosen("CRAM-MD5 PLAIN", true, true), Ok("CRAM-MD5"));
        assert_eq!(chosen("CRAM-MD5 XOAUTH2 PLAIN", true, false), Ok("PLAIN"));
        assert_eq!(
            chosen("XOAUTH2 LOGIN", false, true),
            Err("unknown auth mechanism: XOAUTH2; missing password for LOGIN auth mechanism"
                .to_owned())
        );
        assert!(chosen("", true, true).is_err());
    }

    /// The expected values come from Python's `hmac`. The second key is longer than an MD5 block.
    #[test]
    fn cram_md5() {
        let mut mechanism =
            Mechanism::CramMd5 { username: "tim", secret: &Secret::new("shared secret") };
        let challenge = "PDQyLjE3OTUyNjk2MTBAbWFpbC5leGFtcGxlLm9yZz4=";
        assert_eq!(
            mechanism.respond(challenge).unwrap(),
            "dGltIGJhMDgyYTY0NGVkMzhjY2Y2MDk5Zjc0NDM3ZmJlMmZm"
        );
        let digest = hmac_md5(&[b'k'; 65], b"challenge");
        assert_eq!(format!("{digest:x}"), "10962f76421d8955c3d8a990f9111d5e");
    }

    #[test]
    fn plain_needs_tls_or_localhost() {
        let credentials = credentials(true, false);
        let plain = choose("PLAIN", &credentials).unwrap();
        assert_eq!(plain.start("127.0.0.1", false).unwrap(), "AUTH PLAIN aWQAdGltAGh1bnRlcjI=");
        assert_eq!(plain.start("mail", true).unwrap(), "AUTH PLAIN aWQAdGltAGh1bnRlcjI=");
        assert_eq!(
            plain.start("mail", false).unwrap_err().to_string(),
            "PLAIN auth: unencrypted connection"
        );
    }
}
