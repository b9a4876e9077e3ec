//! Reading, validating and reloading the config files.

mod agreement;
mod disabled;
mod examples;
mod expand_env;
mod flags;
mod legacy;
mod regexes;
mod reload;
mod two_sources;
mod validation;
