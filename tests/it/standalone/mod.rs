//! The built-in Alertmanager: routing, silences, templates and notifications.

mod acknowledgements;
mod differential;
mod escalation;
mod event_recorder;
mod large_silences;
mod local_delivery;
mod ntfy;
mod paging;
mod receiver_tests;
mod services;
mod shadow;
mod template;
