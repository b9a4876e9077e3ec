//! What holds for every integration and preset, tested against mocks with the services' rules.

mod backup;
mod escaping;
mod limits;
mod previews;
mod rejections;
mod repairs;
mod responses;
mod services;
mod sms;
