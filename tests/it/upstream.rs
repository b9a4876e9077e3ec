//! Forwarding and silences against Alertmanagers that fail or return.
