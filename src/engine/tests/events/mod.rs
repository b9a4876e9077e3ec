//! Events: the alerts of senders that push only when something happens.

mod backup;
mod checker;
mod late;
mod observed;
mod outlasting_outages;
mod resolves;
mod run;
mod scenarios;
mod script;
mod sender;
mod simulation;
mod site;
