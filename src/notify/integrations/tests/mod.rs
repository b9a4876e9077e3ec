//! What holds for every integration and preset, tested against mocks with the services' rules.

mod escaping;
mod fallback;
mod limits;
mod previews;
mod rejections;
mod repairs;
mod responses;
mod services;
mod sms;
