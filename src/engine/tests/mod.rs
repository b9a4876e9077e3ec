//! Tests of the engine in virtual time.

mod confirm;
mod dispatcher;
mod escalation;
mod failing;
mod fallback;
mod golden;
mod hung_requests;
mod inhibition;
mod live;
mod log;
mod peers;
mod property;
mod reload;
mod restarts;
mod restored;
mod routes;
mod rule_engines;
mod shadow;
mod silences;
mod sim;
mod simulation;
mod slow_silences;
mod stages;
mod store;
mod storms;
mod world;
