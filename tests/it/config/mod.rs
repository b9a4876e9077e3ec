//! Reading, validating and reloading the config files.

mod examples;
mod expand_env;
mod legacy;
mod regexes;
mod reload;
mod two_sources;
mod validation;
