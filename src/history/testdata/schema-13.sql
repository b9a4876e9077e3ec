-- Dumped from a migrated file. Do not edit once released.
CREATE TABLE changes (
  id INTEGER PRIMARY KEY,
  until INTEGER NOT NULL,
  changes BLOB NOT NULL);
CREATE TABLE texts (
  id INTEGER PRIMARY KEY,
  labels BLOB NOT NULL,
  texts BLOB NOT NULL);
CREATE TABLE notified (
  id INTEGER PRIMARY KEY,
  until INTEGER NOT NULL,
  items BLOB NOT NULL);
CREATE TABLE forwarded (
  id INTEGER PRIMARY KEY,
  until INTEGER NOT NULL,
  items BLOB NOT NULL);
CREATE TABLE refusals (
  id INTEGER PRIMARY KEY,
  at INTEGER NOT NULL,
  reason TEXT NOT NULL,
  rule TEXT NOT NULL,
  file TEXT NOT NULL,
  line INTEGER NOT NULL);
CREATE TABLE notifications (
  id INTEGER PRIMARY KEY,
  at INTEGER NOT NULL,
  outcome TEXT NOT NULL,
  receiver TEXT NOT NULL,
  integration TEXT NOT NULL,
  alert INTEGER NOT NULL,
  fingerprint TEXT NOT NULL,
  name TEXT NOT NULL,
  summary TEXT NOT NULL,
  alerts INTEGER NOT NULL,
  why TEXT NOT NULL,
  fallback INTEGER NOT NULL,
  reason TEXT NOT NULL,
  unconfirmed INTEGER NOT NULL,
  retried INTEGER NOT NULL,
  answered_at INTEGER,
  duration INTEGER,
  attempts INTEGER NOT NULL,
  cause TEXT NOT NULL,
  rule TEXT NOT NULL,
  file TEXT NOT NULL,
  line INTEGER, last_error TEXT, failed_at INTEGER, unconfirmed_at INTEGER, escalated_from TEXT, escalated_when TEXT, escalation_file TEXT, escalation_line INTEGER, warnings TEXT, omitted BLOB, group_labels TEXT, new_count INTEGER, new_alerts BLOB, failure TEXT);
CREATE TABLE alertmanagers (
  id INTEGER PRIMARY KEY,
  url TEXT NOT NULL UNIQUE);
CREATE TABLE silences (
  id TEXT PRIMARY KEY,
  matchers TEXT NOT NULL,
  created_by TEXT NOT NULL,
  comment TEXT NOT NULL,
  starts_at INTEGER NOT NULL,
  ends_at INTEGER NOT NULL,
  updated_at INTEGER NOT NULL,
  definition TEXT NOT NULL);
CREATE TABLE silence_versions (
  at INTEGER NOT NULL,
  definition TEXT NOT NULL);
CREATE TABLE configurations (
  at INTEGER NOT NULL,
  kind TEXT NOT NULL,
  file TEXT NOT NULL,
  md5 TEXT NOT NULL,
  version TEXT NOT NULL);
CREATE TABLE gaps (
  since INTEGER NOT NULL,
  at INTEGER NOT NULL,
  cause TEXT NOT NULL,
  facts INTEGER NOT NULL);
CREATE TABLE dropped (
  labels TEXT NOT NULL,
  reason TEXT NOT NULL,
  at INTEGER NOT NULL,
  times INTEGER NOT NULL, status INTEGER,
  PRIMARY KEY (labels, reason));
CREATE TABLE recorded (until INTEGER NOT NULL);
CREATE INDEX unfinished ON notifications (at, alert) WHERE (outcome = 'pending' OR retried);
CREATE TABLE plans (
  id INTEGER PRIMARY KEY,
  at INTEGER NOT NULL,
  digest INTEGER NOT NULL,
  plan TEXT NOT NULL);
CREATE TABLE acknowledged (
  id INTEGER PRIMARY KEY,
  silence TEXT NOT NULL,
  at INTEGER NOT NULL,
  alert INTEGER NOT NULL,
  since INTEGER NOT NULL);
CREATE TABLE decisions (
  id INTEGER PRIMARY KEY,
  until INTEGER NOT NULL,
  items BLOB NOT NULL);
CREATE TABLE outages (
  url TEXT NOT NULL,
  error TEXT NOT NULL,
  since INTEGER NOT NULL,
  until INTEGER);
CREATE TABLE facts (
  id INTEGER PRIMARY KEY,
  at INTEGER NOT NULL,
  facts TEXT NOT NULL UNIQUE);
CREATE TABLE firing_facts (
  id INTEGER PRIMARY KEY,
  until INTEGER NOT NULL,
  items BLOB NOT NULL);
INSERT INTO recorded VALUES (0);
PRAGMA user_version = 13;
