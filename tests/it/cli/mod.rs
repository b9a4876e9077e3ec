//! Commands, and the history that several of them read.

mod amtool;
mod command_line;
mod compare;
mod explain_senders;
mod forwarder;
mod history;
mod local_routes;
pub(crate) mod notify_test;
mod replay;
mod report;
mod template_render;
