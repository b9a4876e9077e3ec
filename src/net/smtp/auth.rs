//! AUTH (RFC 4954): PLAIN, LOGIN, CRAM-MD5 and XOAUTH2.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::error::SmtpError;
use super::types::Credentials;
use crate::config::Secret;

/// The longest command, without CRLF (RFC 5321 4.5.3.1.4).
const MAX_COMMAND_BYTES: usize = 510;

/// An authentication mechanism with its credentials.
pub(super) enum Mechanism<'a> {
    Plain { identity: &'a str, username: &'a str, password: &'a Secret },
    Login { username: &'a str, password: &'a Secret },
    CramMd5 { username: &'a str, secret: &'a Secret },
    XOauth2 { username: &'a str, token: &'a Secret, is_sent: bool },
}

/// Picks XOAUTH2 if possible, or else the first offered mechanism that `credentials` supports. The
/// error says why each was unusable.
pub(super) fn choose<'a>(
    offered: &str,
    credentials: &'a Credentials,
) -> Result<Mechanism<'a>, String> {
    let Credentials { username, password, secret, identity, token } = credentials;
    let mut problems = Vec::new();
    if let Some(token) = token {
        if offered.split_ascii_whitespace().any(|mechanism| mechanism == "XOAUTH2") {
            return Ok(Mechanism::XOauth2 { username, token, is_sent: false });
        }
        problems.push("auth_xoauth2 is set, but the server does not offer XOAUTH2".to_owned());
    }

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
            ("XOAUTH2", ..) => "missing auth_xoauth2 for XOAUTH2 auth mechanism".to_owned(),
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
            Self::XOauth2 { .. } => "XOAUTH2",
        }
    }

    /// Builds the AUTH command. As in Go, PLAIN requires TLS or localhost. So does XOAUTH2.
    pub(super) fn start(&mut self, host: &str, is_tls: bool) -> Result<String, SmtpError> {
        let name = self.name();
        let is_private = is_tls || matches!(host, "localhost" | "127.0.0.1" | "::1");
        match self {
            Self::Login { .. } | Self::CramMd5 { .. } => Ok(format!("AUTH {name}")),
            _ if !is_private => {
                Err(SmtpError::Auth { mechanism: name, problem: "unencrypted connection" })
            }
            Self::Plain { identity, username, password } => {
                let response = format!("{identity}\0{username}\0{}", password.expose());
                Ok(format!("AUTH {name} {}", STANDARD.encode(response)))
            }
            Self::XOauth2 { username, token, is_sent } => {
                // A long token must wait for the server's prompt (RFC 4954 4).
                let command = format!("AUTH {name} {}", xoauth2_response(username, token));
                *is_sent = command.len() <= MAX_COMMAND_BYTES;
                Ok(if *is_sent { command } else { format!("AUTH {name}") })
            }
        }
    }

    pub(super) fn respond(&mut self, challenge: &str) -> Result<String, SmtpError> {
        let mechanism = self.name();
        let problem = |problem| SmtpError::Auth { mechanism, problem };
        if let Self::XOauth2 { username, token, is_sent } = self {
            // A challenge after the token describes a failure. An empty line gets the final reply.
            let was_sent = std::mem::replace(is_sent, true);
            return Ok(if was_sent { String::new() } else { xoauth2_response(username, token) });
        }

        let challenge = STANDARD
            .decode(challenge.trim())
            .map_err(|_error| problem("the challenge is not base64"))?;
        let response = match self {
            Self::Plain { .. } | Self::XOauth2 { .. } => {
                return Err(problem("unexpected server challenge"));
            }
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

/// The base64 line that carries an access token.
pub(crate) fn xoauth2_response(username: &str, token: &Secret) -> String {
    STANDARD.encode(format!("user={username}\x01auth=Bearer {}\x01\x01", token.expose()))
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
            token: None,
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
            chosen("NTLM LOGIN", false, true),
            Err("unknown auth mechanism: NTLM; missing password for LOGIN auth mechanism"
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
    fn xoauth2_is_preferred_and_needs_tls() {
        let with_token = Credentials { token: Some(Secret::new("t")), ..credentials(true, false) };
        let mut chosen = choose("LOGIN XOAUTH2", &with_token).unwrap();
        let error = chosen.start("mail", false).unwrap_err();
        assert_eq!(error.to_string(), "XOAUTH2 auth: unencrypted connection");
        assert_eq!(choose("LOGIN", &with_token).unwrap().name(), "LOGIN");
    }

    #[test]
    fn plain_needs_tls_or_localhost() {
        let credentials = credentials(true, false);
        let mut plain = choose("PLAIN", &credentials).unwrap();
        assert_eq!(plain.start("127.0.0.1", false).unwrap(), "AUTH PLAIN aWQAdGltAGh1bnRlcjI=");
        assert_eq!(plain.start("mail", true).unwrap(), "AUTH PLAIN aWQAdGltAGh1bnRlcjI=");
        assert_eq!(
            plain.start("mail", false).unwrap_err().to_string(),
            "PLAIN auth: unencrypted connection"
        );
    }
}
